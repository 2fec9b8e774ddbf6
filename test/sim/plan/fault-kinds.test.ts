// The generators draw the kinds of faults that a test asks for, and nothing else.

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { ROWS_BY_KIND } from "../../../sim/plan/fault-kinds.ts";
import {
  type AppFault,
  appPlans,
  drawPlan,
  type FaultKind,
  plans,
  runPlan,
} from "../../../sim/sim.ts";
import { FAULTS } from "../../../sim/tools/app/app-plan.ts";
import { cases } from "../../effort.ts";

const KINDS = Object.keys(ROWS_BY_KIND) as FaultKind[];
const kindsIn = (all: readonly { kind: string }[]) => new Set(all.map(({ kind }) => kind));

test("a plan has each kind that was asked for, and only appends and reads beside them", async () => {
  const property = fc.property(
    fc.nat(),
    fc.subarray(KINDS),
    fc.integer({ min: 3, max: 7 }),
    (seed, kinds, nodes) => {
      const plan = drawPlan(`${seed}`, { kinds, nodes });
      expect(kindsIn(plan.mishaps)).toEqual(new Set(kinds));
      expect(kindsIn(plan.operations)).toEqual(new Set(["append", "read", "check-tail"]));
      expect(plan).toMatchObject({ nodes, outside: [], network: { dropPerMille: 0 } });
    },
  );
  await fc.assert(property);
});

test.each(KINDS)("the cluster survives %s", async (kind) => {
  const property = fc.property(plans(fc, { kinds: [kind] }), (plan) => {
    expect(runPlan(plan).violation).toBeNull();
  });
  await fc.assert(property, { numRuns: cases(1) });
});

test.each(Object.keys(FAULTS) as AppFault["kind"][])(
  "an app's plans have only %s",
  async (kind) => {
    const drawn = await fc.sample(appPlans(fc, { kinds: [kind], nodes: 5 }), { numRuns: 20 });
    expect(kindsIn(drawn.flatMap(({ faults }) => faults))).toEqual(new Set([kind]));
    expect(drawn.every(({ nodes }) => nodes === 5)).toBe(true);
  },
);

test("one node survives each kind that needs no peer", async () => {
  const kinds = ["crash", "pause", "wall-step", "slow-disk", "disk-error"] as const;
  const property = fc.property(plans(fc, { kinds, nodes: 1 }), (plan) => {
    expect(kindsIn(plan.mishaps)).toEqual(new Set(kinds));
    const report = runPlan(plan);
    expect(report).toMatchObject({ nodes: 1, violation: null, isExcused: false });
  });
  await fc.assert(property, { numRuns: cases(5) });
  for (const kind of KINDS.filter((each) => !kinds.some((own) => own === each)))
    expect(() => drawPlan("1", { kinds: [kind], nodes: 1 })).toThrow(`cannot have ${kind}`);
});

test("an app's plans for one node crash it, and never isolate it", async () => {
  const drawn = await fc.sample(appPlans(fc, { nodes: 1 }), { numRuns: 100 });
  const kinds = kindsIn(drawn.flatMap(({ faults }) => faults));
  expect([kinds.has("leader-crash"), kinds.has("leader-isolated")]).toEqual([true, false]);
  expect(drawn.every(({ nodes }) => nodes === 1)).toBe(true);
  expect(() => appPlans(fc, { kinds: ["partition"], nodes: 1 })).toThrow("cannot have partition");
});

test("mistakes are refused", () => {
  expect(() => drawPlan("1", { kinds: ["partitions" as never] })).toThrow(/crash, .*"partitions"/);
  expect(() => drawPlan("1", { kinds: [], nodes: 2 })).toThrow("3 to 7");
  expect(() => appPlans(fc, { kinds: "crash" as never })).toThrow("expected a list");
  expect(() => appPlans(fc, { faults: ["crash"] } as never)).toThrow("the options are kinds");
});
