// Finds the first event in which two runs differ, and prints the events around it. Both plans run
// twice: first only the hashes of events are kept, then the texts around the difference.

import type { Plan, PlannedFault } from "../plan/plan.ts";
import type { RunReport } from "../run.ts";
import { runPlanAsync } from "../run-async.ts";
import { describeFormatted, EventFormatter, type FormattedEvent } from "./event-formatter.ts";

/** Events that are shown before and after it. */
const CONTEXT = 8;

/** One event as text. */
interface DiffLine {
  /** The event's number among the events of nodes; null for other events, which are not compared. */
  readonly number: number | null;
  readonly text: string;
}

/** One of the two runs, around the difference. */
export interface DiffSide {
  readonly report: RunReport;
  /** Number of events of its nodes. */
  readonly count: number;
  readonly lines: readonly DiffLine[];
}

export interface Divergence {
  /** The number of the first event that differs, from 0; null if there is none. */
  readonly at: number | null;
  readonly sides: readonly [DiffSide, DiffSide];
}

/**
 * Runs both plans and finds the first event of a node that differs. Events of the network, such as
 * a cut path, belong to the fault itself and do not count.
 */
export async function diffRuns(one: Plan, other: Plan): Promise<Divergence> {
  const [a, b] = [await numbersOf(one), await numbersOf(other)];
  const at = firstDifference(a.numbers, b.numbers);
  const from = Math.max(0, (at ?? a.numbers.length) - CONTEXT);
  const to = from + 2 * CONTEXT + 1;
  const sides = [
    { report: a.report, count: a.numbers.length, lines: await linesOf(one, from, to) },
    { report: b.report, count: b.numbers.length, lines: await linesOf(other, from, to) },
  ] as const;
  return { at, sides };
}

async function numbersOf(
  plan: Plan,
): Promise<{ readonly report: RunReport; readonly numbers: number[] }> {
  const numbers: number[] = [];
  const formatter = new EventFormatter((formatted) => {
    if (isCompared(formatted)) numbers.push(numberOf(formatted));
  });
  return { report: await runPlanAsync(plan, [formatter]), numbers };
}

/** The beginning of a fault does not count, because the question is what it changes. */
function isCompared({ node, kind }: FormattedEvent): boolean {
  return node !== null && kind !== "fault";
}

/** FNV-1a over the text of an event. */
function numberOf(formatted: FormattedEvent): number {
  let number = 0x811c9dc5;
  const text = `${formatted.at} ${formatted.node} ${formatted.kind} ${formatted.what}`;
  for (let at = 0; at < text.length; at++)
    number = Math.imul(number ^ text.charCodeAt(at), 0x01000193);
  return number >>> 0;
}

function firstDifference(a: readonly number[], b: readonly number[]): number | null {
  const shorter = Math.min(a.length, b.length);
  for (let at = 0; at < shorter; at++) if (a[at] !== b[at]) return at;
  return a.length === b.length ? null : shorter;
}

async function linesOf(plan: Plan, from: number, to: number): Promise<DiffLine[]> {
  const lines: DiffLine[] = [];
  let count = 0;
  const formatter = new EventFormatter((formatted) => {
    const number = isCompared(formatted) ? count : null;
    if (count >= from && count < to) lines.push({ number, text: describeFormatted(formatted) });
    if (number !== null) count++;
  });
  await runPlanAsync(plan, [formatter]);
  return lines;
}

/** The fault to leave out is not in the plan. */
export class NoSuchFault extends Error {}

/**
 * The plan without one fault: "3" for the third one, a kind if there is only one of it, or
 * "kind.2" for the second one of a kind.
 */
export function withoutFault(
  plan: Plan,
  which: string,
): { readonly plan: Plan; readonly left: PlannedFault } {
  const { mishaps } = plan;
  const [kind, nth] = which.split(".");
  const ofKind = mishaps.filter((fault) => fault.kind === kind);
  const left = /^\d+$/.test(which)
    ? mishaps[Number(which) - 1]
    : nth === undefined && ofKind.length > 1
      ? undefined
      : ofKind[Number(nth ?? 1) - 1];
  if (left === undefined) throw new NoSuchFault(describeChoice(plan, which));
  return { plan: { ...plan, mishaps: mishaps.filter((fault) => fault !== left) }, left };
}

function describeChoice({ mishaps }: Plan, which: string): string {
  const counts = new Map<string, number>();
  const rows = mishaps.map((fault, at) => {
    const nth = (counts.get(fault.kind) ?? 0) + 1;
    counts.set(fault.kind, nth);
    return `  ${String(at + 1).padStart(3)}  ${fault.kind}.${nth} at ${fault.atMs} ms`;
  });
  const many = (counts.get(which) ?? 0) > 1 ? "is more than one of" : "is none of";
  return `--without ${which}: that ${many} the plan's mishaps:\n${rows.join("\n")}`;
}

/** Both runs as text, with the different lines marked. */
export function describeDivergence({ at, sides }: Divergence): string[] {
  const [one, other] = sides;
  if (at === null)
    return [`both runs did the same, ${one.count} events`, `digest ${one.report.digest}`];
  const side = (name: string, { report, count, lines }: DiffSide) => [
    "",
    `${name}: ${report.verdict}, ${count} events, digest ${report.digest}`,
    ...lines.map(({ number, text }) => `${markOf(number, at)} ${text}`),
    ...(at >= count ? ["> the run is over"] : []),
  ];
  return [
    `the first ${at} events are the same, then they part`,
    ...side("with it", one),
    ...side("without it", other),
  ];
}

function markOf(number: number | null, at: number): string {
  if (number === at) return ">";
  return number !== null && number > at ? "|" : " ";
}
