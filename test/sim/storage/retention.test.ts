// Retention: the leader trims what is beyond the limits, and all members remove the same records.

import { expect, test } from "vitest";
import { leastRetentionMs } from "../../../sim/checks/retention/retention.ts";
import type { Observer, Stage } from "../../../sim/observe/observer.ts";
import { planOf } from "../../../sim/plan/plan.ts";
import { runPlan } from "../../../sim/run.ts";

function run(options: { retentionBytes?: number; retentionMs?: number }) {
  const plan = planOf({
    format: 1,
    seed: "retention",
    nodes: 3,
    options: { segmentBytesMax: 8192, indexEntriesMax: 64, preallocateBytes: 4096, ...options },
    operations: [
      { kind: "append", client: 0, atMs: 800, times: 80, everyMs: 30, bytes: 400 },
      { kind: "append", client: 1, atMs: 830, times: 80, everyMs: 30, bytes: 400 },
    ],
    mishaps: [{ kind: "crash", node: "leader", how: "process", atMs: 2000, downMs: 300 }],
    healAtMs: 6000,
    settleMs: 20_000,
  });
  const starts: number[] = [];
  const watcher: Observer & { stage: Stage | null } = {
    stage: null,
    attach(stage) {
      this.stage = stage;
    },
    atEnd() {
      const nodes = this.stage?.nodes ?? [];
      starts.push(...nodes.map(({ host }) => host?.status().startOffset ?? -1));
    },
  };
  const { verdict, violation, counts } = runPlan(plan, [watcher]);
  expect([verdict, violation, counts.lost]).toEqual(["pass", null, 0]);
  return starts;
}

test("segments beyond the configured size are trimmed alike on every node", () => {
  const starts = run({ retentionBytes: 20_000 });
  expect(new Set(starts).size).toBe(1);
  expect(starts[0]).toBeGreaterThan(50);
});

test("segments older than the configured time are trimmed alike on every node", () => {
  const starts = run({ retentionMs: 1000 });
  expect(new Set(starts).size).toBe(1);
  expect(starts[0]).toBeGreaterThan(20);
});

test("records without readers are removed, too, and then the log is quiet", () => {
  const lastIndexes = new Map<number, number>();
  let stage: Stage | null = null;
  const plan = planOf({
    format: 1,
    seed: "quiet",
    nodes: 3,
    options: { retentionMs: 1500 },
    operations: [{ kind: "append", client: 0, atMs: 800, times: 20, everyMs: 30, bytes: 400 }],
    mishaps: [],
    healAtMs: 30_000,
  });
  const report = runPlan(plan, [
    {
      attach: (given) => {
        stage = given;
      },
      afterTurn: ({ host }) => {
        const second = Math.floor((stage?.now ?? 0) / 1_000_000);
        const { startOffset = 0, endOffset = 0, lastIndex = 0 } = host?.status() ?? {};
        if (startOffset === endOffset) lastIndexes.set(second, lastIndex);
      },
    },
  ]);
  expect(report.violation).toBeNull();
  expect(lastIndexes.get(2)).toBeUndefined();
  expect(lastIndexes.get(8)).toBeGreaterThan(20);
  expect(lastIndexes.get(29)).toBe(lastIndexes.get(8));
});

test("topics have limits of their own, which the next leader applies, too", () => {
  const often = { kind: "topic-append", atMs: 700, times: 60, everyMs: 30, bytes: 400 } as const;
  const plan = planOf({
    format: 1,
    seed: "topics",
    nodes: 3,
    options: { segmentBytesMax: 3072, preallocateBytes: 0 },
    operations: [
      { kind: "create-topic", client: 0, atMs: 500, topic: 0, retentionBytes: 5000 },
      { kind: "create-topic", client: 0, atMs: 510, topic: 2, retentionMs: 1000 },
      { ...often, client: 1, topic: 0, partition: 0 },
      { ...often, client: 2, topic: 2, partition: 0 },
    ],
    mishaps: [{ kind: "crash", node: "leader", how: "process", atMs: 1500, downMs: 300 }],
    healAtMs: 4000,
  });
  let starts: readonly number[] = [];
  const answered: Observer["answered"] = (_, answer) => {
    if (answer.kind !== "topics") return;
    starts = answer.topics
      .filter(({ name }) => name !== "default")
      .map(({ partitions }) => partitions[0]?.startOffset ?? 0);
  };
  expect(runPlan(plan, [{ answered }]).violation).toBeNull();
  expect(Math.min(...starts)).toBeGreaterThan(20);
});

