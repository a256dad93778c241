{{/* The broker's flags for the object store and backups. An upgrade with --reuse-values may lack both sections. */}}
{{- define "flotilla.objectStoreArgs" -}}
{{- $store := default dict .Values.objectStore }}
{{- $backup := default dict .Values.backup }}
{{- if and (hasPrefix "s3:" (default "" $store.url)) (not $store.existingSecret) }}
{{- fail "an S3 objectStore.url requires objectStore.existingSecret" }}
{{- end }}
{{- if and (not $store.url) (or $backup.every $backup.restoreFrom (compact (values $store))) }}
{{- fail "the backup and objectStore values require objectStore.url" }}
{{- end }}
{{- range $flag, $value := dict
  "object-store" $store.url "object-store-endpoint" $store.endpoint "object-store-region" $store.region
  "object-store-credentials" (and $store.existingSecret "/etc/flotilla/object-store/credentials")
  "object-store-ca" (and $store.caSecret "/etc/flotilla/object-store/ca.crt")
  "backup-every" $backup.every "backup-retention" $backup.retention "restore-from" $backup.restoreFrom }}
{{- if $value }}
- {{ printf "--%s=%s" $flag $value | quote }}
{{- end }}
{{- end }}
{{- end -}}
