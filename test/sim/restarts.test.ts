// An operator stops all nodes, puts an empty disk into one, and starts them again. In any order of
// starts the old cluster continues, and the node with the empty disk joins it.

import { describe, expect, test } from "vitest";

import type { Computer, Observer } from "../../sim/observe/observer.ts";
import { mayFoundAgain, type PlanDraft, planOf } from "../../sim/plan/plan.ts";
import { runPlan } from "../../sim/run.ts";
import type { Notice } from "../../src/core/base/notice.ts";

/** Who founded a cluster, and in which order nodes were started. */
class Beginnings implements Observer {
  readonly founders: string[] = [];
  readonly starts: string[] = [];

  nodeStarted({ name, life }: Computer): void {
    if (life > 1) this.starts.push(name);
  }

  noticed({ name }: Computer, { what }: Notice): void {
    if (what === "cluster-founded") this.founders.push(name);
  }
}

function run(order: readonly number[], rest: Partial<PlanDraft> = {}) {
  const restart = { kind: "restart", atMs: 5000, downMs: 300, pauseMs: 1500 } as const;
  const plan = planOf({
    format: 1,
    seed: `restart ${order.join()}`,
    nodes: 3,
    operations: [{ kind: "append", client: 0, atMs: 600, times: 100, everyMs: 100 }],
    mishaps: [{ ...restart, nodes: [...order], emptied: [0] }],
    healAtMs: 12_000,
    ...rest,
  });
  const beginnings = new Beginnings();
  const report = runPlan(plan, [beginnings]);
  expect([report.verdict, report.violation]).toEqual(["pass", null]);
  expect(report.counts).toMatchObject({ disksReplaced: 1, crashes: 3, lost: 0 });
  expect(report.marks["wiped-votes"]).toBe(1);
  expect(mayFoundAgain(plan)).toBe(true);
  return beginnings;
}

describe("nodes with one list of members", () => {
  test.each([
    [0, 1, 2],
    [1, 0, 2],
    [2, 1, 0],
  ])("found no second cluster when started as n%i, n%i, n%i", (...order) => {
    const { founders, starts } = run(order);
    expect(founders).toEqual(["n0"]);
    expect(starts).toEqual(order.map((place) => `n${place}`));
  });
});

test("nodes that discovered each other by gossip do not found a second cluster either", () => {
  const { founders } = run([0, 1, 2], { discovery: { expect: 3 }, healAtMs: 14_000 });
  expect(founders).toEqual(["n0"]);
});
