// Makes the plan of a failed run smaller, so that its story has only the faults that matter.

import { type AppFault, SHORT_DURATIONS_MS } from "../app-plan.ts";
import type { AppOutcome } from "../app-run.ts";

/** Drops and shortens faults while the run fails in the same way. `run` returns null once the time is up. */
export async function shrink(
  failed: AppOutcome,
  run: (faults: readonly AppFault[]) => Promise<AppOutcome | null>,
): Promise<AppOutcome> {
  // Each run that spins takes seconds.
  if (failed.failure?.code === "never-ends" && failed.failure.spins === true) return failed;
  let best = failed;
  const takesFirst = async (candidates: readonly (readonly AppFault[])[]): Promise<boolean> => {
    for (const faults of candidates) {
      const outcome = await run(faults);
      if (outcome === null || kindOf(outcome) !== kindOf(failed)) continue;
      best = outcome;
      return true;
    }
    return false;
  };
  const subsets = [[], ...failed.struck.map((fault) => [fault]), failed.struck];
  await takesFirst(subsets.filter(({ length }) => length < failed.plan.faults.length));
  const withoutOne = ({ faults } = best.plan) => faults.map((_, nth) => faults.toSpliced(nth, 1));
  while (best.plan.faults.length > 1 && (await takesFirst(withoutOne())));
  for (const [nth, { outlastsTimeouts: _, ...fault }] of best.plan.faults.entries()) {
    const shorter = SHORT_DURATIONS_MS.filter((forMs) => forMs < fault.forMs);
    await takesFirst(shorter.map((forMs) => best.plan.faults.with(nth, { ...fault, forMs })));
  }
  // A seed draws any number for a process, which counts modulo those that were spawned.
  const { services, plan } = best;
  const renumber = (fault: AppFault) =>
    typeof fault.process === "number" && services.length > 0
      ? { ...fault, process: fault.process % services.length }
      : fault;
  if (plan.faults.some((fault) => renumber(fault).process !== fault.process))
    await takesFirst([plan.faults.map(renumber)]);
  return best;
}

/** Without some fault, a script may wait in vain for another state. That is not the same failure. */
function kindOf({ failure, report }: AppOutcome): string {
  if (failure?.code === "never-reached") return `${failure.code} ${failure.cause.what}`;
  return `${failure?.code} ${report.violation?.property ?? Object(failure?.cause).name}`;
}
