// `npm run sim`: runs seeds, plans, mutants or recordings, and prints the result. The exit code is
// the verdict.

import { pathToFileURL } from "node:url";
import { Command, Option } from "commander";
import { quoted } from "../src/base/encoding/shell-word.ts";
import { addHelpAll } from "../src/terminal/help.ts";
import {
  describeEmptyRuns,
  describeExcusedRuns,
  describeMissedMarks,
  describeWeakBatch,
  runsByMark,
} from "./checks/non-vacuity.ts";
import { runBatch } from "./commands/batch.ts";
import {
  PROGRESS_AFTER_MS,
  type Print,
  parseCount,
  parseProfile,
  parseSeed,
  parseSpanMs,
  parseWhole,
  printLine,
  readPlan,
  runCommand,
  SIM_COMMAND,
  UsageError,
} from "./commands/command-line.ts";
import {
  checkPlan,
  checkSample,
  ENVIRONMENTS,
  EXIT_DIFFERENT,
} from "./commands/determinism-main.ts";
import { EXIT_INTERRUPTED } from "./commands/fuzz-report.ts";
import {
  diffWithout,
  runInspection,
  withTraceFile,
  writeDrawing,
} from "./commands/inspect-main.ts";
import { importMutants } from "./commands/mutants.ts";
import { writePage } from "./commands/page.ts";
import { replay } from "./commands/replay.ts";
import { describeRows, rowsOf } from "./commands/row-shares.ts";
import type { TimedReport } from "./commands/seed-worker.ts";
import { shrinkMain } from "./commands/shrink-main.ts";
import { drawingOf } from "./observe/drawing.ts";
import { DrawingRecorder } from "./observe/drawing-recorder.ts";
import { plural } from "./observe/format.ts";
import type { Observer } from "./observe/observer.ts";
import {
  describeLosses,
  describeMarkTable,
  describeOutcome,
  describePlan,
  describeViolation,
} from "./observe/report.ts";
import { RunSummary, summarizePlan } from "./observe/summary.ts";
import { Trace } from "./observe/trace.ts";
import type { Plan } from "./plan/plan.ts";
import { DEFAULT_PROFILE, PROFILE_NOTES, PROFILES, type Profile } from "./plan/profiles.ts";
import { drawSeed } from "./plan/swarm.ts";
import { EXIT_CODES, EXIT_USAGE } from "./run.ts";
import { runPlanAsync } from "./run-async.ts";
import type { RunPlan } from "./shrink/shrink-failure.ts";

interface Options {
  readonly seed?: string;
  readonly seeds?: number;
  readonly from: number;
  readonly jobs: number;
  readonly profile: Profile;
  readonly plan?: string;
  readonly mutant?: string;
  readonly replay?: string;
  readonly until?: number;
  readonly diff?: string;
  readonly without?: string;
  readonly trace?: string;
  readonly draw?: string;
  readonly page?: string;
  readonly rows?: boolean;
  readonly check?: boolean;
  readonly verbose?: boolean;
  readonly json?: boolean;
}

/** Runs the command and returns its exit code. */
export async function main(args: readonly string[], print: Print = printLine): Promise<number> {
  if (args[0] === "shrink") return shrinkMain(args.slice(1), print);
  const command = makeCommand();
  return runCommand(command, args, print, () => {
    refuseIgnoredFlags(command);
    return run(command.opts<Options>(), print);
  });
}

function refuseIgnoredFlags(command: Command): void {
  const has = (flag: string) => command.getOptionValueSource(flag) === "cli";
  for (const flag of ["from", "jobs", "rows"])
    if (has(flag) && !has("seeds")) throw new UsageError(`--${flag} works only with --seeds`);
  const ownOutput = ["replay", "without", ...(has("plan") ? [] : ["mutant"])];
  const ignoredWith = {
    json: ownOutput,
    verbose: [...ownOutput, "seeds", "until", "check", "json"],
    page: ["check"],
    rows: ["check", "json", "jobs"],
    profile: ["plan", "replay"],
  };
  for (const [flag, others] of Object.entries(ignoredWith)) {
    const other = others.find(has);
    if (has(flag) && other !== undefined)
      throw new UsageError(`--${flag} does not work with --${other}`);
  }
}

