// The Helm chart without a cluster: what its values make, and which values it refuses.

import { X509Certificate } from "node:crypto";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { describe, expect, test } from "vitest";
import { parseAllDocuments } from "yaml";

import { loadAgentConfig } from "../../../src/agent/config/config.ts";
import { useFolder } from "../e2e/program.ts";
import { VARIANTS } from "./chart-values.ts";
import { deployFolder, fetchTool, helmVersions, offlineChart, run } from "./tools.ts";

const original = path.join(deployFolder, "helm");
const promtool = fetchTool("path", "prometheus", "promtool");
const cwd = useFolder();
const chart = offlineChart(cwd);

test("the variants change every value", () => {
  const leavesOf = (value: unknown, name = ""): string[] =>
    value?.constructor === Object && Object.keys(value).length > 0
      ? Object.entries(value).flatMap(([key, each]) => leavesOf(each, `${name}${key}.`))
      : [name];
  const given = Object.values(VARIANTS).flatMap((each) => leavesOf(each));
  const all = leavesOf(
    parseAllDocuments(readFileSync(path.join(chart, "values.yaml"), "utf8"))[0]?.toJS(),
  );
  expect(all.filter((name) => !given.some((each) => each.startsWith(name)))).toEqual([]);
});

describe.each(helmVersions())("the chart with Helm %i", (_version, program) => {
  const helm = (...words: string[]) => run(program, words, { cwd, env: { HOME: cwd } });

  function objectsOf(...values: string[]) {
    const text = helm("template", "cairn", chart, ...values.map((each) => `--set-json=${each}`));
    return parseAllDocuments(text).flatMap((document) => document.toJS() ?? []);
  }

  const objectOf = (kind: string, ...values: string[]) => {
    return objectsOf(...values).find((object) => object.kind === kind);
  };

  test("passes helm lint", () => {
    const linted = helm("lint", "--strict", original);
    expect(linted).toContain("0 chart(s) failed");
  });

  test("generates no authority that the next rendering would replace", () => {
    const render = (...flags: string[]) => helm("template", "cairn", original, ...flags);
    expect(render).toThrow(/certificates.source: .*cert-manager or secret/);
    expect(() => render("--is-upgrade")).toThrow("certificates.source");
    const own = "--set=certificates.source=secret,certificates.secretName=a,gossip.keySecret=b";
    expect(render(own)).toBe(render(own));
  });

  test.each(Object.entries(VARIANTS))(
    "mounts each volume and each named file with %s",
    (_name, values) => {
      const objects = objectsOf(
        ...Object.entries(values).map(([key, value]) => `${key}=${JSON.stringify(value)}`),
      );
      const [map, set] = ["ConfigMap", "StatefulSet"].map((kind) =>
        objects.find((each) => each.kind === kind),
      );
      const { containers, initContainers = [], volumes } = set.spec.template.spec;
      const column = (rows: Record<string, string>[], key: string) =>
        rows.map((row) => row[key]).sort();
      const settings = Object.values(parseAllDocuments(map.data["cairn.yaml"])[0]?.toJS());
      for (const { args, env, volumeMounts } of [...containers, ...initContainers]) {
        expect(column(volumeMounts, "name")).toEqual(
          column([...volumes, { name: "data" }], "name"),
        );
        const files = [...settings, ...args, ...column(env, "value")].flatMap(
          (each) => /(?:^|=)(\/.*)/.exec(String(each))?.[1] ?? [],
        );
        const isMounted = (file: string) =>
          column(volumeMounts, "mountPath").some((folder) => `${file}/`.startsWith(`${folder}/`));
        expect(files).toContain("/certs/tls.key");
        expect(files.filter((file) => !isMounted(file))).toEqual([]);
      }
    },
  );

  const podOf = (objects: ReturnType<typeof objectsOf>) =>
    objects.find(({ kind }) => kind === "StatefulSet").spec.template.spec;
  const secretVolume = (name: string, secretName: string) => ({
    name,
    secret: expect.objectContaining({ secretName }),
  });

  test("makes settings that an agent accepts", () => {
    const objects = objectsOf('settings={"retention-bytes":100000000000,"limits":{"calls":64}}');
    const text = objects.find(({ kind }) => kind === "ConfigMap")?.data?.["cairn.yaml"] ?? "";
    const settings = parseAllDocuments(text)[0]?.toJS();
    const node = {
      "gossip-keyring-file": "keys",
      "node-name": "cairn-0",
      "advertise-addr": "cairn-0.example.org",
    };
    expect(loadAgentConfig({ ...settings, ...node }, {})).toMatchObject({
      address: "cairn-0.example.org:8400",
      pod: { set: "cairn", ordinal: 0 },
      retentionBytes: 100_000_000_000,
    });
  });

  test("serves Kafka clients at each pod's name, with users from a Secret", () => {
    const values = 'kafka={"enabled":true,"usersSecret":"people"}';
    const settings = parseAllDocuments(objectOf("ConfigMap", values).data["cairn.yaml"])[0]?.toJS();
    const node = {
      "gossip-keyring-file": "keys",
      "node-name": "cairn-0",
      "advertise-addr": "cairn-0.example.org",
    };
    expect(loadAgentConfig({ ...settings, ...node }, {})).toMatchObject({
      kafka: { advertised: "cairn-0.example.org:9092", listeners: [{ hasTls: true }] },
      kafkaUsersFile: "/kafka-users/users.txt",
    });
    const pod = podOf(objectsOf(values, 'kafka.advertisedAddr="a:1"'));
    expect(pod.volumes).toContainEqual(secretVolume("kafka-users", "people"));
    expect(pod.containers[0].args).toContain("--kafka-advertised-addr=a:1");
    expect(objectOf("Service", values).spec.ports).toContainEqual({ name: "kafka", port: 9092 });
  });

  test("takes each pod's rack from its label", () => {
    const values = 'kafka={"enabled":true,"rackLabel":"topology.kubernetes.io/zone"}';
    expect(objectOf("StatefulSet", values).spec.template.spec.containers[0].env).toContainEqual({
      name: "CAIRN_RACK",
      valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } },
    });
  });

  /** The listeners of pod 1, from the ConfigMap and the arguments as the kubelet passes them. */
  function listenersOf(...values: string[]) {
    const objects = objectsOf(...values);
    const [map, set] = ["ConfigMap", "StatefulSet"].map((kind) =>
      objects.find((each) => each.kind === kind),
    );
    const words: string[] = set.spec.template.spec.containers[0].args.slice(3);
    const flags = words.map((word) =>
      word.slice(2).replace("$(CAIRN_NODE_NAME)", "cairn-1").split("="),
    );
    const node = {
      "gossip-keyring-file": "keys",
      "node-name": "cairn-1",
      "advertise-addr": "cairn-1.pods",
    };
    const settings = parseAllDocuments(map.data["cairn.yaml"])[0]?.toJS();
    return loadAgentConfig({ ...settings, ...node, ...Object.fromEntries(flags) }, {}).kafka
      ?.listeners;
  }

  test("has a listener outside, with a Service for each pod", () => {
    const page = readFileSync(path.join(deployFolder, "../docs/operate/deploy.md"), "utf8");
    const documented = parseAllDocuments(/^kafka:\n[^`]*/m.exec(page)?.[0] ?? "")[0]?.toJS();
    const values = Object.entries(documented).map(
      ([key, value]) => `${key}=${JSON.stringify(value)}`,
    );
    const outside = { advertised: "cairn-1.kafka.example.org:9094", hasTls: true, hasSasl: true };
    expect(listenersOf(...values)).toMatchObject([
      { name: "", advertised: "cairn-1.pods:9092", hasTls: true },
      outside,
    ]);
    expect(listenersOf(...values, 'kafka.protocol="PLAINTEXT"')).toMatchObject([
      { name: "INSIDE", advertised: "cairn-1.pods:9092", subject: "anonymous" },
      outside,
    ]);
    const services = objectsOf(
      ...values,
      'kafka.outside.sourceRanges=["192.0.2.0/24"]',
      'kafka.outside.annotations={"dns":"$(CAIRN_NODE_NAME).a"}',
    );
    expect(services.filter(({ spec }) => spec?.type === "LoadBalancer")).toMatchObject(
      ["cairn-0", "cairn-1", "cairn-2"].map((pod) => ({
        metadata: { name: `${pod}-kafka`, annotations: { dns: `${pod}.a` } },
        spec: {
          selector: { "statefulset.kubernetes.io/pod-name": pod },
          ports: [{ port: 9094 }],
          loadBalancerSourceRanges: ["192.0.2.0/24"],
          externalTrafficPolicy: "Local",
        },
      })),
    );
  });

  test.each([
    [{ enabled: true, protocol: "SASL_SSL" }, "with SASL needs it"],
    [{ enabled: true, protocol: "SSL", usersSecret: "people" }, "has no effect"],
    [{ enabled: true, outside: { advertisedAddr: "a:1" } }, "an address of its own"],
    [{ enabled: true, outside: { sourceRanges: ["192.0.2.0/24"] } }, "needs advertisedAddr"],
    [{ outside: { advertisedAddr: "a:1" } }, "needs kafka.enabled"],
  ])("refuses the listeners %j", (kafka, message) => {
    expect(() => objectsOf(`kafka=${JSON.stringify(kafka)}`)).toThrow(message);
  });

  test("schedules backups, with credentials and keys from Secrets", () => {
    const backups = {
      to: "s3://backups/orders",
      keep: "30d",
      credentialsSecret: "s3",
      keySecret: "k",
    };
    const objects = objectsOf(`backups=${JSON.stringify(backups)}`);
    const text = objects.find(({ kind }) => kind === "ConfigMap")?.data?.["cairn.yaml"] ?? "";
    const settings = parseAllDocuments(text)[0]?.toJS();
    expect(settings).toMatchObject({
      "backup-to": "s3://backups/orders",
      "backup-every": "1h",
      "backup-keep": "30d",
      "s3-credentials-dir": "/s3-credentials",
      "backup-key-file": "/backup-key/keys",
    });
    expect(podOf(objects).containers[0].envFrom).toEqual([{ secretRef: { name: "s3" } }]);
    expect(podOf(objects).volumes).toContainEqual(secretVolume("backup-key", "k"));
    expect(JSON.stringify(objectsOf())).not.toContain("backup");
  });

  test("offloads, with the defaults of topics and with credentials and keys from Secrets", () => {
    const offload = {
      to: "s3://records/orders",
      allTopics: true,
      localRetention: "6h",
      credentialsSecret: "s3",
      keySecret: "k",
    };
    const objects = objectsOf(`offload=${JSON.stringify(offload)}`);
    const text = objects.find(({ kind }) => kind === "ConfigMap")?.data?.["cairn.yaml"] ?? "";
    expect(parseAllDocuments(text)[0]?.toJS()).toMatchObject({
      "offload-to": "s3://records/orders",
      "topic-offload": "on",
      "topic-local-retention-ms": "6h",
      "s3-credentials-dir": "/s3-credentials",
      "offload-key-file": "/offload-key/keys",
    });
    expect(podOf(objects).containers[0].envFrom).toEqual([{ secretRef: { name: "s3" } }]);
    expect(podOf(objects).volumes).toContainEqual(secretVolume("offload-key", "k"));
    expect(JSON.stringify(objectsOf())).not.toContain("offload");
    expect(() => objectsOf("offload.allTopics=true")).toThrow("needs offload.to");
    const plain = ['offload.to="s3://a/c"', 'backups.to="s3://a/b"', 'backups.keySecret="k"'];
    expect(() => objectsOf(...plain)).toThrow("offload.keySecret: missing");
    const two = [`offload=${JSON.stringify(offload)}`, 'backups.credentialsSecret="other"'];
    expect(() => objectsOf(...two)).toThrow("one set of credentials");
  });

  test("makes what operators are asked for", () => {
    const kinds = (...values: string[]) =>
      objectsOf('gossip.keySecret="keys"', ...values).map(({ kind }) => kind);
    const issuer = 'certificates={"source":"cert-manager","issuer":{"name":"own"}}';
    expect(kinds(issuer)).toContain("Certificate");
    expect(kinds(issuer)).not.toContain("Secret");
    const monitoring = 'monitoring={"podMonitor":true,"alerts":true}';
    expect(kinds(monitoring)).toEqual(expect.arrayContaining(["PodMonitor", "PrometheusRule"]));
    expect(kinds('certificates={"source":"secret","secretName":"x"}')).not.toContain("Secret");
  });

  test("serves metrics to other pods, and plain gossip, only on request", () => {
    const variables = (...values: string[]) =>
      podOf(objectsOf(...values)).containers[0].env.map(({ name }: { name: string }) => name);
    expect(variables()).toContain("CAIRN_METRICS_LOCAL_ONLY");
    expect(variables()).not.toContain("CAIRN_GOSSIP_ENCRYPTION");
    for (const value of ["open", "podMonitor", "alerts"])
      expect(variables(`monitoring.${value}=true`)).not.toContain("CAIRN_METRICS_LOCAL_ONLY");
    expect(variables("gossip.encrypt=false")).toContain("CAIRN_GOSSIP_ENCRYPTION");
  });

  test("makes a certificate for IP addresses", () => {
    const objects = objectsOf('certificates.hosts=["192.0.2.7","2001:db8::1","a.example"]');
    const { data } = objects.find(({ metadata }) => metadata.name === "cairn-certificate");
    const certificate = new X509Certificate(Buffer.from(data["tls.crt"], "base64"));
    for (const ip of ["192.0.2.7", "2001:db8::1"]) expect(certificate.checkIP(ip)).toBe(ip);
    expect(certificate.checkHost("a.example")).toBe("a.example");
  });

  test("adds a policy to root's rights, and restarts no pod for a new rule", () => {
    const [one, other] = ['policy="p, a, *, consume"', 'policy="p, b, *, consume"'];
    expect(objectOf("ConfigMap", one).data["policy.csv"]).toMatch(/root, \*, admin\np, a,/);
    expect(objectOf("StatefulSet", one)).toEqual(objectOf("StatefulSet", other));
  });

  test("is a dependency with a condition", () => {
    cpSync(chart, path.join(cwd, "shop/charts/cairn"), { recursive: true });
    const dependencies = [{ name: "cairn", version: "*", condition: "cairn.enabled" }];
    const parent = { apiVersion: "v2", name: "shop", version: "1.0.0", dependencies };
    writeFileSync(path.join(cwd, "shop/Chart.yaml"), JSON.stringify(parent));
    expect(helm("template", "a", "./shop", "--set=cairn.enabled=true")).toContain("StatefulSet");
    expect(helm("template", "a", "./shop", "--set=cairn.enabled=false").trim()).toBe("");
  });

  test.skipIf(promtool === null)("alerts for its own pods that have never started", () => {
    const values = 'monitoring={"podMonitor":true,"alerts":true}';
    const rule_files = ["a", "b", "c"].map((name) => {
      const { spec } = objectOf("PrometheusRule", values, `fullnameOverride="${name}"`);
      writeFileSync(path.join(cwd, `${name}.json`), JSON.stringify(spec));
      return `${name}.json`;
    });
    // Of three pods each, a has all, b two, and c none.
    const input_series = [..."aaabb"].flatMap((name, pod) => {
      const metrics = { up: 1, cairn_node_knows_leader: 1, cairn_members: name === "a" ? 3 : 2 };
      return Object.entries(metrics).map(([metric, value]) => ({
        series: `${metric}{job="cairn", cairn_cluster="default/${name}", instance="${pod}"}`,
        values: `${value}x20`,
      }));
    });
    const firing = {
      expr: 'count by (alertname, cairn_cluster) (ALERTS{alertstate="firing"})',
      eval_time: "15m",
      exp_samples: [
        { labels: '{alertname="CairnNodeMissing", cairn_cluster="default/b"}', value: 1 },
        { labels: '{alertname="CairnNoLeader", cairn_cluster="default/c"}', value: 1 },
      ],
    };
    const tests = [{ interval: "1m", input_series, promql_expr_test: [firing] }];
    writeFileSync(path.join(cwd, "cases.json"), JSON.stringify({ rule_files, tests }));
    expect(run(promtool ?? "", ["test", "rules", "cases.json"], { cwd })).toContain("SUCCESS");
  });

  test.each(["2031-orders", "orders.eu", "x".repeat(41)])("refuses the release %s", (name) => {
    expect(() => helm("template", name, chart)).toThrow("fullnameOverride");
  });

  test.each([
    ["a restore into several pods", 'restore.from="s3://a/b"', "replicas=1"],
    [
      "gossip whose key it cannot keep",
      'certificates={"source":"secret","secretName":"x"}',
      "gossip.keySecret",
    ],
    ["an unknown value", "replica=5", "replica"],
    ["no replicas", "replicas=0", "minimum"],
    ["more pods than the certificate has", "replicas=10", "raise certificates.podsMax"],
    ["cert-manager without an issuer", 'certificates={"source":"cert-manager"}', "issuer"],
    ["an unknown setting of the volume", 'persistence={"sise":"1Gi"}', "sise"],
  ])("refuses %s", (_what, value, why) => {
    expect(() => objectsOf(value)).toThrow(why);
  });
});
