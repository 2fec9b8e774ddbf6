// Metadata and administration on three real nodes. Requests go to a follower.

import { afterAll, beforeAll, expect, test } from "vitest";
import { brokerIdsOf } from "../../../src/api/kafka/broker/cluster.ts";
import { ApiVersions, Metadata } from "../../../src/api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import {
  AlterConfigs,
  CreatePartitions,
  CreateTopics,
  DeleteTopics,
  DescribeConfigs,
  IncrementalAlterConfigs,
} from "../../../src/api/kafka/protocol/topic-apis.ts";
import { startCluster, type TestCluster } from "../../../src/exports/testing.ts";
import { RawClient } from "./raw-client.ts";

let cluster: TestCluster;
let follower: string;
let client: RawClient;

const connectTo = (name: string) =>
  new RawClient(cluster.kafkaBrokers[cluster.names.indexOf(name)] ?? "");
const listOf = (values: Record<string, string>) =>
  Object.entries(values).map(([name, value]) => ({ name, value }));
const resource = (resourceName: string) => ({ resourceType: 2, resourceName });
const inCairn = async (name: string) =>
  (await cluster.client.listTopics()).find((topic) => topic.name === name);

async function create(name: string, more: object = {}, validateOnly = false) {
  const topics = [{ name, numPartitions: -1, replicationFactor: -1, ...more }];
  return (await client.send(CreateTopics, { topics, validateOnly })).topics[0];
}

async function overridesOf(topic: string) {
  const { results } = await client.send(DescribeConfigs, { resources: [resource(topic)] });
  const own = results
    .flatMap(({ configs }) => configs)
    .filter(({ configSource }) => configSource === 1);
  return Object.fromEntries(own.map(({ name, value }) => [name, value]));
}

beforeAll(async () => {
  cluster = await startCluster({
    nodes: 3,
    kafka: true,
    electionTimeoutMs: 1000,
    topics: { first: 1 },
  });
  follower = (await cluster.leader()) === "n2" ? "n3" : "n2";
  client = connectTo(follower);
});
afterAll(() => cluster.stop());

test("a follower names every broker, the leader, and a topic that was just created", async () => {
  await cluster.client.createTopic("fresh", { partitions: 2 });
  const { brokers, topics } = await client.send(Metadata, {
    topics: [{ name: "fresh" }],
    allowAutoTopicCreation: false,
  });
  expect(brokers.map(({ host, port }) => `${host}:${port}`)).toEqual(cluster.kafkaBrokers);
  const partition = { leaderId: Number((await cluster.leader()).slice(1)), isrNodes: [1, 2, 3] };
  expect(topics).toMatchObject([{ partitions: [partition, partition] }]);
});

test("a topic that is mirrored from Kafka 3 loses only the settings that Kafka has retired", async () => {
  await create("mirrored", {
    configs: listOf({ "message.format.version": "3.0", "segment.ms": "9" }),
  });
  expect(await overridesOf("mirrored")).toEqual({ "segment.ms": "9" });
});

test("members whose names end alike have different ids", () => {
  const ids = brokerIdsOf(["old-1", "new-1", "cairn-0", "oak", "oak", "elm"]);
  expect(new Set(ids.values()).size).toBe(5);
  expect(ids.get("cairn-0")).toBe(0);
});

test("topics are created on first use only if the request allows it", async () => {
  const topics = [{ name: "FIRST" }, { name: "a b" }];
  const codes = async (allowAutoTopicCreation: boolean) =>
    (await client.send(Metadata, { topics, allowAutoTopicCreation })).topics.map(
      ({ errorCode }) => errorCode,
    );
  expect(await codes(false)).toEqual([ERROR.unknownTopicOrPartition, ERROR.invalidTopic]);
  expect(await codes(true)).toEqual([ERROR.none, ERROR.invalidTopic]);
});

