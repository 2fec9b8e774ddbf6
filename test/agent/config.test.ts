// Where an agent's settings come from, which source takes precedence, and the error for each
// mistake.

import { writeFileSync } from "node:fs";
import { hostname } from "node:os";
import path from "node:path";
import { describe, expect, test } from "vitest";

import { type AgentConfig, loadAgentConfig } from "../../src/agent/config/config.ts";
import { environmentName, SETTINGS } from "../../src/agent/config/settings.ts";
import { CommandError } from "../../src/terminal/exit.ts";
import { temporaryFolder } from "../cli/temporary.ts";
import { naming } from "../naming.ts";

const folder = temporaryFolder();

function file(name: string, text: string): string {
  const full = path.join(folder, name);
  writeFileSync(full, text);
  return full;
}

function load(flags: Record<string, unknown> = {}, env: Record<string, string> = {}): AgentConfig {
  return loadAgentConfig({ "node-name": "n1", ...flags }, env);
}

/** The lines of the refusal. */
function refusal(flags: Record<string, unknown>, env: Record<string, string> = {}): string[] {
  try {
    load(flags, env);
  } catch (error) {
    if (error instanceof CommandError && error.exitCode === 64) return [...error.lines];
    throw error;
  }
  throw new Error("the configuration was accepted");
}

test("a rack has a name that fits a hello, and is not the one for all followers", () => {
  expect(load({}, { CAIRN_RACK: "eu-west-1a" }).rack).toBe("eu-west-1a");
  // Kubernetes gives an empty variable to a pod that lacks the label.
  expect(load({}, { CAIRN_RACK: "" }).rack).toBeNull();
  expect(refusal({ rack: "any" })[0]).toContain("choose another name");
  expect(refusal({ rack: "ü".repeat(128) })[0]).toContain("1 to 255 bytes");
});

test("a node that would bootstrap alone at each boot needs a prepared directory", () => {
  const isRequired = (text: string) =>
    load({ "config-file": file("prepared.yaml", text) }).requirePrepared;
  expect(isRequired("bootstrap: true\ncerts-dir: c")).toBe(true);
  expect(isRequired("peers: n1=a:1\ncerts-dir: c")).toBe(true);
  expect(isRequired("bootstrap: true\ncerts-dir: c\nrequire-prepared: false")).toBe(false);
  expect(isRequired("peers: n1=a:1,n2=b:1\ncerts-dir: c")).toBe(false);
  expect(isRequired("bootstrap: true")).toBe(false);
  expect(load({ bootstrap: true, "certs-dir": "c" }).requirePrepared).toBe(false);
});

test("the configuration for systemd needs a prepared directory", () => {
  expect(load({ "config-file": "deploy/systemd/cairn.yaml" }).requirePrepared).toBe(true);
});

test("only a node that can have peers waits for an older cluster", () => {
  expect(load({ bootstrap: true }).bootstrapWaitMs).toBe(0);
  expect(load({ bootstrap: true, "certs-dir": "c" }).bootstrapWaitMs).toBe(800);
});

test("backups stay for a day at least", () => {
  const to = { "backup-to": "s3://vault/cairn" };
  expect(refusal({ ...to, "backup-keep": "6m" })[0]).toContain("at least 1d");
  expect(load({ ...to, "backup-keep": "24h" }).backupKeep).toBe(86_400_000);
});

test("backups are hourly", () => {
  expect(load({ "backup-to": "s3://vault/cairn" }).backup?.everyMs).toBe(3_600_000);
});

test("offloading beside encrypted backups needs a key file", () => {
  const backups = { "backup-to": "s3://vault/cairn", "backup-key-file": "backup.key" };
  for (const to of ["s3://vault/records", "/mnt/records"])
    expect(refusal({ ...backups, "offload-to": to })[0]).toMatch(
      /^offload-key-file: missing.*none/,
    );
  const told = { "offload-to": "s3://vault/records", "offload-key-file": "plain.key" };
  expect(load({ ...backups, ...told }).offloadKeyFile).toBe("plain.key");
});

