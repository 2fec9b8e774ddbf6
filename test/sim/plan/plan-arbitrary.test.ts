// Plans as a fast-check arbitrary: drawn from seeds, shrunk as by the simulator, and distinguished
// from other values.

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { shrink } from "../../../sim/shrink/shrink.ts";
import {
  BadPlan,
  decodePlan,
  type Plan,
  plans,
  runPlan,
  type StateMachine,
} from "../../../sim/sim.ts";
import { runDetails } from "../../run-details.ts";

const UNBOUNDED = { runsMax: Number.POSITIVE_INFINITY, isOver: () => false };

/** Runs nothing: a plan is bad when two of its nodes may crash. */
function isBad({ mishaps, nodes }: Plan): boolean {
  return nodes >= 3 && mishaps.filter(({ kind }) => kind === "crash").length >= 2;
}

function findBad(seed: number) {
  return runDetails(
    fc.property(plans(fc), (plan) => !isBad(plan)),
    { seed, numRuns: 200 },
  );
}

describe("plans() of fast-check", () => {
  test("are drawn from seeds, and equal seeds give equal plans", async () => {
    const drawn = await fc.sample(plans(fc), { seed: 7, numRuns: 5 });
    expect(drawn).toEqual(await fc.sample(plans(fc), { seed: 7, numRuns: 5 }));
    expect(new Set(drawn.map(({ seed }) => seed)).size).toBe(5);
    for (const { mishaps } of await fc.sample(plans(fc, "calm"), { numRuns: 3 }))
      expect(mishaps).toEqual([]);
  });

  test("shrink to the result of the simulator's own shrinking", async () => {
    const { failed, counterexample } = await findBad(1);
    expect(failed).toBe(true);
    const smallest = counterexample?.[0] as Plan;
    expect(isBad(smallest)).toBe(true);
    expect(smallest.operations).toEqual([]);
    expect(smallest.mishaps.map(({ kind }) => kind)).toEqual(["crash", "crash"]);
    expect(smallest.nodes).toBe(3);
    const again = shrink(smallest, (plan) => (isBad(plan) ? 0 : null), UNBOUNDED);
    expect(again.plan.mishaps).toHaveLength(2);
    expect(again.isMinimal).toBe(true);
  });

  test("shrink along the same path when fast-check replays it", async () => {
    const { counterexample, counterexamplePath: path, seed } = await findBad(1);
    const property = fc.property(plans(fc), (plan) => !isBad(plan));
    const replayed = await runDetails(property, { seed, path: path ?? "", endOnFailure: true });
    expect(replayed.counterexample?.[0]).toEqual(counterexample?.[0]);
  });

  test("shrink together with other arbitraries", async () => {
    const property = fc.property(plans(fc), fc.nat(1000), (plan, number) => {
      return !(isBad(plan) && number > 20);
    });
    const { counterexample } = await runDetails(property, { seed: 3, numRuns: 500 });
    expect(counterexample?.[1]).toBe(21);
    expect(counterexample?.[0].mishaps).toHaveLength(2);
  });

  test("are printed as a file that the simulator runs", async () => {
    const details = await findBad(1);
    const shown = fc.stringify(details.counterexample?.[0]);
    expect({ ...decodePlan(shown), why: [] }).toEqual(details.counterexample?.[0]);
    expect(shown).toContain("runPlan(decodePlan(text), [], own)");
  });

  test("shrink a plan that was given as an example, and nothing that is not a plan", async () => {
    const arbitrary = plans(fc);
    const [plan] = await fc.sample(arbitrary, { seed: 7, numRuns: 1 });
    expect(arbitrary.canShrinkWithoutContext(plan)).toBe(true);
    expect(arbitrary.canShrinkWithoutContext({ nodes: 3 })).toBe(false);
    expect(() => decodePlan("{}")).toThrow(BadPlan);
  });

  test("find what a machine forgets, and the smallest plan that shows it", {
    timeout: 240_000,
  }, async () => {
    class Forgetful implements StateMachine {
      count = 0;
      endOffset = 0;

      apply({ offset, count }: Parameters<StateMachine["apply"]>[0]): void {
        this.count += count;
        this.endOffset = offset + count;
      }

      snapshot(): Uint8Array {
        return new TextEncoder().encode(`${this.count}`);
      }

      restore(): void {
        this.count = 0;
      }
    }
    const invariant = (machines: ReadonlyMap<string, Forgetful>) => {
      for (const [name, { count, endOffset }] of machines)
        if (count !== endOffset) return `${name} has counted ${count} of ${endOffset} records`;
      return null;
    };
    const own = { machine: () => new Forgetful(), invariant, property: "counts-all" };
    const property = fc.property(plans(fc, "quick"), (plan) => {
      return runPlan(plan, [], own).violation?.property !== "counts-all";
    });
    const bounds = { numRuns: 20, seed: 1 };
    const { failed, counterexample } = await runDetails(property, bounds);
    expect(failed).toBe(true);
    const plan = counterexample?.[0] as Plan;
    expect(plan.operations.length + plan.mishaps.length).toBeLessThanOrEqual(15);
    expect(runPlan(plan, [], own).violation?.property).toBe("counts-all");
  });
});
