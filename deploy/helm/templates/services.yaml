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
{{- if (include "cairn.listeners" . | fromJson).OUTSIDE }}
{{- $outside := .Values.kafka.outside }}
{{- range until (int .Values.replicas) }}
{{- $pod := printf "%s-%d" (include "cairn.name" $) . }}
---
# Kafka's clients connect to each member directly.
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}-kafka
  {{- include "cairn.metadata" $ | nindent 2 }}
  {{- with $outside.annotations }}
  annotations:
    {{- include "cairn.texts" . | replace "$(CAIRN_NODE_NAME)" $pod | nindent 4 }}
  {{- end }}
spec:
  type: {{ $outside.serviceType | default "LoadBalancer" }}
  {{- with and (ne ($outside.serviceType | default "") "ClusterIP") $outside.externalTrafficPolicy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  {{- with $outside.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  # A pod is not ready during an election, and a load balancer would take long to admit it again.
  publishNotReadyAddresses: true
  selector:
    {{- include "cairn.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  ports:
    - { name: kafka-outside, port: 9094 }
{{- end }}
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
