// The plans with one node: how many there are, what they have, and that they must make progress.

import { expect, test } from "vitest";
import type { SimComputer } from "../../../sim/cluster/computer.ts";
import { rowsOf } from "../../../sim/commands/row-shares.ts";
import type { Observer } from "../../../sim/observe/observer.ts";
import type { Plan } from "../../../sim/plan/plan.ts";
import { drawPlan, drawSeed } from "../../../sim/plan/swarm.ts";
import { type RowName, WEIGHTS, weightOf } from "../../../sim/plan/table.ts";
import { BETWEEN_NODES } from "../../../sim/plan/traits.ts";
import { runPlan } from "../../../sim/run.ts";

const DEFAULT_PLANS = Array.from({ length: 1000 }, (_, at) => drawSeed(`${at + 1}`, "quick"));
const ALONE = DEFAULT_PLANS.filter(({ nodes }) => nodes === 1);

function firstPlan(isWanted: (plan: Plan) => boolean): Plan {
  for (let seed = 1; ; seed++) {
    const plan = drawPlan(`${seed}`, "one-node");
    if (isWanted(plan)) return plan;
  }
}

test("at least a sixth of the default plans have one node, and are those of its profile", () => {
  expect(6 * ALONE.length).toBeGreaterThanOrEqual(DEFAULT_PLANS.length);
  for (const plan of ALONE.slice(0, 10)) expect(plan).toEqual(drawSeed(plan.seed, "one-node"));
});

test("default plans draw every row that has a weight for one node", () => {
  const rows = DEFAULT_PLANS.map(rowsOf).filter((names) => names.includes("one-node"));
  const drawn = new Set(rows.flat());
  // The rarest rows are often missing by chance.
  const common = (Object.keys(WEIGHTS) as RowName[]).filter((row) => weightOf(row, "one-node") > 5);
  expect(common.filter((row) => !drawn.has(row))).toEqual([]);
});

test("one node has no faults of links, and never fails for good", () => {
  const kinds = ALONE.flatMap(({ mishaps }) => mishaps.map(({ kind }) => kind));
  expect(kinds.filter((kind) => BETWEEN_NODES.has(kind))).toEqual([]);
  expect(ALONE.filter(({ bounded, outside }) => !bounded || outside.length > 0)).toEqual([]);
});

test("a node that stays down after the faults fails its run", () => {
  const plan = firstPlan(({ nodes }) => nodes === 1);
  expect(runPlan(plan)).toMatchObject({ verdict: "pass", isExcused: false });
  let node: SimComputer;
  const holdsNode: Observer = {
    attach({ nodes }) {
      node = nodes[0] as SimComputer;
    },
    healed() {
      node.isHeld = true;
      node.crash("power");
    },
  };
  expect(runPlan({ ...plan, settleMs: 5000 }, [holdsNode])).toMatchObject({
    verdict: "liveness",
    isExcused: false,
  });
});

test("a node that grows ends with three voters", () => {
  const voters: number[] = [];
  const raftChanged: Observer["raftChanged"] = (_, { role, membership }) => {
    if (role === "leader") voters.push(membership.voters.length);
  };
  // Damage may keep a new node out for good.
  const isDamage = (row: string) => /rot|lost|file/.test(row);
  const plan = firstPlan((each) => rowsOf(each).includes("growth") && !rowsOf(each).some(isDamage));
  expect(runPlan(plan, [{ raftChanged }])).toMatchObject({ verdict: "pass", isExcused: false });
  expect([voters[0], voters.at(-1)]).toEqual([1, 3]);
});
