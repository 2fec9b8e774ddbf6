// Makes the plan of a failed run smaller, so that its story has only the faults that matter. It is a
// generator of plans, so that both `exploreApp` and fast-check can run it. It reads no clock.

import {
  type AppFault,
  type AppPlan,
  CLOCK_ERROR_MS,
  SHORT_DURATIONS_MS,
  setsClocks,
} from "../app-plan.ts";

/** Yields smaller plans. Pass back each one that fails in the same way, and null for the others. */
export type AppShrinkSteps<Result = void> = Generator<AppPlan, Result, AppPlan | null>;

const RUNS_MAX = 200;
const CLOCK_ERRORS_MS = [200, 2000, 10_000];
const PROCESSES_TRIED = 8;

/** `struck` are the faults that may matter, if that is known. */
export function* shrinkAppPlan(
  failed: AppPlan,
  struck: readonly AppFault[] = failed.faults,
): AppShrinkSteps {
  let best = failed.faults;
  const tried = new Set([JSON.stringify(best)]);
  function* takesFirst(candidates: readonly (readonly AppFault[])[]): AppShrinkSteps<boolean> {
    for (const faults of candidates) {
      const key = JSON.stringify(faults);
      if (tried.has(key) || tried.size > RUNS_MAX) continue;
      tried.add(key);
      const kept = yield { ...failed, faults };
      if (kept === null) continue;
      best = kept.faults;
      return true;
    }
    return false;
  }
  yield* takesFirst([[], ...struck.map((fault) => [fault]), struck]);
  while (best.length > 1 && (yield* takesFirst(best.map((_, nth) => best.toSpliced(nth, 1)))));
  for (const weaken of [shorten, lessenClockError, renumber])
    for (const [nth, fault] of best.entries())
      yield* takesFirst(weaken(fault).map((weaker) => best.with(nth, weaker)));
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

/** A seed draws any number for a process, which counts modulo those that were spawned. */
function renumber(fault: AppFault): AppFault[] {
  const length = typeof fault.process === "number" ? Math.min(fault.process, PROCESSES_TRIED) : 0;
  return Array.from({ length }, (_, process) => ({ ...fault, process }));
}