function makeCommand(): Command {
  const rare = (flags: string, what: string) => new Option(flags, what).hideHelp();
  const command = new Command(SIM_COMMAND)
    .description("Runs a simulated cluster with random faults, and checks it.")
    .option("--seed <name>", "run this seed (any text; random by default)", parseSeed)
    .option("--seeds <count>", "run this number of seeds", parseCount)
    .option("--from <seed>", "the first seed of --seeds", parseWhole, 1)
    .option("--jobs <count>", "number of worker processes", parseCount, 1)
    .option(
      "--profile <name>",
      `which faults: ${PROFILES.join(", ")}`,
      parseProfile,
      DEFAULT_PROFILE,
    )
    .option("--plan <file>", "run a plan file, such as scenarios/*.json")
    .option("--mutant <name>", "add this bug to the code, and find a seed that detects it")
    .addOption(rare("--replay <dir>", "replay the recordings of `cairn agent --record`"))
    .addOption(
      rare("--until <time>", "stop at this time (1.5s, 900ms) and print all nodes").argParser(
        parseSpanMs,
      ),
    )
    .addOption(
      rare("--diff <seed>", "compare this seed with itself --without a fault").argParser(parseSeed),
    )
    .addOption(
      rare("--without <fault>", "its number in the plan, or its kind; with --diff or --plan"),
    )
    .addOption(
      rare(
        "--trace <file>",
        "write all events for ShiViz, or as NDJSON if the name ends in .ndjson",
      ),
    )
    .addOption(rare("--draw <file>", "draw the run as SVG: leaders, faults and logs"))
    .option("--page <file>", "write an HTML page that plays the run, step by step")
    .addOption(rare("--check", "run several times, and find the first event that differs"))
    .addOption(
      rare(
        "--rows",
        "only draw the plans of --seeds; print each row's share, and rows that never met",
      ),
    )
    .option("--verbose", "also print the options, every event and the digest")
    .addOption(rare("--json", "print one line of JSON"))
    .addHelpText("after", `\n${EXAMPLE}\n\nExit: ${EXITS}`);
  return addHelpAll(command, `\nProfiles:\n${describeProfiles()}`);
}

const EXAMPLE = `Example:
  ${SIM_COMMAND} --seed 42
  ${SIM_COMMAND} shrink --seed 42    # make a failing plan small`;

const MORE = "more:   add --verbose for all events and options, or --draw run.svg for a picture";

const EXITS =
  "0 pass, 1 safety, 2 liveness, 3 crash, 4 unknown (the run proves nothing),\n" +
  "      5 not deterministic (--check), 64 usage, 130 interrupted";

function describeProfiles(): string {
  const rows = Object.entries(PROFILE_NOTES);
  return rows.map(([name, what]) => `  ${name.padEnd(10)} ${what}`).join("\n");
}

async function run(options: Options, print: Print): Promise<number> {
  const modes = (["seed", "seeds", "plan", "mutant", "replay", "diff"] as const).filter(
    (mode) => options[mode] !== undefined,
  );
  // --mutant may be combined with --seed or --plan.
  const isMutantWithRun =
    modes.length === 2 &&
    modes.includes("mutant") &&
    !modes.includes("replay") &&
    !modes.includes("seeds");
  if (modes.length > 1 && !isMutantWithRun)
    throw new UsageError(`choose one of --${modes.join(" and --")}`);
  const isDrawn = modes.every((mode) => mode.startsWith("seed") || mode === "diff");
  // Mutants run with the profile "swarm".
  if (options.profile !== DEFAULT_PROFILE && options.profile !== "swarm" && !isDrawn)
    throw new UsageError("--profile works only with --seed, --seeds and --diff");
  checkSingleRunOptions(options, modes);
  if (options.check === true && options.seeds === undefined) return check(options, modes, print);
  if (options.without !== undefined)
    return diffWithout(planToDiff(options), options.without, print);
  if (options.replay !== undefined) return replay(options.replay);
  if (options.mutant !== undefined && options.plan !== undefined)
    return runBrokenPlan(options.mutant, options.plan, options, print);
  if (options.mutant !== undefined) {
    const { runMutant } = await importMutants();
    return runMutant(options.mutant, print, options.seed ?? null);
  }
  if (options.seeds !== undefined)
    return (options.rows ? printRows : runSeeds)(options.seeds, options, print);
  if (options.plan !== undefined) {
    const plan = readPlan(options.plan);
    if (options.page !== undefined) await writePage(options.page, { plan });
    return runOne(plan, `plan ${options.plan}`, `--plan ${quoted(options.plan)}`, options, print);
  }
  const seed = options.seed ?? randomSeed();
  const { page, profile } = options;
  if (page !== undefined) await writePage(page, { seed, profile });
  const again = `--seed ${seed}${profileOf(options)}`;
  return runOne(drawSeed(seed, options.profile), `seed ${seed}`, again, options, print);
}

