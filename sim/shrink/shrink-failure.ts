// Shrinks the plan of a failing run, and decides which smaller plans count as the same failure and
// how long they may run.

import { withoutExpectations } from "../expected/expectations.ts";
import { isFrame } from "../observe/format.ts";
import type { Observer, Stage } from "../observe/observer.ts";
import type { Plan } from "../plan/plan.ts";
import type { RunReport } from "../run.ts";
import { type ShrinkBudget, type Shrunk, searchWithin } from "./shrink.ts";

/** Runs a plan, with this build or a broken one. */
export type RunPlan = (
  plan: Plan,
  observers?: readonly Observer[],
) => RunReport | Promise<RunReport>;

export interface ShrunkFailure extends Shrunk {
  /** The smallest plan, with a note on why it is kept. */
  readonly plan: Plan;
  /** The report of the original plan. */
  readonly before: RunReport;
  /** The report of the smallest plan. */
  readonly report: RunReport;
  /** False if the plan is as it was. */
  readonly isSmaller: boolean;
  /** Runs that were stopped because they took much longer than the failure. */
  readonly cutOff: number;
}

/** A smaller plan that needs twice the turns is not simpler, or never ends. */
const TURNS_TIMES_MAX = 2;
const TURNS_SPARE = 1_000;
const OUT_OF_TURNS = "out-of-turns";

/**
 * Finds the smallest plan that fails like `plan`, with the same verdict and property; null if
 * `plan` does not fail. Asks `budget` before each run, and passes the best result to `progress`
 * after each. `known` is the report of `plan`, if it has run already.
 */
export async function shrinkFailure(
  plan: Plan,
  runPlan: RunPlan,
  budget: ShrinkBudget,
  progress: (best: Plan, runs: number) => void = () => undefined,
  known: RunReport | null = null,
): Promise<ShrunkFailure | null> {
  const bound = new TurnBound();
  const before = known ?? (await runPlan(plan, [bound]));
  const wanted = fingerprintOf(before);
  if (wanted === null) return null;
  let best = { plan, report: before, turns: known?.events ?? bound.turns };
  let cutOff = 0;
  let runs = 0;
  const stillFails = async (smaller: Plan): Promise<number | null> => {
    if (smaller === plan) return (before.violation?.at ?? 0) / 1000;
    if (!isWorthRunning(smaller)) return null;
    const watch = new TurnBound(best.turns * TURNS_TIMES_MAX + TURNS_SPARE);
    const report = await runPlan(smaller, [watch]);
    const failedAt = report.violation?.at ?? 0;
    if (report.violation?.property === OUT_OF_TURNS) cutOff++;
    const isSame = fingerprintOf(report) === wanted;
    if (isSame) best = { plan: smaller, report, turns: watch.turns };
    progress(best.plan, ++runs);
    return isSame ? failedAt / 1000 : null;
  };
  const search = searchWithin(plan, budget);
  let step = search.next();
  while (step.done !== true) step = search.next(await stillFails(step.value));
  const shrunk = step.value;
  const why = whyKept(plan, best.report);
  const isSmaller = shrunk.plan !== plan;
  return {
    ...shrunk,
    plan: { ...withoutExpectations(shrunk.plan), why },
    isSmaller,
    before,
    report: best.report,
    cutOff,
  };
}

/** The number of operations, programs and faults. */
export function sizeOf(plan: Plan): number {
  return (
    plan.operations.length +
    (plan.programs?.length ?? 0) +
    plan.mishaps.length +
    plan.outside.length
  );
}

/**
 * Failures are the same if their verdict and property are, on any node and at any time. For nodes
 * that stopped and for fuzzers, the texts without their numbers count, too, because they all have one property.
 */
export function fingerprintOf({
  verdict,
  violation,
}: Pick<RunReport, "verdict" | "violation">): string | null {
  if (violation === null) return null;
  const hasOneProperty = verdict === "crash" || violation.property === "solo-run";
  const words = hasOneProperty ? (violation.facts[0] ?? "").replace(/\d+/g, "#") : "";
  return `${verdict} ${violation.property} ${words}`;
}

/** Without a successful append even a correct build proves nothing. */
function isWorthRunning(plan: Plan): boolean {
  if (plan.programs?.some(({ kind }) => kind.endsWith("producer")) === true) return true;
  return plan.operations.some((planned) => {
    if (planned.kind !== "append" || planned.atMs >= plan.healAtMs) return false;
    return !planned.gap || planned.times > 1;
  });
}

function whyKept(plan: Plan, { seed, verdict, violation }: RunReport): string[] {
  const origin =
    plan.why.length === 0 ? `Shrunk from seed ${seed}.` : "Shrunk. It was kept because:";
  // Positions in the stack differ between machines and versions.
  const facts = (violation?.facts ?? []).filter((fact) => !isFrame(fact));
  return [`${verdict}: ${violation?.property}`, ...facts, origin, ...plan.why];
}

/** Counts the turns of all nodes, and ends the run after `turnsMax` of them. */
class TurnBound implements Observer {
  readonly #turnsMax: number;
  #stage: Stage | null = null;
  turns = 0;

  constructor(turnsMax = Number.POSITIVE_INFINITY) {
    this.#turnsMax = turnsMax;
  }

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  afterTurn(): void {
    if (++this.turns !== this.#turnsMax || this.#stage === null) return;
    const facts = [`the nodes took ${this.turns} turns`, `they may take ${this.#turnsMax}`];
    this.#stage.report({ property: OUT_OF_TURNS, facts, at: this.#stage.now, node: null });
  }
}
