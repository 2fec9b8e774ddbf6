// `npm run sim -- --seeds N`: runs the fuzzers and then the seeds, and prints the summary.

import { plural } from "../../src/core/base/encoding/counts.ts";
import {
  describeEmptyRuns,
  describeExcusedRuns,
  describeMissedMarks,
  describeWeakBatch,
  runsByMark,
} from "../checks/non-vacuity.ts";
import { describeMarkTable, describeViolation } from "../observe/report.ts";
import type { FaultProfile } from "../plan/profiles.ts";
import { drawSeed } from "../plan/swarm.ts";
import { EXIT_CODES, type RunReport } from "../run.ts";
import { type BatchResult, type BatchWatcher, runBatch } from "./batch.ts";
import { BatchProgress } from "./batch-progress.ts";
import { type Print, SIM_COMMAND } from "./command-line.ts";
import { checkSample, EXIT_DIFFERENT } from "./determinism-main.ts";
import { flagOf, labelOf, printFailure, seedRun, unlessItHangs } from "./failure.ts";
import { EXIT_INTERRUPTED } from "./fuzz-report.ts";
import { describeRows, rowsOf } from "./row-shares.ts";
import type { TimedReport } from "./seed-worker.ts";

interface Options {
  readonly shrink: number;
  readonly from: number;
  readonly jobs: number;
  readonly profile: FaultProfile;
  readonly check?: boolean;
  readonly verbose?: boolean;
  readonly json?: boolean;
}

/** A batch begins with one seed of the fuzzers for this many of its own. They find most for their time. */
const SEEDS_PER_FUZZER_SEED = 5;

export function printRows(count: number, options: Options, print: Print): number {
  const progress = new BatchProgress(count, "plan");
  const plans = seedsOf(count, options).map((seed) => {
    progress.ended(seed);
    return rowsOf(drawSeed(seed, options.profile));
  });
  progress.stop();
  for (const line of describeRows(plans, options.profile)) print(line);
  return 0;
}

export async function runSeeds(count: number, options: Options, print: Print): Promise<number> {
  const interrupted = new AbortController();
  const interrupt = () => interrupted.abort();
  process.once("SIGINT", interrupt);
  // It comes twice if npm passes on what the whole group has got.
  process.on("SIGTERM", interrupt);
  const [batch, used] = await runFuzzersAndSeeds(count, options, interrupted.signal, print).finally(
    () => {
      process.off("SIGINT", interrupt);
      process.off("SIGTERM", interrupt);
    },
  );
  const code = await summarize(
    batch,
    { ...used, ...(interrupted.signal.aborted && { shrink: 0 }) },
    print,
  );
  if (options.check !== true || (code !== 0 && code !== EXIT_CODES.unknown)) return code;
  return (await checkSample(seedsOf(count, options), options.profile, print))
    ? code
    : EXIT_DIFFERENT;
}

/** Returns the last batch that ran, and its options. */
async function runFuzzersAndSeeds(
  count: number,
  options: Options,
  signal: AbortSignal,
  print: Print,
): Promise<[Batch, Options]> {
  if (options.profile !== "fuzzers") {
    const fuzzing = { ...options, profile: "fuzzers" } as const;
    const fuzzed = await runTimed(Math.ceil(count / SEEDS_PER_FUZZER_SEED), fuzzing, signal, print);
    if (failuresOf(fuzzed).length > 0 || fuzzed.left > 0) return [fuzzed, fuzzing];
    const seconds = (fuzzed.wallMs / 1000).toFixed(1);
    if (options.json !== true)
      print(`fuzzers: ${plural(fuzzed.timed.length, "seed")} in ${seconds} s, no failure`);
  }
  return [await runTimed(count, options, signal, print), options];
}

interface Batch extends BatchResult {
  readonly wallMs: number;
  /** The number of seeds without a result. */
  readonly left: number;
}

/** A failing seed, with or without a report. */
type Failure = Pick<RunReport, "seed" | "verdict" | "violation">;

