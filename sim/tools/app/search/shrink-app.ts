// Makes the plan of a failed run smaller, so that its story has only the faults that matter. It is a
// generator of plans, so that both `exploreApp` and fast-check can run it. It reads no clock.

import {
  type AppFault,
  type AppPlan,
  CLOCK_ERROR_MS,
  SHORT_DURATIONS_MS,
  setsClocks,
} from "../app-plan.ts";
import type { AppOutcome } from "../app-run.ts";

/** What shrinking needs to know of a run that has failed. */
export interface FailedRun extends Pick<AppOutcome, "plan" | "struck" | "services"> {
  /** Runs with the same text fail in the same way. */
  readonly kind: string;
  /** Each run that spins takes seconds. */
  readonly spins?: boolean;
}

const RUNS_MAX = 150;
const CLOCK_ERRORS_MS = [200, 2000, 10_000];

/** Null if it has passed. Without some fault, a script may wait in vain for another state, which is another failure. */
export function describeFailedRun({
  plan,
  struck,
  services,
  failure,
  report,
}: AppOutcome): FailedRun | null {
  if (failure === null) return null;
  const detail =
    failure.code === "never-reached"
      ? failure.cause.what
      : (report.violation?.property ?? Object(failure.cause).name);
  const spins = failure.code === "never-ends" && failure.spins === true;
  return { plan, struck, services, kind: `${failure.code} ${detail}`, spins };
}

/** Yields smaller plans. Pass back how each has failed, or null. Returns the smallest run that fails alike. */
export function* shrinkAppPlan<Run extends FailedRun>(
  failed: Run,
): Generator<AppPlan, Run, Run | null> {
  if (failed.spins) return failed;
  let best = failed;
  const tried = new Set([JSON.stringify(failed.plan.faults)]);
  function* takesFirst(
    candidates: readonly (readonly AppFault[])[],
  ): Generator<AppPlan, boolean, Run | null> {
    for (const faults of candidates) {
      const key = JSON.stringify(faults);
      if (tried.has(key) || tried.size > RUNS_MAX) continue;
      tried.add(key);
      const run = yield { ...failed.plan, faults };
      if (run?.kind !== failed.kind) continue;
      best = run;
      return true;
    }
    return false;
  }
  const subsets = [[], ...failed.struck.map((fault) => [fault]), failed.struck];
  yield* takesFirst(subsets.filter(({ length }) => length < failed.plan.faults.length));
  const withoutOne = ({ faults } = best.plan) => faults.map((_, nth) => faults.toSpliced(nth, 1));
  while (best.plan.faults.length > 1 && (yield* takesFirst(withoutOne())));
  for (const weaken of [shorten, lessenClockError])
    for (const [nth, fault] of best.plan.faults.entries())
      yield* takesFirst(weaken(fault).map((weaker) => best.plan.faults.with(nth, weaker)));
  // A seed draws any number for a process, which counts modulo those that were spawned.
  const { services, plan } = best;
  const renumber = (fault: AppFault) =>
    typeof fault.process === "number" && services.length > 0
      ? { ...fault, process: fault.process % services.length }
      : fault;
  yield* takesFirst([plan.faults.map(renumber)]);
  return best;
}

function shorten({ outlastsTimeouts: _, ...fault }: AppFault): AppFault[] {
  return SHORT_DURATIONS_MS.filter((forMs) => forMs < fault.forMs).map((forMs) => ({
    ...fault,
    forMs,
  }));
}

function lessenClockError(fault: AppFault): AppFault[] {
  const { kind, byMs = CLOCK_ERROR_MS } = fault;
  const smaller = CLOCK_ERRORS_MS.filter((ms) => setsClocks(kind) && ms < Math.abs(byMs));
  return smaller.map((ms) => ({ ...fault, byMs: Math.sign(byMs) * ms }));
}