/** Checks that one seed or plan is deterministic. */
async function check(options: Options, modes: readonly string[], print: Print): Promise<number> {
  const { seed, plan, until, trace, draw, without, json } = options;
  const isOne = modes.length === 1 && (seed !== undefined || plan !== undefined);
  if (!isOne || [until, trace, draw, without, json].some((look) => look !== undefined))
    throw new UsageError(
      "--check works only with --seed, --plan or --seeds, and without other output",
    );
  const checked =
    plan === undefined ? { seed: seed ?? "", profile: options.profile } : { file: plan };
  const name = plan === undefined ? `seed ${seed}` : `plan ${plan}`;
  return (await checkPlan(name, checked, ENVIRONMENTS, print)) ? 0 : EXIT_DIFFERENT;
}

/** Options that show a single run need exactly one seed or plan. */
function checkSingleRunOptions(options: Options, modes: readonly string[]): void {
  const { until, trace, draw, page, without, diff, json, plan } = options;
  const isOne = modes.every((mode) => mode === "seed" || mode === "plan");
  const isWhole = (isOne || plan !== undefined) && until === undefined && without === undefined;
  if (until !== undefined && (!isOne || without !== undefined || json === true))
    throw new UsageError("--until works only with --seed or --plan, and without --json");
  if (trace !== undefined && (!isOne || without !== undefined))
    throw new UsageError("--trace works only with --seed or --plan");
  if (draw !== undefined && !isWhole)
    throw new UsageError("--draw works only with --seed or --plan, and without --until");
  if (page !== undefined && (!isOne || modes.length === 0 || without !== undefined))
    throw new UsageError("--page works only with --seed or --plan");
  if (diff !== undefined && without === undefined)
    throw new UsageError("--diff needs --without MISHAP");
  if (without !== undefined && !modes.every((mode) => mode === "diff" || mode === "plan"))
    throw new UsageError("--without works only with --diff or --plan");
}

function planToDiff({ plan, diff, profile }: Options): Plan {
  if (plan !== undefined) return readPlan(plan);
  if (diff === undefined) throw new UsageError("--without works only with --diff or --plan");
  return drawSeed(diff, profile);
}

/** The flag that repeats the profile of this command. */
function profileOf({ profile }: Options): string {
  return profile === DEFAULT_PROFILE ? "" : ` --profile ${profile}`;
}

async function runBrokenPlan(
  wanted: string,
  file: string,
  options: Options,
  print: Print,
): Promise<number> {
  const plan = readPlan(file);
  const { findMutant, loadBroken } = await importMutants();
  const mutant = findMutant(wanted, print);
  if (mutant === null) return EXIT_USAGE;
  const broken = await loadBroken(mutant);
  try {
    const again = `--plan ${quoted(file)} --mutant ${wanted}`;
    return await runOne(plan, `plan ${file}`, again, options, print, broken.runPlanAsync);
  } finally {
    broken.remove();
  }
}

async function runOne(
  plan: Plan,
  name: string,
  again: string,
  options: Options,
  print: Print,
  run: RunPlan = runPlanAsync,
): Promise<number> {
  const { trace: file, until } = options;
  const look = (observers: readonly Observer[]) =>
    until === undefined
      ? runAndPrint(plan, name, again, options, print, run, observers)
      : runInspection(plan, until, observers, print);
  return file === undefined ? look([]) : withTraceFile(file, (observer) => look([observer]));
}