test("nothing is trimmed without a limit", () => {
  expect(run({})).toEqual([0, 0, 0]);
});

test("an operator who frees a full disk may remove records of any age", () => {
  const report = runPlan(
    planOf({
      format: 1,
      seed: "room",
      nodes: 3,
      options: { retentionMs: 5000 },
      operations: [{ kind: "append", client: 0, atMs: 600, times: 5, everyMs: 10 }],
      mishaps: [{ kind: "disk-filled", node: 1, roomBytes: 10_000, atMs: 700 }],
      healAtMs: 1000,
    }),
  );
  expect([report.verdict, report.violation]).toEqual(["pass", null]);
});

test("a clock that runs too fast trims records a little early, which is accepted", () => {
  const report = runPlan(
    planOf({
      format: 1,
      seed: "drift",
      nodes: 1,
      options: { retentionMs: 3000 },
      driftPpm: [86_866],
      operations: [{ kind: "append", client: 1, atMs: 93 }],
      mishaps: [],
      healAtMs: 3064,
    }),
  );
  expect([report.verdict, report.violation]).toEqual(["pass", null]);
});

test("a run does not end before a trim in progress has ended", () => {
  for (let retentionMs = 2450; retentionMs <= 2650; retentionMs += 50) {
    const report = runPlan(
      planOf({
        format: 1,
        seed: "later",
        nodes: 3,
        network: { delayMinMicros: 50_000 },
        options: { retentionMs, electionTimeoutMinMs: 500, electionTimeoutMaxMs: 700 },
        operations: [{ kind: "append", client: 0, atMs: 1500 }],
        mishaps: [],
        healAtMs: 2000,
      }),
    );
    expect([retentionMs, report.violation]).toEqual([retentionMs, null]);
  }
});

test("no age is held against nodes if half of their clocks may be wrong (2000594)", () => {
  const form = { format: 1, seed: "clocks", nodes: 3, operations: [], healAtMs: 9000 } as const;
  const step = { kind: "wall-step", atMs: 10, byMs: 600_000 } as const;
  const limitWith = (...nodes: readonly (number | "leader")[]) => {
    const mishaps = nodes.map((node) => ({ ...step, node }));
    return leastRetentionMs(planOf({ ...form, options: { retentionMs: 3000 }, mishaps }));
  };
  expect([limitWith(1, 1), limitWith(1, 2), limitWith("leader", 1)]).toEqual([3000, null, null]);
});

test("a record expires although the log was empty before it, and nothing follows it", () => {
  const plan = planOf({
    format: 1,
    seed: "empty",
    nodes: 3,
    options: { retentionMs: 500 },
    mishaps: [],
    operations: [{ kind: "append", client: 0, atMs: 800, times: 2, everyMs: 3500 }],
    healAtMs: 8000,
  });
  let start = 0;
  const afterTurn: Observer["afterTurn"] = ({ host }) => {
    const { startOffset = 0, endOffset = 0 } = host?.status() ?? {};
    if (endOffset === 2) start = Math.max(start, startOffset);
  };
  expect(runPlan(plan, [{ afterTurn }]).violation).toBeNull();
  expect(start).toBe(2);
});

test.each([7_200_000, -7_200_000])(
  "the only voter may trim by a clock that is off by %i ms",
  (byMs) => {
    const plan = planOf({
      format: 1,
      seed: "only voter",
      nodes: 3,
      options: { retentionMs: 3000 },
      operations: [
        { kind: "append", client: 0, atMs: 800, times: 2, everyMs: 2600 },
        { kind: "set-members", client: 1, atMs: 1000, voters: [2], learners: [0, 1] },
        { kind: "set-members", client: 1, atMs: 3600, voters: [0, 1, 2], learners: [] },
      ],
      mishaps: [{ kind: "wall-step", node: 2, atMs: 0, byMs }],
      healAtMs: 6000,
    });
    const report = runPlan(plan);
    expect([report.verdict, report.violation]).toEqual(["pass", null]);
  },
);
