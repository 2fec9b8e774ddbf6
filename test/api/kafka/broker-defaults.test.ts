// Settings that both APIs show, and the defaults that the cluster has for Kafka's topics.

import { afterAll, beforeAll, expect, test } from "vitest";
import { Metadata } from "../../../src/api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { Produce } from "../../../src/api/kafka/protocol/record-apis.ts";
import {
  AlterConfigs,
  CreateTopics,
  DescribeConfigs,
  IncrementalAlterConfigs,
} from "../../../src/api/kafka/protocol/topic-apis.ts";
import { encodeKafkaBody, kafkaPrefix } from "../../../src/core/entries/kafka-batch.ts";
import { startCluster, type TestCluster } from "../../../src/exports/testing.ts";
import { loneService } from "../service/lone-service.ts";
import { directClient } from "./direct-client.ts";
import { RawClient } from "./raw-client.ts";

const [MIB, HOUR_MS, LONG_MAX] = [2 ** 20, 3_600_000, "9223372036854775807"];
let cluster: TestCluster;
let client: RawClient;

beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, kafka: true });
  client = new RawClient(cluster.kafkaBrokers[0] ?? "");
});
afterAll(() => {
  client.close();
  return cluster.stop();
});

type Values = Record<string, string>;
const listOf = (values: Values) => Object.entries(values).map(([name, value]) => ({ name, value }));
/** The empty name stands for the brokers. */
const resource = (resourceName: string) => ({ resourceType: resourceName ? 2 : 4, resourceName });
const inCairn = async (name: string) => (await cluster.client.describeTopic(name)).settings;
const creation = (name: string, values: Values = {}) => ({
  topics: [{ name, numPartitions: 1, replicationFactor: -1, configs: listOf(values) }],
});
const create = (name: string, values?: Values) => client.send(CreateTopics, creation(name, values));

async function set(name: string, values: Values): Promise<void> {
  const resources = [{ ...resource(name), configs: listOf(values) }];
  const { responses } = await client.send(IncrementalAlterConfigs, { resources });
  expect(responses[0]).toMatchObject({ errorCode: 0 });
}

async function inKafka(name: string, config: string) {
  const { results } = await client.send(DescribeConfigs, { resources: [resource(name)] });
  return results[0]?.configs.find((each) => each.name === config);
}

function batchFor(name: string, bytes: number, time: number) {
  const [key, value] = [Buffer.from("k"), Buffer.alloc(bytes)];
  const record = { offsetDelta: 0, timestampDelta: time, key, value, headers: [] };
  const body = encodeKafkaBody([record], 0, {});
  const records = Buffer.concat([kafkaPrefix(body, 0, -1), body]);
  return { acks: -1, topicData: [{ name, partitionData: [{ index: 0, records }] }] };
}

async function produce(name: string, bytes: number, time = Date.now()) {
  const { responses } = await client.send(Produce, batchFor(name, bytes, time));
  return responses[0]?.partitionResponses[0];
}

test("a message limit has one value in both APIs, whichever set it last", async () => {
  const append = (bytes: number) =>
    cluster.client
      .topic("limited")
      .append([{ value: Buffer.alloc(bytes) }])
      .then(
        () => true,
        () => false,
      );
  const expectLimit = async (bytes: number) => {
    expect((await inCairn("limited")).recordBytesMax).toBe(bytes);
    expect((await inKafka("limited", "max.message.bytes"))?.value).toBe(`${bytes}`);
    expect((await produce("limited", bytes - 100))?.errorCode).toBe(0);
    expect((await produce("limited", bytes + 100))?.errorCode).toBe(ERROR.messageTooLarge);
    expect([await append(bytes - 100), await append(bytes + 100)]).toEqual([true, false]);
  };
  const configure = (recordBytesMax: number | null) =>
    cluster.client.configureTopic("limited", { settings: { recordBytesMax } });
  await create("limited", { "max.message.bytes": "5000" });
  await expectLimit(5000);
  await configure(3 * MIB);
  await expectLimit(3 * MIB);
  await set("limited", { "max.message.bytes": `${6 * MIB}` });
  await expectLimit(6 * MIB);
  await configure(null);
  expect((await inCairn("limited")).recordBytesMax).toBeNull();
  expect(await inKafka("limited", "max.message.bytes")).toMatchObject({ value: "1048588" });
});

