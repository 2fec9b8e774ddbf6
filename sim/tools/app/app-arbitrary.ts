// Plans with a user's program for property tests. They are drawn like the plans of seeds, and shrink
// like those of `exploreApp`. fast-check is passed in, as in plan-arbitrary.ts.

import type * as FastCheck from "fast-check";
import { type Arbitrary, type ArbitraryParts, streamFor } from "../../plan/plan-arbitrary.ts";
import { type AppChoices, type AppPlan, regressionPlanOf } from "./app-plan.ts";
import { drawAppPlan, emptyPlanOf } from "./faults/draws.ts";
import { type AppShrinkSteps, shrinkAppPlan } from "./search/shrink-app.ts";

const SEEDS = 2 ** 31;

/**
 * An arbitrary that shrinks towards few, short faults. `fc` is fast-check itself. Each drawn plan has
 * a fault, unless `kinds` is empty. A counterexample is printed as a plan for a regression test.
 */
export function appPlans(fc: ArbitraryParts, choices: AppChoices = {}): Arbitrary<AppPlan> {
  emptyPlanOf("1", choices);

  function show(plan: AppPlan, steps?: AppShrinkSteps): FastCheck.Value<AppPlan> {
    const value = () => JSON.stringify(regressionPlanOf(plan));
    return new fc.Value(Object.defineProperty({ ...plan }, fc.toStringMethod, { value }), steps);
  }

  /** If fast-check shrinks a proposal, it has failed. If it takes the next one instead, it has passed. */
  function* propose(failed: AppPlan, steps: AppShrinkSteps): Generator<FastCheck.Value<AppPlan>> {
    for (let step = steps.next(failed); !step.done; step = steps.next(null))
      yield show(step.value, steps);
  }

  class AppPlanArbitrary extends fc.Arbitrary<AppPlan> {
    override generate(chance: FastCheck.Random): FastCheck.Value<AppPlan> {
      return show(drawAppPlan(String(chance.nextInt(1, SEEDS - 1)), choices));
    }

    override canShrinkWithoutContext(value: unknown): value is AppPlan {
      return Array.isArray(Object(value).faults) && Object(value).mayMiss === true;
    }

    /** It must not use what a run has shown, because fast-check replays a `path` without running it. */
    override shrink(plan: AppPlan, context: unknown): IteratorObject<FastCheck.Value<AppPlan>> {
      return streamFor(
        fc,
        propose(plan, (context as AppShrinkSteps | undefined) ?? shrinkAppPlan(plan)),
      );
    }
  }
  return new AppPlanArbitrary();
}
