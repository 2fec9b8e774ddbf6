// Runs a user's own program under one plan, and checks that the plan determines the run.

import { refuseUnknown } from "../../../src/client/options.ts";
import type { StateMachine } from "../../../src/core/state/state-machine.ts";
import type { MarkCounts } from "../../observe/coverage-marks.ts";
import { warnOfWeakTest } from "../warnings.ts";
import { APP_OPTIONS, type AppOptions, type RunSettings, settingsOf } from "./app-options.ts";
import { type AppFault, type AppPlan, type AppPlanDraft, appPlanOf } from "./app-plan.ts";
import { type AppOutcome, runApp } from "./app-run.ts";
import type { App } from "./app-tools.ts";
import { drawAppPlan } from "./faults/draws.ts";
import { PropertyRuns } from "./late-work.ts";
import { missedIn, warnOfGaps, whyUnproven } from "./proof.ts";
import { AppDrawing } from "./story/app-drawing.ts";
import { AppFailure, failureOf } from "./story/app-failure.ts";

export interface AppReport {
  /** The faults and what the program has logged, one line each. */
  readonly story: readonly string[];
  /** Equal for equal runs. */
  readonly digest: string;
  /** How often the cluster has reached each rare situation, such as `snapshot-installed`. */
  readonly marks: MarkCounts;
  /** The faults of the plan that have not struck. */
  readonly missed: readonly AppFault[];
}

const ADVICE =
  "Create all state inside the function, and load each lazy import() before the run. " +
  "If a library keeps state, as nanoid does, and a replay " +
  "need not be exact, pass { runsTwice: false }.";

/**
 * Runs the program twice, to see that the seed determines the run. Rejects with an AppFailure.
 * No other code of this process runs in the meantime.
 */
export async function simulateApp<M extends StateMachine = StateMachine>(
  seedOrPlan: string | number | AppPlanDraft,
  app: App<M>,
  options: AppOptions<M> = {},
): Promise<AppReport> {
  refuseUnknown("simulateApp", options, APP_OPTIONS);
  const settings = { ...settingsOf(app as App, options), isEchoed: true };
  const plan =
    typeof seedOrPlan === "string" || typeof seedOrPlan === "number"
      ? drawAppPlan(String(seedOrPlan))
      : appPlanOf(seedOrPlan);
  const property =
    plan.mayMiss === true && plan.faults.length > 0 ? PropertyRuns.of(app as App) : null;
  const namesSites = property !== null;
  const outcome = await runAndDraw(plan, app as App, { ...settings, namesSites }, options.draw);
  property?.add(outcome);
  await judge(outcome, app as App, options);
  const why = property?.whyUnproven ?? null;
  if (why !== null) throw new AppFailure(plan.seed, outcome.story.headlines, "proves-nothing", why);
  warnOfGaps(outcome);
  if (typeof seedOrPlan === "object" && seedOrPlan.faults === undefined && !outcome.usesCluster)
    warnOfWeakTest(
      "a run had no faults. Pass the seed alone to draw some, or `faults: []` to ask for none.",
    );
  const { digest, marks } = outcome.report;
  return { story: outcome.story.headlines, digest, marks, missed: missedIn(outcome) };
}

export async function runAndDraw(
  plan: AppPlan,
  app: App,
  settings: RunSettings,
  file?: string,
): Promise<AppOutcome> {
  if (file === undefined) return runApp(plan, app, settings);
  const drawing = new AppDrawing();
  const outcome = await runApp(plan, app, settings, drawing.observers);
  drawing.write(file, outcome);
  return outcome;
}

/** Throws an AppFailure if the run has failed or proves nothing, or if a second one differs. */
export async function judge(
  first: AppOutcome,
  app: App,
  options: AppOptions,
  run?: number,
): Promise<void> {
  const { failure } = first;
  // A program that hangs may wait for a real file or module, which has arrived before a second run.
  const hangs = failure?.code === "never-ends" || failure?.code === "never-reached";
  if (options.runsTwice !== false && !hangs) {
    const difference = firstDifference(
      first,
      await runApp(first.plan, app, settingsOf(app, options)),
    );
    const own =
      failure === null
        ? ""
        : `\nThe first run has failed with ${String(Object(failure.cause).message ?? failure.cause)}`;
    const cause = `The program is not deterministic. Two runs of this plan ${difference}${own}\n${ADVICE}`;
    if (difference !== null)
      throw failureOf(first, { code: "not-deterministic", cause }, options, run);
  }
  if (failure !== null) throw failureOf(first, failure, options, run);
  const cause = whyUnproven(first);
  if (cause !== null) throw failureOf(first, { code: "proves-nothing", cause }, options);
}

function firstDifference(first: AppOutcome, second: AppOutcome): string | null {
  const [one = [], other = []] = [first, second].map(({ story, failure }) => [
    ...story.steps,
    failure === null ? "it passes" : `it fails as ${failure.code}`,
  ]);
  const at = one.findIndex((step, nth) => step !== other[nth]);
  if (at >= 0) return `first differ here:\n  first run:  ${one[at]}\n  second run: ${other[at]}`;
  return first.report.digest === second.report.digest ? null : "differ in when or what they read.";
}