test.each([
  ["retention-ms", ""],
  ["topic-retention-ms", ""],
  ["topic-local-retention-ms", ""],
  ["offsets-expiry-ms", ""],
  ["offload-keep-ms", ""],
  ["topics", "a:retention="],
  ["topics", "a:tombstones="],
  ["topics", "a:compact-after="],
])("%s %s takes no time that may be months", (name, before) => {
  expect(refusal({ [name]: `${before}6m` })[0]).toMatch(/6min for minutes, or 180d for months/);
  expect(refusal({ [name]: `${before}24m` })[0]).toContain("720d");
  const read = (time: string) => load({ [name]: before + time });
  expect(read("6min")).toMatchObject({ ...read("360s"), memory: expect.anything() });
  expect(read("26w")).toMatchObject({ ...read("182d"), memory: expect.anything() });
  expect(() => read("25m")).not.toThrow();
});

test("gossip beyond loopback needs keys, or the choice to do without", () => {
  const node = { "certs-dir": "certs", "bind-addr": "10.0.0.1:7946" };
  const [keys, off] = [{ "gossip-keyring-file": "keys" }, { "gossip-encryption": "off" }];
  expect(refusal(node)).toEqual([expect.stringMatching(/^gossip-keyring-file: missing/)]);
  expect(refusal({ ...node, ...keys, ...off })[0]).toContain("does not go with");
  for (const more of [keys, off, { "bind-addr": "127.0.0.1:7946" }])
    expect(load({ ...node, ...more }).gossip).not.toBeNull();
});

const threePeers = "n1=10.0.0.1:8400,n2=10.0.0.2:8400,n3=10.0.0.3:8400";
const peerTls = {
  "peer-tls-cert-file": "n1.pem",
  "peer-tls-key-file": "n1-key.pem",
  "peer-tls-ca-file": "ca.pem",
};

describe("defaults", () => {
  test("an agent without settings has the book's defaults", () => {
    const config = loadAgentConfig({}, {});
    expect(config).toMatchObject({
      nodeName: hostname(),
      dataDir: expect.stringMatching(/[/\\]cairn$/),
      listenHost: "127.0.0.1",
      listenPort: 8400,
      mayCreate: false,
      serverTls: null,
      peerTls: null,
      aclModelFile: null,
      aclPolicyFile: null,
      directWrites: null,
      record: null,
      index: "auto",
    });
    expect(config.members).toEqual([{ id: hostname(), address: "127.0.0.1:8400" }]);
  });

  test("a listed agent listens on its address in the list", () => {
    const config = load({ peers: threePeers, ...peerTls });
    expect([config.listenHost, config.listenPort]).toEqual(["10.0.0.1", 8400]);
    expect(config.mayCreate).toBe(true);
  });

  test("an agent behind a forwarded port listens on the configured port", () => {
    const flags = { peers: threePeers, ...peerTls, "bind-addr": "0.0.0.0", "rpc-port": "9400" };
    const config = load(flags);
    expect([config.listenHost, config.listenPort]).toEqual(["0.0.0.0", 9400]);
    expect(config.members[0]?.address).toBe("10.0.0.1:8400");
  });
});

