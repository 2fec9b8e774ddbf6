// `npm run sim -- --seeds N`: runs the fuzzers and then the seeds, and prints the summary.

import {
  describeEmptyRuns,
  describeExcusedRuns,
  describeMissedMarks,
  describeWeakBatch,
  runsByMark,
} from "../checks/non-vacuity.ts";
import { plural } from "../observe/format.ts";
import { describeMarkTable, describeViolation } from "../observe/report.ts";
import { DEFAULT_PROFILE, type Profile } from "../plan/profiles.ts";
import { drawSeed } from "../plan/swarm.ts";
import { EXIT_CODES } from "../run.ts";
import { runBatch } from "./batch.ts";
import { PROGRESS_AFTER_MS, type Print, SIM_COMMAND } from "./command-line.ts";
import { checkSample, EXIT_DIFFERENT } from "./determinism-main.ts";
import { EXIT_INTERRUPTED } from "./fuzz-report.ts";
import { describeRows, rowsOf } from "./row-shares.ts";
import type { TimedReport } from "./seed-worker.ts";

interface Options {
  readonly seeds?: number;
  readonly from: number;
  readonly jobs: number;
  readonly profile: Profile;
  readonly check?: boolean;
  readonly verbose?: boolean;
  readonly json?: boolean;
}

/** A batch begins with one seed of the fuzzers for this many of its own. They find most for their time. */
const SEEDS_PER_FUZZER_SEED = 5;

/** The flag that repeats the profile of this command. */
export function profileOf({ profile }: Options): string {
  return profile === DEFAULT_PROFILE ? "" : ` --profile ${profile}`;
}

export function printRows(count: number, { from, profile }: Options, print: Print): number {
  const showProgress = makeProgress(count);
  const plans = Array.from({ length: count }, (_, at) => {
    showProgress(at + 1);
    return rowsOf(drawSeed(String(from + at), profile));
  });
  for (const line of describeRows(plans, profile)) print(line);
  return 0;
}

export async function runSeeds(count: number, options: Options, print: Print): Promise<number> {
  const interrupted = new AbortController();
  const interrupt = () => interrupted.abort();
  process.once("SIGINT", interrupt);
  // It comes twice if npm passes on what the whole group has got.
  process.on("SIGTERM", interrupt);
  let code: number;
  try {
    code = await runFuzzersAndSeeds(count, options, interrupted.signal, print);
  } finally {
    process.off("SIGINT", interrupt);
    process.off("SIGTERM", interrupt);
  }
  if (options.check !== true || (code !== 0 && code !== EXIT_CODES.unknown)) return code;
  return (await checkSample(seedsOf(count, options), options.profile, print))
    ? code
    : EXIT_DIFFERENT;
}

async function runFuzzersAndSeeds(
  count: number,
  options: Options,
  signal: AbortSignal,
  print: Print,
): Promise<number> {
  if (options.profile !== "fuzzers") {
    const fuzzing = { ...options, profile: "fuzzers" } as const;
    const fuzzed = await runTimed(Math.ceil(count / SEEDS_PER_FUZZER_SEED), fuzzing, signal, print);
    if (fuzzed.timed.some(isFailure)) return summarize(fuzzed, fuzzing, print);
    const seconds = (fuzzed.wallMs / 1000).toFixed(1);
    if (options.json !== true)
      print(`fuzzers: ${plural(fuzzed.timed.length, "seed")} in ${seconds} s, no failure`);
  }
  return summarize(await runTimed(count, options, signal, print), options, print);
}

interface Batch {
  readonly timed: readonly TimedReport[];
  readonly wallMs: number;
}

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
  const showProgress = makeProgress(count);
  const ended = (done: number, last: TimedReport) => {
    if (isFailure(last)) announce(last, options, print);
    showProgress(done);
  };
  const timed = await runBatch(
    seedsOf(count, options),
    options.jobs,
    ended,
    options.profile,
    signal,
  );
  return { timed, wallMs: performance.now() - began };
}