function seedsOf(count: number, { from }: Options): string[] {
  return Array.from({ length: count }, (_, at) => String(from + at));
}

async function runTimed(
  count: number,
  options: Options,
  signal: AbortSignal,
  print: Print,
): Promise<Batch> {
  const began = performance.now();
  const progress = new BatchProgress(count, options.profile === "fuzzers" ? "fuzzer seed" : "seed");
  const watcher: BatchWatcher = {
    began: (seed) => progress.began(seed),
    ended: ({ report }) => {
      progress.ended(report.seed);
      if (report.violation === null) return;
      // The batch may run for hours or be killed.
      progress.clear();
      remark(`FAILED seed ${describeFailures([report])}${flagOf(options.profile)}`, options, print);
    },
  };
  const seeds = seedsOf(count, options);
  const result = await runBatch(seeds, options.jobs, watcher, options.profile, signal).finally(() =>
    progress.stop(),
  );
  const left = count - result.timed.length - (result.unfinished === null ? 0 : 1);
  return { ...result, wallMs: performance.now() - began, left };
}

/** Prints the result, and returns the exit code. */
async function summarize(batch: Batch, options: Options, print: Print): Promise<number> {
  const { timed, running, left } = batch;
  const { profile, json } = options;
  const excusedShare = countExcused(timed) / timed.length;
  if (json === true)
    for (const { report, wallMs } of timed)
      print(JSON.stringify({ ...report, profile, wallMs: Math.round(wallMs), excusedShare }));
  else if (timed.length > 0) for (const line of describeBatch(batch, options)) print(line);
  for (const seed of running)
    remark(
      `seed ${seed} was running: ${SIM_COMMAND} --seed ${seed}${flagOf(profile)}`,
      options,
      print,
    );
  const rest = left > 0 ? `; ${plural(left, "seed")} left` : "";
  const failures = failuresOf(batch);
  const [first] = failures;
  if (first !== undefined) {
    await explain(first, batch, options, print);
    if (json !== true) {
      print(`failing seeds: ${describeFailures(failures)}`);
      print(`replay: ${SIM_COMMAND} --seed ${first.seed}${flagOf(profile)}`);
      const ended = timed.length + (batch.unfinished === null ? 0 : 1);
      print(`FAIL ${plural(failures.length, "seed")} of ${ended}${rest}`);
    }
    return EXIT_CODES[first.verdict];
  }
  const [seeds, weakness] = [plural(timed.length, "seed"), whyTooWeak(timed, options)];
  const [code, verdict] =
    left > 0
      ? [EXIT_INTERRUPTED, `INTERRUPTED after ${seeds} without a failure${rest}`]
      : weakness !== null
        ? [EXIT_CODES.unknown, `UNKNOWN ${seeds}: ${weakness}`]
        : [0, `PASS ${seeds}, no failing seed`];
  if (json !== true) print(verdict);
  return code;
}

async function explain(
  failure: Failure,
  batch: Batch,
  options: Options,
  print: Print,
): Promise<void> {
  const { profile, json } = options;
  const report = batch.timed.find((each) => each.report === failure)?.report;
  const { unfinished } = batch;
  if (json === true) {
    if (unfinished !== null) print(JSON.stringify({ ...unfinished, verdict: "crash", profile }));
    return;
  }
  if (report === undefined) for (const line of ["", ...describeViolation(failure), ""]) print(line);
  else {
    const run = seedRun(failure.seed, profile);
    await unlessItHangs(run, print, () => printFailure(run, report, options.shrink, print));
  }
}

/** With `--json`, standard output has only JSON. */
function remark(line: string, { json }: Options, print: Print): void {
  if (json === true) process.stderr.write(`${line}\n`);
  else print(line);
}

const FAILURES_NAMED_MAX = 20;

/** Profiles whose runs need not meet the faults that other batches must meet. */
const WITHOUT_DANGERS: ReadonlySet<FaultProfile> = new Set([
  "calm",
  "discovery",
  "operator",
  "fuzzers",
]);

