// Shrinks a plan within a time limit, and measures how long it took.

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
  readonly seconds: number;
  readonly runs: number;
  /** So many runs take place even if the time is over. The first ones are slow, and gain most. */
  readonly runsMin?: number;
}

/** Null if the plan does not fail. `known` is its report, if it has run already. */
export async function shrinkInTime(
  plan: Plan,
  run: RunPlan,
  limits: ShrinkLimits,
  progress: (best: Plan, runs: number) => void = () => undefined,
  known: RunReport | null = null,
): Promise<Shrinking | null> {
  const began = performance.now();
  const cpuBegan = process.cpuUsage();
  const spentMs = () => performance.now() - began;
  const isLate = makeDeadline(limits.seconds * 1000, spentMs);
  let runs = 0;
  const isOver = () => {
    runs++;
    return isLate() && runs > (limits.runsMin ?? 0);
  };
  const shrunk = await shrinkFailure(plan, run, { runsMax: limits.runs, isOver }, progress, known);
  if (shrunk === null) return null;
  const { user, system } = process.cpuUsage(cpuBegan);
  return { original: plan, shrunk, wallMs: spentMs(), cpuMs: (user + system) / 1000 };
}

/**
 * Asked before each run: true if another one, as slow as the slowest so far, would end too late.
 */
function makeDeadline(limitMs: number, spentMs: () => number): () => boolean {
  let askedMs = 0;
  let slowestMs = 0;
  return () => {
    const nowMs = spentMs();
    slowestMs = Math.max(slowestMs, nowMs - askedMs);
    askedMs = nowMs;
    return nowMs + slowestMs > limitMs;
  };
}
