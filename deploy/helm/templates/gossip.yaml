{{- $secret := include "cairn.gossipSecret" . }}
{{- if and $secret (not (.Values.gossip).keySecret) }}
{{- $new := randBytes 32 | list | toJson | b64enc }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  {{- include "cairn.metadata" . | nindent 2 }}
data:
  keyring: {{ lookup "v1" "Secret" .Release.Namespace $secret | dig "data" "keyring" $new }}
{{- end }}
