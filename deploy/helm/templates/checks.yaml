{{- /* Refuses what Kubernetes would refuse halfway through, or would never finish. */}}
{{- $name := include "cairn.name" . }}
{{- if .Release.IsInstall }}
{{- if not (regexMatch "^[a-z][a-z0-9-]*$" $name) }}
{{- fail (printf "%s cannot name a Service, which begins with a letter and has no dots: rename the release, or set fullnameOverride" $name) }}
{{- end }}
{{- if and (gt (len .Release.Name) 40) (not .Values.fullnameOverride) }}
{{- fail (printf "the release's name has over 40 characters: set fullnameOverride (to %s if this release already has volumes)" $name) }}
{{- end }}
{{- end }}

{{- if gt (int .Values.replicas) (int .Values.certificates.podsMax) }}
{{- fail "replicas: the certificate is valid for fewer pods: raise certificates.podsMax" }}
{{- end }}

{{- $restore := .Values.restore | default dict }}
{{- /* If it stayed on, pod 0 would answer the loss of its volume with a second cluster. */}}
{{- if and $restore.from (ne (int .Values.replicas) 1) }}
{{- fail "restore.from: restore with replicas=1, then remove `restore` and raise replicas" }}
{{- end }}
{{- if and $restore.until (not $restore.from) }}
{{- fail "restore.until: needs restore.from" }}
{{- end }}
{{- if and $restore.from (not $restore.production) (eq (trimSuffix "/" ($restore.from | default "")) (trimSuffix "/" .Values.backups.to)) }}
{{- fail "backups.to: a trial needs another path than restore.from; if it replaces that cluster, set restore.production=true" }}
{{- end }}
{{- $offload := .Values.offload | default dict }}
{{- range $name := list "allTopics" "localRetention" "localRetentionBytes" "credentialsSecret" "keySecret" }}
{{- if and (get $offload $name) (not $offload.to) }}
{{- fail (printf "offload.%s: needs offload.to" $name) }}
{{- end }}
{{- end }}
{{- if and $offload.credentialsSecret (ne $offload.credentialsSecret (include "cairn.credentialsSecret" .)) }}
{{- fail "offload.credentialsSecret: differs from backups.credentialsSecret, but a node has one set of credentials" }}
{{- end }}
{{- if and .Values.backups.keySecret (hasPrefix "s3://" (.Values.backups.to | default "")) $offload.to (not $offload.keySecret) (not (hasKey .Values.settings "offload-key-file")) }}
{{- fail "offload.keySecret: missing, so backups would be encrypted and offloaded records not. Name a Secret whose entry `keys` is from `openssl rand -hex 32`, or is the word none. If plain objects exist, add none as a second line" }}
{{- end }}
{{- /* Only a new release must choose. `helm template` calls every rendering an installation, but looks up nothing. */}}
{{- if and .Release.IsInstall (not $restore.from) (lookup "v1" "Secret" .Release.Namespace "") }}
{{- if not (or .Values.backups.to (hasKey .Values.settings "backup-to")) }}
{{- fail "backups.to: missing; name s3://bucket/path, or none if the volumes may hold the only copies" }}
{{- end }}
{{- end }}
{{- $gossip := .Values.gossip | default dict }}
{{- if and $gossip.keySecret (not (include "cairn.gossipSecret" .)) }}
{{- fail "gossip.keySecret: has no effect with gossip.encrypt=false or the setting gossip-keyring-file" }}
{{- end }}

{{- if and (dig "encrypt" true $gossip) (not (hasKey .Values.settings "gossip-keyring-file")) (not (include "cairn.gossipSecret" .)) }}
{{- fail "gossip.keySecret: missing, and `helm template` cannot keep a generated key. Name a Secret whose entry `keyring` is a JSON list with a key from `cairn keys generate`, or set gossip.encrypt=false" }}
{{- end }}