test("the cluster bounds the times of topics that have no bounds of their own", async () => {
  await create("plain");
  await create("strict", { "message.timestamp.after.max.ms": "1000" });
  const errorAt = async (topic: string, hours: number) =>
    (await produce(topic, 1, Date.now() + hours * HOUR_MS))?.errorCode;
  expect([await errorAt("plain", 2), await errorAt("plain", -2)]).toEqual([32, 0]);
  await set("", {
    "log.message.timestamp.after.max.ms": LONG_MAX,
    "log.message.timestamp.before.max.ms": `${HOUR_MS}`,
  });
  expect([await errorAt("plain", 2), await errorAt("plain", -2)]).toEqual([0, 32]);
  expect(await errorAt("strict", 2)).toBe(32);
  expect(await inKafka("plain", "message.timestamp.after.max.ms")).toMatchObject({
    value: LONG_MAX,
    configSource: 3,
  });

  await cluster.client.changeSettings({ "topic-timestamp-type": "LogAppendTime" });
  expect((await produce("plain", 1, 5))?.logAppendTimeMs).toBeGreaterThan(5);
  await set("plain", { "message.timestamp.type": "CreateTime" });
  expect((await produce("plain", 1))?.logAppendTimeMs).toBe(-1);
});

test("a refused time is logged with its topic and the settings that would allow it", async () => {
  const { service, run, notices } = loneService();
  const ask = directClient(service, run);
  await ask(CreateTopics, creation("late"));
  await ask(Produce, batchFor("late", 1, Date.UTC(2030, 0) + 2 * HOUR_MS));
  expect(notices.find(({ what }) => what === "timestamp-refused")?.facts).toEqual({
    topic: "late",
    why: expect.stringMatching(/7200000 ms ahead.*after\.max\.ms.*topic-timestamp-ahead-ms/),
  });
});

test("a fenced partition refuses a batch with an error that clients do not retry", async () => {
  await create("fenced");
  await cluster.client.topic("fenced").fence("mine");
  expect(await produce("fenced", 1)).toMatchObject({ errorCode: ERROR.policyViolation });
  await cluster.client.topic("fenced").fence("");
  expect(await produce("fenced", 1)).toMatchObject({ errorCode: ERROR.none, baseOffset: 0 });
});

test("the cluster's cleanup applies to the topics that any client creates from then on", async () => {
  await create("older");
  await set("", { "log.cleanup.policy": "compact" });
  await create("newer");
  await create("own", { "cleanup.policy": "delete" });
  await client.send(Metadata, { topics: [{ name: "on-first-use" }] });
  await cluster.client.createTopic("of-library");
  const cleanups = { older: "delete", newer: "compact", own: "delete", "of-library": "compact" };
  for (const [name, cleanup] of Object.entries({ ...cleanups, "on-first-use": "compact" })) {
    expect((await inCairn(name)).cleanup, name).toBe(cleanup);
    // A tool that writes back only the topic's own values must not change the cleanup.
    const configSource = cleanup === "delete" ? 1 : 3;
    expect(await inKafka(name, "cleanup.policy")).toMatchObject({ value: cleanup, configSource });
  }
  const configs = listOf({ "retention.ms": "1000" });
  await client.send(AlterConfigs, { resources: [{ ...resource("newer"), configs }] });
  expect((await inCairn("newer")).cleanup).toBe("compact");
  await set("", { "log.cleanup.policy": "delete, compact" });
  expect((await inKafka("", "log.cleanup.policy"))?.value).toBe("compact,delete");
});
