// The settings of the cluster, through Cairn's client and Kafka's, on real nodes.

import kafkajs from "kafkajs";
import { expect, test, vi } from "vitest";
import { JoinGroup } from "../../src/api/kafka/protocol/group-apis.ts";
import { parseSetting } from "../../src/core/entries/cluster-settings.ts";
import { startCluster, type TestCluster } from "../../src/exports/testing.ts";
import { RawClient } from "../api/kafka/raw-client.ts";

const { Kafka, logLevel, CompressionTypes, ConfigResourceTypes, ConfigSource } = kafkajs;
const kafkaOf = ({ kafkaBrokers: brokers }: TestCluster) =>
  new Kafka({ brokers, logLevel: logLevel.NOTHING });

test("values are read with their units, and wrong ones are refused", () => {
  const times = ["7d", "604800000", 604_800_000, "168h"];
  for (const time of times) expect(parseSetting("topic-retention-ms", time)).toBe(604_800_000);
  for (const size of ["10M", "10MiB", "10MB"])
    expect(parseSetting("topic-retention-bytes", size)).toBe(10 << 20);
  for (const text of ["-1", "unlimited", "9223372036854775807"])
    expect(parseSetting("topic-retention-ms", text)).toBe(Number.MAX_SAFE_INTEGER);
  for (const text of ["7", "", "7 days", "10M", "-2", "1,5d", "7dB", "5000B"])
    expect(parseSetting("topic-retention-ms", text)).toMatch(/^expected a time/);
  expect(parseSetting("topic-partitions", "unlimited")).toBe("expected a number, from 1 to 1000");
});

test("the first start sets defaults, and a restart does not undo a change", async () => {
  const ignored: unknown[] = [];
  await using cluster = await startCluster({
    settings: { "topic-partitions": 3, "topic-retention-ms": "7d" },
    onNotice: ({ what, facts }) => what === "setting-ignored" && ignored.push(facts["setting"]),
  });
  const { client } = cluster;
  await client.createTopic("follows");
  await client.createTopic("keeps", { partitions: 1, settings: { retentionMs: null } });
  const described = async (name: string) => {
    const { partitions, settings } = await client.describeTopic(name);
    return [partitions.length, settings.retentionMs];
  };
  expect(await described("follows")).toEqual([3, 604_800_000]);
  for (const name of ["default", "keeps", "follows"])
    await client.topic(name).append([{ value: "a" }], { partition: 0 });

  await client.changeSettings({ "topic-retention-ms": "1s", "topic-partitions": null });
  await cluster.restart("n1");
  const startOf = async (name: string) =>
    (await client.describeTopic(name)).partitions[0]?.startOffset;
  await vi.waitFor(async () => expect(await startOf("follows")).toBe(1), 60_000);
  expect([await startOf("keeps"), await startOf("default")]).toEqual([0, 0]);
  await client.createTopic("later");
  expect(await described("later")).toEqual([1, 1000]);
  expect(ignored).toEqual(["topic-partitions", "topic-retention-ms"]);

  const wrong = client.changeSettings({ "topic-partitions": 2, "topic-retention-ms": 7 });
  await expect(wrong).rejects.toThrow("topic-retention-ms: expected a time");
  expect(await client.listSettings()).toContainEqual({
    name: "topic-partitions",
    value: 1,
    isSet: false,
  });
});

test("Kafka's clients change settings through any broker, and get the defaults", async () => {
  await using cluster = await startCluster({ nodes: 3 });
  const kafka = kafkaOf(cluster);
  const admin = kafka.admin();
  const begin = async () => {
    const producer = kafka.producer({ transactionalId: "flink", transactionTimeout: 3_600_000 });
    await producer.connect();
    try {
      await (await producer.transaction()).abort();
    } finally {
      await producer.disconnect();
    }
  };
  await expect(begin()).rejects.toMatchObject({ code: 50 });

  const { brokers, controller } = await admin.describeCluster();
  const name = `${brokers.find(({ nodeId }) => nodeId !== controller)?.nodeId}`;
  const alter = (values: Record<string, string>) => {
    const configEntries = Object.entries(values).map(([name, value]) => ({ name, value }));
    const resources = [{ type: ConfigResourceTypes.BROKER, name, configEntries }];
    return admin.alterConfigs({ validateOnly: false, resources });
  };
  await alter({ "num.partitions": "4", "log.retention.ms": "86400000" });
  await alter({ "transaction.max.timeout.ms": "3600000" });
  await expect(alter({ "num.io.threads": "8" })).rejects.toMatchObject({ code: 42 });
  await begin();

  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic: "by-use", messages: [{ value: "a" }] });
  await producer.disconnect();
  const [topic] = (await admin.fetchTopicMetadata({ topics: ["by-use"] })).topics;
  expect(topic?.partitions).toHaveLength(4);
  const resources = [
    { type: ConfigResourceTypes.TOPIC, name: "by-use", configNames: ["retention.ms"] },
  ];
  const described = await admin.describeConfigs({ includeSynonyms: false, resources });
  expect(described.resources[0]?.configEntries).toMatchObject([
    { configValue: "86400000", configSource: ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG },
  ]);
  await admin.disconnect();
});

