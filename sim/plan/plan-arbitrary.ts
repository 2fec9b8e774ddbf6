// Plans for property tests with fast-check. They are drawn like the plans of seeds, and shrink like
// those of `npm run sim -- shrink`.
// fast-check is passed in and never imported: its arbitraries work only with their own copy of the
// library, and users who only need the log do not have to install it.

import type * as FastCheck from "fast-check";
import { type ShrinkSteps, shrinkSteps } from "../shrink/shrink.ts";
import type { PlanChoices } from "./fault-kinds.ts";
import { BadPlan, NO_ROWS, type Plan, planOf } from "./plan.ts";
import { encodeBriefly } from "./plan-draft.ts";
import type { FaultProfile } from "./profiles.ts";
import { drawUnmixedPlan } from "./swarm.ts";

// biome-ignore-start lint/suspicious/noTsIgnore: the published types compile without fast-check.
/** @ts-ignore fast-check may not be installed. */
export type FastCheckModule = typeof import("fast-check");
/** @ts-ignore fast-check may not be installed. */
export type Arbitrary<T> = import("fast-check").Arbitrary<T>;
// biome-ignore-end lint/suspicious/noTsIgnore: the published types compile without fast-check.

/** The parts of fast-check that this needs. Pass the module itself. */
export type ArbitraryParts = Pick<FastCheckModule, "Arbitrary" | "Value" | "toStringMethod">;

const SEEDS = 2 ** 31;

/** These lines are part of each printed plan. */
const HOW = [
  "Run it again with your machine: runPlan(decodePlan(text), [], own), with all of this as text.",
  "Without a machine: save it as a file, and run `npx cairn sim --plan FILE`.",
];

const failures = new WeakMap<Plan, readonly string[]>();

/** These lines become part of the printed plan, because a property may only return false. */
export function noteFailure(plan: Plan, lines: readonly string[]): void {
  failures.set(plan, lines);
}

/** fast-check 4 wants its own class of iterators, which version 5 no longer has. */
export function streamFor<T>(fc: ArbitraryParts, values: Generator<T>): Generator<T> {
  const { Stream } = fc as { Stream?: new (source: typeof values) => typeof values };
  return Stream === undefined ? values : new Stream(values);
}

/**
 * An arbitrary for the plans with some kinds of faults, for those of a profile, or for those that a
 * function of yours makes of seeds.
 * `fc` is fast-check itself. The seed of fast-check determines which plans are drawn.
 */
export function plans(
  fc: ArbitraryParts,
  drawn: FaultProfile | PlanChoices | ((seed: string) => Plan) = "swarm",
): Arbitrary<Plan> {
  const draw = typeof drawn === "function" ? drawn : (seed: string) => drawUnmixedPlan(seed, drawn);
  class PlanArbitrary extends fc.Arbitrary<Plan> {
    override generate(chance: FastCheck.Random): FastCheck.Value<Plan> {
      return shownAs(draw(String(chance.nextInt(1, SEEDS - 1))), undefined);
    }

    override canShrinkWithoutContext(value: unknown): value is Plan {
      try {
        planOf(value);
        return true;
      } catch (error) {
        if (error instanceof BadPlan) return false;
        throw error;
      }
    }

    /**
     * Without context the plan is the first one that fails. Else the context is the shrinking that
     * proposed the plan. If fast-check shrinks the plan, it failed; if it takes the next proposal
     * instead, it passed.
     */
    override shrink(plan: Plan, context: unknown): IteratorObject<FastCheck.Value<Plan>> {
      const steps = (context as ShrinkSteps | undefined) ?? shrinkSteps(plan);
      return streamFor(fc, valuesOf(steps, context === undefined));
    }
  }

  /** Prints the plan as a file. */
  function shownAs(plan: Plan, context: unknown): FastCheck.Value<Plan> {
    const named = { ...plan };
    // Shrinking drops the rows, but the plan must not count as a written one whose faults must strike.
    if (plan.rows === undefined) Object.defineProperty(named, "rows", { value: NO_ROWS });
    const value = () => encodeBriefly(plan, [...(failures.get(named) ?? []), ...HOW]);
    Object.defineProperty(named, fc.toStringMethod, { value });
    return new fc.Value<Plan>(named, context);
  }

  function* valuesOf(steps: ShrinkSteps, isNew: boolean): Generator<FastCheck.Value<Plan>> {
    // The first `next` of a generator ignores its argument.
    let step = isNew ? steps.next() : steps.next(Number.POSITIVE_INFINITY);
    for (; step.done !== true; step = steps.next(null)) yield shownAs(step.value, steps);
  }

  return new PlanArbitrary();
}
