// Finds a small plan that fails with the bug in the page's engine. A saved seed would show its bug only
// until the next change of the code, and among dozens of faults that have nothing to do with it.

import type { Plan } from "../../plan/plan.ts";
import { drawUnmixedPlan } from "../../plan/swarm.ts";
import { runPlan } from "../../run.ts";
import { shrink } from "../../shrink/shrink.ts";

const SEEDS_MAX = 100;
/** A count and not a time, so that every reader gets the same plan. */
const SHRINK_RUNS = 40;

/** Throws if no seed fails. */
export function findBrokenPlan(progress: (what: string) => void = () => undefined): Plan {
  for (let seed = 1; seed <= SEEDS_MAX; seed++) {
    progress(`Looking for a run that it breaks: try ${seed}`);
    const plan = drawUnmixedPlan(`${seed}`, { kinds: ["partition", "crash"] });
    const property = runPlan(plan).violation?.property;
    if (property === undefined) continue;
    let runs = 0;
    const stillFails = (smaller: Plan) => {
      progress(`Making the run small: try ${++runs} of at most ${SHRINK_RUNS}`);
      const { violation } = runPlan(smaller);
      return violation?.property === property ? violation.at / 1000 : null;
    };
    return shrink(plan, stillFails, { runsMax: SHRINK_RUNS, isOver: () => false }).plan;
  }
  throw new Error(`None of ${SEEDS_MAX} runs with partitions and crashes shows this bug.`);
}
