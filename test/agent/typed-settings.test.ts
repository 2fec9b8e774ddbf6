// Settings as people type them into YAML and environment files, and as Windows saves them.

import { mkdirSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import path from "node:path";
import { afterEach, describe, expect, test, vi } from "vitest";

import { type AgentConfig, loadAgentConfig } from "../../src/agent/config/config.ts";
import { isTemporaryPlace } from "../../src/agent/config/data-dir.ts";
import { SETTINGS } from "../../src/agent/config/settings.ts";
import { encodeManifest, type Manifest } from "../../src/core/log/format/manifest.ts";
import { CommandError } from "../../src/terminal/exit.ts";
import { temporaryFolder } from "../cli/temporary.ts";
import { naming } from "../naming.ts";

const folder = temporaryFolder();
const yaml = path.join(folder, "node.yaml");
const TLS = "certs-dir: certs\n";

function read(content: string | Buffer): AgentConfig {
  writeFileSync(yaml, content);
  return loadAgentConfig({ "config-file": yaml }, {});
}

function refusal(load: () => unknown): string {
  try {
    load();
  } catch (error) {
    if (error instanceof CommandError) return error.message;
    throw error;
  }
  return "accepted";
}

const inEnvironment = (variables: NodeJS.ProcessEnv) => loadAgentConfig({}, variables);

afterEach(() => {
  vi.unstubAllEnvs();
});

describe("a YAML file", () => {
  test("keeps names, ids and tags as they were typed", () => {
    const { nodeName, clusterId, gossip } = read(
      `${TLS}node-name: 0042\ncluster-id: 0042\nbind-addr: 127.0.0.1:7946\n` +
        "tags:\n  version: 1.10\n  rack: 007\n  ssd: no\n  empty:\n  none: null\n  big: 1e3\n",
    );
    expect(nodeName).toBe("0042");
    expect(clusterId).toBe(inEnvironment({ CAIRN_CLUSTER_ID: "0042" }).clusterId);
    const tags = { version: "1.10", rack: "007", ssd: "no", empty: "", none: "", big: "1e3" };
    expect(gossip?.tags).toEqual(tags);
    const list = `${TLS}bind-addr: 127.0.0.1:7946\ntags: [rack=007, "zone=a b"]\n`;
    expect(read(list).gossip?.tags).toEqual({ rack: "007", zone: "a b" });
  });

  test("goes on with the cluster id that older versions read as a number", () => {
    const dataDir = path.join(folder, "older");
    mkdirSync(dataDir);
    const content = `data-dir: ${dataDir}\ncluster-id: 0042\n`;
    const idOf = (name: string) => inEnvironment({ CAIRN_CLUSTER_ID: name }).clusterId;
    expect(read(content).clusterId).toBe(idOf("0042"));
    const identity = { clusterId: idOf("42"), instanceId: "0".repeat(32), nodeName: "n1" };
    const manifest = encodeManifest({ identity, cleanStop: null } as unknown as Manifest);
    writeFileSync(path.join(dataDir, "manifest"), manifest);
    expect(read(content).clusterId).toBe(idOf("42"));
  });

  test("has numbers and switches in each form of YAML", () => {
    const config = read(
      "rpc-port: 0x20D0\nretention-bytes: 1e9\nsegment-bytes: 65536\n" +
        "loghouse: TRUE\ndirect-writes: off\nlimits: { calls: 7 }\n",
    );
    expect(config).toMatchObject({ listenPort: 8400, retentionBytes: 1e9, segmentBytes: 65_536 });
    expect(config).toMatchObject({ loghouse: true, directWrites: false, limits: { calls: 7 } });
  });

  const PLAIN = "# a node\nnode-name: n7\nrpc-port: 8500\nlimits:\n  calls: 7\n";
  test.each<[string, string | Buffer]>([
    ["by Windows", `\ufeff${PLAIN.replaceAll("\n", "\r\n")}`],
    ["by old Macs", PLAIN.replaceAll("\n", "\r")],
    ["with spaces that do not break", PLAIN.replace(/(?<=:) | {2}/g, "\u00a0")],
    ["with anchors", PLAIN.replace("8500", "&port 8500").replace("7\n", "7\nrest-addr: h:1\n")],
  ])("may be saved %s", (_form, content) => {
    const config = read(content);
    expect(config).toMatchObject({ nodeName: "n7", listenPort: 8500, limits: { calls: 7 } });
  });

  test.each([
    ["UTF-16", Buffer.from(`\ufeff${PLAIN}`, "utf16le")],
    ["UTF-16 without a byte order mark", Buffer.from(PLAIN, "utf16le")],
    ["Latin-1", Buffer.from("node-name: n1\ntags: a=é\n", "latin1")],
  ])("is refused in %s", (_, content) => {
    expect(refusal(() => read(content))).toMatch(/^config-file: .*is not text in UTF-8/);
  });

  test("names a tab as the cause", () => {
    expect(refusal(() => read("node-name: n1\nlimits:\n\tcalls: 7\n"))).toEqual(
      naming("config-file:", "tab", `${yaml}:3`),
    );
  });

  test("names the line of a value that is missing", () => {
    const why = refusal(() => read("node-name: n1\ndata-dir:\n"));
    expect(why).toBe(`data-dir: expected a directory, got no value (${yaml}:2)`);
  });

  test.each(["null", "~", "NULL"])("takes %s as no value of any setting", (word) => {
    for (const name of SETTINGS.keys())
      if (name !== "config-file")
        expect(refusal(() => read(`${name}: ${word}\n`))).toMatch(
          new RegExp(`^${name}: .*got no value`, "m"),
        );
    expect(refusal(() => read(`topics: [a, ${word}]\n`))).toContain("a topic needs a name");
    expect(read('rack: "null"\n').rack).toBe("null");
  });

  test.each(["record: false", "offload-to: off", "data-dir: none", "certs-dir: True"])(
    "does not take %s for a folder",
    (line) => {
      expect(refusal(() => read(line))).toContain(`write ./${line.split(" ")[1]}`);
      expect(read("record: ./false").record).toBe("./false");
    },
  );

  test("does not take the second half of a cleanup policy for a topic", () => {
    const item = "prices:cleanup=compact,delete";
    expect(refusal(() => read(`topics: [${item}]`))).toContain(`write "${item}" in quotes`);
    expect(refusal(() => read(`topics: [${item}:retention=7d]`))).toContain("in quotes");
    expect(read(`topics: ["${item}", delete]`).topics).toMatchObject([
      { name: "prices", settings: { cleanup: "compact,delete" } },
      { name: "delete" },
    ]);
  });

  test.each(["data_dir", "DATA_DIR", "CAIRN_DATA_DIR", "--data-dir"])("accepts %s", (key) => {
    expect(refusal(() => read(`${key}: /data\n`))).toContain("; did you mean data-dir?");
  });
});

test("a cluster id with an accent is the same in both of its forms", () => {
  const idOf = (form: "NFC" | "NFD") =>
    loadAgentConfig({ "cluster-id": "Zoë".normalize(form) }, {}).clusterId;
  expect(idOf("NFD")).toBe(idOf("NFC"));
});

describe("an environment file", () => {
  test("may have Windows line ends", () => {
    const config = inEnvironment({ CAIRN_NODE_NAME: "n7\r", CAIRN_CLUSTER_ID: "orders\r" });
    expect(config.nodeName).toBe("n7");
    expect(config.clusterId).toBe(inEnvironment({ CAIRN_CLUSTER_ID: "orders" }).clusterId);
  });

  test.each([
    ['"/var/lib/cairn"', "quotes"],
    ["'/var/lib/cairn'", "quotes"],
    ["/var/lib/cairn # the log", "comment"],
    ["$HOME/cairn", "$HOME"],
    [`/data/\${NAME}/log`, `\${NAME}`],
    ["~ann/cairn", "~ann"],
    ["/data\u200b/cairn", "has an invisible character (U+200B): remove it"],
  ])("cannot make the path %s", (value, why) => {
    expect(refusal(() => inEnvironment({ CAIRN_DATA_DIR: value }))).toEqual(
      naming("data-dir:", why, "CAIRN_DATA_DIR"),
    );
  });

  test("refuses quotes around every kind of setting", () => {
    for (const name of ["CLUSTER_ID", "PEERS", "BIND_ADDR", "LIMITS", "TAGS", "START_JOIN_ADDRS"]) {
      const variables = { [`CAIRN_${name}`]: '"a=b:1"' };
      expect(
        refusal(() => inEnvironment(variables)),
        name,
      ).toContain("quotes");
    }
  });
});

describe("the data directory", () => {
  const placeOf = (flags = {}) => loadAgentConfig(flags, {}).dataDir;

  test("may be named from the home directory, unless a folder has that name", () => {
    expect(placeOf({ "data-dir": "~/cairn" })).toBe(path.join(homedir(), "cairn"));
    expect(placeOf({ "data-dir": "~" })).toBe(homedir());
    const odd = path.join(folder, '"$odd #1');
    mkdirSync(odd);
    expect(placeOf({ "data-dir": odd })).toBe(odd);
  });

  test("is by default in a lasting place, except for a log that is in the old one", () => {
    const [data, temporary] = [path.join(folder, "data"), path.join(folder, "tmp")];
    vi.stubEnv("XDG_DATA_HOME", data);
    vi.stubEnv("TMPDIR", temporary);
    expect(placeOf()).toBe(path.join(data, "cairn"));
    const old = path.join(temporary, "cairn");
    mkdirSync(old, { recursive: true });
    writeFileSync(path.join(old, "notes.txt"), "");
    expect(placeOf()).toBe(path.join(data, "cairn"));
    writeFileSync(path.join(old, "manifest"), "");
    expect(placeOf()).toBe(old);
    expect(isTemporaryPlace(old)).toBe(true);
    mkdirSync(path.join(data, "cairn"), { recursive: true });
    writeFileSync(path.join(data, "cairn", "manifest"), "");
    expect(placeOf()).toBe(path.join(data, "cairn"));
    vi.stubEnv("XDG_DATA_HOME", "");
    vi.stubEnv("HOME", "/home/ann");
    vi.stubEnv("TMPDIR", folder);
    expect(placeOf()).toBe("/home/ann/.local/share/cairn");
    expect(isTemporaryPlace(placeOf())).toBe(false);
  });
});
