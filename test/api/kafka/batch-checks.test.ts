// Compressed batches on other threads: the order of a connection, the bounds, and the threads' lives.

import { gzipSync } from "node:zlib";
import { expect, onTestFinished, test, vi } from "vitest";
import {
  type CheckThreadOptions,
  CheckThreadPool,
} from "../../../src/adapters/kafka/check-threads.ts";
import { REAL_PACKING } from "../../../src/adapters/packing.ts";
import {
  BatchChecks,
  type BatchVerdict,
  type CheckJob,
  checkBatches,
} from "../../../src/api/kafka/broker/records/batch-checks.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { Produce } from "../../../src/api/kafka/protocol/record-apis.ts";
import type { LogService } from "../../../src/api/service/log-service.ts";
import { Slices } from "../../../src/api/service/slices.ts";
import type { Instant } from "../../../src/core/base/ids.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import {
  encodeKafkaBody,
  isCompressedBatch,
  KAFKA_HEAD_BYTES,
  kafkaPrefix,
} from "../../../src/core/entries/kafka-batch.ts";
import { startCluster } from "../../../src/exports/testing.ts";
import { RawClient } from "./raw-client.ts";

const MIB = 1 << 20;
const prng = new Prng("batch checks");
const noise = (bytes: number) => Uint8Array.from({ length: bytes }, () => prng.below(256));

function batchOf(value: Uint8Array, pack: ((plain: Uint8Array) => Uint8Array) | null = gzipSync) {
  const record = { offsetDelta: 0, timestampDelta: 0, key: null, value, headers: [] };
  const plain = encodeKafkaBody([record], 1, { compression: Number(pack !== null) });
  const [head, rest] = [plain.subarray(0, KAFKA_HEAD_BYTES), plain.subarray(KAFKA_HEAD_BYTES)];
  const body = Buffer.concat([head, pack?.(rest) ?? rest]);
  return Buffer.concat([kafkaPrefix(body, 0, -1), body]);
}

const [PLAIN, SHORT, LONG] = [
  batchOf(noise(50_000), null),
  batchOf(noise(9)),
  batchOf(noise(50_000)),
];
const EXPANDING = batchOf(new Uint8Array(2 * MIB));
const CUT = batchOf(noise(50_000), (plain) => gzipSync(plain).subarray(0, 40_000));

function connectionWithThreads() {
  const [jobs, timers]: [(() => void)[], (() => void)[]] = [[], []];
  const inFlight = { isCrowded: false };
  const limits = { unpackedBytesMax: 4 * MIB };
  const slices = new Slices({ now: () => 0 as Instant }, setImmediate, 2);
  const service = { node: { inFlight }, slices, limits, options: { batchBytesMax: MIB } };
  const check = (job: CheckJob, done: (verdicts: BatchVerdict[]) => void) =>
    void jobs.push(() => done(checkBatches(job, REAL_PACKING)));
  const hasRoom = vi.fn();
  const checks = new BatchChecks(
    {
      service: service as unknown as LogService,
      packing: REAL_PACKING,
      threads: { bytesMin: 8192, check },
      after: (_, task) => timers.push(task),
    },
    hasRoom,
  );
  /** The name of each request that has begun, with the number of its checked batches. */
  const begun: string[] = [];
  const send = (name: string, ...batches: Uint8Array[]) =>
    void checks.inOrder(batches.filter(isCompressedBatch), async (checked) =>
      begun.push(name + checked.size),
    );
  return { slices, checks, jobs, timers, inFlight, hasRoom, begun, send };
}

test("only what is long, or becomes long, goes to a thread", () => {
  const { jobs, begun, send } = connectionWithThreads();
  send("a", PLAIN, SHORT);
  expect([begun, jobs.length]).toEqual([["a1"], 0]);
  send("b", LONG);
  send("c", EXPANDING);
  expect([begun, jobs.length]).toEqual([["a1"], 2]);
});

