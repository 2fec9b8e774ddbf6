{{- define "cairn.settings" }}
{{- $settings := dict
  "stateful-set" (include "cairn.name" .)
  "bind-addr" "[::]:7946"
  "start-join-addrs" (printf "%s:7946" (include "cairn.pods" .))
  "stop-timeout-ms" (mul 1000 (sub (int .Values.stopSeconds) 5))
}}
{{- range $use := list "server" "peer" }}
{{- range $part, $file := dict "cert" "tls.crt" "key" "tls.key" "ca" "ca.crt" }}
{{- $_ := set $settings (printf "%s-tls-%s-file" $use $part) (printf "/certs/%s" $file) }}
{{- end }}
{{- end }}
{{- if .Values.policy }}{{ $_ := set $settings "acl-policy-file" "/etc/cairn/policy.csv" }}{{ end }}
{{- if (.Values.kafka).enabled }}
{{- if not .Values.kafka.protocol }}{{ $_ := set $settings "kafka-addr" "[::]:9092" }}{{ end }}
{{- $places := list }}{{ $protocols := list }}
{{- range $name, $listener := include "cairn.listeners" . | fromJson }}
{{- $places = append $places (printf "%s://:%s" $name $listener.port) }}
{{- $protocols = append $protocols (printf "%s:%s" $name $listener.protocol) }}
{{- end }}
{{- if $places }}
{{- $_ := set $settings "kafka-listeners" (join "," $places) }}
{{- $_ := set $settings "kafka-listener-security-protocol-map" (join "," $protocols) }}
{{- end }}
{{- if .Values.kafka.autoCreateTopics }}{{ $_ := set $settings "kafka-auto-create-topics" true }}{{ end }}
{{- if .Values.kafka.usersSecret }}{{ $_ := set $settings "kafka-users-file" "/kafka-users/users.txt" }}{{ end }}
{{- end }}
{{- $hasBackups := hasPrefix "s3://" (.Values.backups.to | default "") }}
{{- with .Values.backups }}
{{- if $hasBackups }}
{{- $_ := set $settings "backup-to" .to }}
{{- range $setting, $value := dict "backup-every" .every "backup-keep" .keep }}
{{- if $value }}{{ $_ := set $settings $setting $value }}{{ end }}
{{- end }}
{{- if .keySecret }}{{ $_ := set $settings "backup-key-file" "/backup-key/keys" }}{{ end }}
{{- end }}
{{- end }}
{{- with .Values.offload }}
{{- if .to }}
{{- $_ := set $settings "offload-to" .to }}
{{- range $setting, $value := dict "topic-offload" (ternary "on" "" (.allTopics | default false)) "topic-local-retention-ms" .localRetention "topic-local-retention-bytes" .localRetentionBytes }}
{{- if $value }}{{ $_ := set $settings $setting $value }}{{ end }}
{{- end }}
{{- if .keySecret }}{{ $_ := set $settings "offload-key-file" "/offload-key/keys" }}{{ end }}
{{- end }}
{{- end }}
{{- $credentials := include "cairn.credentialsSecret" . }}
{{- if and $credentials .Values.backups.reloadCredentials (or $hasBackups (.Values.offload).to) }}
{{- /* Beside a role, the Secret may have only the region. */}}
{{- $secret := lookup "v1" "Secret" .Release.Namespace $credentials }}
{{- if or (not $secret) (dig "data" "AWS_ACCESS_KEY_ID" "" $secret) }}
{{- $_ := set $settings "s3-credentials-dir" "/s3-credentials" }}
{{- end }}
{{- end }}
{{- mergeOverwrite $settings .Values.settings | toYaml }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "cairn.name" . }}
  {{- include "cairn.metadata" . | nindent 2 }}
data:
  cairn.yaml: |
    {{- include "cairn.settings" . | nindent 4 }}
  # For commands in a pod.
  profile.yaml: |
    addresses: { pods: "{{ include "cairn.pods" . }}:8400" }
    as: root
    ca: /root-client/ca.crt
    subjects:
      root: { cert: /root-client/tls.crt, key: /root-client/tls.key }
  {{- with .Values.policy }}
  policy.csv: |
    p, root, *, produce
    p, root, *, consume
    p, root, *, admin
    {{- . | nindent 4 }}
  {{- end }}
