// The story of a run must not contradict itself.

import { expect, test } from "vitest";
import { Trace } from "../../../sim/observe/trace.ts";
import { type PlanDraft, planOf } from "../../../sim/plan/plan.ts";
import { runPlan } from "../../../sim/run.ts";

function storyOf(mishaps: PlanDraft["mishaps"]): string {
  const trace = new Trace();
  runPlan(planOf({ format: 1, seed: "1", nodes: 3, operations: [], mishaps, healAtMs: 3000 }), [
    trace,
  ]);
  return trace.story().join("\n");
}

test("a node that runs now and then is not called paused", () => {
  const pause = { kind: "pause", atMs: 500, forMs: 500 } as const;
  const story = storyOf([
    { ...pause, node: 0, runsEveryMs: 10 },
    { ...pause, node: 1 },
  ]);
  expect(story.match(/n\d is (paused|starved)/g)?.sort()).toEqual([
    "n0 is starved",
    "n1 is paused",
  ]);
});

test("a long story has one marked gap, and each partition outside it ends", () => {
  const cuts = Array.from({ length: 30 }, (_, nth) => ({
    kind: "partition" as const,
    side: [2],
    atMs: 500 + 50 * nth,
    forMs: 10,
  }));
  const parts = storyOf(cuts).split(/\(\d+ events left out\)/);
  expect(parts).toHaveLength(2);
  for (const part of parts) {
    expect(part).toContain("ends");
    expect(part).not.toMatch(/cannot reach.*\n.*cannot reach/);
  }
});