test("requests begin in their order, whichever thread is done first", () => {
  const { jobs, begun, send } = connectionWithThreads();
  for (const [name, batch] of Object.entries({ a: LONG, b: PLAIN, c: LONG, d: SHORT }))
    send(name, batch);
  jobs[1]?.();
  expect(begun).toEqual([]);
  jobs[0]?.();
  expect(begun).toEqual(["a1", "b0", "c1", "d1"]);
});

test("a request that waited for a thread is not overtaken between its slices", async () => {
  const { slices, checks, jobs, begun, send } = connectionWithThreads();
  const long = checks.inOrder([LONG], async () => slices.each("abcde", (name) => begun.push(name)));
  send("next");
  jobs[0]?.();
  send("last");
  await long;
  expect(begun).toEqual([..."abcde", "next0", "last0"]);
});

test("checked requests wait for a crowded node, and a connection has few of them", () => {
  const { checks, jobs, timers, inFlight, hasRoom, begun, send } = connectionWithThreads();
  while (!checks.isFull) send("a", LONG);
  inFlight.isCrowded = true;
  for (const job of jobs) job();
  expect([jobs.length, begun, timers.length, hasRoom.mock.calls]).toEqual([8, [], 1, []]);
  inFlight.isCrowded = false;
  timers[0]?.();
  expect([begun.length, checks.isFull, hasRoom.mock.calls.length]).toEqual([8, false, 1]);
});

test("a thread stops at the limit of a request", () => {
  const { jobs, begun, send } = connectionWithThreads();
  send("a", ...Array.from({ length: 50 }, () => Buffer.from(EXPANDING)));
  jobs[0]?.();
  expect(begun).toEqual(["a4"]);
});

function poolOf(options: Partial<CheckThreadOptions>) {
  const notices: string[] = [];
  const pool = new CheckThreadPool({ notice: ({ what }) => notices.push(what) }, options);
  onTestFinished(() => pool.close());
  const job = { batches: [LONG, CUT, SHORT], bytesMax: MIB, totalBytesMax: 8 * MIB };
  return { pool, notices, job, check: () => new Promise((done) => pool.check(job, done)) };
}

test("threads start on demand, find what the main thread would, and end when idle", async () => {
  const { pool, notices, job, check } = poolOf({ threadsMax: 2, idleMs: 50 });
  const sizes = [pool.size];
  const verdicts = Array.from({ length: 12 }, () => {
    const verdict = check();
    sizes.push(pool.size);
    return verdict;
  });
  expect(sizes).toEqual([0, 1, 1, 1, 1, 2, 2, 2, 2, 2, 2, 2, 2]);
  expect(await Promise.all(verdicts)).toEqual(new Array(12).fill(checkBatches(job, REAL_PACKING)));
  await vi.waitUntil(() => pool.size === 0, 30_000);
  expect([await check(), notices]).toEqual([checkBatches(job, REAL_PACKING), []]);
});

test("a thread that fails returns its jobs unchecked, and is not started again at once", async () => {
  const { pool, notices, check } = poolOf({ program: new URL("missing.js", import.meta.url) });
  expect(await Promise.all([check(), check()])).toEqual([[], []]);
  expect([await check(), pool.size, notices]).toEqual([[], 0, ["check-thread-failed"]]);
});

test("a node stores pipelined batches of all sizes in the order in which they were sent", async () => {
  const cluster = await startCluster({ nodes: 1, kafka: true });
  const client = new RawClient(cluster.kafkaBrokers[0] ?? "");
  onTestFinished(async () => {
    client.close();
    await cluster.stop();
  });
  const batches = Array.from({ length: 60 }, () => prng.pick([PLAIN, SHORT, LONG, EXPANDING, CUT]));
  const results = batches.map(async (records) => {
    const topicData = [{ name: "default", partitionData: [{ records }] }];
    const { responses } = await client.send(Produce, { acks: -1, topicData });
    const result = responses[0]?.partitionResponses[0];
    return -(result?.errorCode ?? 0) || result?.baseOffset;
  });
  let offset = 0;
  expect(await Promise.all(results)).toEqual(
    batches.map((batch) => (batch === CUT ? -ERROR.invalidRecord : offset++)),
  );
});
