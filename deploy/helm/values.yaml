# values.schema.json checks these values. docs/operate/deploy.md explains changes of `replicas`.

# Voters: 3 survive the loss of 1, 5 the loss of 2.
replicas: 3

# The name of the StatefulSet and its Service; RELEASE-cairn if empty. It names the volumes, so `helm upgrade` refuses a change.
fullnameOverride: ""

image:
  # Build and push it first: deploy/Dockerfile.
  repository: cairn
  # The chart's appVersion if empty.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Settings of docs/reference/settings.md, such as `topic-retention-ms: 7d` or `topic-partitions: 6`.
# A change applies with `helm upgrade`, unless it deletes more: that needs `cairn settings set`.
settings: {}

# Lines of the access policy. The client `root` may always do everything.
policy: ""

certificates:
  # helm: created with the first installation, and kept. `helm template` refuses it.
  # cert-manager: issued by `issuer`, which must sign nothing else: who has a certificate of it for the
  #   name `root` may do everything.
  # secret: `secretName` has ca.crt, tls.crt and tls.key, with the names that `helm template` shows for
  #   cert-manager.
  source: helm
  issuer:
    kind: Issuer
    name: ""
  secretName: ""
  # A Secret NAME-client-SUBJECT for each. `root` may do everything, others what `policy` says.
  clients: [root]
  # The members' certificate is valid for so many pods.
  podsMax: 9
  # More names and IP addresses under which clients reach the cluster.
  hosts: []

gossip:
  encrypt: true
  # A Secret whose entry `keyring` is a JSON list of keys from `cairn keys generate`. If empty, the chart
  # generates a key. `helm template` cannot keep one, so Argo CD needs this.
  keySecret: ""

# Serves Kafka clients on port 9092: docs/build/kafka.md.
kafka:
  enabled: false
  # PLAINTEXT, SASL_PLAINTEXT, SSL or SASL_SSL. If empty, TLS with a certificate or a password. With
  # PLAINTEXT every client is `anonymous`: give that subject its rights in `policy`.
  protocol: ""
  autoCreateTopics: false
  # A Secret whose entry `users.txt` is from `cairn users add`. SASL needs it.
  usersSecret: ""
  # HOST:PORT at which clients reach port 9092 of each pod. The pod's own name if empty.
  advertisedAddr: ""
  # The label of a pod whose value is its rack, for consumers with client.rack. Kubernetes 1.35 and
  # later give each pod the label topology.kubernetes.io/zone. No racks if empty.
  rackLabel: ""
  # A second listener on port 9094, with a Service NAME-N-kafka for each pod.
  outside:
    # HOST:PORT of each Service, such as $(CAIRN_NODE_NAME).example.org:9094. Add those names to
    # certificates.hosts. No such listener if empty.
    advertisedAddr: ""
    # If empty, SASL_SSL with usersSecret, and else SSL.
    protocol: ""
    # LoadBalancer, or ClusterIP behind a gateway that passes TLS through.
    serviceType: LoadBalancer
    # Local lets the pods see the addresses of clients, if the load balancer keeps them. Cluster hides them.
    externalTrafficPolicy: Local
    # The networks that the load balancers admit, such as [192.0.2.0/24]. All if empty.
    sourceRanges: []
    # Of each Service. $(CAIRN_NODE_NAME) is replaced, for example for external-dns.
    annotations: {}

# Scheduled backups: docs/operate/backups.md.
backups:
  # s3://bucket/path, or none. `helm install` needs one of them.
  to: ""
  every: 1h
  # Older backups are deleted, such as 30d. For ever if empty.
  keep: ""
  # A Secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION. Not needed if
  # accountAnnotations give the pods a role.
  credentialsSecret: ""
  # Agents use a changed Secret without a restart. Turn it off if the Secret has no keys, or the
  # image lacks the setting s3-credentials-dir.
  reloadCredentials: true
  # A Secret whose entry `keys` encrypts the backups. Keep a copy elsewhere.
  keySecret: ""

# Old records in object storage: docs/operate/offloading.md.
offload:
  # s3://bucket/path; none if empty.
  to: ""
  # Whether topics offload unless they say otherwise, and how much of them stays on the volumes.
  # A changed value applies once all pods have it. To switch allTopics off again, use `cairn settings set`.
  allTopics: false
  localRetention: ""
  localRetentionBytes: ""
  # As for backups. A node has one set of credentials, so one of the two Secrets is enough.
  credentialsSecret: ""
  # A Secret whose entry `keys` encrypts the objects. Keep a copy elsewhere. It is required beside
  # backups.keySecret; the entry `none` encrypts nothing.
  keySecret: ""

# Fills the new volume of a single pod from a backup, with the Secrets of `backups`: docs/operate/deploy.md.
restore:
  # s3://bucket/path, or a path in one of extraVolumeMounts.
  from: ""
  # It replaces the old cluster, so later restores from backups.to take its backups.
  production: false
  # Only records up to this time, such as 2026-01-31T12:00:00Z.
  until: ""
  # Restore although records are missing, or `until` cannot be restored exactly.
  allowMissing: false

# As in a pod's spec, for example for NODE_EXTRA_CA_CERTS and its file.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# Replaces the user and group 10001. For OpenShift, which assigns its own: { runAsNonRoot: true }.
podSecurityContext: {}

# Of the pods' service account, for example eks.amazonaws.com/role-arn.
accountAnnotations: {}

# The volume of each pod. It stays when its pod goes. To grow it, see docs/operate/deploy.md.
persistence:
  size: 20Gi
  # The cluster's default if empty. Take a local or block volume, never a network file system.
  storageClass: ""

resources:
  requests:
    cpu: 500m
    memory: 512Mi
  limits:
    memory: 1Gi

# How long a pod may take to stop. It hands over leadership, and leaves the cluster if it is scaled away.
stopSeconds: 60

# Lets an upgrade restart pods although that stops the majority: docs/operate/deploy.md.
allowOutage: false

# required: never two pods on one node. preferred: avoid it.
antiAffinity: required
nodeSelector: {}
tolerations: []
podAnnotations: {}

clusterDomain: cluster.local

monitoring:
  # Lets other pods read the metrics, which name topics and groups. podMonitor and alerts imply it.
  open: false
  # These need the Prometheus operator.
  podMonitor: false
  alerts: false
  # For the operator's selectors.
  labels: {}
