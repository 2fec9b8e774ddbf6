{{/* The template of the pods. Any change of it restarts them. */}}
{{- define "cairn.pod" -}}
metadata:
  labels:
    {{- include "cairn.selector" . | nindent 4 }}
  annotations:
    # Changed settings need a restart. Agents reload the policy.
    checksum/settings: {{ include "cairn.settings" . | sha256sum | quote }}
    {{- with .Values.podAnnotations }}
    {{- include "cairn.texts" . | nindent 4 }}
    {{- end }}
spec:
  serviceAccountName: {{ include "cairn.name" . }}
  enableServiceLinks: false
  terminationGracePeriodSeconds: {{ .Values.stopSeconds }}
  securityContext:
    {{- $user := .Values.podSecurityContext | default (dict "runAsUser" 10001 "runAsGroup" 10001 "fsGroup" 10001) }}
    {{- $rest := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
    {{- mergeOverwrite $rest $user | toYaml | nindent 4 }}
  {{- with .Values.image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ . | quote }}
    {{- end }}
  {{- end }}
  {{- with .Values.nodeSelector }}
  nodeSelector:
    {{- include "cairn.texts" . | nindent 4 }}
  {{- end }}
  {{- with .Values.tolerations }}
  tolerations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  affinity:
    podAntiAffinity:
      {{- if eq .Values.antiAffinity "required" }}
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels:
              {{- include "cairn.selector" . | nindent 14 }}
      {{- else }}
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 100
          podAffinityTerm:
            topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels:
                {{- include "cairn.selector" . | nindent 16 }}
      {{- end }}
  topologySpreadConstraints:
    - maxSkew: 1
      topologyKey: topology.kubernetes.io/zone
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels:
          {{- include "cairn.selector" . | nindent 10 }}
  {{- if (.Values.restore).from }}
  initContainers:
    - name: restore
      {{- include "cairn.container" . | nindent 6 }}
      args:
        - restore
        - {{ .Values.restore.from | quote }}
        - /data/cairn
        - --if-empty
        - --if-node={{ include "cairn.name" . }}-0
        - --alone-in={{ include "cairn.pods" . }}
        - --node-name=$(CAIRN_NODE_NAME)
        - --address=$(CAIRN_ADVERTISE_ADDR):8400
        {{- with .Values.restore.until }}
        - {{ printf "--until=%s" . | quote }}
        {{- end }}
        {{- if .Values.restore.production }}
        - --production
        {{- end }}
        {{- if .Values.restore.allowMissing }}
        - --allow-missing
        {{- end }}
        {{- if (.Values.offload).keySecret }}
        - --offload-key-file=/offload-key/keys
        {{- end }}
        {{- if and (hasPrefix "s3://" .Values.restore.from) .Values.backups.keySecret }}
        - --key-file=/backup-key/keys
        {{- end }}
        {{- if or (hasPrefix "s3://" .Values.restore.from) (.Values.offload).to }}
        {{- with get .Values.settings "s3-endpoint" }}
        - {{ printf "--s3-endpoint=%s" . | quote }}
        {{- end }}
        {{- end }}
  {{- end }}
  containers:
    - name: cairn
      {{- include "cairn.container" . | nindent 6 }}
      args:
        - agent
        - --config-file
        - /etc/cairn/cairn.yaml
        {{- if and (.Values.kafka).enabled .Values.kafka.advertisedAddr (not .Values.kafka.protocol) }}
        - {{ printf "--kafka-advertised-addr=%s" .Values.kafka.advertisedAddr | quote }}
        {{- end }}
        {{- $listeners := include "cairn.listeners" . | fromJson }}
        {{- $advertised := list }}
        {{- range $name, $listener := $listeners }}
        {{- with $listener.advertised }}{{ $advertised = append $advertised (printf "%s://%s" $name .) }}{{ end }}
        {{- end }}
        {{- with $advertised }}
        - {{ printf "--kafka-advertised-listeners=%s" (join "," .) | quote }}
        {{- end }}
      ports:
        - { name: grpc, containerPort: 8400 }
        - { name: gossip, containerPort: 7946 }
        - { name: gossip-udp, containerPort: 7946, protocol: UDP }
        - { name: metrics, containerPort: 9464 }
        {{- if (.Values.kafka).enabled }}
        - { name: kafka, containerPort: 9092 }
        {{- end }}
        {{- if $listeners.OUTSIDE }}
        - { name: kafka-outside, containerPort: 9094 }
        {{- end }}
      # A node that starts with a large log may take minutes.
      startupProbe:
        httpGet: { path: /livez, port: metrics }
        periodSeconds: 2
        failureThreshold: 900
      # Asks neither for a leader nor for a majority: a restart brings back neither.
      livenessProbe:
        httpGet: { path: /livez, port: metrics }
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
      # Ready once it has caught up, so that an update waits for it before it stops the next member.
      readinessProbe:
        httpGet: { path: /readyz, port: metrics }
        periodSeconds: 2
        timeoutSeconds: 5
  volumes:
    - name: settings
      configMap: { name: {{ include "cairn.name" . }} }
    - name: certificate
      secret: { secretName: {{ include "cairn.certificate" . | quote }}, defaultMode: 0440 }
    - name: root-client
      secret: { secretName: {{ include "cairn.name" . }}-client-root, defaultMode: 0440, optional: true }
    {{- with include "cairn.credentialsSecret" . }}
    - name: s3-credentials
      secret: { secretName: {{ . | quote }}, defaultMode: 0440 }
    {{- end }}
    {{- with .Values.backups.keySecret }}
    - name: backup-key
      secret: { secretName: {{ . | quote }}, defaultMode: 0440 }
    {{- end }}
    {{- with (.Values.offload).keySecret }}
    - name: offload-key
      secret: { secretName: {{ . | quote }}, defaultMode: 0440 }
    {{- end }}
    {{- with include "cairn.gossipSecret" . }}
    - name: gossip-key
      secret: { secretName: {{ . | quote }}, defaultMode: 0440 }
    {{- end }}
    {{- if and (.Values.kafka).enabled .Values.kafka.usersSecret }}
    - name: kafka-users
      secret: { secretName: {{ .Values.kafka.usersSecret | quote }}, defaultMode: 0440 }
    {{- end }}
    {{- with .Values.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
