{{- $ports := include "flotilla.clientPorts" . | fromYaml }}
apiVersion: v1
kind: Service
metadata:
  {{- include "flotilla.metadata" (list . "-headless") | nindent 2 }}
    app.kubernetes.io/component: headless
spec:
  clusterIP: None
  # Brokers must find each other before they can become ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "flotilla.selector" . | nindent 4 }}
  ports:
    {{- range $listener, $port := merge (dict "peer" 7071 "gossip" 7072 "metrics" 7074) $ports }}
    - {name: {{ $listener }}, port: {{ $port }}, targetPort: {{ $listener }}}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "flotilla.metadata" (list . "") | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    {{- include "flotilla.selector" . | nindent 4 }}
  ports:
    {{- range $listener, $port := $ports }}
    - {name: {{ $listener }}, port: {{ $port }}, targetPort: {{ $listener }}}
    {{- end }}
