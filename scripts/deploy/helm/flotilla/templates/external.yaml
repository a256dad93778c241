{{- $external := .Values.external }}
{{- if $external.enabled }}
{{- $nodePort := eq $external.type "NodePort" }}
{{- $_ := required "external.host is required, such as broker-{id}.example.com" $external.host }}
{{- if not (or $nodePort (contains "{id}" $external.host)) }}
{{- fail "external.host must contain {id}: each broker has its own load balancer" }}
{{- end }}
{{- range $id := until (int .Values.replicas) }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "flotilla.metadata" (list $ (printf "-%d-external" $id)) | nindent 2 }}
  {{- with $external.annotations }}
  annotations: {{ toJson . | replace "{id}" (toString $id) }}
  {{- end }}
spec:
  type: {{ $external.type }}
  # A broker can lead some partitions while others are still catching up.
  publishNotReadyAddresses: true
  {{- with $external.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    {{- include "flotilla.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ include "flotilla.name" $ }}-{{ $id }}
  ports:
    - name: kafka
      port: 9094
      targetPort: kafka-external
      {{- if $nodePort }}
      nodePort: {{ add $external.firstNodePorts.kafka $id }}
      {{- end }}
    {{- if $external.grpc }}
    - name: grpc
      port: 7070
      targetPort: grpc
      {{- if $nodePort }}
      nodePort: {{ add $external.firstNodePorts.grpc $id }}
      {{- end }}
    {{- end }}
{{- end }}
{{- end }}
