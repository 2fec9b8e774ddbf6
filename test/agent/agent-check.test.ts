// `cairn agent --check` names every wrong file, and changes nothing.

import { readdirSync, writeFileSync } from "node:fs";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { findFreePorts } from "../../src/adapters/sockets/free-ports.ts";
import { checkAgent } from "../../src/agent/agent-check.ts";
import { loadAgentConfig } from "../../src/agent/config/config.ts";
import * as settings from "../../src/agent/config/settings.ts";
import { createProgram } from "../../src/cli/commands.ts";
import { createNode } from "../../src/exports/node.ts";
import { naming } from "../naming.ts";
import { useFolder } from "../suites/e2e/program.ts";

const folder = useFolder();
const at = (name: string): string => path.join(folder, name);
const check = (flags: object) =>
  checkAgent(
    loadAgentConfig(
      { "node-name": "n1", bootstrap: true, "data-dir": at("new/data"), ...flags },
      {},
    ),
  );
const cairn = (...words: string[]) =>
  createProgram({ version: "1", mainFile: "main.js", settings }).parseAsync(words, {
    from: "user",
  });

test("valid settings create no directory", async () => {
  const before = readdirSync(folder);
  await cairn(
    "agent",
    "--check",
    "--bootstrap",
    "--data-dir",
    at("new/data"),
    "--offload-to",
    at("objects"),
  );
  expect(readdirSync(folder)).toEqual(before);
  await expect(cairn("agent", "--check", "--data-dir", at("new/data"))).rejects.toThrow(
    "no setting names a cluster",
  );
});

test("all wrong files are named at once", async () => {
  writeFileSync(at("wrong"), "not what is expected\n");
  const files = [
    "data-dir",
    "acl-policy-file",
    "kafka-users-file",
    "gossip-keyring-file",
    "offload-key-file",
    "backup-key-file",
  ];
  const { faults } = await check({
    ...Object.fromEntries(files.map((name) => [name, at("wrong")])),
    "certs-dir": at("none"),
    "bind-addr": "127.0.0.1:7946",
    "kafka-addr": "127.0.0.1:9092",
    "offload-to": at("objects"),
    "backup-to": "s3://backups/orders",
    "s3-endpoint": "http://127.0.0.1:1",
  });
  expect(faults.join("\n")).toEqual(
    naming("data-dir:", "server-tls", "peer-tls", "acl:", ...files.slice(2)),
  );
});

test("an advertised address must be in the certificate, if its listener has TLS", async () => {
  await cairn("certs", "cluster", "n1=127.0.0.1", "--dir", at("certs"));
  const { faults, warnings } = await check({
    "certs-dir": at("certs"),
    "kafka-listeners": "SSL://127.0.0.1:9093,PLAINTEXT://127.0.0.1:9092",
    "kafka-advertised-listeners": "SSL://127.0.0.9:9093,PLAINTEXT://127.0.0.8:9092",
  });
  expect(faults).toEqual([]);
  expect(warnings.filter((each) => each.startsWith("address"))).toEqual([naming("127.0.0.9")]);
});

test("it runs beside a node, and knows whose directory that is", async () => {
  const [port] = await findFreePorts(1);
  const node = await createNode({
    name: "n1",
    dataDir: at("running"),
    address: `127.0.0.1:${port}`,
    peers: { n1: `127.0.0.1:${port}` },
  });
  onTestFinished(async () => void (await node.stop()));
  const flags = { "data-dir": at("running"), "rpc-port": port };
  expect((await check(flags)).faults).toEqual([]);
  // A single node keeps its name on a new host; one of several may be a clone.
  expect(loadAgentConfig(flags, {}).nodeName).toBe("n1");
  expect(() => loadAgentConfig({ ...flags, peers: "other=a:1" }, {})).toThrow("host name");
  expect((await check({ ...flags, "node-name": "n2" })).faults).toEqual([
    naming("belongs to node n1"),
  ]);
});

test("two listeners cannot have one port", () => {
  const flags = { "kafka-listeners": "PLAINTEXT://0.0.0.0:9092", "metrics-addr": "127.0.0.1:9092" };
  expect(() => check(flags)).toThrow("metrics-addr has the port 9092, too");
});

test("a wrong host name is one mistake", () => {
  const flags = {
    peers: "n2=a:1",
    "certs-dir": "certs",
    "password-login": true,
    "kafka-listeners": "SSL://:9092",
  };
  expect(() => check(flags)).toThrow(expect.objectContaining({ lines: [naming("node-name")] }));
});

test("every size and time takes a unit", () => {
  const flags = {
    "memory-bytes": "1.5GiB",
    "segment-bytes": "64M",
    "election-timeout-ms": "2s",
    "topic-retention-bytes": "10Gi",
    limits: "idle-ms=5m,read-bytes=1Mi",
  };
  expect(loadAgentConfig(flags, {})).toMatchObject({
    memoryBytes: 1536 << 20,
    segmentBytes: 64 << 20,
    electionTimeoutMs: 2000,
    topicRetentionBytes: 10 * 2 ** 30,
    limits: { "idle-ms": 300_000, "read-bytes": 1 << 20 },
  });
});
