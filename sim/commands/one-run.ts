// `npm run sim` with one seed or plan: runs it, and prints its story or the explanation of its failure.

import type { Observer } from "../observe/observer.ts";
import {
  describeLosses,
  describeOutcome,
  describePlan,
  describeViolation,
} from "../observe/report.ts";
import { RunSummary, summarizePlan } from "../observe/summary.ts";
import { Trace } from "../observe/trace.ts";
import { fuzzersOf, type PlannedFault } from "../plan/plan.ts";
import { EXIT_CODES, type RunReport } from "../run.ts";
import { runPlanAsync } from "../run-async.ts";
import { BegunFaults, isProven } from "../tools/plan-proof.ts";
import type { Print } from "./command-line.ts";
import { commandOf, type NamedRun, printFailure } from "./failure.ts";
import { runInspection, withTraceFile } from "./inspect-main.ts";
import { type ViewFiles, writeViews } from "./page.ts";

export interface RunOptions extends ViewFiles {
  /** Seconds for shrinking a failure. */
  readonly shrink: number;
  readonly until?: number;
  readonly trace?: string;
  readonly verbose?: boolean;
  readonly json?: boolean;
}

const MORE = "more:   --verbose for the whole story, --trace FILE for all events";

/** Returns the exit code. */
export async function runOne(run: NamedRun, options: RunOptions, print: Print): Promise<number> {
  const { trace: file, until } = options;
  if (until !== undefined) await writeViews(run, options);
  const look = (observers: readonly Observer[]) =>
    until === undefined
      ? runAndPrint(run, options, print, observers)
      : runInspection(run.plan, until, observers, print);
  return file === undefined ? look([]) : withTraceFile(file, (observer) => look([observer]));
}

async function runAndPrint(
  run: NamedRun,
  options: RunOptions,
  print: Print,
  observers: readonly Observer[],
): Promise<number> {
  const { plan } = run;
  const isVerbose = options.verbose === true;
  const printAll = (...lines: readonly string[]) => {
    for (const line of lines) print(line);
  };
  const heading = options.json === true ? [] : (isVerbose ? describePlan : summarizePlan)(plan);
  // The heading waits if a failure may need little of it: that of a fuzzer, or one that is shrunk.
  const mayShrink = options.shrink > 0 && !isVerbose;
  const isHeadingLate = mayShrink || fuzzersOf(plan).length > 0;
  if (!isHeadingLate) printAll(...heading);
  const [trace, summary, begun] = [new Trace(), new RunSummary(), new BegunFaults()];
  const began = performance.now();
  const watchers = [trace, summary, begun, ...observers];
  const ran = await runPlanAsync(plan, watchers);
  const wallMs = performance.now() - began;
  const gaps: string[] = [];
  const hasStruck = (fault: PlannedFault) => begun.hasStruck(fault, ran.counts);
  const provesNothing =
    ran.verdict === "pass" && !isProven(plan, hasStruck, (text) => gaps.push(`warning: ${text}`));
  const report: RunReport = provesNothing ? { ...ran, verdict: "unknown" } : ran;
  if (options.json === true) {
    await writeViews(run, options, report.verdict);
    print(JSON.stringify({ ...report, wallMs: Math.round(wallMs) }));
    return EXIT_CODES[report.verdict];
  }
  const { violation } = report;
  const isOfCluster = violation?.fuzzer === undefined;
  if (violation !== null && mayShrink) printAll(...describeLosses(report));
  else if (isOfCluster) {
    if (isHeadingLate) printAll(...heading);
    // The explanation of a failure has its own story.
    if (isVerbose || violation === null)
      printAll("", ...(isVerbose ? trace.lines(true) : trace.story()), "");
    printAll(...summary.lines(plan, report), "", ...describeLosses(report), ...gaps);
  }
  if (violation === null) printAll(...describeViolation(report));
  const shown = await printFailure(run, report, options.shrink, print);
  await writeViews(shown.run, options, report.verdict);
  const more = options.draw === undefined ? `${MORE}, --draw run.svg for a picture` : MORE;
  printAll(
    ...(options.draw === undefined ? [] : [`drawn:  ${options.draw}`]),
    ...(isVerbose
      ? [`digest ${shown.report.digest}, ${shown.report.events} events`]
      : isOfCluster
        ? [more]
        : []),
    `replay: ${commandOf(run)}`,
    describeOutcome(shown.report, shown.run.name, shown.run === run ? wallMs : null),
  );
  return EXIT_CODES[report.verdict];
}
