// Shrinks a plan within a budget of runs, and measures how long it took. The budget counts the runs and
// their events, and reads no clock, so a busy machine gets the same plan.

import type { Plan } from "../plan/plan.ts";
import type { RunReport } from "../run.ts";
import { type RunPlan, type ShrunkFailure, shrinkFailure } from "./shrink-failure.ts";

/** A failure, its smallest plan, and the time that shrinking took. */
export interface Shrinking {
  readonly original: Plan;
  readonly shrunk: ShrunkFailure;
  readonly wallMs: number;
  readonly cpuMs: number;
}

export interface ShrinkLimits {
  /** It gets the runs that take about this long on an idle machine. */
  readonly seconds: number;
  readonly runs: number;
  /** So many runs take place even if `seconds` has none left. The first ones are slow, and gain most. */
  readonly runsMin?: number;
}

const EVENTS_PER_SECOND = 15_000;
/** Building a cluster and its checkers takes as long as this many events. */
const EVENTS_PER_START = 300;

/** Null if the plan does not fail. `known` is its report, if it has run already. */
export async function shrinkWithinBudget(
  plan: Plan,
  run: RunPlan,
  limits: ShrinkLimits,
  progress: (best: Plan, runs: number) => void = () => undefined,
  known: RunReport | null = null,
): Promise<Shrinking | null> {
  const began = performance.now();
  const cpuBegan = process.cpuUsage();
  const spent = { runs: 0, events: 0 };
  const countedRun: RunPlan = async (...args) => {
    const report = await run(...args);
    spent.runs++;
    spent.events += EVENTS_PER_START + report.events;
    return report;
  };
  const isOver = () =>
    spent.events >= limits.seconds * EVENTS_PER_SECOND && spent.runs >= (limits.runsMin ?? 0);
  const shrunk = await shrinkFailure(
    plan,
    countedRun,
    { runsMax: limits.runs, isOver },
    progress,
    known,
  );
  if (shrunk === null) return null;
  const { user, system } = process.cpuUsage(cpuBegan);
  return {
    original: plan,
    shrunk,
    wallMs: performance.now() - began,
    cpuMs: (user + system) / 1000,
  };
}
