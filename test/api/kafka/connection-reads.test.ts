// What a connection keeps between two Fetch requests must never change what a consumer gets.

import { expect, test, vi } from "vitest";
import {
  ConnectionReads,
  readRoom,
} from "../../../src/api/kafka/broker/records/connection-reads.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { DeleteRecords, Fetch, Produce } from "../../../src/api/kafka/protocol/record-apis.ts";
import type { GivenOf } from "../../../src/api/kafka/protocol/schema.ts";
import { CreateTopics, DeleteTopics } from "../../../src/api/kafka/protocol/topic-apis.ts";
import { type Instant, millis } from "../../../src/core/base/ids.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import { encodeKafkaBody, kafkaPrefix } from "../../../src/core/entries/kafka-batch.ts";
import { loneService } from "../service/lone-service.ts";
import { directClient } from "./direct-client.ts";

type Request = GivenOf<(typeof Fetch)["request"]>;
/** Offsets by topic and partition, such as `{ a0: 3 }`. */
type Positions = Record<string, number>;

const placeOf = (key: string) => ({ topic: key.slice(0, 1), partition: Number(key.slice(1)) });

async function setUp(room = readRoom()) {
  const allowed = ["topic/a", "topic/b"];
  const { service, run } = loneService(allowed);
  const ask = directClient(service, run);
  const configs = [{ name: "max.message.bytes", value: "9000" }];
  const create = (name: string) =>
    ask(CreateTopics, { topics: [{ name, numPartitions: 3, replicationFactor: -1, configs }] });
  for (const name of "ab") await create(name);
  const clock = { at: 1, now: () => clock.at as Instant };
  const connect = () => {
    const reads = new ConnectionReads({ service, clock }, room);
    let [sessionId, sessionEpoch] = [0, 0];
    /** For each partition of the response its error, or the offsets of its batches and its bounds. */
    const fetch = async (positions: Positions, more: Request = {}, partitionMaxBytes = 10_000) => {
      const topics = Object.entries(positions).map(([key, fetchOffset]) => {
        const { topic, partition } = placeOf(key);
        return { topic, partitions: [{ partition, fetchOffset, partitionMaxBytes }] };
      });
      const request = { sessionId, sessionEpoch, topics, ...more };
      const response = await ask(Fetch, request, { version: 12, subject: "ann", reads });
      if (response.errorCode !== 0) return { session: response.errorCode };
      sessionEpoch = response.sessionId === 0 ? 0 : sessionEpoch + 1;
      sessionId = response.sessionId;
      reads.readAhead();
      const got: Record<string, string | number> = {};
      for (const { topic, partitions } of response.responses) {
        for (const { partitionIndex, errorCode, records, ...bounds } of partitions) {
          const offsets = offsetsIn(Buffer.from(records ?? []));
          got[topic + partitionIndex] =
            errorCode || `[${offsets}] of ${bounds.logStartOffset}-${bounds.highWatermark}`;
        }
      }
      return got;
    };
    return { reads, fetch, id: () => sessionId };
  };
  const append = async (key: string, count = 1, length = 1) => {
    const { topic: name, partition: index } = placeOf(key);
    const record = { timestampDelta: 0, key: null, value: null, headers: [] };
    const body = encodeKafkaBody(
      Array.from({ length }, (_, offsetDelta) => ({ ...record, offsetDelta })),
      0,
    );
    const partitionData = [{ index, records: [kafkaPrefix(body, 0, -1), body] }];
    for (let left = count; left > 0; left--)
      await ask(Produce, { acks: -1, topicData: [{ name, partitionData }] });
  };
  const trim = (key: string, offset: number) => {
    const { topic: name, partition: partitionIndex } = placeOf(key);
    return ask(DeleteRecords, { topics: [{ name, partitions: [{ partitionIndex, offset }] }] });
  };
  const replace = async (name: string) => {
    await ask(DeleteTopics, { topicNames: [name] }, { version: 5 });
    await create(name);
  };
  return { service, run, allowed, clock, connect, append, trim, replace };
}

function offsetsIn(bytes: Buffer): number[] {
  if (bytes.length === 0) return [];
  return [bytes.readUInt32BE(4), ...offsetsIn(bytes.subarray(12 + bytes.readUInt32BE(8)))];
}