/** Why the batch proves too little; null if it proves enough. */
function whyTooWeak(timed: readonly TimedReport[], { profile }: Options): string | null {
  const reports = timed.map(({ report }) => report);
  const mute = reports.filter(({ verdict }) => verdict === "unknown").length;
  const tooFew =
    describeEmptyRuns(mute, reports.length) ??
    describeExcusedRuns(profile, countExcused(timed), reports.length);
  if (tooFew !== null || WITHOUT_DANGERS.has(profile)) return tooFew;
  return (
    describeWeakBatch(reports) ??
    describeMissedMarks(profile, reports.length, runsByMark(reports.map(({ marks }) => marks)))
  );
}

function describeBatch({ timed, wallMs }: Batch, options: Options): string[] {
  const seconds = wallMs / 1000;
  let events = 0;
  let simulatedMs = 0;
  for (const { report } of timed) {
    events += report.events;
    simulatedMs += report.simulatedMs;
  }
  const pace = [
    `${(timed.length / seconds).toFixed(1)} seeds/s`,
    `${Math.round(events / seconds)} events/s`,
    `simulated : wall ${Math.round(simulatedMs / wallMs)} : 1`,
  ];
  const lines = [
    `${plural(timed.length, "seed")} in ${seconds.toFixed(1)} s, ${plural(options.jobs, "job")}: ${pace.join(", ")}`,
  ];
  if (options.profile !== "fuzzers")
    lines.push(describeWorkloads(timed), describeExcuses(timed), ...describeMarks(timed, options));
  return lines;
}

function describeMarks(timed: readonly TimedReport[], { verbose }: Options): string[] {
  const marks = runsByMark(timed.map(({ report }) => report.marks));
  if (verbose === true) return ["runs that reached:", ...describeMarkTable(marks)];
  const reached = marks.filter(([, runs]) => runs > 0).length;
  return [`reached: ${reached} of ${marks.length} rare situations; --verbose lists them`];
}

/** For example `17 (lost-write), 40 (crash)`. */
function describeFailures(failures: readonly Failure[]): string {
  const named = failures.slice(0, FAILURES_NAMED_MAX).map(({ seed, verdict, violation }) => {
    return `${seed} (${violation === null ? verdict : labelOf(violation)})`;
  });
  const more = failures.length - named.length;
  return more === 0 ? named.join(", ") : `${named.join(", ")} and ${more} more`;
}

/** In how many runs the cluster had to recover without some nodes, or not at all. */
function describeExcuses(timed: readonly TimedReport[]): string {
  const all = timed.map(({ report }) => report.counts);
  const outside = all.filter((counts) => counts.outside > 0).length;
  const damaged = all.filter((counts) => counts.disksLost > 0).length;
  const excused = countExcused(timed);
  const percent = ((100 * excused) / Math.max(1, timed.length)).toFixed(1);
  return (
    `excused: ${excused} of ${plural(timed.length, "run")} (${percent} %); ` +
    `nodes failed for good in ${outside}, disks in ${damaged}`
  );
}

function countExcused(timed: readonly TimedReport[]): number {
  return timed.filter(({ report }) => report.isExcused).length;
}

function describeWorkloads(timed: readonly TimedReport[]): string {
  const share = (key: "hasLibrary" | "hasTopics") =>
    Math.round((100 * timed.filter((run) => run[key]).length) / Math.max(1, timed.length));
  return `workloads: the client library in ${share("hasLibrary")} % of the runs, topics in ${share("hasTopics")} %`;
}

/** A run that proves nothing is no failure; see `whyTooWeak`. */
function failuresOf({ timed, unfinished }: Batch): Failure[] {
  const reports = timed.map(({ report }) => report).filter(({ violation }) => violation !== null);
  return unfinished === null ? reports : [{ ...unfinished, verdict: "crash" }, ...reports];
}
