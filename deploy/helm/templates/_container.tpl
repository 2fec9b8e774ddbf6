{{/* What the containers of the agent and of a restore share. */}}
{{- define "cairn.container" -}}
image: "{{ .Values.image.repository }}:{{ include "cairn.text" .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
env:
  - name: CAIRN_NODE_NAME
    valueFrom: { fieldRef: { fieldPath: metadata.name } }
  # The kubelet writes this name with the pod's own address into /etc/hosts.
  - name: CAIRN_ADVERTISE_ADDR
    value: $(CAIRN_NODE_NAME).{{ include "cairn.pods" . }}
  - name: CAIRN_METRICS_ADDR
    value: "[::]:9464"
  {{- $monitoring := .Values.monitoring }}
  {{- if not (or $monitoring.open $monitoring.podMonitor $monitoring.alerts) }}
  - name: CAIRN_METRICS_LOCAL_ONLY
    value: "true"
  {{- end }}
  - name: CAIRN_PROFILE
    value: /etc/cairn/profile.yaml
  {{- if include "cairn.gossipSecret" . }}
  - name: CAIRN_GOSSIP_KEYRING_FILE
    value: /gossip-key/keyring
  {{- else if not (hasKey .Values.settings "gossip-keyring-file") }}
  - name: CAIRN_GOSSIP_ENCRYPTION
    value: "off"
  {{- end }}
  {{- with (.Values.kafka).rackLabel }}
  - name: CAIRN_RACK
    valueFrom: { fieldRef: { fieldPath: "metadata.labels['{{ . }}']" } }
  {{- end }}
  {{- range .Values.extraEnv }}
  - name: {{ .name | quote }}
    {{- if .valueFrom }}
    valueFrom: {{ toJson .valueFrom }}
    {{- else }}
    value: {{ include "cairn.text" .value | quote }}
    {{- end }}
  {{- end }}
{{- with include "cairn.credentialsSecret" . }}
envFrom:
  - secretRef: { name: {{ . | quote }} }
{{- end }}
resources:
  {{- toYaml .Values.resources | nindent 2 }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
volumeMounts:
  - { name: data, mountPath: /data }
  - { name: settings, mountPath: /etc/cairn, readOnly: true }
  - { name: certificate, mountPath: /certs, readOnly: true }
  - { name: root-client, mountPath: /root-client, readOnly: true }
  {{- if include "cairn.credentialsSecret" . }}
  - { name: s3-credentials, mountPath: /s3-credentials, readOnly: true }
  {{- end }}
  {{- if and (.Values.kafka).enabled .Values.kafka.usersSecret }}
  - { name: kafka-users, mountPath: /kafka-users, readOnly: true }
  {{- end }}
  {{- if (.Values.offload).keySecret }}
  - { name: offload-key, mountPath: /offload-key, readOnly: true }
  {{- end }}
  {{- if .Values.backups.keySecret }}
  - { name: backup-key, mountPath: /backup-key, readOnly: true }
  {{- end }}
  {{- if include "cairn.gossipSecret" . }}
  - { name: gossip-key, mountPath: /gossip-key, readOnly: true }
  {{- end }}
  {{- with .Values.extraVolumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}
