// Checks that a run shows what its plan expects. Without that, a scenario would still pass when a
// change of timing keeps its faults from meeting.

import type { Observer } from "../observe/observer.ts";
import { COMPARISONS, parseExpectation } from "../plan/expectation.ts";
import type { Plan } from "../plan/plan.ts";
import { ArchiveEvents } from "./archive-events.ts";
import { CutEvents } from "./cut-events.ts";
import { ExpectedEventLog } from "./event-log.ts";
import { NodeEvents } from "./node-events.ts";
import { ProgramEvents } from "./program-events.ts";

/** What a run has not shown of its plan's `situation`, or else of its `outcome`. */
export interface MissedExpectations {
  readonly part: "situation" | "outcome";
  /** Each line of the plan that was not met, with what happened instead. */
  readonly lines: readonly string[];
}

/** The totals of a run, by the first word of their events. */
export type RunTotals = Readonly<Record<"count" | "mark", object>>;

export class Expectations {
  readonly #plan: Plan;
  readonly #log = new ExpectedEventLog();
  readonly observers: Observer[] = [
    new NodeEvents(this.#log),
    new CutEvents(this.#log),
    new ArchiveEvents(this.#log),
    new ProgramEvents(this.#log),
  ];

  constructor(plan: Plan) {
    this.#plan = plan;
    // PERF: programs describe all their calls as soon as an observer has this hook.
    if (/\bdoes /.test(`${plan.situation} ${plan.outcome}`))
      this.observers.push({
        programDid: (who, what) => this.#log.add(null, "does", `${who}: ${what}`),
      });
  }

  /** Null if the run has shown everything. */
  findMissed(totals: RunTotals): MissedExpectations | null {
    for (const part of ["situation", "outcome"] as const) {
      const lines = (this.#plan[part] ?? []).flatMap((line) => {
        const instead = checkExpectation(line, this.#log.lines, totals);
        return instead === null ? [] : `${line}: ${instead}`;
      });
      if (lines.length > 0) return { part, lines };
    }
    return null;
  }
}

/** The plan for a changed run, which need not show the same. */
export function withoutExpectations<Draft extends Pick<Plan, "situation" | "outcome">>(
  plan: Draft,
): Draft {
  const { situation: _situation, outcome: _outcome, ...rest } = plan;
  return rest as Draft;
}

/** Returns what happened instead; null if the line is met. */
export function checkExpectation(
  line: string,
  events: readonly string[],
  totals: RunTotals,
): string | null {
  const { after, counted, comparison, limit, until } = parseExpectation(line);
  let span = events;
  for (const [nth, event] of after.entries()) {
    const at = span.findIndex(matcher(event));
    if (at < 0) return `step ${nth + 1} did not happen`;
    span = span.slice(at + 1);
  }
  if (until !== null) {
    const at = span.findIndex(matcher(until));
    if (at < 0) return "its end did not happen";
    span = span.slice(0, at);
  }
  const measure = (event: string): number | undefined => {
    const [word, name = ""] = event.split(" ");
    if (word !== "count" && word !== "mark") return span.filter(matcher(event)).length;
    return new Map<string, number>(Object.entries(totals[word])).get(name);
  };
  const [count, bound] = [measure(counted), typeof limit === "number" ? limit : measure(limit)];
  if (count === undefined || bound === undefined) return "no count or mark has this name";
  if (COMPARISONS[comparison](count, bound)) return null;
  return typeof limit === "number" ? `the run has ${count}` : `the run has ${count} and ${bound}`;
}

function matcher(event: string): (line: string) => boolean {
  const text = event.split("*").map(RegExp.escape).join(".*");
  const pattern = new RegExp(`^${/^n\d /.test(event) ? "" : "\\S+ "}${text}$`);
  return (line) => pattern.test(line);
}
