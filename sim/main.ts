// `npm run sim`: runs seeds, plans, mutants or recordings, and prints the result. The exit code is
// the verdict.

import { pathToFileURL } from "node:url";
import { Command, Option } from "commander";
import { quoted } from "../src/core/base/encoding/shell-word.ts";
import { addHelpAll } from "../src/terminal/help.ts";
import { printRows, profileOf, runSeeds } from "./commands/batch-main.ts";
import {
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
import { checkPlan, ENVIRONMENTS, EXIT_DIFFERENT } from "./commands/determinism-main.ts";
import {
  diffWithout,
  runInspection,
  withTraceFile,
  writeDrawing,
} from "./commands/inspect-main.ts";
import { importMutants } from "./commands/mutants.ts";
import { writePage } from "./commands/page.ts";
import { replay } from "./commands/replay.ts";
import { shrinkMain } from "./commands/shrink-main.ts";
import { drawingOf } from "./observe/drawing.ts";
import { DrawingRecorder } from "./observe/drawing-recorder.ts";
import type { Observer } from "./observe/observer.ts";
import {
  describeLosses,
  describeOutcome,
  describePlan,
  describeViolation,
} from "./observe/report.ts";
import { RunSummary, summarizePlan } from "./observe/summary.ts";
import { Trace } from "./observe/trace.ts";
import type { Plan, PlannedFault } from "./plan/plan.ts";
import { DEFAULT_PROFILE, PROFILE_NOTES, PROFILES, type Profile } from "./plan/profiles.ts";
import { drawSeed } from "./plan/swarm.ts";
import { EXIT_CODES, EXIT_USAGE, type RunReport } from "./run.ts";
import { runPlanAsync } from "./run-async.ts";
import type { RunPlan } from "./shrink/shrink-failure.ts";
import { BegunFaults, isProven } from "./tools/plan-proof.ts";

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
    verbose: [...ownOutput, "rows", "until", "json", ...(has("seeds") ? [] : ["check"])],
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

/** The flags and the help. */
export function makeCommand(): Command {
  const rare = (flags: string, what: string) => new Option(flags, what).hideHelp();
  const command = new Command(SIM_COMMAND)
    .description("Runs a simulated cluster with random faults, and checks it.")
    .option("--seed <name>", "run this seed (any text; random by default)", parseSeed)
    .option("--seeds <count>", "run the fuzzers, then this number of seeds", parseCount)
    .addOption(rare("--from <seed>", "the first seed of --seeds").argParser(parseWhole).default(1))
    .option("--jobs <count>", "number of worker processes", parseCount, 1)
    .option("--profile <name>", PROFILES.join(", "), parseProfile, DEFAULT_PROFILE)
    .option("--plan <file>", "run a plan file, such as scenarios/*/*.json")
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
    .option("--draw <file>", "draw the run as SVG: leaders, faults and logs")
    .option("--page <file>", "write an HTML page that plays the run, step by step")
    .addOption(rare("--check", "run several times, and find the first event that differs"))
    .addOption(
      rare(
        "--rows",
        "only draw the plans of --seeds; print each row's share, and rows that never met",
      ),
    )
    .option("--verbose", "also print every event and option, or a batch's counters")
    .addOption(rare("--json", "print one line of JSON"))
    .addHelpText("after", `\n${EXAMPLE}\n\nExit: ${EXITS}`);
  return addHelpAll(command, `\nProfiles:\n${describeProfiles()}`);
}

const EXAMPLE = `Example:
  ${SIM_COMMAND} --seed 42
  ${SIM_COMMAND} shrink --seed 42    # make a failing plan small`;

const MORE = "more:   add --verbose for all events and options";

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
  const [trace, summary, begun] = [new Trace(), new RunSummary(), new BegunFaults()];
  const sketch = options.draw === undefined ? null : new DrawingRecorder();
  const began = performance.now();
  const ran = await run(plan, [trace, summary, begun, ...(sketch?.observers ?? []), ...observers]);
  const wallMs = performance.now() - began;
  const gaps: string[] = [];
  const hasStruck = (fault: PlannedFault) => begun.hasStruck(fault, ran.counts);
  const provesNothing =
    ran.verdict === "pass" && !isProven(plan, hasStruck, (text) => gaps.push(`warning: ${text}`));
  const report: RunReport = provesNothing ? { ...ran, verdict: "unknown" } : ran;
  if (options.draw !== undefined && sketch !== null)
    writeDrawing(options.draw, drawingOf(sketch, report, name));
  if (options.json === true) {
    print(JSON.stringify({ ...report, wallMs: Math.round(wallMs) }));
    return EXIT_CODES[report.verdict];
  }
  const more = options.draw === undefined ? `${MORE}, or --draw run.svg for a picture` : MORE;
  const lines = [
    "",
    ...(isVerbose ? trace.lines(true) : trace.story()),
    "",
    ...summary.lines(plan, report),
    "",
    ...describeLosses(report),
    ...gaps,
    ...describeViolation(report),
    ...(options.draw === undefined ? [] : [`drawn:  ${options.draw}`]),
    isVerbose ? `digest ${report.digest}, ${report.events} events` : more,
    `replay: ${SIM_COMMAND} ${again}`,
    describeOutcome(report, name, wallMs),
  ];
  for (const line of lines) print(line);
  return EXIT_CODES[report.verdict];
}

function randomSeed(): string {
  return String(crypto.getRandomValues(new Uint32Array(1))[0]);
}

if (process.argv[1] !== undefined && import.meta.url === pathToFileURL(process.argv[1]).href)
  process.exitCode = await main(process.argv.slice(2));
