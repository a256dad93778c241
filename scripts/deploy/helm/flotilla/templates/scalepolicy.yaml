{{- if .Values.scaleGuard.admissionPolicy }}
{{- $name := include "flotilla.name" . }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "flotilla.globalName" . }}
  labels:
    {{- include "flotilla.labels" . | nindent 4 }}
spec:
  matchConstraints:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: {{ quote .Release.Namespace }}
    resourceRules:
      - apiGroups: [apps]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [statefulsets, statefulsets/scale]
        resourceNames: [{{ $name }}]
  validations:
    # Allows a full stop, the installed number, and Helm's own update, which changes the annotation too.
    - expression: >-
        object.spec.?replicas.orValue(0) in [
        0, {{ .Values.replicas }}, int(oldObject.spec.?replicas.orValue(0)),
        int(object.metadata.?annotations[?'flotilla/replicas'].orValue('0'))]
      message: >-
        Scale Flotilla with 'helm upgrade --set replicas=N'. Before you scale down, run
        'kubectl -n {{ .Release.Namespace }} exec {{ $name }}-0 -- /flotilla cluster decommission ID --wait'
        for each broker whose ID is N or greater.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "flotilla.globalName" . }}
  labels:
    {{- include "flotilla.labels" . | nindent 4 }}
spec:
  policyName: {{ include "flotilla.globalName" . }}
  validationActions: [Deny]
{{- end }}
