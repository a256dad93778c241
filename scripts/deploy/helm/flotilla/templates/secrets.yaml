{{- if .Values.tls.enabled }}
{{- $gossip := dict "gossip.key" (randBytes 32 | b64enc) }}
{{- $admin := dict "password" (randAlphaNum 32 | b64enc) }}
{{- range $secret, $generated := dict "gossip" $gossip "admin" $admin }}
{{- if not (get $.Values $secret).existingSecret }}
{{- $installed := lookup "v1" "Secret" $.Release.Namespace (printf "%s-%s" (include "flotilla.name" $) $secret) }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "flotilla.metadata" (list $ (printf "-%s" $secret)) | nindent 2 }}
  annotations:
    # The secret outlives the release, as the volumes do.
    helm.sh/resource-policy: keep
# 'helm template' cannot see the installed secret and generates another value. Kubernetes must refuse to apply it.
immutable: true
data: {{ $installed.data | default $generated | toJson }}
{{- end }}
{{- end }}
{{- end }}
