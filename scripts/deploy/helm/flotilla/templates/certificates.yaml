{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) }}
{{- if not (.Capabilities.APIVersions.Has "cert-manager.io/v1") }}
{{- fail "TLS needs a certificate: install cert-manager, or set tls.existingSecret (see docs/operating/kubernetes.md)" }}
{{- end }}
{{- $name := include "flotilla.name" . }}
{{- $options := .Values.tls.certManager }}
{{- $issuer := $options.issuerRef | default (dict "kind" "Issuer" "name" $name) }}
{{- /* The pods of a StatefulSet all mount the same secrets, so one certificate names all brokers. */}}
{{- $hosts := list "*.flotilla.internal" (printf "*.%s" (include "flotilla.headlessHost" .)) "localhost" }}
{{- $service := printf "%s.%s" $name .Release.Namespace }}
{{- $hosts = concat $hosts (list $name $service (printf "%s.svc" $service) (include "flotilla.clientHost" .)) }}
{{- if .Values.external.enabled }}
{{- range $id := until (int .Values.replicas) }}
{{- $hosts = append $hosts (replace "{id}" (toString $id) $.Values.external.host) }}
{{- end }}
{{- end }}
{{- $addresses := list "127.0.0.1" }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "flotilla.metadata" (list . "") | nindent 2 }}
spec:
  secretName: {{ include "flotilla.tlsSecret" . }}
  issuerRef: {{ toJson $issuer }}
  commonName: {{ $name }}-broker
  duration: {{ $options.duration }}
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  usages: [digital signature, server auth, client auth]
  dnsNames:
    {{- range concat $hosts (default list $options.extraHosts) | uniq }}
    {{- if regexMatch "^[0-9.]+$" . }}
    {{- $addresses = append $addresses . }}
    {{- else }}
    - {{ quote . }}
    {{- end }}
    {{- end }}
  ipAddresses: {{ toJson $addresses }}
{{- if and .Values.serviceMonitor.enabled (not .Values.serviceMonitor.existingSecret) }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "flotilla.metadata" (list . "-prometheus") | nindent 2 }}
spec:
  secretName: {{ $name }}-prometheus
  issuerRef: {{ toJson $issuer }}
  commonName: prometheus
  duration: {{ $options.duration }}
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  usages: [digital signature, client auth]
{{- end }}
{{- if not $options.issuerRef }}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "flotilla.metadata" (list . "-self-signed") | nindent 2 }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "flotilla.metadata" (list . "-ca") | nindent 2 }}
spec:
  secretName: {{ $name }}-ca
  issuerRef: {kind: Issuer, name: {{ $name }}-self-signed}
  isCA: true
  commonName: {{ $name }}-ca
  duration: 87600h
  # A renewal keeps the key, so that issued certificates stay valid.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "flotilla.metadata" (list . "") | nindent 2 }}
spec:
  ca:
    secretName: {{ $name }}-ca
{{- end }}
{{- end }}
