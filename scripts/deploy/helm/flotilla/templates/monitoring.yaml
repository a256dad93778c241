{{- $monitor := .Values.serviceMonitor }}
{{- if $monitor.enabled }}
{{- $name := include "flotilla.name" . }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "flotilla.metadata" (list . "") | nindent 2 }}
    {{- with $monitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "flotilla.labels" . | nindent 6 }}
      app.kubernetes.io/component: headless
  endpoints:
    - port: metrics
      interval: {{ $monitor.interval }}
      relabelings:
        # The rules expect one job for each cluster.
        - {action: replace, targetLabel: job, replacement: {{ .Release.Namespace }}/{{ $name }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
      {{- if .Values.tls.enabled }}
      {{- if and .Values.tls.existingSecret (not $monitor.existingSecret) }}
      {{- fail "Prometheus needs a client certificate: set serviceMonitor.existingSecret" }}
      {{- end }}
      {{- $secret := $monitor.existingSecret | default (printf "%s-prometheus" $name) | quote }}
      scheme: https
      tlsConfig:
        serverName: {{ include "flotilla.clientHost" . }}
        ca: {secret: {name: {{ $secret }}, key: ca.crt}}
        cert: {secret: {name: {{ $secret }}, key: tls.crt}}
        keySecret: {name: {{ $secret }}, key: tls.key}
      {{- end }}
{{- if $monitor.rules }}
{{- range list "alerts" "recording" }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "flotilla.metadata" (list $ (printf "-%s" .)) | nindent 2 }}
    {{- with $monitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- $.Files.Get (printf "rules/%s.yml" .) | trim | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