async function runAndPrint(
  plan: Plan,
  name: string,
  again: string,
  options: Options,
  print: Print,
  run: RunPlan,
  observers: readonly Observer[],
): Promise<number> {
  const isVerbose = options.verbose === true;
  const describe = isVerbose ? describePlan : summarizePlan;
  if (options.json !== true) for (const line of describe(plan)) print(line);
  const [trace, summary] = [new Trace(), new RunSummary()];
  const sketch = options.draw === undefined ? null : new DrawingRecorder();
  const began = performance.now();
  const report = await run(plan, [trace, summary, ...(sketch?.observers ?? []), ...observers]);
  const wallMs = performance.now() - began;
  if (options.draw !== undefined && sketch !== null)
    writeDrawing(options.draw, drawingOf(sketch, report, name));
  if (options.json === true) {
    print(JSON.stringify({ ...report, wallMs: Math.round(wallMs) }));
    return EXIT_CODES[report.verdict];
  }
  const lines = [
    "",
    ...(isVerbose ? trace.lines(true) : trace.story()),
    "",
    ...summary.lines(plan, report),
    "",
    ...describeLosses(report),
    ...describeViolation(report),
    isVerbose ? `digest ${report.digest}, ${report.events} events` : MORE,
    `replay: ${SIM_COMMAND} ${again}`,
    describeOutcome(report, name, wallMs),
  ];
  for (const line of lines) print(line);
  return EXIT_CODES[report.verdict];
}

function printRows(count: number, { from, profile }: Options, print: Print): number {
  const showProgress = makeProgress(count);
  const plans = Array.from({ length: count }, (_, at) => {
    showProgress(at + 1);
    return rowsOf(drawSeed(String(from + at), profile));
  });
  for (const line of describeRows(plans, profile)) print(line);
  return 0;
}

async function runSeeds(count: number, options: Options, print: Print): Promise<number> {
  const seeds = Array.from({ length: count }, (_, at) => String(options.from + at));
  const began = performance.now();
  const interrupted = new AbortController();
  const interrupt = () => interrupted.abort();
  process.once("SIGINT", interrupt);
  // It comes twice if npm passes on what the whole group has got.
  process.on("SIGTERM", interrupt);
  const { jobs, profile } = options;
  const showProgress = makeProgress(count);
  const ended = (done: number, last: TimedReport) => {
    if (isFailure(last)) announce(last, options, print);
    showProgress(done);
  };
  const timed = await runBatch(seeds, jobs, ended, profile, interrupted.signal);
  process.off("SIGINT", interrupt);
  const wallMs = performance.now() - began;
  const excusedShare = countExcused(timed) / timed.length;
  if (options.json === true)
    for (const { report, wallMs: seedMs } of timed)
      print(JSON.stringify({ ...report, wallMs: Math.round(seedMs), excusedShare }));
  else for (const line of describeBatch(timed, wallMs, options)) print(line);
  process.off("SIGTERM", interrupt);
  const failed = firstFailure(timed);
  if (failed !== undefined) return EXIT_CODES[failed.report.verdict];
  if (timed.length < count) return EXIT_INTERRUPTED;
  if (options.check === true && !(await checkSample(seeds, options.profile, print)))
    return EXIT_DIFFERENT;
  return whyTooWeak(timed, options) === null ? 0 : EXIT_CODES.unknown;
}

/** Names a failing seed at once, because the batch may run for hours or be killed. */
function announce(failed: TimedReport, options: Options, print: Print): void {
  const line = `FAILED seed ${describeFailures([failed])}`;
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
    describeWeakBatch(reports.map(({ counts }) => counts)) ??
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
    lines.push(
      describeWorkloads(timed),
      describeExcuses(timed),
      "runs that reached:",
      ...describeMarkTable(runsByMark(timed.map(({ report }) => report.marks))),
    );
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

function randomSeed(): string {
  return String(crypto.getRandomValues(new Uint32Array(1))[0]);
}

if (process.argv[1] !== undefined && import.meta.url === pathToFileURL(process.argv[1]).href)
  process.exitCode = await main(process.argv.slice(2));