describe("gossip", () => {
  const keys = { "gossip-keyring-file": "keys" };
  const found = { ...peerTls, "start-join-addrs": "10.0.0.1:7946, n2" };

  test("an agent gossips if it has a port, contacts or a number of members to wait for", () => {
    const bound = load({ ...peerTls, ...keys, "bind-addr": "10.0.0.1:8401" });
    expect([bound.listenHost, bound.gossip?.bindAddr]).toEqual(["10.0.0.1", "10.0.0.1:8401"]);
    const six = load({ ...peerTls, "bind-addr": "[::1]:8401" });
    expect([six.listenHost, six.address, six.gossip?.bindAddr]).toEqual(
      ["::1", "[::1]:8400", "[::1]:8401"], // The port of the service stays its own.
    );
    const joining = load(found).gossip;
    expect(joining).toMatchObject({ bindAddr: "127.0.0.1:7946", expect: null });
    expect(joining?.startJoinAddrs).toEqual(["10.0.0.1:7946", "n2"]);
    expect(load({ ...peerTls, "bootstrap-expect": "3" }).gossip?.expect).toBe(3);
    expect(load({ ...found, tags: "zone=z1,rack=" }).gossip?.tags).toEqual({
      zone: "z1",
      rack: "",
    });
    expect(load({ "bind-addr": "10.0.0.1" }).gossip).toBeNull();
    expect(load({ "bind-addr": "::1" })).toMatchObject({ listenHost: "::1", gossip: null });
  });

  test("an agent may listen on all addresses and announce another one", () => {
    const everywhere = { ...found, ...keys, "bind-addr": "0.0.0.0:7000", "rpc-port": "8500" };
    const config = load({ ...everywhere, "advertise-addr": "10.0.0.1" });
    expect(config).toMatchObject({ listenHost: "0.0.0.0", address: "10.0.0.1:8500" });
    const { bindAddr, advertiseAddr } = config.gossip ?? {};
    expect([bindAddr, advertiseAddr]).toEqual(["0.0.0.0:7000", "10.0.0.1:7000"]);
    const mapped = load({ ...everywhere, "advertise-addr": "[fd00::1]:7946" });
    expect(mapped.address).toBe("[fd00::1]:8500");
    expect(mapped.gossip?.advertiseAddr).toBe("[fd00::1]:7946");
  });

  test("a node with gossip founds nothing by itself, and all get the same cluster id", () => {
    const config = load({ ...found, bootstrap: true });
    expect(config).toMatchObject({ mayCreate: false, gossip: { bootstrap: true } });
    expect(config.clusterId).toBe(loadAgentConfig({ ...found, "node-name": "n9" }, {}).clusterId);
  });

  test.each<[string, Record<string, unknown>, string]>([
    ["TLS is missing", { "start-join-addrs": "10.0.0.1" }, "peer-tls-cert-file: missing"],
    ["others cannot connect to it", { ...found, "bind-addr": "0.0.0.0" }, "bind-addr:"],
    [
      "it advertises no address",
      { ...found, "bind-addr": "0.0.0.0", "advertise-addr": "::" },
      "advertise-addr:",
    ],
    [
      "founders are named twice",
      { ...found, bootstrap: true, "bootstrap-expect": "3" },
      "bootstrap-expect:",
    ],
    ["a tag is the node's own", { ...found, tags: "zone=z1,stage=member" }, "tags: the tag stage"],
    ["a tag has no name", { ...found, tags: "=z1" }, "tags: expected name=value"],
    ["tags are too long", { ...found, tags: `a=${"b".repeat(200)}` }, "tags: the tags take 207"],
    ["nobody would see tags", { tags: "zone=z1" }, "tags: needs gossip"],
    [
      "nobody would say who failed",
      { "dead-server-cleanup": "60" },
      "dead-server-cleanup: needs gossip",
    ],
  ])("an agent is refused when %s", (_, flags, line) => {
    expect(refusal(flags).some((each) => each.startsWith(line))).toBe(true);
  });
});

describe("precedence", () => {
  const yaml = file("precedence.yaml", "rpc-port: 1111\nlog-level: warn\nindex: file\n");

  test("a flag wins over the environment, which wins over the file, which wins over the default", () => {
    const env = { CAIRN_RPC_PORT: "2222", CAIRN_LOG_LEVEL: "error" };
    const config = load({ "config-file": yaml, "rpc-port": "3333" }, env);
    expect(config.listenPort).toBe(3333);
    expect(config.logLevel).toBe("error");
    expect(config.index).toBe("file");
    expect(config.electionTimeoutMs).toBe(1000);
  });

  test("the environment may name the file", () => {
    expect(load({}, { CAIRN_CONFIG_FILE: yaml }).listenPort).toBe(1111);
  });

  test("an empty variable counts as not set", () => {
    expect(load({ "config-file": yaml }, { CAIRN_RPC_PORT: "" }).listenPort).toBe(1111);
  });

  test.each([...SETTINGS.keys()].filter((key) => key !== "config-file"))(
    "%s can be given in each of the three ways",
    (key) => {
      // A blank is no value of any setting, so the refusal tells where it was read.
      const reported = (flags: Record<string, unknown>, env: Record<string, string> = {}) => {
        try {
          loadAgentConfig(flags, env);
        } catch (error) {
          if (error instanceof CommandError) return error.message;
        }
        return "accepted";
      };
      expect(reported({ [key]: " " })).toContain(`(--${key})`);
      expect(reported({}, { [environmentName(key)]: " " })).toContain(`(${environmentName(key)})`);
      const name = file("blank.yaml", `\n${key}: " "\n`);
      expect(reported({ "config-file": name })).toContain("blank.yaml:2)");
    },
  );
});

