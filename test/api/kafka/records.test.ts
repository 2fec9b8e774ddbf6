// Produce, Fetch and the requests for offsets, sent one by one to a real node.

import { afterAll, beforeAll, expect, test } from "vitest";
import { REAL_PACKING } from "../../../src/adapters/packing.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import {
  DeleteRecords,
  Fetch,
  InitProducerId,
  ListOffsets,
  OffsetForLeaderEpoch,
  Produce,
} from "../../../src/api/kafka/protocol/record-apis.ts";
import {
  encodeKafkaBody,
  type KafkaHead,
  kafkaPrefix,
  readKafkaRecords,
} from "../../../src/core/entries/kafka-batch.ts";
import { startCluster, type TestCluster } from "../../../src/exports/testing.ts";
import { RawClient } from "./raw-client.ts";

let cluster: TestCluster;
let client: RawClient;
let reader: RawClient;

beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, kafka: true });
  client = new RawClient(cluster.kafkaBrokers[0] ?? "");
  reader = new RawClient(cluster.kafkaBrokers[0] ?? "");
});

afterAll(async () => {
  client.close();
  reader.close();
  await cluster.stop();
});

/** One record for each time, which is also its value. */
function batchOf(times: readonly number[], head: Partial<KafkaHead> = {}): Buffer {
  const records = times.map((time, offsetDelta) => ({
    offsetDelta,
    timestampDelta: time,
    key: null,
    value: Buffer.from(`${time}`),
    headers: [],
  }));
  const body = encodeKafkaBody(records, 0, head);
  return Buffer.concat([kafkaPrefix(body, 0, -1), body]);
}

/** One batch for each partition. Returns offsets, and error codes with a minus. */
async function produce(name: string, ...batches: Buffer[]): Promise<number[]> {
  const partitionData = batches.map((records, index) => ({ index, records }));
  const { responses } = await client.send(Produce, {
    acks: -1,
    topicData: [{ name, partitionData }],
  });
  return (responses[0]?.partitionResponses ?? []).map(
    ({ errorCode, baseOffset }) => -errorCode || baseOffset,
  );
}

/** One offset for each partition. Returns the values of each, or its error code. */
async function fetchFrom(topic: string, offsets: readonly number[], more = {}, each = {}) {
  const partitions = offsets.map((fetchOffset, partition) => ({
    partition,
    fetchOffset,
    partitionMaxBytes: 100_000,
    ...each,
  }));
  const { responses } = await reader.send(Fetch, { topics: [{ topic, partitions }], ...more });
  return responses[0]?.partitions.map(
    ({ errorCode, records }) => errorCode || valuesOf(Buffer.from(records ?? [])).join(),
  );
}

function valuesOf(bytes: Buffer): string[] {
  if (bytes.length === 0) return [];
  const end = 12 + bytes.readUInt32BE(8);
  const records = readKafkaRecords(bytes.subarray(21, end), 0, REAL_PACKING, end) ?? [];
  return [
    ...records.map(({ value }) => `${Buffer.from(value ?? [])}`),
    ...valuesOf(bytes.subarray(end)),
  ];
}

async function offsetsAt(name: string, ...times: number[]) {
  const offsets = times.map(async (timestamp) => {
    const { topics } = await client.send(ListOffsets, {
      topics: [{ name, partitions: [{ timestamp }] }],
    });
    return topics[0]?.partitions[0]?.offset;
  });
  return Promise.all(offsets);
}

test("each batch of a request succeeds or fails by itself", async () => {
  await cluster.client.createTopic("mixed", { partitions: 3 });
  const results = await produce(
    "mixed",
    batchOf([1]).fill(7, 62),
    batchOf([2]),
    batchOf([2 * Date.now()]),
    batchOf([4]),
  );
  expect(results).toEqual([
    -ERROR.corruptMessage,
    0,
    -ERROR.invalidTimestamp,
    -ERROR.unknownTopicOrPartition,
  ]);
  expect(await fetchFrom("mixed", [0, 0, 1, 0])).toEqual([
    "",
    "2",
    ERROR.offsetOutOfRange,
    ERROR.unknownTopicOrPartition,
  ]);
});

test("pipelined batches of a producer are stored once and in order", async () => {
  const { producerId } = await client.send(InitProducerId, { transactionalId: null });
  const sent = [0, 1, 0, 3, 2].map((sequence) =>
    produce("default", batchOf([sequence], { producerId, epoch: 0, sequence })),
  );
  expect((await Promise.all(sent)).flat()).toEqual([0, 1, 0, -ERROR.outOfOrderSequenceNumber, 2]);
  expect(await fetchFrom("default", [0])).toEqual(["0,1,2"]);
});

