{{- $name := include "cairn.name" . }}
{{- $hosts := include "cairn.hosts" . | fromJson }}
{{- if eq .Values.certificates.source "helm" }}
{{- /* The authority stays the same for ever: with another one the members would refuse each other. */}}
{{- $ca := genCA (printf "%s CA" $name) 3650 }}
{{- with lookup "v1" "Secret" .Release.Namespace (printf "%s-authority" $name) }}
{{- $ca = buildCustomCert (index .data "tls.crt") (index .data "tls.key") }}
{{- end }}
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $name }}-authority
  {{- include "cairn.metadata" . | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  tls.crt: {{ b64enc $ca.Cert }}
  tls.key: {{ b64enc $ca.Key }}
---
{{ include "cairn.signed" (dict "root" . "ca" $ca "name" "certificate" "subject" (printf "%s.peer.cairn" $name) "hosts" $hosts) }}
{{- range uniq .Values.certificates.clients }}
---
{{ include "cairn.signed" (dict "root" $ "ca" $ca "name" (printf "client-%s" .) "subject" . "hosts" dict) }}
{{- end }}
{{- else if eq .Values.certificates.source "cert-manager" }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-certificate
  {{- include "cairn.metadata" . | nindent 2 }}
spec:
  secretName: {{ $name }}-certificate
  commonName: {{ $name }}.peer.cairn
  dnsNames:
    {{- toYaml $hosts.names | nindent 4 }}
  ipAddresses: {{ toJson $hosts.addresses }}
  usages: [digital signature, key encipherment, server auth, client auth]
  issuerRef:
    {{- toYaml .Values.certificates.issuer | nindent 4 }}
{{- range uniq .Values.certificates.clients }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-client-{{ . }}
  {{- include "cairn.metadata" $ | nindent 2 }}
spec:
  secretName: {{ $name }}-client-{{ . }}
  commonName: {{ . | quote }}
  usages: [digital signature, key encipherment, client auth]
  issuerRef:
    {{- toYaml $.Values.certificates.issuer | nindent 4 }}
{{- end }}
{{- end }}
