apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "cairn.name" . }}
  {{- include "cairn.metadata" . | nindent 2 }}
  annotations:
    # From this, checks.yaml knows whether an upgrade restarts the pods.
    checksum/pod: {{ include "cairn.pod" . | sha256sum | quote }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "cairn.name" . }}-pods
  # After all pods have stopped, none becomes ready before a majority runs again.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "cairn.selector" . | nindent 6 }}
  template:
    {{- include "cairn.pod" . | nindent 4 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size | quote }}