test.each([
  ["first", {}, ERROR.topicAlreadyExists],
  ["..", {}, ERROR.invalidTopic],
  ["t", { numPartitions: 0 }, ERROR.invalidPartitions],
  ["t", { replicationFactor: 0 }, ERROR.invalidReplicationFactor],
  ["t", { assignments: [{ brokerIds: [9] }] }, ERROR.invalidReplicaAssignment],
  ["t", { configs: listOf({ "retention.ms": "" }) }, ERROR.invalidConfig],
  ["t", { configs: listOf({ constructor: "1" }) }, ERROR.invalidConfig],
])("creating %s with %j is refused", async (name, more, errorCode) => {
  expect(await create(name, more)).toMatchObject({ errorCode });
  expect(await inCairn("t")).toBeUndefined();
});

test("a topic is validated, created, grown and deleted, and its id is not reused", async () => {
  expect(await create("life", {}, true)).toMatchObject({ errorCode: 0 });
  expect(await inCairn("life")).toBeUndefined();
  const topicId = (await create("life"))?.topicId;
  const grow = () =>
    client.send(CreatePartitions, { topics: [{ name: "life", count: 3, assignments: null }] });
  expect((await grow()).results).toMatchObject([{ errorCode: 0 }]);
  expect((await grow()).results).toMatchObject([{ errorCode: ERROR.invalidPartitions }]);
  const remove = async () => (await client.send(DeleteTopics, { topics: [{ topicId }] })).responses;
  expect(await remove()).toMatchObject([{ name: "life", errorCode: 0 }]);
  await create("life");
  expect(await remove()).toMatchObject([{ errorCode: ERROR.unknownTopicId }]);
});

test("one request creates 1,100 topics", async () => {
  const topics = Array.from({ length: 1100 }, (_, n) => ({
    name: `many-${n}`,
    numPartitions: 1,
    replicationFactor: 3,
  }));
  const response = await client.send(CreateTopics, { topics });
  expect(response.topics.filter(({ errorCode }) => errorCode === 0)).toHaveLength(1100);
});

test("configuration reads back as written, and is shared with Cairn's API", async () => {
  const given = { "retention.ms": "9223372036854775807", "segment.ms": "5" };
  await create("tuned", { configs: listOf(given) });
  const configs = [{ name: "cleanup.policy", value: "compact", configOperation: 2 }];
  await client.send(IncrementalAlterConfigs, { resources: [{ ...resource("tuned"), configs }] });
  expect(await overridesOf("tuned")).toEqual({ ...given, "cleanup.policy": "delete,compact" });
  expect((await inCairn("tuned"))?.settings).toMatchObject({
    retentionMs: null,
    cleanup: "compact,delete",
  });
  await cluster.client.configureTopic("tuned", { settings: { retentionMs: 70_000 } });
  expect(await overridesOf("tuned")).toMatchObject({ "retention.ms": "70000", "segment.ms": "5" });
  await client.send(AlterConfigs, {
    resources: [{ ...resource("tuned"), configs: listOf({ "flush.ms": "1" }) }],
  });
  expect(await overridesOf("tuned")).toEqual({ "flush.ms": "1" });
});

test("a member that is cut off disconnects instead of giving stale metadata", async () => {
  cluster.isolate(follower);
  await expect(connectTo(follower).send(Metadata, { topics: null })).rejects.toThrow();
  cluster.heal();
});

test("a member that is cut off does not complete the handshake of librdkafka", async () => {
  const greets = (clientSoftwareName: string) =>
    connectTo(follower)
      .send(ApiVersions, { clientSoftwareName, clientSoftwareVersion: "2" })
      .then(
        () => true,
        () => false,
      );
  cluster.isolate(follower);
  await expect.poll(() => greets("librdkafka"), { interval: 500 }).toBe(false);
  expect(await greets("kgo")).toBe(true);
  cluster.heal();
  await expect.poll(() => greets("librdkafka")).toBe(true);
});