test("a topic's limit on a message comes before the cluster's, and that before the node's", async () => {
  await using cluster = await startCluster({ topics: { usual: 1 } });
  const { client } = cluster;
  await client.createTopic("large", { settings: { recordBytesMax: 6_000_000 } });
  const producer = kafkaOf(cluster).producer();
  await producer.connect();
  const outcome = (work: Promise<unknown>) => work.then(() => "stored").catch(({ code }) => code);
  const outcomes = async (topic: string, bytes: number) => {
    const messages = [{ value: Buffer.alloc(bytes) }];
    return [
      await outcome(client.topic(topic).append(messages)),
      await outcome(producer.send({ topic, messages })),
      await outcome(producer.send({ topic, messages, compression: CompressionTypes.GZIP })),
    ];
  };
  const [stored, onlyCompressed] = [Array(3).fill("stored"), ["record-too-large", 10, "stored"]];
  expect(await outcomes("large", 6_000_000)).toEqual(stored);
  expect(await outcomes("large", 6_100_000)).toEqual(["record-too-large", 10, 10]);
  expect(await outcomes("usual", 2_000_000)).toEqual(onlyCompressed);
  await client.changeSettings({ "topic-message-bytes": "8M" });
  expect(await outcomes("default", 8_000_000)).toEqual(stored);
  expect((await outcomes("large", 6_100_000))[0]).toBe("record-too-large");
  await producer.disconnect();
});

test("the library and Kafka's tools share a topic's compression", async () => {
  await using cluster = await startCluster();
  const { client } = cluster;
  const NAME = "kafka.compression.type";
  const shown = async (topic: string) => (await client.describeTopic(topic)).settings[NAME];
  const admin = kafkaOf(cluster).admin();
  await admin.connect();
  const configEntries = [{ name: "compression.type", value: "zstd" }];
  await admin.createTopics({ topics: [{ topic: "theirs", configEntries }] });
  await client.createTopic("ours", { settings: { [NAME]: "gzip" } });
  await client.configureTopic("theirs", { settings: { retentionMs: 60_000 } });
  expect(await shown("theirs")).toBe("zstd");
  const resources = [
    { type: ConfigResourceTypes.TOPIC, name: "ours", configNames: ["compression.type"] },
  ];
  const described = await admin.describeConfigs({ includeSynonyms: false, resources });
  expect(described.resources[0]?.configEntries).toMatchObject([{ configValue: "gzip" }]);
  await client.configureTopic("ours", { settings: { [NAME]: null } });
  expect(await shown("ours")).toBe("producer");
  const wrong = client.configureTopic("ours", { settings: { [NAME]: "brotli" as never } });
  await expect(wrong).rejects.toMatchObject({ code: "malformed" });
  await admin.disconnect();
});

test("a Kafka client learns which of its settings are not honoured", async () => {
  const logged: unknown[] = [];
  await using cluster = await startCluster({
    nodes: 3,
    topics: { orders: 1 },
    onNotice: ({ what, facts }) => what === "setting-not-honoured" && logged.push(facts["why"]),
  });
  const admin = kafkaOf(cluster).admin();
  const set = async (name: string, value: string) => {
    const configEntries = [{ name, value }];
    const resources = [{ type: ConfigResourceTypes.TOPIC, name: "orders", configEntries }];
    return (await admin.alterConfigs({ validateOnly: false, resources })).resources[0].errorMessage;
  };
  expect(await set("min.insync.replicas", "2")).toBeNull();
  expect(await set("max.compaction.lag.ms", "3600000")).toBeNull();
  await expect(set("min.insync.replicas", "3")).rejects.toMatchObject({ code: 40 });
  expect(await set("compression.type", "lz4")).toBeNull();
  const told = [
    await set("max.compaction.lag.ms", "1000"),
    await set("compression.lz4.level", "3"),
  ];
  expect(told).toEqual(Array(2).fill(expect.stringContaining("is not honoured")));
  expect(logged).toEqual(told);
  await admin.disconnect();
});

test("a consumer with another protocol than its group is logged once, with the remedy", async () => {
  const logged: unknown[] = [];
  await using cluster = await startCluster({
    topics: { orders: 1 },
    onNotice: ({ what, facts }) => what === "group-protocol-refused" && logged.push(facts),
  });
  const stop = new AbortController();
  const worker = cluster.client.group("g").work("orders", () => undefined, { signal: stop.signal });
  await expect.poll(() => worker.isReady).toBe(true);
  const client = new RawClient(cluster.kafkaBrokers[0] ?? "");
  const terms = {
    groupId: "g",
    sessionTimeoutMs: 9000,
    rebalanceTimeoutMs: 9000,
    protocolType: "consumer",
    protocols: [{ name: "range" }],
  };
  for (const _ of [1, 2]) expect((await client.send(JoinGroup, terms)).errorCode).toBe(23);
  client.close();
  stop.abort();
  await worker;
  expect(logged).toMatchObject([
    {
      group: "g",
      why: expect.stringContaining("set group.protocol=consumer"),
      remedy: expect.stringContaining("stop all"),
    },
  ]);
});
