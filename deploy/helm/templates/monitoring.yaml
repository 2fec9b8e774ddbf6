{{- $cluster := printf "%s/%s" .Release.Namespace (include "cairn.name" .) }}
{{- if .Values.monitoring.podMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "cairn.name" . }}
  {{- include "cairn.metadata" . | nindent 2 }}
    {{- with .Values.monitoring.labels }}{{ include "cairn.texts" . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels:
      {{- include "cairn.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      relabelings:
        - { targetLabel: job, replacement: cairn }
        - { targetLabel: cairn_cluster, replacement: {{ $cluster | quote }} }
{{- end }}
{{- if .Values.monitoring.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "cairn.name" . }}
  {{- include "cairn.metadata" . | nindent 2 }}
    {{- with .Values.monitoring.labels }}{{ include "cairn.texts" . | nindent 4 }}{{ end }}
spec:
  {{- $rules := .Files.Get "monitoring/alerts.yaml" }}
  {{- if .Values.monitoring.podMonitor }}
  {{- /* A pod that has never started is no member yet. And each release watches only its own pods. */}}
  {{- $members := `cairn_members{job="cairn"}` }}
  {{- $rules = replace $members (printf "clamp_min(%s, %d)" $members (int .Values.replicas)) $rules }}
  {{- $rules = replace `job="cairn"` (printf `job="cairn", cairn_cluster=%q` $cluster) $rules }}
  {{- end }}
  {{- $rules | nindent 2 }}
{{- end }}