test("a session answers only with partitions that have records, new bounds or an error", async () => {
  const { connect, append, trim } = await setUp();
  const { fetch } = connect();
  expect(await fetch({ a0: 0, b1: 0 })).toEqual({ a0: "[] of 0-0", b1: "[] of 0-0" });
  expect(await fetch({})).toEqual({});
  await append("b1");
  expect(await fetch({})).toEqual({ b1: "[0] of 0-1" });
  // Only the consumer moves its position.
  expect(await fetch({})).toEqual({ b1: "[0] of 0-1" });
  expect(await fetch({ b1: 1, a2: 0 })).toEqual({ a2: "[] of 0-0" });
  await trim("b1", 1);
  expect(await fetch({ a0: 5 })).toEqual({ a0: ERROR.offsetOutOfRange, b1: "[] of 1-1" });
  expect(await fetch({})).toEqual({ a0: ERROR.offsetOutOfRange });
  await append("a2");
  const forgottenTopicsData = [{ topic: "a", partitions: [2] }];
  expect(await fetch({ a0: 0 }, { forgottenTopicsData })).toEqual({ a0: "[] of 0-0" });
});

test("a session takes turns between its partitions, also of different topics", async () => {
  const { connect, append } = await setUp();
  for (const key of ["a0", "a1", "b0"]) await append(key);
  const { fetch } = connect();
  await fetch({ a0: 0, a1: 0, b0: 0 }, { maxBytes: 1 });
  const served: string[] = [];
  while (served.length < 5) served.push(Object.keys(await fetch({}, { maxBytes: 1 })).join());
  expect(served).toEqual(["a1", "b0", "a0", "a1", "b0"]);
});

test("a session belongs to its connection, and outlives no right", async () => {
  const { connect, append, allowed } = await setUp();
  const [own, other] = [connect(), connect()];
  await own.fetch({ a0: 0, b0: 0 });
  await other.fetch({ a1: 0 });
  const stolen = await other.fetch({}, { sessionId: own.id() });
  expect(stolen).toEqual({ session: ERROR.fetchSessionIdNotFound });
  const late = await own.fetch({}, { sessionEpoch: 2 });
  expect(late).toEqual({ session: ERROR.invalidFetchSessionEpoch });
  await append("b0");
  allowed.pop();
  expect(await own.fetch({})).toEqual({ b0: ERROR.topicAuthorizationFailed });
});

test("sessions share a limit, beyond which consumers send full requests", async () => {
  const room = { ...readRoom(), partitions: 3 };
  const { connect } = await setUp(room);
  const [first, second] = [connect(), connect()];
  await first.fetch({ a0: 0, a1: 0 });
  expect(Object.keys(await second.fetch({ b0: 0, b1: 0 }))).toEqual(["b0", "b1"]);
  expect([second.id(), room.partitions]).toEqual([0, 1]);
  expect(await first.fetch({ b0: 0, b1: 0 })).toEqual({ session: ERROR.fetchSessionIdNotFound });
  await second.fetch({ b0: 0, b1: 0 });
  expect(room.partitions).toBe(1);
  second.reads.close();
  expect(room.partitions).toBe(3);
});

test("a consumer that is behind finds its next records read, unless it is slow", async () => {
  const room = readRoom();
  const { service, connect, append, clock } = await setUp(room);
  await append("a0", 6);
  const { fetch, reads } = connect();
  await fetch({ a0: 0 }, {}, 1);
  await fetch({ a0: 1 }, {}, 1);
  const asked = vi.spyOn(service.node, "ask");
  expect(await fetch({ a0: 2 }, {}, 1)).toEqual({ a0: "[2] of 0-6" });
  expect(asked.mock.calls).toMatchObject([[null, { parts: [{ from: 3 }] }]]);
  expect(room.aheadBytes).toBeLessThan(readRoom().aheadBytes);
  clock.at += millis(1000);
  reads.expire(clock.now());
  expect(room.aheadBytes).toBe(readRoom().aheadBytes);
  expect(await fetch({ a0: 3 }, {}, 1)).toEqual({ a0: "[3] of 0-6" });
  expect(room.aheadBytes).toBe(readRoom().aheadBytes);
});

test.each([
  ["a seek", 0, "[0] of 0-4"],
  ["a trim", 2, ERROR.offsetOutOfRange],
  ["a denial", 2, ERROR.topicAuthorizationFailed],
  ["a new topic", 2, "[] of 0-2"],
])("records that were read ahead are not served after %s", async (what, a0, expected) => {
  const { connect, append, trim, replace, allowed, run } = await setUp();
  await append("a0", 4);
  const { fetch } = connect();
  for (const offset of [0, 1]) await fetch({ a0: offset }, {}, 1);
  await run(null);
  if (what === "a trim") await trim("a0", 3);
  if (what === "a denial") allowed.shift();
  if (what === "a new topic") await replace("a").then(() => append("a0", 2));
  expect(await fetch({ a0 }, {}, 1)).toEqual({ a0: expected });
});

