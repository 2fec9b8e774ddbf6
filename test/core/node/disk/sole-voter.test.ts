// New voters can commit the end of a node's time alone before that node's own fsync ends.

import { expect, test } from "vitest";
import type { Observer } from "../../../../sim/observe/observer.ts";
import { planOf } from "../../../../sim/plan/plan.ts";
import { runPlan } from "../../../../sim/run.ts";
import { indexOfCheckpoint } from "../../../../src/core/log/format/file-names.ts";

/** The first entry that was committed late, and the newest checkpoint. Null if none was late. */
function grow(stallAtMs: number): { late: number; newest: number } | null {
  const plan = planOf({
    format: 1,
    seed: "late-growth",
    nodes: 3,
    healAtMs: 2600,
    network: { delayMinMicros: 5000 },
    operations: [
      { kind: "transfer", client: 200, atMs: 700, to: 0 },
      { kind: "set-members", client: 201, atMs: 850, voters: [0], learners: [1, 2] },
      { kind: "set-members", client: 201, atMs: 2000, voters: [0, 1, 2], learners: [] },
      ...[0, 1, 2, 3].map((client) => {
        return { kind: "append" as const, client, atMs: 2000 + 3 * client, times: 8, everyMs: 2 };
      }),
    ],
    mishaps: [{ kind: "disk-stall", node: 0, atMs: stallAtMs, forMs: 120 }],
  });
  let [late, newest] = [0, 0];
  const observer: Observer = {
    raftChanged(_node, { role, commitIndex, durableIndex }) {
      if (role === "leader" && durableIndex < commitIndex) late ||= commitIndex;
    },
    operationCompleted(_node, operation) {
      if (operation.kind === "rename") newest = indexOfCheckpoint(operation.to) ?? newest;
    },
  };
  expect(runPlan(plan, [observer]).violation).toBeNull();
  return late === 0 ? null : { late, newest };
}

test("A node that is no longer alone takes a checkpoint that says so, even if its fsync is late", () => {
  const runs = [2004, 2008, 2012, 2016].flatMap((atMs) => grow(atMs) ?? []);
  expect(runs).not.toEqual([]);
  for (const { late, newest } of runs) expect(newest).toBeGreaterThanOrEqual(late);
});
