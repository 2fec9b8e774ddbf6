// Runs a user's own program under one seed after the other, and shrinks the first plan that fails.

import { type AppChoices, type AppFault, drawAppPlan, SHORT_DURATIONS_MS } from "../app-plan.ts";
import { type Outcome, runApp } from "../app-run.ts";
import { type AppOptions, judge, limitsOf, simulateApp } from "../simulate-app.ts";
import type { App } from "../supervisor.ts";

export interface ExploreOptions extends AppOptions, AppChoices {
  /** An SVG file into which a run that fails is drawn. */
  readonly draw?: string;
  /** The real time after which no further seed begins. Default 10 s, unless `seeds` is given. */
  readonly forMs?: number;
  /** The most seeds to run. */
  readonly seeds?: number;
  /** Default 1. */
  readonly firstSeed?: number;
}

export interface ExploreReport {
  /** How many seeds have passed. */
  readonly seeds: number;
  /** How many faults have struck in them. */
  readonly faults: number;
}

const FOR_MS = 10_000;

/**
 * Rejects with the AppFailure of the smallest plan that it finds. Only the first seed and that plan
 * run twice.
 */
export async function exploreApp(app: App, options: ExploreOptions = {}): Promise<ExploreReport> {
  const { seeds = Infinity, forMs = seeds < Infinity ? Infinity : FOR_MS, ...rest } = options;
  const { firstSeed = 1, kinds, nodes, ...ofRun } = rest;
  if (!(seeds >= 1 && forMs >= 0 && Number.isSafeInteger(firstSeed)))
    throw new RangeError("seeds must be 1 or more, forMs 0 or more, and firstSeed a whole number");
  const limits = limitsOf(ofRun);
  const end = performance.now() + forMs;
  const report = { seeds: 0, faults: 0 };
  do {
    const plan = drawAppPlan(String(firstSeed + report.seeds), { kinds, nodes });
    const outcome = await runApp(plan, app, limits);
    if (outcome.failure !== null) {
      const run = (faults: readonly AppFault[]) => runApp({ ...plan, faults }, app, limits);
      const smallest = await shrink(outcome, run);
      if (ofRun.draw !== undefined) await simulateApp(smallest.plan, app, ofRun);
      await judge(smallest, app, ofRun);
    }
    if (report.seeds === 0) await judge(outcome, app, ofRun);
    report.seeds++;
    report.faults += outcome.struck.length;
  } while (report.seeds < seeds && performance.now() < end);
  return report;
}

/** Drops and shortens faults while the run fails in the same way. */
async function shrink(
  failed: Outcome,
  run: (faults: readonly AppFault[]) => Promise<Outcome>,
): Promise<Outcome> {
  let best = failed;
  const takesFirst = async (candidates: readonly (readonly AppFault[])[]): Promise<boolean> => {
    for (const faults of candidates) {
      const outcome = await run(faults);
      if (kindOf(outcome) !== kindOf(failed)) continue;
      best = outcome;
      return true;
    }
    return false;
  };
  await takesFirst([[], ...failed.struck.map((fault) => [fault]), failed.struck]);
  const withoutOne = ({ faults } = best.plan) => faults.map((_, nth) => faults.toSpliced(nth, 1));
  while (best.plan.faults.length > 1 && (await takesFirst(withoutOne())));
  for (const [nth, { outlastsTimeouts: _, ...fault }] of best.plan.faults.entries()) {
    const shorter = SHORT_DURATIONS_MS.filter((forMs) => forMs < fault.forMs);
    await takesFirst(shorter.map((forMs) => best.plan.faults.with(nth, { ...fault, forMs })));
  }
  // A seed draws any number for a process, which counts modulo those that were spawned.
  const { processes, plan } = best;
  const renumber = (fault: AppFault) =>
    fault.process && processes > 0 ? { ...fault, process: fault.process % processes } : fault;
  if (plan.faults.some((fault) => renumber(fault).process !== fault.process))
    await takesFirst([plan.faults.map(renumber)]);
  return best;
}

/** Without some fault, a script may wait in vain for another state. That is not the same failure. */
function kindOf({ failure, report }: Outcome): string {
  if (failure?.code === "never-reached") return `${failure.code} ${failure.cause.what}`;
  return `${failure?.code} ${report.violation?.property ?? Object(failure?.cause).name}`;
}
