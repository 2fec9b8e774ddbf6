// Runs a user's own program under one plan, and checks that the plan determines the run.

import type { MarkCounts } from "../../observe/coverage-marks.ts";
import { AppDrawing } from "./app-drawing.ts";
import { failureOf } from "./app-failure.ts";
import { type AppPlan, appPlanOf } from "./app-plan.ts";
import { type Outcome, type RunLimits, runApp } from "./app-run.ts";
import type { App } from "./supervisor.ts";

export interface AppOptions {
  /** The virtual time that the program may take after the last fault. Default five minutes. */
  readonly limitMs?: number;
  /** A timeout of the program that the simulator cannot see, such as a lease. Long faults outlast it. */
  readonly longestTimeoutMs?: number;
  /** False leaves out the second run, which checks that the plan determines the run. */
  readonly runsTwice?: boolean;
  /** False leaves out the checkers of Cairn's own safety, which saves time and memory. */
  readonly checksCluster?: boolean;
  /** An SVG file into which the run is drawn, whether it passes or fails. */
  readonly draw?: string;
}

export interface AppReport {
  /** The faults and what the program has logged, one line each. */
  readonly story: readonly string[];
  /** Equal for equal runs. */
  readonly digest: string;
  /** How often the cluster has reached each rare situation, such as `snapshot-installed`. */
  readonly marks: MarkCounts;
}

const LIMIT_MS = 300_000;
const ADVICE =
  "Create all state inside the function. If a library keeps some, as nanoid does, and a replay " +
  "need not be exact, pass { runsTwice: false }.";

/**
 * Runs the program twice, to see that the seed determines the run. Rejects with an AppFailure.
 * No other code of this process runs in the meantime.
 */
export async function simulateApp(
  seedOrPlan: string | number | AppPlan,
  app: App,
  options: AppOptions = {},
): Promise<AppReport> {
  const { draw } = options;
  const drawing = new AppDrawing();
  const observers = draw === undefined ? [] : drawing.observers;
  const outcome = await runApp(appPlanOf(seedOrPlan), app, limitsOf(options), observers);
  if (draw !== undefined) drawing.write(draw, outcome);
  await judge(outcome, app, options);
  const { digest, marks } = outcome.report;
  return { story: outcome.story.headlines, digest, marks };
}

export function limitsOf({
  limitMs = LIMIT_MS,
  longestTimeoutMs = 0,
  checksCluster = true,
}: AppOptions): RunLimits {
  for (const [name, ms] of Object.entries({ limitMs, longestTimeoutMs }))
    if (!Number.isFinite(ms) || ms < 0)
      throw new RangeError(`${name} must be 0 or more, not ${ms}`);
  return { limitMs, longestTimeoutMs, checksCluster };
}

/** Throws an AppFailure if the run has failed, or if a second one differs. */
export async function judge(first: Outcome, app: App, options: AppOptions): Promise<void> {
  if (options.runsTwice !== false) {
    const difference = firstDifference(first, await runApp(first.plan, app, limitsOf(options)));
    const cause = `The program is not deterministic. Two runs of this plan ${difference}\n${ADVICE}`;
    if (difference !== null) throw failureOf(first, { code: "not-deterministic", cause }, options);
  }
  if (first.failure !== null) throw failureOf(first, first.failure, options);
}

function firstDifference(first: Outcome, second: Outcome): string | null {
  const [one = [], other = []] = [first, second].map(({ story, failure }) => [
    ...story.steps,
    failure === null ? "it passes" : `it fails as ${failure.code}`,
  ]);
  const at = one.findIndex((step, nth) => step !== other[nth]);
  if (at >= 0) return `first differ here:\n  first run:  ${one[at]}\n  second run: ${other[at]}`;
  return first.report.digest === second.report.digest ? null : "differ in when or what they read.";
}
