{{- if .Values.scaleGuard.hook }}
{{- $name := include "flotilla.name" . }}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "flotilla.metadata" (list . "-check-scale") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels:
        {{- include "flotilla.labels" . | nindent 8 }}
        app.kubernetes.io/component: check-scale
    spec:
      {{- include "flotilla.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: check-scale
          {{- include "flotilla.container" . | nindent 10 }}
          args:
            - kubernetes
            - check-scale
            - --to={{ .Values.replicas }}
            - --brokers={{ include "flotilla.addresses" (list . 7070) }}
            - --cli=kubectl -n {{ .Release.Namespace }} exec {{ $name }}-0 -- /flotilla
          env:
            # The hook runs before the ConfigMap is updated, so this is the installed number of brokers.
            - name: FLOTILLA_KUBERNETES_CHECK_SCALE_FROM
              valueFrom: {configMapKeyRef: {name: {{ $name }}, key: replicas, optional: true}}
            {{- if .Values.tls.enabled }}
            {{- include "flotilla.adminEnv" . | nindent 12 }}
            {{- end }}
          resources:
            requests: {cpu: 10m, memory: 64Mi}
            limits: {cpu: 1, memory: 256Mi}
      {{- if .Values.tls.enabled }}
          volumeMounts:
            - {name: admin, mountPath: /etc/flotilla/admin, readOnly: true}
      volumes:
        {{- include "flotilla.adminVolume" (list . true) | nindent 8 }}
      {{- end }}
{{- end }}
