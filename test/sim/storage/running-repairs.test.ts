// Repairs that must happen without a restart by an operator, and without a change of leader.

import { expect, test } from "vitest";
import type { Observer } from "../../../sim/observe/observer.ts";
import { planOf } from "../../../sim/plan/plan.ts";
import { runPlan } from "../../../sim/run.ts";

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
