# The members' names. It also has pods that are not ready: they become ready only together.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "cairn.name" . }}-pods
  {{- include "cairn.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "cairn.selector" . | nindent 4 }}
  ports:
    - { name: grpc, port: 8400 }
    - { name: gossip, port: 7946 }
    - { name: gossip-udp, port: 7946, protocol: UDP }
    {{- if (.Values.kafka).enabled }}
    - { name: kafka, port: 9092 }
    {{- end }}
---
# For clients: the pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "cairn.name" . }}
  {{- include "cairn.metadata" . | nindent 2 }}
spec:
  selector:
    {{- include "cairn.selector" . | nindent 4 }}
  ports:
    - { name: grpc, port: 8400 }
    {{- if (.Values.kafka).enabled }}
    - { name: kafka, port: 9092 }
    {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "cairn.name" . }}
  {{- include "cairn.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "cairn.selector" . | nindent 6 }}