describe("a list of members", () => {
  test("can be text, a list or a map", () => {
    const wanted = [
      { id: "n1", address: "h1:1" },
      { id: "n2", address: "[::1]:2" },
    ];
    const forms = [
      "peers: n1=h1:1,n2=[::1]:2",
      'peers: [ "n1=h1:1", "n2=[::1]:2" ]',
      'peers:\n  n2: "[::1]:2"\n  n1: h1:1',
    ];
    for (const form of forms) {
      const config = load({ ...peerTls, "config-file": file("peers.yaml", form) });
      expect(config.members).toEqual(wanted);
    }
  });

  test.each([
    ["n1", "id=host:port"],
    ["n1=h1", '"h1"'],
    ["n1=h1:0", '"h1:0"'],
    ["n1=h1:1,n1=h2:2", "twice"],
    ["n1=h1:1,n2=h1:1", "address h1:1"],
    ["n2=h1:1,n3=h2:1", "--node-name"],
  ])("the list %j is refused with one line", (peers, fact) => {
    expect(refusal({ peers, ...peerTls })).toEqual([naming("peers:", fact, "--peers")]);
  });

  test("two lists with the same members name the same cluster, whatever their order", () => {
    const a = load({ peers: "n1=h1:1,n2=h2:2", ...peerTls });
    const b = load({ peers: "n2=h2:2,n1=h1:1", ...peerTls });
    const c = load({ peers: "n1=h1:1,n3=h2:2", ...peerTls });
    expect(a.clusterId).toMatch(/^[0-9a-f]{32}$/);
    expect(b.clusterId).toBe(a.clusterId);
    expect(c.clusterId).not.toBe(a.clusterId);
  });

  test("a cluster id of 32 hex digits is used as it is, and any other name is hashed", () => {
    const digits = "0123456789ABCDEF0123456789abcdef";
    expect(load({ "cluster-id": digits }).clusterId).toBe(digits.toLowerCase());
    expect(load({ "cluster-id": "orders" }).clusterId).toMatch(/^[0-9a-f]{32}$/);
    expect(load({ "cluster-id": "orders" }).clusterId).toBe(
      load({}, { CAIRN_CLUSTER_ID: "orders" }).clusterId,
    );
  });

  test("members without certificates for each other are refused", () => {
    expect(refusal({ peers: threePeers })).toEqual([naming("peer-tls-cert-file:", "certs-dir")]);
  });
});

