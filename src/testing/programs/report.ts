// The result of a search, as `--json` prints it. Its coverage has the fields of the simulator's.

import {
  describePoint,
  formatFault,
  isCall,
  type ProgramFault,
  type ProgramFaultKind,
} from "./faults.ts";
import type { Habits } from "./habits.ts";
import type { RunResult } from "./run.ts";
import type { Search } from "./search.ts";
import { LONG_OUTAGE_FACTOR } from "./sweep.ts";
import { seconds } from "./waiting.ts";

export interface ProgramReport {
  readonly planned: number;
  readonly runs: readonly ProgramRunReport[];
  /** The number of faults that have struck, by kind. */
  readonly struck: Partial<Record<ProgramFaultKind, number>>;
  readonly coverage: {
    /** The number of distinct points that faults were aimed at. */
    readonly points: number;
    /** How many faults apply at those points, one of each kind, and how many of them have struck. */
    readonly due: number;
    readonly struck: number;
    readonly missed: readonly string[];
  };
  readonly failures: readonly FailureReport[];
  readonly warnings: readonly string[];
  /** What a pass says nothing about. */
  readonly unseen: readonly string[];
}

export interface ProgramRunReport extends Pick<RunResult, "number" | "verdict" | "ms"> {
  readonly faults: readonly string[];
}

export interface FailureReport
  extends Pick<RunResult, "number" | "story" | "check" | "output" | "hints" | "folder"> {
  /** The faults that have struck, as `--fault` takes them. */
  readonly faults: readonly string[];
}

/** With less work, the faults that go by time mostly strike after it. */
const WORK_MS_MIN = 250;
const MARK_VISITS_MIN = 3;

export function reportOf(search: Search): ProgramReport {
  const { plans, results, failures } = search;
  const habits = search.recording?.habits;
  const faults = results.flatMap(struckIn);
  const struck: ProgramReport["struck"] = {};
  for (const { kind } of faults) struck[kind] = (struck[kind] ?? 0) + 1;
  const due = new Set(plans.flat().map(goalOf));
  const met = new Set(faults.map(goalOf));
  return {
    planned: plans.length,
    runs: results.map(runReportOf),
    struck,
    coverage: {
      points: new Set(plans.flat().map(describePoint)).size,
      due: due.size,
      struck: met.size,
      missed: [...due].filter((goal) => !met.has(goal)),
    },
    failures: failures.map((failure) => failureReportOf(failure, search.options.jobs)),
    warnings: habits ? warningsOf(search, habits) : [],
    unseen: habits ? unseenBy(search, habits) : [],
  };
}

export function runReportOf({ number, verdict, ms, plan }: RunResult): ProgramRunReport {
  return { number, verdict, ms, faults: plan.map(formatFault) };
}

function failureReportOf(result: RunResult, jobs: number): FailureReport {
  const { number, story, check, output, folder } = result;
  const hints = [...result.hints];
  if (jobs > 1 && number > 0)
    hints.push("If the runs share a database or a port, try again without --jobs.");
  return { number, faults: struckIn(result).map(formatFault), story, check, output, hints, folder };
}

function struckIn({ plan, struck }: RunResult): ProgramFault[] {
  return plan.slice(0, struck);
}

function goalOf(fault: ProgramFault): string {
  return `${fault.kind} ${fault.afterMs ? "during the work" : describePoint(fault)}`;
}

function warningsOf({ recording, results, plans, isOutOfTime }: Search, habits: Habits): string[] {
  const ofRuns = [recording ?? [], results].flat().flatMap(({ warnings }) => warnings);
  const warnings = [
    ...warningsAboutWork(habits),
    ...new Set(ofRuns),
    ...warningsAboutRuns(results),
  ];
  const left = plans.length - results.length;
  if (isOutOfTime)
    warnings.push(
      `The test has ended before ${left} of its ${plans.length} planned runs (--time-limit).`,
    );
  return warnings;
}

export function warningsAboutWork({ workMs, isWorkTimed, points }: Habits): string[] {
  const hasAims = points.some(
    (point) => (point.at === "mark" || isCall(point)) && point.visits >= MARK_VISITS_MIN,
  );
  if (hasAims || (isWorkTimed && workMs >= WORK_MS_MIN)) return [];
  const time = isWorkTimed ? `${workMs} ms` : "less time than one check";
  return [
    `There is too little work to aim at: it takes ${time}. Give the program more input, or add --backend or marks.`,
  ];
}

function warningsAboutRuns(results: readonly RunResult[]): string[] {
  const unsettled = results.filter(({ verdict }) => verdict === "unsettled");
  const [first] = unsettled;
  if (first === undefined) return [];
  const hints = new Set(unsettled.flatMap((result) => result.hints));
  const finding = `In ${unsettled.length} of the runs, the check has passed although the program has not caught up.`;
  const lastLine = first.output[0]?.lines.at(-1);
  const example = `It may hang after ${first.plan.map(formatFault).join(" ")}${lastLine ? `, where its last output is "${lastLine}"` : ""}.`;
  return [[finding, example, ...hints].join(" ")];
}

function unseenBy({ options }: Search, { points, groups, quietMs, isJob }: Habits): string[] {
  const unseen = [
    points.some((point) => point.at === "mark" || isCall(point))
      ? "effects that have neither a --backend nor a mark; they were only sampled by time"
      : "calls to a database or a service; they were only sampled by time, so add --backend",
    `timeouts of the Kafka client above ${seconds(options.outageMs)} (--outage)`,
  ];
  if (points.some(isCall)) {
    const longest = seconds(LONG_OUTAGE_FACTOR * options.outageMs);
    unseen.push(`a backend that is away for more than ${longest} (--outage), or returns an error`);
  }
  if (!isJob)
    unseen.push(
      `effects after a silence of ${seconds(Math.max(quietMs, options.quietMs))} (--quiet)`,
    );
  if (groups === 0) unseen.push("two instances at once, because the program joins no group");
  return unseen;
}