test("the node keeps a wait for the next one, in any order of partitions, until the connection closes", async () => {
  const { service, connect, append, run } = await setUp();
  const { reads } = connect();
  const asked = vi.spyOn(service.node, "ask");
  const released = vi.spyOn(service.node, "release");
  const ask = directClient(service, run, false);
  for (const [offset, order] of [[0, 1, 2] as const, [2, 0, 1] as const].entries()) {
    const partitions = order.map((partition) => ({
      partition,
      fetchOffset: partition === 1 ? offset : 0,
      partitionMaxBytes: 1000,
    }));
    const request = { minBytes: 1, maxWaitMs: 1000, topics: [{ topic: "a", partitions }] };
    const waiting = ask(Fetch, request, { version: 12, reads });
    await new Promise(setImmediate);
    await append("a1");
    const got = (await waiting).responses[0]?.partitions.filter(({ records }) => records?.length);
    expect(got).toMatchObject([{ partitionIndex: 1, highWatermark: offset + 1 }]);
  }
  const [first, second] = asked.mock.calls.flatMap(([, request]) =>
    request.kind === "fetch-partitions" ? request : [],
  );
  expect(second?.continues).toBeDefined();
  expect(second?.parts.map((part, nth) => part === first?.parts[nth])).toEqual([true, false, true]);
  reads.close();
  expect(released).toHaveBeenCalledOnce();
});

test.each([1, 2, 3])("seed %i: a consumer that seeks and pauses misses nothing", async (seed) => {
  const { connect, append } = await setUp();
  const { fetch } = connect();
  const prng = new Prng(`${seed}`);
  const keys = ["a0", "a1", "a2", "b0", "b1"];
  const ends: Positions = Object.fromEntries(keys.map((key) => [key, 0]));
  const positions = { ...ends };
  let changed = { ...ends };
  for (let step = 0; step < 120; step++) {
    const key = keys[prng.below(keys.length)] as string;
    const action = step < 80 ? prng.below(5) : -1;
    let forgottenTopicsData: Request["forgottenTopicsData"] = [];
    if (action === 0) changed[key] = positions[key] = prng.below((ends[key] as number) + 1);
    else if (action === 1) {
      forgottenTopicsData = [{ topic: key[0], partitions: [placeOf(key).partition] }];
    } else if (action > 1) {
      await append(key, 2);
      ends[key] = (ends[key] as number) + 2;
    }
    const more = { maxBytes: 100 + prng.below(400), minBytes: 1, maxWaitMs: 1 };
    const got = await fetch(changed, { ...more, forgottenTopicsData }, 300);
    changed = action === 1 ? { [key]: positions[key] as number } : {};
    for (const [each, text] of Object.entries(got)) {
      const [, offsets, end] = /^\[(.*)\] of 0-(\d+)$/.exec(`${text}`) ?? [];
      expect(Number(end)).toBe(ends[each]);
      for (const offset of offsets?.match(/\d+/g) ?? []) {
        expect(Number(offset)).toBe(positions[each]);
        changed[each] = positions[each] = Number(offset) + 1;
      }
    }
  }
  expect(positions).toEqual(ends);
});

test("many short batches are read ahead, and are charged for their frames and the joined batch", async () => {
  const room = readRoom();
  const { connect, append } = await setUp(room);
  await append("a0", 600);
  const { fetch, reads } = connect();
  // This limit holds 300 frames, whose batches fill less than half of it.
  for (let nth = 0; nth < 2; nth++) await fetch({ a0: 0 }, {}, 300 * 143);
  await connect().fetch({ b0: 0 });
  // Joined, the records take 7 or 8 bytes each after one head.
  expect(readRoom().aheadBytes - room.aheadBytes).toBe(300 * 143 + 40 + 64 * 7 + 236 * 8);
  reads.close();
  expect(room.aheadBytes).toBe(readRoom().aheadBytes);
});

test("short and long batches keep their order", async () => {
  const { connect, append } = await setUp();
  for (const length of [1, 300, 1]) await append("a0", 2, length);
  expect(await connect().fetch({ a0: 0 })).toEqual({ a0: "[0,1,2,302,602,603] of 0-604" });
});

test("a Fetch does not wait for records if its client has left already", async () => {
  const { service, run } = await setUp();
  const askWithoutTimers = directClient(service, run, false);
  const topics = [{ topic: "a", partitions: [{ fetchOffset: 0, partitionMaxBytes: 100 }] }];
  const request = { minBytes: 1, maxWaitMs: 30_000, topics };
  await askWithoutTimers(Fetch, request, { version: 12, hasLeft: true });
  expect(service.node.inFlight.size).toBe(0);
});
