{{- /* Settings that depend on the number of brokers are here and not in the pod template, so scaling restarts no pod. */}}
{{- $name := include "flotilla.name" . }}
{{- $external := .Values.external }}
{{- $managed := list "id" "data-dir" "join" "bootstrap-expect" "bootstrap-admin" "rack" "tls-dir" "insecure" "plaintext-listeners" }}
{{- range $key, $_ := .Values.config }}
{{- if or (has $key $managed) (regexMatch "^advertise-|-addr$|^kafka-listener$" $key) }}
{{- fail (printf "config.%s is set by the chart: see values.yaml for the corresponding value" $key) }}
{{- end }}
{{- end }}
{{- $listeners := concat (include "flotilla.clientPorts" . | fromYaml | keys | sortAlpha) (list "console") }}
{{- if $external.enabled }}
{{- $listeners = append $listeners "EXTERNAL" }}
{{- end }}
{{- range .Values.tls.plaintextListeners }}
{{- if not $.Values.tls.enabled }}
{{- fail "tls.plaintextListeners needs tls.enabled: without it, no password is checked" }}
{{- else if not (has (splitList "=" . | first) $listeners) }}
{{- fail (printf "tls.plaintextListeners: %s is not one of the enabled listeners: %s" . (join ", " $listeners)) }}
{{- end }}
{{- end }}
{{- with get .Values.config "super-users" }}
{{- if not (regexMatch "^(User:)?admin(,|$)" (join "," .)) }}
{{- fail "config.super-users must begin with admin, the user that the chart logs in as" }}
{{- end }}
{{- end }}
{{- /* Only the first three brokers bootstrap, so that added brokers can never form a second cluster. */}}
{{- $expect := min 3 .Values.replicas | int }}
{{- $join := slice (include "flotilla.addresses" (list . 7072) | splitList ",") 0 $expect }}
{{- $join = append $join (printf "%s:7072" (include "flotilla.headlessHost" .)) }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "flotilla.metadata" (list . "") | nindent 2 }}
data:
  replicas: {{ quote .Values.replicas }}
  {{- range $id := until (int .Values.replicas) }}
  {{- $config := deepCopy (default dict $.Values.config) }}
  {{- $_ := set $config "id" $id }}
  {{- $_ = set $config "join" $join }}
  {{- $_ = set $config "bootstrap-expect" (ternary $expect 0 (lt $id $expect)) }}
  {{- if $external.enabled }}
  {{- $host := replace "{id}" (toString $id) $external.host }}
  {{- $nodePort := eq $external.type "NodePort" }}
  {{- $port := ternary (add $external.firstNodePorts.kafka $id) 9094 $nodePort }}
  {{- $_ = set $config "kafka-listener" (list (printf "EXTERNAL=:9094,advertised=%s:%d" $host $port)) }}
  {{- if $external.grpc }}
  {{- $port = ternary (add $external.firstNodePorts.grpc $id) 7070 $nodePort }}
  {{- $_ = set $config "advertise-grpc-addr" (printf "%s:%d" $host $port) }}
  {{- end }}
  {{- end }}
  {{ $name }}-{{ $id }}.json: |
    {{- dict "broker" $config | toPrettyJson | nindent 4 }}
  {{- end }}
