// Requests that are served in slices: they pause, and their responses stay true.

import { expect, onTestFinished, test, vi } from "vitest";
import { HANDLERS } from "../../../src/api/kafka/broker/handlers.ts";
import {
  ConnectionReads,
  readRoom,
} from "../../../src/api/kafka/broker/records/connection-reads.ts";
import { DescribeTopicPartitions } from "../../../src/api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { OffsetCommit, OffsetFetch } from "../../../src/api/kafka/protocol/group-apis.ts";
import { DescribeLogDirs } from "../../../src/api/kafka/protocol/operator-apis.ts";
import { DeleteRecords, Fetch, Produce } from "../../../src/api/kafka/protocol/record-apis.ts";
import { CreateTopics, DeleteTopics } from "../../../src/api/kafka/protocol/topic-apis.ts";
import type { Instant } from "../../../src/core/base/ids.ts";
import { encodeKafkaBody } from "../../../src/core/entries/kafka-batch.ts";
import { CASES, startWorld } from "./handler-cases.ts";
import { batchOf } from "./samples.ts";

type World = Awaited<ReturnType<typeof startWorld>>;

const APIS = HANDLERS.map(({ api }) => api);
const range = (count: number): number[] => Array.from({ length: count }, (_, nth) => nth);
const record = { offsetDelta: 0, timestampDelta: 0, key: null, value: null, headers: [] };
const records = batchOf(encodeKafkaBody([record], 5));

/** Returns the id of the first. */
async function create({ ask }: World, names: readonly string[], numPartitions: number) {
  const ids: string[] = [];
  for (const name of names) {
    const { topics } = await ask(CreateTopics, {
      topics: [{ name, numPartitions, replicationFactor: -1 }],
    });
    expect(topics).toMatchObject([{ errorCode: ERROR.none, errorMessage: null }]);
    ids.push(...topics.map(({ topicId }) => topicId));
  }
  return ids[0];
}

test.each(APIS)("$name gives the same response with a pause after each item", async (api) => {
  const { request } = CASES[api.name] ?? expect.unreachable();
  const responses = [];
  for (const world of [await startWorld(), await startWorld(1)]) {
    const response = await world.ask(api, request(world), { version: api.versions[1] });
    // Pauses take virtual time.
    responses.push(JSON.stringify(response).replace(/"\w*(Timestamp|TimeMs)":\d+/g, ""));
  }
  expect(responses[1]).toBe(responses[0]);
});

/** Copies of a request in which one list has `count` elements, with different names and partitions. */
function* lengthen(value: unknown, count: number): Generator<unknown> {
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return;
  if (Array.isArray(value) && value.length > 0)
    yield range(count).map((nth) => vary(value[0], nth));
  for (const [key, part] of Object.entries(value))
    for (const long of lengthen(part, count))
      yield Object.assign(Array.isArray(value) ? [...value] : { ...value }, { [key]: long });
}

function vary(item: unknown, nth: number): unknown {
  if (typeof item !== "object") return typeof item === "number" ? nth : `${item}${nth}`;
  const names = Object.entries(item ?? {}).filter(([, value]) => typeof value === "string");
  const renamed = names
    .filter(([key]) => key !== "topicId")
    .map(([key, name]) => [key, name + nth]);
  return {
    ...item,
    partition: nth,
    partitionIndex: nth,
    index: nth,
    ...Object.fromEntries(renamed),
  };
}

// A member has at most 1,000 topics, and their rights are checked together.
test.each(APIS.filter(({ name }) => name !== "ConsumerGroupHeartbeat"))(
  "$name looks up few things in one turn, however many it names",
  async (api) => {
    const world = await startWorld(10);
    const { access, node } = world.service;
    const spies = [vi.spyOn(access, "decide"), vi.spyOn(node, "partition")];
    let most = 0;
    let timer = setImmediate(function count() {
      most = Math.max(most, ...spies.map(({ mock }) => mock.calls.length));
      for (const spy of spies) spy.mockClear();
      timer = setImmediate(count);
    });
    onTestFinished(() => clearImmediate(timer));
    const { request } = CASES[api.name] ?? expect.unreachable();
    // The records of a Fetch are taken in one step, because the node bounds them.
    if (api === Fetch)
      await world.ask(DeleteRecords, { topics: [{ name: "wages", partitions: [{ offset: 1 }] }] });
    for (const long of lengthen(request(world), 400))
      await world.ask(api, long as object, { version: api.versions[1] });
    // A hundred changes of topics begin together, so that they share an fsync.
    expect(most).toBeLessThanOrEqual(
      /Topics|Partitions$|Configs|Metadata/.test(api.name) ? 220 : 50,
    );
  },
);

