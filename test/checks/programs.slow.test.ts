// The simulator's programs report a client library that breaks a promise. Each case distorts one
// method of the real library, in a cluster without faults.

import { afterEach, expect, test, vi } from "vitest";
import { OBJECT_PREFIX } from "../../sim/checks/retention/stored-objects.ts";
import { CallHistory } from "../../sim/clients/history.ts";
import { planOf } from "../../sim/plan/plan.ts";
import { sleep } from "../../sim/programs/program-host.ts";
import { runPlanAsync } from "../../sim/run-async.ts";
import { Access } from "../../src/api/service/access.ts";
import { RightsLease } from "../../src/api/service/rights/lease.ts";
import {
  CairnClient,
  CairnError,
  type GroupBatch,
  type LogRecord,
} from "../../src/client/client.ts";
import { ConsumerGroup } from "../../src/client/groups/group-calls.ts";
import { Topic } from "../../src/client/topics.ts";

const { append, read } = CairnClient.prototype;
const { consume, work } = ConsumerGroup.prototype;

const PLAN = planOf({
  format: 1,
  seed: "programs",
  nodes: 1,
  operations: [{ kind: "append", client: 0, atMs: 500 }],
  programs: [
    { kind: "producer", atMs: 600, times: 5, everyMs: 10, timeoutMs: 1000 },
    { kind: "reader", atMs: 800, forMs: 200 },
    { kind: "consumer", atMs: 800, forMs: 800, sessionMs: 5000 },
  ],
  mishaps: [],
  healAtMs: 1800,
});

function distortReads(distort: (record: LogRecord) => LogRecord[]): void {
  vi.spyOn(CairnClient.prototype, "read").mockImplementation(async function* (
    this: CairnClient,
    options,
  ) {
    for await (const record of read.call(this, options)) yield* distort(record);
  });
}

function distortBatches(distort: (batch: GroupBatch) => GroupBatch[]): void {
  async function* distorted(this: ConsumerGroup, ...args: Parameters<typeof consume>) {
    for await (const batch of consume.apply(this, args)) yield* distort(batch);
  }
  vi.spyOn(ConsumerGroup.prototype, "consume").mockImplementation(distorted as typeof consume);
}

const BUGS: Record<string, () => unknown> = {
  "poll-skip": () => distortReads((record) => (record.offset === 1 ? [] : [record])),
  "nonmonotonic-poll": () => distortReads((record) => [record, record]),
  "inconsistent-offsets": () =>
    distortReads((record) => [Object.create(record, { offset: { value: record.offset + 1 } })]),
  "group-skips": () => distortBatches(() => []),
  "group-repeats": () => distortBatches((batch) => [batch, batch]),
  "group-overlaps": () =>
    distortBatches((batch) => [Object.create(batch, { lost: { value: AbortSignal.abort() } })]),
  "lost-write": () =>
    vi.spyOn(CairnClient.prototype, "append").mockResolvedValue({ offset: 0, count: 1 } as never),
  "call-ends": () =>
    vi.spyOn(CairnClient.prototype, "append").mockImplementation(function (
      this: CairnClient,
      ...args
    ) {
      return sleep(1200).then(() => append.apply(this, args));
    }),
};

afterEach(() => void vi.restoreAllMocks());

test("the real library passes", async () => {
  expect((await runPlanAsync(PLAN)).verdict).toBe("pass");
});

test.each(Object.entries(BUGS))("%s", async (property, addBug) => {
  addBug();
  expect((await runPlanAsync(PLAN)).violation?.property).toBe(property);
});

test.each([
  [`${OBJECT_PREFIX}a`, "liveness"],
  ["1.store", "crash"],
])("a consumer that always finds %s damaged fails the run", async (file, verdict) => {
  distortBatches(() => {
    throw new CairnError("damaged", "damaged", { facts: { file } });
  });
  expect((await runPlanAsync({ ...PLAN, settleMs: 5000 })).verdict).toBe(verdict);
});