{{- $kafka := .Values.kafka | default dict }}
{{- if and ($kafka.outside).advertisedAddr (not $kafka.enabled) }}
{{- fail "kafka.outside: needs kafka.enabled" }}
{{- end }}
{{- if and ($kafka.outside).sourceRanges (or (not $kafka.outside.advertisedAddr) (eq (toString $kafka.outside.serviceType) "ClusterIP")) }}
{{- fail "kafka.outside.sourceRanges: needs advertisedAddr and the serviceType LoadBalancer" }}
{{- end }}
{{- $listeners := include "cairn.listeners" . | fromJson }}
{{- $hasSasl := false }}
{{- range $listeners }}{{ if hasPrefix "SASL" .protocol }}{{ $hasSasl = true }}{{ end }}{{ end }}
{{- if and $hasSasl (not $kafka.usersSecret) }}
{{- fail "kafka.usersSecret: a listener with SASL needs it" }}
{{- end }}
{{- if and $listeners.INSIDE $kafka.usersSecret (not $hasSasl) }}
{{- fail "kafka.usersSecret: has no effect without a listener with SASL" }}
{{- end }}
{{- if and $listeners.OUTSIDE (gt (int .Values.replicas) 1) (not (contains "$(" $listeners.OUTSIDE.advertised)) }}
{{- fail "kafka.outside.advertisedAddr: each pod needs an address of its own, such as $(CAIRN_NODE_NAME).example.org:9094" }}
{{- end }}

{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $size := (first .spec.volumeClaimTemplates).spec.resources.requests.storage }}
{{- if ne (include "cairn.bytes" $size) (include "cairn.bytes" $.Values.persistence.size) }}
{{- fail (printf "persistence.size: a StatefulSet cannot change it from %s. Enlarge the claims data-%s-N, run `kubectl --namespace %s delete statefulset %s --cascade=orphan`, and upgrade again" $size $name $.Release.Namespace $name) }}
{{- end }}
{{- if and $restore.from (gt (int .spec.replicas) 1) }}
{{- fail "restore.from: the release has several pods. Restore under another release name, which keeps the volumes of this one" }}
{{- end }}
{{- if and $restore.from (gt (int (.status).readyReplicas) 0) }}
{{- fail "restore.from: the restore is done. Remove `restore` from the values, or a lost volume would bring the old backup back" }}
{{- end }}
{{- /* An update begins with the last pod, although another is down. Disruption budgets do not apply to it. */}}
{{- $count := int .spec.replicas }}
{{- $restarts := ne (dig "annotations" "checksum/pod" "" .metadata) (include "cairn.pod" $ | sha256sum) }}
{{- if and $restarts (ne (int (.status).readyReplicas) $count) (not $.Values.allowOutage) }}
{{- $down := list }}
{{- range until $count }}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name .) }}
{{- $isReady := false }}
{{- range ($pod.status).conditions }}{{ if and (eq .type "Ready") (eq .status "True") }}{{ $isReady = true }}{{ end }}{{ end }}
{{- if not $isReady }}{{ $down = append $down (printf "%s-%d" $name .) }}{{ end }}
{{- end }}
{{- $isBareMajority := eq (sub $count (len $down)) (add1 (div $count 2)) }}
{{- if and $down $isBareMajority (not (has (printf "%s-%d" $name (sub $count 1)) $down)) }}
{{- fail (printf "this upgrade would stop the majority, because it restarts pods while these are not ready: %s. Bring them back first. If that needs this upgrade, see allowOutage in docs/operate/deploy.md" (join ", " $down)) }}
{{- end }}
{{- end }}
{{- /* New pods could not join the old ones, and the update of the old ones would wait for them. */}}
{{- $keys := "" }}
{{- range .spec.template.spec.volumes }}{{ if eq .name "gossip-key" }}{{ $keys = .secret.secretName }}{{ end }}{{ end }}
{{- if and (ne $keys (include "cairn.gossipSecret" $)) .spec.replicas (gt (int $.Values.replicas) (int .spec.replicas)) }}
{{- fail (printf "replicas: this upgrade changes the keys of gossip. Upgrade with replicas=%d first, then add pods" (int .spec.replicas)) }}
{{- end }}
{{- else }}
{{- /* Refuses a new name for the StatefulSet that the release has. */}}
{{- range and .Release.IsUpgrade (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items | default list }}
{{- if deepEqual .spec.selector.matchLabels (include "cairn.selector" $ | fromYaml) }}
{{- fail (printf "fullnameOverride: the name %s would start an empty cluster on new volumes. Set it to %s" $name .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}