/** Prints the result, and returns the exit code. */
function summarize({ timed, wallMs }: Batch, options: Options, print: Print): number {
  const excusedShare = countExcused(timed) / timed.length;
  if (options.json === true)
    for (const { report, wallMs: seedMs } of timed)
      print(
        JSON.stringify({
          ...report,
          profile: options.profile,
          wallMs: Math.round(seedMs),
          excusedShare,
        }),
      );
  else for (const line of describeBatch(timed, wallMs, options)) print(line);
  const failed = firstFailure(timed);
  if (failed !== undefined) return EXIT_CODES[failed.report.verdict];
  if (timed.length < (options.seeds ?? 0)) return EXIT_INTERRUPTED;
  return whyTooWeak(timed, options) === null ? 0 : EXIT_CODES.unknown;
}

/** Names a failing seed at once, because the batch may run for hours or be killed. */
function announce(failed: TimedReport, options: Options, print: Print): void {
  const line = `FAILED seed ${describeFailures([failed])}${profileOf(options)}`;
  if (process.stderr.isTTY) process.stderr.write("\r\u001b[K");
  if (options.json === true) process.stderr.write(`${line}\n`);
  else print(line);
}

const FAILURES_NAMED_MAX = 20;

/** Profiles whose runs need not meet the faults that other batches must meet. */
const WITHOUT_DANGERS: ReadonlySet<Profile> = new Set(["calm", "discovery", "operator", "fuzzers"]);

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

function describeBatch(timed: readonly TimedReport[], wallMs: number, options: Options): string[] {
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
  const failures = timed.filter(isFailure);
  const failed = firstFailure(timed);
  const weakness = whyTooWeak(timed, options);
  const left = (options.seeds ?? 0) - timed.length;
  const interruption = left > 0 ? `; ${plural(left, "seed")} left` : "";
  if (failed !== undefined) {
    lines.push(...describeViolation(failed.report));
    lines.push(`failing seeds: ${describeFailures(failures)}`);
    lines.push(`replay: ${SIM_COMMAND} --seed ${failed.report.seed}${profileOf(options)}`);
    lines.push(`FAIL ${plural(failures.length, "seed")} of ${timed.length}${interruption}`);
  } else if (interruption !== "") {
    lines.push(`INTERRUPTED ${plural(timed.length, "seed")}, no failing seed${interruption}`);
  } else if (weakness !== null) lines.push(`UNKNOWN ${plural(timed.length, "seed")}: ${weakness}`);
  else lines.push(`PASS ${plural(timed.length, "seed")}, no failing seed`);
  return lines;
}

function describeMarks(timed: readonly TimedReport[], { verbose }: Options): string[] {
  const marks = runsByMark(timed.map(({ report }) => report.marks));
  if (verbose === true) return ["runs that reached:", ...describeMarkTable(marks)];
  const reached = marks.filter(([, runs]) => runs > 0).length;
  return [`reached: ${reached} of ${marks.length} rare situations; --verbose lists them`];
}

/** For example `17 (lost-write), 40 (crash)`. */
function describeFailures(failures: readonly TimedReport[]): string {
  const named = failures.slice(0, FAILURES_NAMED_MAX).map(({ report }) => {
    return `${report.seed} (${report.violation?.property ?? report.verdict})`;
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

function firstFailure(timed: readonly TimedReport[]): TimedReport | undefined {
  return timed.find(isFailure);
}

/** A run that proves nothing is no failure; see `whyTooWeak`. */
function isFailure({ report: { verdict } }: TimedReport): boolean {
  return verdict !== "pass" && verdict !== "unknown";
}

/** Shows progress on a terminal, once a batch has taken two seconds. */
function makeProgress(count: number): (done: number) => void {
  const began = performance.now();
  if (!process.stderr.isTTY) return () => undefined;
  return (done) => {
    const spent = performance.now() - began;
    if (spent < PROGRESS_AFTER_MS) return;
    const rate = ((done * 1000) / spent).toFixed(1);
    process.stderr.write(
      `\r\u001b[K${done === count ? "" : `${done} of ${count} seeds, ${rate}/s`}`,
    );
  };
}