test("a member must honour the log's rights in the end, and a spare node need not", async () => {
  const plan = planOf({
    format: 1,
    seed: "rights",
    nodes: 4,
    founders: 3,
    operations: PLAN.operations,
    mishaps: [],
    healAtMs: 1500,
    settleMs: 3000,
    programs: [{ kind: "rights", atMs: 600, times: 3, everyMs: 400 }],
  });
  expect((await runPlanAsync(plan)).verdict).toBe("pass");
  const { refusal } = Access.prototype;
  vi.spyOn(Access.prototype, "refusal").mockImplementation(function (this: Access, caller, need) {
    const denied = { code: "permission-denied", subject: "", action: "", object: "" } as const;
    return caller.subject === "user-3" ? denied : refusal.call(this, caller, need);
  });
  expect((await runPlanAsync(plan)).violation?.property).toBe("refusal-true");
  vi.restoreAllMocks();
  vi.spyOn(RightsLease.prototype, "isValid", "get").mockReturnValue(false);
  expect((await runPlanAsync(plan)).verdict).toBe("liveness");
});

const WORKERS = planOf({
  format: 1,
  seed: "workers",
  nodes: 1,
  operations: [],
  mishaps: [],
  healAtMs: 1500,
  programs: [{ kind: "workers", atMs: 600, ways: ["throws", "commits"], retries: 0 }],
});

const WORKER_BUGS: Record<string, () => unknown> = {
  // The worker commits a record whose handler has failed.
  "record-ends": () =>
    vi.spyOn(ConsumerGroup.prototype, "work").mockImplementation(function (
      this: ConsumerGroup,
      topics,
      handler,
      options,
    ) {
      const swallow: typeof handler = (...args) => Promise.allSettled([handler(...args)]);
      return work.call(this, topics, swallow, options);
    }),
  "replayed-once": () =>
    vi.spyOn(CairnClient.prototype, "replayDeadLetters").mockResolvedValue({ next: [9] } as never),
};

test.each(Object.entries(WORKER_BUGS))("%s", async (property, addBug) => {
  addBug();
  expect((await runPlanAsync(WORKERS)).violation?.property).toBe(property);
});

test("a trim of the outputs does not excuse a job that is neither done nor dead", async () => {
  WORKER_BUGS["record-ends"]?.();
  let start = 0;
  vi.spyOn(CairnClient.prototype, "replayDeadLetters").mockImplementation(async function (
    this: CairnClient,
  ) {
    start = await this.topic("jobs-0-outputs").trim(1);
    return { next: [0] } as never;
  });
  expect((await runPlanAsync(WORKERS)).violation?.property).toBe("record-ends");
  expect(start).toBe(1);
});

test.each([
  ["the operator", undefined],
  ["anybody else", "record-ends"],
])("a waiting retry that %s trims: %s", async (who, property) => {
  const name = "jobs-0.retry-1h.jobs-0";
  const begin = vi.spyOn(CallHistory.prototype, "begin");
  const { checkTail, read } = Topic.prototype;
  // The program reads one retry to see whether work is left. The trim itself reads them all.
  vi.spyOn(Topic.prototype, "read").mockImplementation(async function* (this: Topic, options) {
    if (this.name === name && options?.limit === 1) {
      const endOffset = await this.trim(await checkTail.call(this), { force: true });
      const history = begin.mock.contexts[0] as CallHistory;
      if (who === "the operator") history.roomTrims.push({ name, partition: 0, endOffset });
    }
    yield* read.call(this, options);
  });
  const program = {
    kind: "workers",
    atMs: 600,
    ways: ["throws"],
    partitions: 1,
    retries: 0,
    retryDelaysMs: [3_600_000],
  };
  const plan = planOf({ ...WORKERS, operations: PLAN.operations, programs: [program] } as never);
  expect((await runPlanAsync(plan)).violation?.property).toBe(property);
});

test("a trim of a dead letter excuses one replay of it, but not two", async () => {
  const withCopies = async (copies: number) => {
    let isReplayed = false;
    vi.spyOn(CairnClient.prototype, "replayDeadLetters").mockImplementation(async function (
      this: CairnClient,
      topic,
    ) {
      for await (const { value } of this.topic(topic as string).read({ limit: 1 })) {
        if (isReplayed) break;
        isReplayed = true;
        await this.topic(topic as string).trim(1, { force: true });
        await this.topic("jobs-0").append(Array(copies).fill({ value }));
      }
      return { next: [0] } as never;
    });
    return (await runPlanAsync(WORKERS)).violation?.property;
  };
  expect(await withCopies(1)).toBeUndefined();
  expect(await withCopies(2)).toBe("replayed-once");
});
