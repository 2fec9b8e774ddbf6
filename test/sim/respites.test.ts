// A respite that must end: members have a limited time to catch up.

import { expect, test } from "vitest";

import { type Plan, planOf } from "../../sim/plan/plan.ts";
import { runPlan } from "../../sim/run.ts";

function planWithCut(forMs: number, mustEnd: boolean): Plan {
  return planOf({
    format: 1,
    seed: "respite",
    nodes: 3,
    operations: [{ kind: "append", client: 0, atMs: 1500, times: 3 }],
    mishaps: [
      { kind: "partition", side: [2], atMs: 700, forMs },
      { kind: "respite", atMs: 2500, mustEnd },
    ],
    healAtMs: 6000,
  });
}

test("a member that stays behind for three seconds of a respite is reported", () => {
  const { violation } = runPlan(planWithCut(5000, true));
  expect(violation).toMatchObject({ property: "respite-ends", node: "n2" });
});

test("a member may catch up during a respite, or after one that need not end", () => {
  expect(runPlan(planWithCut(2500, true)).verdict).toBe("pass");
  expect(runPlan(planWithCut(5000, false)).verdict).toBe("pass");
});
