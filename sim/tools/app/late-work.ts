// Finds the tests whose faults are all over before their work begins. One run cannot show that: its
// faults may have missed by chance, or the test may have drawn an empty input for that run.

import { strikesCluster } from "./app-plan.ts";
import type { AppOutcome } from "./app-run.ts";
import type { App } from "./app-tools.ts";
import type { Visit } from "./visits.ts";

/** A test that works during its faults in only every other run fails by chance once in 1,024 times. */
const RUNS_MAX = 10;

export const ONLY_SPAWNED =
  "Faults of processes strike only the functions that you pass to `spawn`.";
export const LATE_WORK =
  "The first append, commit or mark came after the last fault. Begin the work at once, and await `healed` only before you check the result. If the faults are meant for other work, put a `mark` before it.";

/** When the program first did more than to connect, create topics and join groups. */
export function firstWorkMs({ plan, visits }: AppOutcome): number | null {
  // A process's own timer may stand for a call to a database, which faults of the cluster never meet.
  const countsTimers = !plan.faults.every(strikesCluster);
  const isWork = ({ point, site, isTarget }: Visit): boolean =>
    point === "mark" ||
    /append|commit/.test(point) ||
    (countsTimers && isTarget && point.endsWith("timer") && site !== undefined);
  return visits.find(isWork)?.ms ?? null;
}

/** Counts the runs of one program whose faults could not meet its work. */
export class LateWork {
  runs = 0;
  /** In some run, the work has begun before the faults ended. */
  wasInTime = false;

  /** All runs with faults and work were late, and there was one. */
  get isAlways(): boolean {
    return this.runs > 0 && !this.wasInTime;
  }

  add(outcome: AppOutcome): void {
    const { plan, healedAtMs, hasScriptedFaults } = outcome;
    const workMs = firstWorkMs(outcome);
    if (plan.faults.length === 0 || workMs === null) return;
    if (hasScriptedFaults || healedAtMs === null || workMs < healedAtMs) this.wasInTime = true;
    else this.runs++;
  }
}

/** What the runs of one program with generated plans have shown so far. */
export class PropertyRuns {
  /** By source code, because a property may make a new closure for each run. */
  static readonly #all = new Map<string, PropertyRuns>();
  readonly late: LateWork = new LateWork();
  #runsWithoutTarget = 0;
  #hadTarget = false;

  static of(app: App): PropertyRuns {
    const runs = PropertyRuns.#all.get(`${app}`) ?? new PropertyRuns();
    PropertyRuns.#all.set(`${app}`, runs);
    return runs;
  }

  add(outcome: AppOutcome): void {
    if (hasTarget(outcome) || outcome.hasScriptedFaults) {
      this.#hadTarget = true;
      this.late.add(outcome);
    } else this.#runsWithoutTarget++;
  }

  /** Null while they may still prove something. fast-check does not say which run is the last. */
  get whyUnproven(): string | null {
    const verdict = `No fault has met the program's work in ${RUNS_MAX} runs, so they prove nothing.`;
    if (!this.#hadTarget && this.#runsWithoutTarget >= RUNS_MAX)
      return `${verdict}\n${ONLY_SPAWNED} Spawn the work, or draw faults of the cluster, such as "node-crash".`;
    return this.late.isAlways && this.late.runs + this.#runsWithoutTarget >= RUNS_MAX
      ? `${verdict}\n${LATE_WORK}`
      : null;
  }
}

export function hasTarget({ plan, services }: AppOutcome): boolean {
  return services.length > 0 || plan.faults.some(strikesCluster);
}
