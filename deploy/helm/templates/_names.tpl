{{/* Pods are called NAME-0, NAME-1 and so on, and their members, too. */}}
{{- define "cairn.name" -}}
{{- $release := .Release.Name | trunc 40 | trimSuffix "-" -}}
{{- .Values.fullnameOverride | default (contains "cairn" $release | ternary $release (printf "%s-cairn" $release)) -}}
{{- end }}

{{/* A value as text. YAML and --set turn digits into numbers, which `toString` prints as 2e+07. */}}
{{- define "cairn.text" -}}
{{- if kindIs "string" . }}{{ . }}{{ else if not (kindIs "invalid" .) }}{{ toJson . }}{{ end -}}
{{- end }}

{{/* Labels or annotations, whose values must be strings. */}}
{{- define "cairn.texts" -}}
{{- $texts := dict -}}
{{- range $key, $value := . }}{{ $_ := set $texts $key (include "cairn.text" $value) }}{{ end -}}
{{- toYaml $texts -}}
{{- end }}

{{- define "cairn.selector" -}}
app.kubernetes.io/name: cairn
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "cairn.metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "cairn.selector" . | nindent 2 }}
  app.kubernetes.io/version: {{ .Chart.AppVersion | replace "+" "_" | quote }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
  helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | trimAll "-_." | quote }}
{{- end }}

{{/* All pods, ready or not. */}}
{{- define "cairn.pods" -}}
{{ include "cairn.name" . }}-pods.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "cairn.certificate" -}}
{{- if eq .Values.certificates.source "secret" }}{{ .Values.certificates.secretName }}
{{- else }}{{ include "cairn.name" . }}-certificate{{ end -}}
{{- end }}

{{/* What the members' certificate is valid for, as JSON with the lists `names` and `addresses`. */}}
{{- define "cairn.hosts" -}}
{{- $name := include "cairn.name" . -}}
{{- $service := printf "%s.%s.svc" $name .Release.Namespace -}}
{{- $hosts := list (printf "*.%s" (include "cairn.pods" .)) (include "cairn.pods" .) (printf "%s.%s" $service .Values.clusterDomain) $service (printf "%s.%s" $name .Release.Namespace) $name "localhost" -}}
{{- range until (int .Values.certificates.podsMax) -}}
{{- $hosts = append $hosts (printf "%s-%d.peer.cairn" $name .) -}}
{{- end -}}
{{- $addresses := list "127.0.0.1" -}}
{{- range .Values.certificates.hosts -}}
{{- if regexMatch "^[0-9.]+$|:" . }}{{ $addresses = append $addresses (trimAll "[]" .) }}
{{- else }}{{ $hosts = append $hosts . }}{{ end -}}
{{- end -}}
{{- dict "names" $hosts "addresses" $addresses | toJson -}}
{{- end }}

{{/* A Secret with a certificate. It stays as it is until its hosts change. */}}
{{- define "cairn.signed" -}}
{{- $root := .root -}}
{{- $secret := printf "%s-%s" (include "cairn.name" $root) .name -}}
{{- $for := printf "%s %s %s" .subject (toJson (.hosts | default list)) .ca.Cert | sha256sum -}}
{{- $old := lookup "v1" "Secret" $root.Release.Namespace $secret -}}
{{- $data := dict -}}
{{- if $old }}{{ if eq $for (index ($old.metadata.annotations | default dict) "cairn/for" | default "") }}{{ $data = $old.data }}{{ end }}{{ end -}}
{{- if not $data -}}
{{- $pair := genSignedCert .subject (.hosts.addresses | default list) (.hosts.names | default list) 3650 .ca -}}
{{- $data = dict "ca.crt" (b64enc .ca.Cert) "tls.crt" (b64enc $pair.Cert) "tls.key" (b64enc $pair.Key) -}}
{{- end -}}
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $secret }}
  {{- include "cairn.metadata" $root | nindent 2 }}
  annotations:
    cairn/for: {{ $for | quote }}
data:
  {{- toYaml $data | nindent 2 }}
{{- end }}

{{/*
The Secret with the keys of gossip; empty for none. A generated key must stay the same, which needs
`lookup`. Under `helm template` that finds nothing, not even an empty list.
*/}}
{{- define "cairn.gossipSecret" -}}
{{- $gossip := .Values.gossip | default dict -}}
{{- if or (not (dig "encrypt" true $gossip)) (hasKey .Values.settings "gossip-keyring-file") -}}
{{- else if $gossip.keySecret }}{{ $gossip.keySecret }}
{{- else if or (eq .Values.certificates.source "helm") (lookup "v1" "Secret" .Release.Namespace "") -}}
{{ include "cairn.name" . }}-gossip
{{- end -}}
{{- end }}

{{/* A size in bytes. The API server rewrites sizes, such as 1.5Gi as 1536Mi. */}}
{{- define "cairn.bytes" -}}
{{- $bytes := regexFind "^[0-9.]+" . | float64 -}}
{{- $powers := dict "" 0 "k" 1 "K" 1 "M" 2 "G" 3 "T" 4 "P" 5 "E" 6 -}}
{{- range until (get $powers (regexFind "[kKMGTPE]" .)) -}}
{{- $bytes = mulf $bytes (hasSuffix "i" $ | ternary 1024 1000) -}}
{{- end -}}
{{- divf $bytes (hasSuffix "m" . | ternary 1000 1) | int64 -}}
{{- end }}

{{- define "cairn.credentialsSecret" }}
{{- .Values.backups.credentialsSecret | default (.Values.offload).credentialsSecret | default "" }}
{{- end }}
