// Two of three members have lost their disks: the third one reports it, and no second cluster is
// founded.

import { expect, test } from "vitest";

import { planOf } from "../../sim/plan/plan.ts";
import { runPlan } from "../../sim/run.ts";
import type { Notice } from "../../src/core/base/notice.ts";

test("a node that is left without a majority reports that the others have lost their logs", () => {
  const said = new Map<string, Notice>();
  const founded: string[] = [];
  const plan = planOf({
    format: 1,
    seed: "two of three are empty",
    nodes: 3,
    bounded: false,
    operations: [{ kind: "append", client: 0, atMs: 600, times: 60, everyMs: 50 }],
    mishaps: [{ kind: "restart", nodes: [0, 1, 2], emptied: [0, 1], atMs: 3000, downMs: 200 }],
    healAtMs: 6000,
    settleMs: 3000,
  });
  runPlan(plan, [
    {
      noticed: ({ name }, notice) => {
        if (notice.what === "majority-lost") said.set(name, notice);
        if (notice.what === "cluster-founded") founded.push(name);
      },
    },
  ]);
  expect([...said.keys()]).toEqual(["n2"]);
  expect(said.get("n2")?.facts).toMatchObject({ voters: "n0, n1" });
  expect(founded).toEqual(["n0"]);
});
