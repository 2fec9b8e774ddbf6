// Properties over plans: draws plans, runs each in the simulator, and when one fails shrinks it and
// saves the smallest as a plan file that `npm run sim -- --plan` replays. Owns the drawing of small
// clusters and their work; what goes wrong in them is each property's own.

import { mkdirSync, writeFileSync } from "node:fs";
import path from "node:path";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { encodePlan, type Plan, type PlanDraft, planOf } from "../../../sim/plan/plan.ts";
import { runPlan } from "../../../sim/run.ts";
import { cases } from "../../effort.ts";
import { runDetails } from "../../run-details.ts";

export type OperationDraft = PlanDraft["operations"][number];
export type FaultDraft = PlanDraft["mishaps"][number];

/** Mishaps begin while work goes on, and end with the healing at the latest. */
const HEAL_AT_MS = 4000;
export const beginsAtMs = fc.integer({ min: 200, max: HEAL_AT_MS - 500 });

export function place(nodes: number): fc.Arbitrary<number> {
  return fc.integer({ min: 0, max: nodes - 1 });
}

/** Some nodes, but neither none nor all. */
export function side(nodes: number): fc.Arbitrary<number[]> {
  const places = Array.from({ length: nodes }, (_, at) => at);
  return fc.subarray(places, { minLength: 1, maxLength: nodes - 1 });
}

/** Plans of a few seconds for 3 or 5 nodes, in which `fault` happens a few times. */
export function planWith(fault: (nodes: number) => fc.Arbitrary<FaultDraft>): fc.Arbitrary<Plan> {
  return fc.constantFrom(3, 5).chain((nodes) =>
    fc
      .record({
        seed: fc.integer({ min: 1, max: 1_000_000 }).map(String),
        operations: fc.array(operation(nodes), { minLength: 1, maxLength: 4 }),
        mishaps: fc.array(fault(nodes), { minLength: 0, maxLength: 5 }),
        network: fc.record({
          dropPerMille: fc.constantFrom(0, 0, 20, 100),
          duplicatePerMille: fc.constantFrom(0, 0, 30, 150),
          reorderPerMille: fc.constantFrom(0, 0, 100),
        }),
        options: fc.record({
          segmentBytesMax: fc.constantFrom(65_536, 4096),
          appendBytesMax: fc.constantFrom(65_536, 1024),
          turnEventsMax: fc.constantFrom(64, 1),
        }),
      })
      .map(({ operations, ...drawn }) => {
        // A client does one thing after another, so each line of work gets a client of its own.
        const own = operations.map((planned, client) => ({ ...planned, client }));
        return planOf({ format: 1, nodes, healAtMs: HEAL_AT_MS, ...drawn, operations: own });
      }),
  );
}

function operation(nodes: number): fc.Arbitrary<OperationDraft> {
  const line = {
    client: fc.constant(0),
    atMs: fc.constant(300),
    times: fc.integer({ min: 1, max: 30 }),
    everyMs: fc.constantFrom(20, 60),
  };
  return fc.oneof(
    {
      weight: 4,
      arbitrary: fc.record({
        kind: fc.constant("append" as const),
        ...line,
        records: fc.constantFrom(1, 3),
        bytes: fc.constantFrom(16, 200),
        producer: fc.boolean(),
        guarded: fc.constantFrom(false, false, true),
      }),
    },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant("check-tail" as const), ...line }) },
    {
      weight: 1,
      arbitrary: fc.record({ kind: fc.constant("read" as const), ...line, node: place(nodes) }),
    },
  );
}

/** Tests that drawn plans pass. The first one that fails is shrunk and saved. */
export function checkProperty(name: string, plans: fc.Arbitrary<Plan>): void {
  test("no record is lost, repeated or reordered, and no request is stuck", async () => {
    let unknown = 0;
    const property = fc.property(plans, (plan) => {
      const { verdict } = runPlan(plan);
      if (verdict === "unknown") unknown++;
      return verdict === "pass" || verdict === "unknown";
    });
    const { counterexample, seed, numRuns } = await runDetails(property, { numRuns: cases(30) });
    if (counterexample !== null) {
      const file = path.join(".cairn", "counterexamples", `${name}-${seed}.json`);
      mkdirSync(path.dirname(file), { recursive: true });
      writeFileSync(file, encodePlan(counterexample[0]));
      expect.fail(`a plan fails: npm run sim -- --plan ${file}`);
    }
    // A few plans may be too small to show anything.
    expect(unknown).toBeLessThan(numRuns / 2);
  });
}