test("a Fetch by id gets no record of a topic that takes the name during a pause", async () => {
  const world = await startWorld(1);
  const { service, ask } = world;
  const topicId = await create(world, ["t"], 4);
  const partitions = range(4).map((partition) => ({ partition, partitionMaxBytes: 1000 }));
  const fetch = () => ask(Fetch, { topics: [{ topicId, partitions }] }, { version: 17 });
  await fetch();
  const { partition: find } = service.node;
  const pause = vi.spyOn(service.slices, "pause");
  const replaced = Promise.withResolvers<void>();
  const lookUp = vi.spyOn(service.node, "partition").mockImplementation((place) => {
    if (place.partition === 1) {
      lookUp.mockRestore();
      pause.mockImplementationOnce(async () => {
        await ask(DeleteTopics, { topicNames: ["t"] }, { version: 5 });
        await create(world, ["t"], 4);
        await ask(Produce, {
          acks: 1,
          topicData: [{ name: "t", partitionData: [{ index: 3, records }] }],
        });
        replaced.resolve();
      });
    }
    return find.call(service.node, place);
  });
  const { responses } = await fetch();
  await replaced.promise;
  expect(responses[0]?.partitions[3]).toMatchObject({
    errorCode: ERROR.unknownTopicId,
    highWatermark: -1,
  });
});

test("a connection that closes while its session grows returns all room", async () => {
  const { service, ask } = await startWorld(1);
  const room = readRoom();
  const { partitions: before } = room;
  const reads = new ConnectionReads({ service, clock: { now: () => 0 as Instant } }, room);
  const topics = [{ topic: "wages", partitions: range(50).map((partition) => ({ partition })) }];
  const fetched = ask(Fetch, { sessionEpoch: 0, topics }, { version: 12, reads });
  while (room.partitions > before - 10) await new Promise(setImmediate);
  reads.close();
  await fetched;
  expect(room.partitions).toBe(before);
});

test("a Fetch finds a record in the last of more partitions than the node takes at once", async () => {
  const world = await startWorld();
  const names = range(11).map((nth) => `t${nth}`);
  await create(world, names, 1000);
  await world.ask(Produce, {
    acks: 1,
    topicData: [{ name: "t10", partitionData: [{ index: 999, records }] }],
  });
  const asked = vi.spyOn(world.service.node, "ask");
  const partitions = range(1000).map((partition) => ({ partition, partitionMaxBytes: 1000 }));
  const topics = names.map((topic) => ({ topic, partitions }));
  const request = { topics, minBytes: 1_000_000, maxBytes: 1_000_000, maxWaitMs: 100 };
  const { responses } = await world.ask(Fetch, request, { version: 12 });
  expect(responses[10]?.partitions[999]?.records).toHaveLength(records.length);
  const sizes = asked.mock.calls.flatMap(([, each]) => ("parts" in each ? each.parts.length : []));
  expect(sizes).toEqual([1, 10_000]);
});

test("DescribeTopicPartitions pages through all topics, and each page reads only a part", async () => {
  const world = await startWorld();
  const names = range(12).map((nth) => `t${(nth * 5) % 12}`);
  await create(world, names, 900);
  const answered = vi.spyOn(world.service.topics, "readPage");
  const seen: string[] = [];
  let cursor: { topicName: string; partitionIndex: number } | null = null;
  do {
    const request: object = { responsePartitionLimit: 2000, cursor };
    const { topics, nextCursor } = await world.ask(DescribeTopicPartitions, request);
    for (const { name, partitions } of topics)
      seen.push(...partitions.map(({ partitionIndex }) => `${name}/${partitionIndex}`));
    cursor = nextCursor;
  } while (cursor !== null);
  const all = names.toSorted().flatMap((name) => range(900).map((index) => `${name}/${index}`));
  expect(seen).toEqual(["default/0", ...all, "wages/0"]);
  for (const { value } of answered.mock.settledResults) expect(value.topics.length).toBeLessThan(7);
});

test("a request about one topic gets nothing of the others from the node", async () => {
  const world = await startWorld();
  const { service, ask } = world;
  const topicId = await create(world, ["one", "other"], 1);
  const committed = ["one", "other"].map((name) => ({
    name,
    partitions: [{ committedOffset: 7 }],
  }));
  await ask(OffsetCommit, { groupId: "g", topics: committed }, { version: 9 });
  const asked = vi.spyOn(service.node, "ask");
  const wanted = [{ name: "one", partitionIndexes: [0] }];
  const fetched = await ask(OffsetFetch, { groupId: "g", topics: wanted }, { version: 7 });
  const dirs = await ask(DescribeLogDirs, { topics: [{ topic: "one", partitions: [0] }] });
  const deleted = await ask(DeleteTopics, { topics: [{ name: null, topicId }] }, { version: 6 });
  expect([fetched, dirs, deleted]).toMatchObject([
    { topics: [{ partitions: [{ committedOffset: 7 }] }] },
    { results: [{ topics: [{ name: "one" }] }] },
    { responses: [{ name: "one", errorCode: ERROR.none }] },
  ]);
  expect(JSON.stringify(asked.mock.settledResults)).not.toContain('"other"');
});