test("large batches keep their bytes, alone in a request or beside others", async () => {
  await cluster.client.createTopic("large", { partitions: 2 });
  const times = (first: number) => Array.from({ length: 20_000 }, (_, nth) => first + nth);
  // The shortest request has fewer bytes before its batch than an entry's header needs.
  const sent = [[times(1)], [[7]], [times(2), [8]], [[9], times(3)], [times(4)]];
  await Promise.all(sent.map((batches) => produce("large", ...batches.map((one) => batchOf(one)))));
  const expected = [0, 1].map((index) => sent.flatMap((batches) => batches[index] ?? []).join());
  expect(await fetchFrom("large", [0, 0], {}, { partitionMaxBytes: 2e6 })).toEqual(expected);
});

test("only the first batch of a response exceeds a limit", async () => {
  await cluster.client.createTopic("sizes", { partitions: 2 });
  for (const time of [1, 2]) await produce("sizes", batchOf([time]), batchOf([time]));
  expect(await fetchFrom("sizes", [0, 0], { maxBytes: 0 })).toEqual(["1", ""]);
  expect(await fetchFrom("sizes", [2, 0], {}, { partitionMaxBytes: 1 })).toEqual(["", "1"]);
  expect(await fetchFrom("sizes", [0, 1])).toEqual(["1,2", "2"]);
});

test("a fetch waits for its bytes from all partitions, for an error, or for its time", async () => {
  await cluster.client.createTopic("waits", { partitions: 2 });
  const patient = { minBytes: 100, maxWaitMs: 60_000 };
  const fetched = fetchFrom("waits", [0, 0], patient);
  await produce("waits", batchOf([1]));
  await cluster.client.topic("waits").append([{ value: "own" }], { partition: 1 });
  expect(await fetched).toEqual(["1", "own"]);
  expect(await fetchFrom("waits", [0, 1], { ...patient, maxWaitMs: 5 })).toEqual(["1", ""]);
  const orphaned = fetchFrom("waits", [1], patient);
  await cluster.client.deleteTopic("waits");
  expect(await orphaned).toEqual([ERROR.unknownTopicOrPartition]);
});

test("offsets are found by the records' own times, also after a deletion within a batch", async () => {
  await cluster.client.createTopic("times");
  for (const times of [
    [30, 90, 10],
    [20, 70, 50],
  ])
    await produce("times", batchOf(times));
  expect(await offsetsAt("times", -2, -1, -3, 0, 50, 91)).toEqual([0, 6, 1, 0, 1, -1]);
  const { topics } = await client.send(DeleteRecords, {
    topics: [{ name: "times", partitions: [{ offset: 2 }, { offset: 7 }] }],
  });
  expect(topics[0]?.partitions).toMatchObject([
    { lowWatermark: 2 },
    { errorCode: ERROR.offsetOutOfRange },
  ]);
  expect(await offsetsAt("times", -2, -3, 0, 50, 71)).toEqual([2, 4, 2, 4, -1]);
  expect(await fetchFrom("times", [1])).toEqual([ERROR.offsetOutOfRange]);
});

test("epochs are checked, and none ends before a consumer's position", async () => {
  await cluster.client.createTopic("epochs");
  const [{ term }] = await cluster.client.topic("epochs").append([{ value: "a" }]);
  const partitions = [term - 1, term, term + 1].map((currentLeaderEpoch) => ({
    currentLeaderEpoch,
    leaderEpoch: 0,
  }));
  const { topics } = await client.send(OffsetForLeaderEpoch, {
    topics: [{ topic: "epochs", partitions }],
  });
  expect(topics[0]?.partitions).toMatchObject([
    { errorCode: ERROR.fencedLeaderEpoch },
    { endOffset: 1 },
    { errorCode: ERROR.unknownLeaderEpoch },
  ]);
});

test("pipelined requests with more batches than the node takes at once are all accepted", async () => {
  await cluster.client.createTopic("wide", { partitions: 1000 });
  const batches = Array.from({ length: 1000 }, () => batchOf([1]));
  const rounds = Array.from({ length: 10 }, (_, round) => round);
  const offsets = await Promise.all(rounds.map(() => produce("wide", ...batches)));
  expect(offsets.flatMap((each) => [...new Set(each)])).toEqual(rounds);
});

test("an unknown producer begins anywhere, but does not overtake a batch that was refused", async () => {
  await cluster.client.createTopic("resumed", { settings: { recordBytesMax: 5 } });
  const from = (producerId: number, sequence: number, time = 1) =>
    produce("resumed", batchOf([time], { producerId, epoch: 0, sequence }));
  expect([await from(1, 70), await from(1, 71)]).toEqual([[0], [1]]);
  expect(await from(2, 0, 1_000_000_000)).toEqual([-ERROR.messageTooLarge]);
  expect(await from(2, 1)).toEqual([-ERROR.outOfOrderSequenceNumber]);
  expect([await from(2, 0), await from(2, 1)]).toEqual([[2], [3]]);
});
