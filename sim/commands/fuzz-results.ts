// Adds up the results of a fuzzing run: totals, rare situations, and failures grouped by their
// fingerprint.

import { withSourceLines } from "../explain/stacks.ts";
import { MARKS, type Mark } from "../observe/coverage-marks.ts";
import { fingerprintOf } from "../shrink/shrink-failure.ts";
import { type SeedOutcome, violationOf } from "./seed-pool.ts";

/** All seeds that failed in the same way. */
export interface FailureGroup {
  readonly fingerprint: string;
  readonly verdict: string;
  readonly property: string;
  /** The facts of the first failure. */
  readonly facts: readonly string[];
  readonly seeds: string[];
}

/** One seed, for a report that lists all. */
export interface SeedRow {
  readonly seed: string;
  readonly wallMs: number;
  readonly failure: FailureGroup | null;
}

export class FuzzResults {
  readonly rows: SeedRow[] = [];
  readonly groups = new Map<string, FailureGroup>();
  readonly marks = new Map<Mark, number>();
  events = 0;
  simulatedMs = 0;
  /** Seeds that proved nothing, because too little happened. */
  mute = 0;
  /** Workers that died in a row, without a report in between. */
  deathsInARow = 0;

  constructor() {
    for (const mark of Object.keys(MARKS) as Mark[]) this.marks.set(mark, 0);
  }

  get failures(): number {
    return this.rows.filter(({ failure }) => failure !== null).length;
  }

  get marksReached(): number {
    return [...this.marks.values()].filter((runs) => runs > 0).length;
  }

  /** Returns the group of the failure; null if the seed passed. */
  add(outcome: SeedOutcome): FailureGroup | null {
    this.deathsInARow = outcome.kind === "died" ? this.deathsInARow + 1 : 0;
    if (outcome.kind === "report") this.#count(outcome);
    const failure = this.#groupOf(outcome);
    failure?.seeds.push(outcome.seed);
    this.rows.push({ seed: outcome.seed, wallMs: outcome.wallMs, failure });
    return failure;
  }

  #count({ report }: Extract<SeedOutcome, { kind: "report" }>): void {
    this.events += report.events;
    if (report.verdict === "unknown") this.mute++;
    this.simulatedMs += report.simulatedMs;
    for (const [mark, runs] of this.marks)
      if (report.marks[mark] > 0) this.marks.set(mark, runs + 1);
  }

  #groupOf(outcome: SeedOutcome): FailureGroup | null {
    const described = tell(outcome);
    if (described === null) return null;
    const known = this.groups.get(described.fingerprint);
    if (known !== undefined) return known;
    const group: FailureGroup = { ...described, seeds: [] };
    this.groups.set(group.fingerprint, group);
    return group;
  }
}

function tell(outcome: SeedOutcome): Omit<FailureGroup, "seeds"> | null {
  const failure =
    outcome.kind === "report"
      ? outcome.report
      : ({ verdict: "crash", violation: violationOf(outcome) } as const);
  const [{ verdict, violation }, fingerprint] = [failure, fingerprintOf(failure)];
  if (violation === null || fingerprint === null) return null;
  return {
    fingerprint,
    verdict,
    property: violation.property,
    facts: withSourceLines(violation.facts),
  };
}
