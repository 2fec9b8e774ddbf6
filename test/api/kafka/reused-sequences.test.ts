// Batches that repeat a sequence number with other bytes. Each request has a connection of its own,
// without a handshake, as when kafkajs or Sarama reconnects.

import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { InitProducerId, Produce } from "../../../src/api/kafka/protocol/record-apis.ts";
import { encodeKafkaBody, kafkaPrefix } from "../../../src/core/entries/kafka-batch.ts";
import { startCluster, type TestCluster } from "../../../src/exports/testing.ts";
import { until } from "../../until.ts";
import { RawClient } from "./raw-client.ts";

const KAFKAJS = { initVersion: 1, transactionTimeoutMs: 60_000, produceVersion: 7 };
let cluster: TestCluster;
let topicCount = 0;

beforeAll(async () => {
  cluster = await startCluster({ nodes: 3 });
});
afterAll(() => cluster.stop());

const ask: RawClient["send"] = async (api, request, version) => {
  const client = new RawClient(
    cluster.kafkaBrokers[cluster.names.indexOf(await cluster.leader())] ?? "",
  );
  return client.send(api, request, version).finally(() => client.close());
};

/** A producer with a topic of its own. `send` retries until it has an offset. */
async function producerLike({ initVersion, transactionTimeoutMs, produceVersion } = KAFKAJS) {
  const name = `topic-${++topicCount}`;
  await cluster.client.createTopic(name);
  const init = { transactionalId: null, transactionTimeoutMs };
  const { producerId } = await ask(InitProducerId, init, initVersion);
  let time = 0;
  const send = async (sequence: number, value: string, more = {}) => {
    const record = {
      offsetDelta: 0,
      timestampDelta: 0,
      key: null,
      value: Buffer.from(value),
      headers: [],
      ...more,
    };
    const body = encodeKafkaBody([record], ++time, { producerId, epoch: 0, sequence });
    const partitionData = [{ index: 0, records: Buffer.concat([kafkaPrefix(body, 0, -1), body]) }];
    const { baseOffset } = await until(async () => {
      const { responses } = await ask(
        Produce,
        { acks: -1, topicData: [{ name, partitionData }] },
        produceVersion,
      );
      return responses[0]?.partitionResponses.find(({ errorCode }) => errorCode === 0) ?? null;
    });
    return baseOffset;
  };
  return { send, topic: cluster.client.topic(name) };
}

test("new records of kafkajs are stored even if it reuses a sequence number", async () => {
  const { send, topic } = await producerLike();
  expect([await send(0, "a"), await send(0, "a")]).toEqual([0, 0]);
  expect([await send(0, "b"), await send(1, "c"), await send(1, "c")]).toEqual([1, 2, 2]);
  expect(await send(1, "c", { key: Buffer.from("k") })).toBe(3);
  expect(await send(1, "c", { headers: [{ name: "h", value: null }] })).toBe(4);
  expect(await send(1, "b")).toBe(5);
  let values = "";
  for await (const record of topic.read({ partition: 0 })) values += record.text();
  expect(values).toBe("abcccb");
  await topic.trim(6, { partition: 0 });
  expect(await send(1, "c")).toBe(2);
});

test("the retry of such a batch is stored once, also at the same time or by the next leader", async () => {
  const { send, topic } = await producerLike();
  await send(0, "a");
  expect(await Promise.all([send(0, "b"), send(0, "b")])).toEqual([1, 1]);
  expect([await send(0, "c"), await send(0, "c")]).toEqual([2, 2]);
  const leader = await cluster.leader();
  await cluster.kill(leader);
  // Only the last batch can be retried, so "b" is a new one.
  expect([await send(0, "c"), await send(0, "b")]).toEqual([2, 3]);
  await cluster.restart(leader);
  expect(await topic.checkTail()).toBe(4);
});

test("such a batch is stored although the table of producers is full", async () => {
  const { send } = await producerLike();
  await send(0, "a");
  await cluster.client.changeSettings({ "producers-max": 1 });
  onTestFinished(async () => void (await cluster.client.changeSettings({ "producers-max": null })));
  expect([await send(0, "b"), await send(1, "c")]).toEqual([1, 2]);
});

test.each([
  ["no timeout, as Sarama", { transactionTimeoutMs: 0 }],
  ["another version of InitProducerId", { initVersion: 0 }],
  ["another version of Produce", { produceVersion: 8 }],
])("the changed retry of a client with %s is stored once", async (_, difference) => {
  const { send, topic } = await producerLike({ ...KAFKAJS, ...difference });
  for (const time of ["1", "2"])
    expect(await send(0, "a", { headers: [{ name: "at", value: Buffer.from(time) }] })).toBe(0);
  expect(await topic.checkTail()).toBe(1);
});
