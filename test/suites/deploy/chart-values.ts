// Sets of values that together change every value of the chart.

const STORES = {
  backups: {
    to: "s3://backups/new",
    every: "6h",
    keep: "30d",
    credentialsSecret: "s3",
    keySecret: "1",
  },
  offload: {
    to: "s3://records/orders",
    allTopics: true,
    localRetention: "6h",
    localRetentionBytes: "1G",
    credentialsSecret: "s3",
    keySecret: "2",
  },
  settings: { "s3-endpoint": "https://store.example.org" },
};

export const VARIANTS: Readonly<Record<string, object>> = {
  defaults: {},
  "object stores": STORES,
  "a restore": {
    ...STORES,
    backups: { ...STORES.backups, reloadCredentials: false },
    replicas: 1,
    restore: {
      from: "s3://backups/old",
      production: true,
      until: "2026-01-31T12:00:00Z",
      allowMissing: true,
    },
    gossip: { encrypt: false },
    certificates: { source: "secret", secretName: "3" },
  },
  "load balancers": {
    policy: "p, ann, *, consume\np, bob, *, produce\n",
    certificates: {
      clients: ["root", "ann", "7"],
      podsMax: 3,
      hosts: ["*.example.org", "192.0.2.7"],
    },
    gossip: { keySecret: "4" },
    kafka: {
      enabled: true,
      protocol: "SSL",
      autoCreateTopics: true,
      usersSecret: "5",
      advertisedAddr: "$(CAIRN_NODE_NAME).inside:9092",
      rackLabel: "topology.kubernetes.io/zone",
      outside: {
        advertisedAddr: "$(CAIRN_NODE_NAME).example.org:9094",
        protocol: "SASL_SSL",
        externalTrafficPolicy: "Cluster",
        sourceRanges: ["192.0.2.0/24", "2001:db8::/32"],
        annotations: { dns: "$(CAIRN_NODE_NAME).example.org", ttl: 60 },
      },
    },
  },
  "operators and a gateway": {
    certificates: { source: "cert-manager", issuer: { kind: "ClusterIssuer", name: "own" } },
    gossip: { keySecret: "4" },
    monitoring: { open: true, podMonitor: true, alerts: true, labels: { release: "prometheus" } },
    kafka: {
      enabled: true,
      outside: { advertisedAddr: "$(CAIRN_NODE_NAME).a:443", serviceType: "ClusterIP" },
    },
  },
  "other pods": {
    fullnameOverride: "log",
    image: { repository: "example.org/cairn", tag: 7, pullPolicy: "Always", pullSecrets: ["6"] },
    extraEnv: [
      { name: "NODE_EXTRA_CA_CERTS", value: "/ca/ca.pem" },
      { name: "IP", valueFrom: { fieldRef: { fieldPath: "status.podIP" } } },
    ],
    extraVolumes: [{ name: "ca", configMap: { name: "ca" } }],
    extraVolumeMounts: [{ name: "ca", mountPath: "/ca" }],
    podSecurityContext: { runAsNonRoot: true },
    accountAnnotations: { role: 7 },
    persistence: { size: "1Ti", storageClass: "fast" },
    resources: { requests: { cpu: 2, memory: "2Gi" }, limits: { memory: "4Gi" } },
    stopSeconds: 30,
    allowOutage: true,
    antiAffinity: "preferred",
    nodeSelector: { rack: 7 },
    tolerations: [{ key: "storage", operator: "Exists" }],
    podAnnotations: { scrape: true },
    clusterDomain: "example.internal",
  },
};
