// Repairs that must happen without a restart by an operator, and without a change of leader.

import { expect, test } from "vitest";
import type { Observer } from "../../../sim/observe/observer.ts";
import { planOf } from "../../../sim/plan/plan.ts";
import { runPlan } from "../../../sim/run.ts";
import { World } from "../../../sim/world.ts";
import type { Instant } from "../../../src/core/base/ids.ts";

/** n0 leads, and its only segment gets damaged while n2 lacks the records. Returns n0's events. */
function run(times: number, fault: object): string[] {
  const plan = planOf({
    format: 1,
    seed: "running repairs",
    nodes: 3,
    // A bounded plan would take back damage to an entry that only one other disk has.
    bounded: false,
    options: { segmentBytesMax: 65_536, cacheBytesMax: 0 },
    operations: [{ kind: "append", client: 0, atMs: 1000, times, everyMs: 20 }],
    mishaps: [{ kind: "partition", side: [2], atMs: 900, forMs: 1000 }, fault],
    healAtMs: 3000,
    settleMs: 5000,
  });
  const events: string[] = [];
  const observer: Observer = {
    noticed: ({ place }, { what }) => void (place === 0 && events.push(what)),
  };
  expect(runPlan(plan, [observer])).toMatchObject({
    violation: null,
    isExcused: false,
    counts: { disksLost: 0 },
  });
  expect(events).toContain("replication-read-failed");
  return events;
}

test("a leader gets a corrupt body in its active segment from a peer", () => {
  const events = run(5, { kind: "bit-rot", node: 0, file: "records", bits: 1, atMs: 1500 });
  expect(events).toContain("log-has-holes");
  expect(events).not.toContain("log-refused");
});

test("a leader that cannot read its last write stops, and knows of the loss at its next start", () => {
  const events = run(1, { kind: "lost-write", node: 0, how: "phantom", nth: 1, atMs: 990 });
  expect(events).toEqual(expect.arrayContaining(["log-refused", "log-lost-entries", "log-mended"]));
});

/** One node reads its archive while the fault lasts. Returns its events, and its later reads there. */
function runAlone(fault: object): { events: string[]; lateReads: number } {
  const topic = { client: 0, topic: 0 };
  const plan = planOf({
    format: 1,
    seed: "alone",
    nodes: 1,
    bounded: false,
    options: { segmentBytesMax: 4096, cacheBytesMax: 0 },
    operations: [
      { kind: "create-topic", ...topic, atMs: 100 },
      { kind: "topic-append", ...topic, atMs: 200, partition: 0, times: 8, bytes: 1400 },
      { kind: "topic-read", ...topic, atMs: 3100, node: 0, perMille: 0, count: 8 },
    ],
    mishaps: [{ ...fault, node: 0, atMs: 3000 }],
    healAtMs: 60_000,
  });
  const result = { events: [] as string[], lateReads: 0 };
  const observer: Observer = {
    noticed: (_, { what }) => void result.events.push(what),
    operationCompleted(_, operation) {
      const isArchived = operation.kind === "read-at" && operation.file.endsWith(".archive");
      if (isArchived && world.now > 30_000_000) result.lateReads++;
    },
  };
  const world = new World(plan, [observer]);
  expect(world.runUntil(59_000_000 as Instant)).toBeNull();
  return result;
}

test("a single node takes back the damage of its archive when read errors have passed", () => {
  const errors = { kind: "disk-error", error: "read", files: ".archive", failPerMille: 1000 };
  const { events } = runAlone({ ...errors, forMs: 2000, restartMs: 100 });
  expect(events.filter((what) => /^archive-(damaged|repaired)$/.test(what))).toEqual([
    "archive-damaged",
    "archive-repaired",
  ]);
});

test("a single node goes on reporting real damage, and rarely reads it again", () => {
  const { events, lateReads } = runAlone({
    kind: "lose-file",
    file: "archive",
    how: "halve",
    downMs: 20,
  });
  expect(events).toContain("archive-damaged");
  expect(events).not.toContain("archive-repaired");
  expect(lateReads).toBeLessThan(20);
});
