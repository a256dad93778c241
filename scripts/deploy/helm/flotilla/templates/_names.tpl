{{- define "flotilla.name" -}}
{{- $name := ternary .Release.Name (printf "%s-flotilla" .Release.Name) (contains "flotilla" .Release.Name) -}}
{{- $name = default $name .Values.fullnameOverride -}}
{{- /* The longest suffix has 12 characters, and a DNS label may have 63. */ -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,50}$" $name) -}}
{{- fail (printf "%q is not a DNS label of at most 51 characters: set fullnameOverride" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/* The name of cluster-scoped objects. */}}
{{- define "flotilla.globalName" -}}
{{ include "flotilla.name" . }}.{{ .Release.Namespace }}
{{- end -}}

{{- define "flotilla.labels" -}}
app.kubernetes.io/name: flotilla
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "flotilla.selector" -}}
{{ include "flotilla.labels" . }}
app.kubernetes.io/component: broker
{{- end -}}

{{/* Takes the root context and a name suffix. It ends with the labels, so that callers can add more. */}}
{{- define "flotilla.metadata" -}}
{{- $root := first . -}}
name: {{ include "flotilla.name" $root }}{{ last . }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- include "flotilla.labels" $root | nindent 2 }}
{{- end -}}

{{- define "flotilla.clientHost" -}}
{{ include "flotilla.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "flotilla.headlessHost" -}}
{{ include "flotilla.name" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* Takes the root context and a port. Lists that port of all brokers, separated by commas. */}}
{{- define "flotilla.addresses" -}}
{{- $root := first . -}}
{{- range $id := until (int $root.Values.replicas) -}}
{{- if $id }},{{ end -}}
{{ include "flotilla.name" $root }}-{{ $id }}.{{ include "flotilla.headlessHost" $root }}:{{ last $ }}
{{- end -}}
{{- end -}}

{{- define "flotilla.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (printf "%s-tls" (include "flotilla.name" .)) | quote }}
{{- end -}}

{{- define "flotilla.adminSecret" -}}
{{ .Values.admin.existingSecret | default (printf "%s-admin" (include "flotilla.name" .)) | quote }}
{{- end -}}

{{- define "flotilla.clientPorts" -}}
grpc: 7070
kafka: 9092
{{- if .Values.listeners.sqs }}
sqs: 9324
{{- end }}
{{- if .Values.listeners.pubsub }}
pubsub: 8085
{{- end }}
{{- if .Values.listeners.amqp }}
amqp: 5672
{{- end }}
{{- if .Values.listeners.registry }}
registry: 8081
{{- end }}
{{- if .Values.listeners.http }}
http: 8082
{{- end }}
{{- if .Values.listeners.mqtt }}
mqtt: 1883
{{- end }}
{{- if .Values.listeners.stomp }}
stomp: 61613
{{- end }}
{{- if .Values.listeners.openwire }}
openwire: 61616
{{- end }}
{{- if .Values.listeners.kinesis }}
kinesis: 4567
{{- end }}
{{- if .Values.listeners.pulsar }}
pulsar: 6650
{{- end }}
{{- if .Values.listeners.pulsarHttp }}
pulsar-http: 8080
{{- end }}
{{- if .Values.listeners.iceberg }}
iceberg: 8181
{{- end }}
{{- if .Values.listeners.rabbitmqHttp }}
rabbitmq-http: 15672
{{- end }}
{{- end -}}
