// The settings of offloading, as operators, the library and Kafka's clients give them.

import { existsSync } from "node:fs";
import path from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { loadAgentConfig } from "../../../src/agent/config/config.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import {
  CreateTopics,
  DescribeConfigs,
  IncrementalAlterConfigs,
} from "../../../src/api/kafka/protocol/topic-apis.ts";
import { createNode } from "../../../src/exports/node.ts";
import { startCluster, type TestCluster } from "../../../src/exports/testing.ts";
import { RawClient } from "../../api/kafka/raw-client.ts";
import { temporaryFolder } from "../../cli/temporary.ts";

const UNLIMITED = Number.MAX_SAFE_INTEGER;
const NAMES = ["remote.storage.enable", "local.retention.ms", "local.retention.bytes"];
const folder = temporaryFolder();
let cluster: TestCluster;
let kafka: RawClient;

beforeAll(async () => {
  cluster = await startCluster();
  await cluster.client.createTopic("first");
  kafka = new RawClient(cluster.kafkaBrokers[0] ?? "");
});
afterAll(async () => {
  kafka.close();
  await cluster.stop();
});

type Values = Record<string, string | null>;

async function create(name: string, values: Values, validateOnly = false) {
  const configs = Object.entries(values).map(([name, value]) => ({ name, value }));
  const topics = [{ name, numPartitions: 1, replicationFactor: -1, configs }];
  return (await kafka.send(CreateTopics, { topics, validateOnly })).topics[0];
}

async function alter(resourceName: string, values: Values) {
  const configs = Object.entries(values).map(([name, value]) => ({
    name,
    value,
    configOperation: value === null ? 1 : 0,
  }));
  const resources = [{ resourceType: 2, resourceName, configs }];
  return (await kafka.send(IncrementalAlterConfigs, { resources })).responses[0];
}

async function described(resourceName: string) {
  const { results } = await kafka.send(DescribeConfigs, {
    resources: [{ resourceType: 2, resourceName, configurationKeys: NAMES }],
  });
  return NAMES.map((wanted) => results[0]?.configs.find(({ name }) => name === wanted)?.value);
}

async function settingsOf(name: string) {
  const { offload, localRetentionMs, localRetentionBytes } = (
    await cluster.client.describeTopic(name)
  ).settings;
  return [offload, localRetentionMs, localRetentionBytes];
}

test("Kafka's names and Cairn's are the same settings", async () => {
  await create("kafka", { "local.retention.ms": "60000" });
  expect(await described("kafka")).toEqual(["false", "60000", "-2"]);
  expect(await settingsOf("kafka")).toEqual([undefined, 60_000, undefined]);
  await alter("kafka", { "remote.storage.enable": "true", "local.retention.bytes": "4096" });
  expect(await settingsOf("kafka")).toEqual([true, 60_000, 4096]);
  await alter("kafka", { "local.retention.ms": "-1", "local.retention.bytes": null });
  expect(await settingsOf("kafka")).toEqual([true, UNLIMITED, UNLIMITED]);

  await cluster.client.createTopic("own", { settings: { localRetentionBytes: 8192 } });
  expect(await described("own")).toEqual(["true", "86400000", "8192"]);
  await cluster.client.configureTopic("own", {
    settings: { offload: false, localRetentionMs: -1, localRetentionBytes: null },
  });
  expect(await described("own")).toEqual(["false", "-1", "-2"]);
});

test("the cluster's default applies to the topics that can offload and have not declined", async () => {
  const { client } = cluster;
  await create("declined", { "remote.storage.enable": "false" });
  await create("compacted", { "cleanup.policy": "compact" });
  await client.changeSettings({ "topic-offload": "on", "topic-local-retention-ms": "1h" });
  onTestFinished(() => client.changeSettings({ "topic-offload": null }));
  expect(await settingsOf("first")).toEqual([true, 3_600_000, UNLIMITED]);
  expect(await described("first")).toEqual(["true", "3600000", "-1"]);
  for (const name of ["declined", "compacted", "default"])
    expect((await described(name))[0]).toBe("false");
  const { offloadSizes } = await client.describeTopic("first", { sizes: true });
  expect(offloadSizes).toEqual({ objects: 0, offloadedBytes: 0, waitingBytes: 0 });
});

test.each<[Values, string]>([
  [{ "cleanup.policy": "compact,delete" }, "cannot be compacted"],
  [{ "retention.bytes": "4096" }, "retention by size"],
  [{ "retention.ms": "1000", "local.retention.ms": "2000" }, "longer than the retention"],
])("Kafka's error says why a topic with %o cannot offload", async (values, why) => {
  for (const validateOnly of [true, false]) {
    const result = await create(
      "refused",
      { "remote.storage.enable": "true", ...values },
      validateOnly,
    );
    expect(result).toMatchObject({
      errorCode: ERROR.invalidConfig,
      errorMessage: expect.stringContaining(why),
    });
  }
});

test("neither `default` nor a topic that was compacted offloads", async () => {
  const settings = { offload: true };
  await expect(cluster.client.configureTopic("default", { settings })).rejects.toThrow(
    "settings of the nodes",
  );
  await create("once", { "cleanup.policy": "compact" });
  await alter("once", { "cleanup.policy": "delete" });
  const errorMessage = expect.stringContaining("was compacted");
  expect(await alter("once", { "remote.storage.enable": "true" })).toMatchObject({
    errorCode: ERROR.invalidConfig,
    errorMessage,
  });
});

test("an embedded node offloads only with a store", async () => {
  const address = `127.0.0.1:${(await findFreePorts(1))[0]}`;
  const options = {
    name: "a",
    address,
    peers: { a: address },
    dataDir: path.join(folder, "a"),
    electionTimeoutMs: 50,
  };
  const create = { settings: { localRetentionMs: 1000 } };
  const plain = await createNode(options);
  onTestFinished(async () => void (await plain.stop()));
  await expect(plain.client.createTopic("t", create)).rejects.toThrow("set offload-to");
  await expect(plain.client.changeSettings({ "topic-offload": "on" })).rejects.toThrow(
    "set offload-to",
  );
  await expect(plain.client.findOrphans()).rejects.toThrow("set offload-to");
  expect((await plain.client.status()).offload).toBeNull();
  await plain.stop();

  const to = path.join(folder, "objects");
  const node = await createNode({ ...options, offload: { to } });
  onTestFinished(async () => void (await node.stop()));
  await node.client.createTopic("t", create);
  expect([existsSync(to), (await node.client.status()).offload?.address]).toEqual([true, to]);
  expect(await node.client.findOrphans()).toEqual([]);
});

test.each([
  [{ "offload-to": "gs://bucket" }, "expected s3://bucket/path or a folder"],
  [{ "offload-to": "/data/objects", "data-dir": "/data" }, "inside data-dir"],
  [{ "offload-key-file": "keys" }, "needs offload-to"],
  [{ "topic-offload": "on" }, "needs offload-to"],
  [{ "s3-endpoint": "http://127.0.0.1:1" }, "needs backup-to or offload-to"],
])("an agent refuses %o", (flags, why) => {
  expect(() => loadAgentConfig({ "node-name": "a", ...flags }, {})).toThrow(why);
});