describe("mistakes", () => {
  test.each([
    ["rpc-port", "http"],
    ["rpc-port", "70000"],
    ["rpc-port", "1e3"],
    ["index", "btree"],
    ["log-level", "loud"],
    ["bootstrap", "maybe"],
    ["bind-addr", "127.0.0.1:0"],
    ["start-join-addrs", "10.0.0.1:7946,"],
    ["bootstrap-expect", "0"],
    ["dead-server-cleanup", "never"],
    ["heartbeat-ms", "900"],
    ["node-name", "a b"],
  ])("%s=%s gets one line with the setting, the value and its source", (key, value) => {
    expect(refusal({ [key]: value })).toEqual([naming(`${key}:`, value, `--${key}`)]);
  });

  test("variables of a Kubernetes Service called cairn, or cairn-rpc, are not settings", () => {
    const links = (name: string, host: string, shown = host) => ({
      [`${name}_SERVICE_HOST`]: host,
      [`${name}_SERVICE_PORT`]: "8400",
      [`${name}_SERVICE_PORT_RPC`]: "8400",
      [`${name}_PORT`]: `tcp://${shown}:8400`,
      [`${name}_PORT_8400_TCP`]: `tcp://${shown}:8400`,
      [`${name}_PORT_8400_TCP_PROTO`]: "tcp",
      [`${name}_PORT_8400_TCP_PORT`]: "8400",
      [`${name}_PORT_8400_TCP_ADDR`]: host,
    });
    expect(load({}, links("CAIRN", "10.96.0.12")).listenPort).toBe(8400);
    // CAIRN_RPC_PORT is a setting, too.
    const both = { ...links("CAIRN_RPC", "fd00::12", "[fd00::12]"), CAIRN_REST_ADDR: "n1:8080" };
    expect(load({}, both)).toMatchObject({
      listenPort: 8400,
      restAddr: { host: "n1", port: 8080 },
    });
  });

  test("a name or a value that only resembles those of a Service is refused", () => {
    for (const [name, value] of [
      ["CAIRN_PORT", "8400"],
      ["CAIRN_PORT", "tcp://cairn:8400"],
      ["CAIRN_RPC_PORT", "tcp://10.96.0.12"],
      ["CAIRN_SERVICE_HOST", "localhost"],
      ["CAIRN_SERVICE_HOSTS", "10.96.0.12"],
      ["CAIRN_PORT_8400_TCP_ADDRESS", "10.96.0.12"],
    ] as const) {
      expect(refusal({}, { [name]: value })[0], name).toContain(name);
    }
  });

  test("a mistake in the file names its line", () => {
    const name = file("mistake.yaml", "# a node\nnode-name: n1\n\nrpc-port: [1, 2]\n");
    expect(refusal({ "config-file": name })).toEqual([naming("rpc-port:", "[1,2]", `${name}:4`)]);
  });

  test("an unknown key in the file is refused with its line and the most similar key", () => {
    const name = file("unknown.yaml", "node-name: n1\nacl-mode-file: model.conf\nfoo: 1\n");
    expect(refusal({ "config-file": name })).toEqual([
      naming("acl-mode-file:", "acl-model-file", `${name}:2`),
      naming("foo:", `${name}:3`),
    ]);
  });

  test("an unknown variable is refused with the most similar one", () => {
    expect(refusal({}, { CAIRN_DATADIR: "x" })).toEqual([
      naming("CAIRN_DATADIR", "CAIRN_DATA_DIR"),
    ]);
  });

  test("a file that is not YAML is refused with its line", () => {
    const name = file("broken.yaml", "node-name: n1\npeers: {a: b\n");
    const lines = refusal({ "config-file": name });
    expect(lines).toHaveLength(1);
    expect(lines[0]).toMatch(/^config-file: not YAML: .* \(.*broken\.yaml:\d+\)$/);
  });

  test.for([
    ["*missing", "alias"],
    ["&own [*own]", "alias"],
    [`[&a [x], &b [${"*a,".repeat(20)}], [${"*b,".repeat(20)}]]`, "alias"],
    ["[".repeat(50_000), "nested"],
    [`\n  ${"- ".repeat(50_000)}`, "nested"],
  ] as const)("a value that cannot be built is refused with its line: %#", ([value, cause]) => {
    const name = file("unbuilt.yaml", `node-name: n1\ntags: ${value}\n`);
    const line = value.startsWith("\n") ? 3 : 2;
    expect(refusal({ "config-file": name })).toEqual([naming(cause, `${name}:${line}`)]);
  });

  test("a key that stands twice in the file is refused", () => {
    const name = file("twice.yaml", "rpc-port: 1\nrpc-port: 2\n");
    expect(refusal({ "config-file": name })[0]).toMatch(/not YAML: .*unique.*twice\.yaml:2\)$/);
  });

  test("a file that is not a map of settings is refused", () => {
    const name = file("list.yaml", "- a\n- b\n");
    expect(refusal({ "config-file": name })).toEqual([naming("config-file:", `${name}:1`)]);
  });

  test("a missing file is refused", () => {
    const name = path.join(folder, "none.yaml");
    expect(refusal({}, { CAIRN_CONFIG_FILE: name })).toEqual([
      naming(name, "ENOENT", "CAIRN_CONFIG_FILE"),
    ]);
  });

  test("an empty file is accepted", () => {
    expect(load({ "config-file": file("empty.yaml", "# nothing\n") }).listenPort).toBe(8400);
  });

  test("half a set of TLS files is refused, and each missing one has its line", () => {
    expect(refusal({ "server-tls-cert-file": "s.pem" })).toEqual([
      naming("server-tls-key-file:", "--server-tls-cert-file"),
      naming("server-tls-ca-file:", "--server-tls-cert-file"),
    ]);
  });

  test("a folder of certificates provides all six files, and single files take precedence", () => {
    const server = {
      "server-tls-cert-file": "s.pem",
      "server-tls-key-file": "s-key.pem",
      "server-tls-ca-file": "s-ca.pem",
    };
    const config = load({ peers: threePeers, "certs-dir": "certs", ...server });
    expect(config.peerTls).toEqual({
      cert: path.join("certs", "n1.pem"),
      key: path.join("certs", "n1-key.pem"),
      ca: path.join("certs", "ca.pem"),
    });
    expect(config.serverTls).toEqual({ cert: "s.pem", key: "s-key.pem", ca: "s-ca.pem" });
  });

  test("bootstrap together with a list of members is refused", () => {
    expect(refusal({ bootstrap: true, peers: "n1=h:1" })).toEqual([naming("bootstrap:", "peers")]);
  });

  test("all problems are reported at once", () => {
    const name = file("many.yaml", "rpc-port: x\n");
    expect(refusal({ index: "x", "config-file": name }, { CAIRN_LOG_LEVEL: "x" })).toHaveLength(3);
  });
});
