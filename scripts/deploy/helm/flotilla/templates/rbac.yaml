apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "flotilla.metadata" (list . "") | nindent 2 }}
  {{- with (.Values.serviceAccount).annotations }}
  annotations: {{ toJson . }}
  {{- end }}
automountServiceAccountToken: false
{{- if eq .Values.rack.source "node" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "flotilla.globalName" . }}
  labels:
    {{- include "flotilla.labels" . | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "flotilla.globalName" . }}
  labels:
    {{- include "flotilla.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "flotilla.globalName" . }}
subjects:
  - kind: ServiceAccount
    name: {{ include "flotilla.name" . }}
    namespace: {{ quote .Release.Namespace }}
{{- end }}
