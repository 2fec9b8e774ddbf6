// Plans with a user's program for property tests. They are drawn like the plans of seeds, and shrink
// like those of `exploreApp`. fast-check is passed in, as in plan-arbitrary.ts.

import type * as FastCheck from "fast-check";
import { type Arbitrary, type ArbitraryParts, streamFor } from "../../plan/plan-arbitrary.ts";
import { type AppChoices, type AppPlan, regressionPlanOf } from "./app-plan.ts";
import { drawAppPlan, emptyPlanOf } from "./faults/draws.ts";
import { type FailedRun, shrinkAppPlan } from "./search/shrink-app.ts";

const SEEDS = 2 ** 31;

const failedRuns = new WeakMap<object, FailedRun>();

/** fast-check only says that a plan has failed, but shrinking also uses how, and which faults have struck. */
export function noteFailedRun(plan: object, run: FailedRun | null): void {
  if (run !== null) failedRuns.set(plan, run);
}

/** A property can also fail after its run, or run a copy of the plan. */
function findFailedRun(plan: AppPlan): FailedRun {
  return (
    failedRuns.get(plan) ?? { plan, struck: plan.faults, services: [], kind: "the property fails" }
  );
}

/** Yields plans, and gets back whether each has failed. The last one that fails is the smallest. */
function* shrinkSteps(failed: AppPlan): Generator<AppPlan, void, AppPlan | null> {
  const steps = shrinkAppPlan(findFailedRun(failed));
  let last = failed;
  let step = steps.next();
  while (!step.done) {
    const shown = yield step.value;
    last = shown ?? last;
    step = steps.next(shown && findFailedRun(shown));
  }
  // fast-check keeps any plan that fails, even if it fails in another way.
  if (JSON.stringify(last.faults) !== JSON.stringify(step.value.plan.faults)) yield step.value.plan;
}

/**
 * An arbitrary that shrinks towards few, short faults. `fc` is fast-check itself. Each drawn plan has
 * a fault, unless `kinds` is empty. A counterexample is printed as a plan for a regression test.
 */
export function appPlans(fc: ArbitraryParts, choices: AppChoices = {}): Arbitrary<AppPlan> {
  emptyPlanOf("1", choices);
  type Steps = ReturnType<typeof shrinkSteps>;

  function show(plan: AppPlan, steps?: Steps): FastCheck.Value<AppPlan> {
    const value = () => JSON.stringify(regressionPlanOf(plan));
    return new fc.Value(Object.defineProperty({ ...plan }, fc.toStringMethod, { value }), steps);
  }

  /** If fast-check shrinks a proposal, it has failed. If it takes the next one instead, it has passed. */
  function* propose(failed: AppPlan, steps: Steps): Generator<FastCheck.Value<AppPlan>> {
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

    override shrink(plan: AppPlan, context: unknown): IteratorObject<FastCheck.Value<AppPlan>> {
      return streamFor(fc, propose(plan, (context as Steps | undefined) ?? shrinkSteps(plan)));
    }
  }
  return new AppPlanArbitrary();
}
