{{/* Fields of every pod. */}}
{{- define "flotilla.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $field, $value := pick .Values "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end -}}

{{/* Fields of every container. */}}
{{- define "flotilla.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (default .Chart.AppVersion .Values.image.tag) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end -}}

{{/* Logs the CLI in as admin. */}}
{{- define "flotilla.adminEnv" -}}
- {name: FLOTILLA_TLS_DIR, value: /etc/flotilla/admin}
- {name: FLOTILLA_USER, value: admin}
- {name: FLOTILLA_PASSWORD_FILE, value: /etc/flotilla/admin/password}
{{- end -}}

{{/* Takes the root context and whether the secrets may be missing. */}}
{{- define "flotilla.adminVolume" -}}
- name: admin
  projected:
    defaultMode: 288 # 0440
    sources:
      - secret:
          name: {{ include "flotilla.tlsSecret" (first .) }}
          optional: {{ last . }}
          items: [{key: ca.crt, path: ca.crt}]
      - secret:
          name: {{ include "flotilla.adminSecret" (first .) }}
          optional: {{ last . }}
          items: [{key: password, path: password}]
{{- end -}}
