// Plans with a user's program for property tests. fast-check is passed in, as in plan-arbitrary.ts.

import type * as FastCheck from "fast-check";
import { Prng } from "../../../src/core/base/prng.ts";
import type { Arbitrary, FastCheckModule } from "../../plan/plan-arbitrary.ts";
import {
  type AppChoices,
  type AppPlan,
  CHOSEN_FAULTS_MAX,
  DURATIONS_MS,
  drawChosenFault,
  drawDeployment,
  drawFault,
  emptyPlanOf,
  FAULTS_MAX,
  fitted,
  regressionPlanOf,
} from "./app-plan.ts";

/**
 * An arbitrary that shrinks towards few, short faults. `fc` is fast-check itself. Each drawn plan has
 * a fault, unless `kinds` is empty. A counterexample is printed as a plan for a regression test.
 */
export function appPlans(
  fc: Pick<
    FastCheckModule,
    "record" | "array" | "nat" | "constantFrom" | "noShrink" | "Arbitrary" | "toStringMethod"
  >,
  choices: AppChoices = {},
): Arbitrary<AppPlan> {
  const empty = { ...emptyPlanOf("1", choices), mayMiss: true };
  const seeds = fc.noShrink(fc.nat()).map(String);
  const fault = fc
    .record({ seed: seeds, forMs: fc.constantFrom(...DURATIONS_MS) })
    .map(({ seed, forMs }) =>
      Number(seed) % 8 === 0 ? drawDeployment(new Prng(seed)) : drawFault(new Prng(seed), forMs),
    );
  const chosenFault = fc
    .record({ seed: seeds, size: fc.nat(DURATIONS_MS.length - 1) })
    .map(({ seed, size }) => drawChosenFault(new Prng(seed), size, choices));
  const maxLength =
    choices.kinds === undefined ? FAULTS_MAX : choices.kinds.length && CHOSEN_FAULTS_MAX;
  const faults = fc.array(choices.kinds === undefined ? fault : chosenFault, {
    maxLength,
    size: "max",
  });
  const plans = fc.record({ seed: seeds, faults }).map((drawn): AppPlan => {
    const plan = { ...empty, seed: drawn.seed, faults: fitted(drawn.faults, choices) };
    const print = () => JSON.stringify(regressionPlanOf(plan));
    return Object.defineProperty(plan, fc.toStringMethod, { value: print });
  });

  /** Unlike `minLength`, it still shrinks to no faults if a failure needs none. It draws without bias. */
  class WithFaults extends fc.Arbitrary<AppPlan> {
    override generate(chance: FastCheck.Random): FastCheck.Value<AppPlan> {
      const drawn = plans.generate(chance, undefined);
      return drawn.value.faults.length > 0 || maxLength === 0 ? drawn : this.generate(chance);
    }

    override canShrinkWithoutContext(value: unknown): value is AppPlan {
      return plans.canShrinkWithoutContext(value);
    }

    override shrink(plan: AppPlan, context: unknown): IteratorObject<FastCheck.Value<AppPlan>> {
      return plans.shrink(plan, context);
    }
  }
  return new WithFaults();
}
