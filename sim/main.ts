// `npm run sim`: runs seeds, plans, mutants or recordings, and prints the result. The exit code is
// the verdict.

import path from "node:path";
import { Command, Option } from "commander";
import { quoted } from "../src/core/base/encoding/shell-word.ts";
import { addHelpAll } from "../src/terminal/help.ts";
import { printRows, runSeeds } from "./commands/batch-main.ts";
import {
  BadArgument,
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
} from "./commands/command-line.ts";
import { checkPlan, ENVIRONMENTS, EXIT_DIFFERENT } from "./commands/determinism-main.ts";
import { type NamedRun, SHRINK_SECONDS, seedRun, unlessItHangs } from "./commands/failure.ts";
import { diffWithout } from "./commands/inspect-main.ts";
import { mirrorMain } from "./commands/mirror-main.ts";
import { importMutants } from "./commands/mutants.ts";
import { type RunOptions, runOne } from "./commands/one-run.ts";
import { prepareOutput, preparePage } from "./commands/page.ts";
import { replay } from "./commands/replay.ts";
import { shrinkMain } from "./commands/shrink-main.ts";
import { DEFAULT_PROFILE, type FaultProfile, PROFILE_NOTES, PROFILES } from "./plan/profiles.ts";

interface Options extends RunOptions {
  readonly seed?: string;
  readonly seeds?: number;
  readonly from: number;
  readonly jobs: number;
  readonly profile: FaultProfile;
  readonly plan?: string;
  readonly mutant?: string;
  readonly replay?: string;
  readonly diff?: string;
  readonly without?: string;
  readonly page?: string;
  readonly rows?: boolean;
  readonly check?: boolean;
}

/** Runs the command and returns its exit code. */
export async function main(args: readonly string[], print: Print = printLine): Promise<number> {
  if (args[0] === "shrink") return shrinkMain(args.slice(1), print);
  if (args[0] === "mirror") return mirrorMain(args.slice(1), print);
  const command = makeCommand();
  return runCommand(command, args, print, () => {
    refuseIgnoredFlags(command);
    const options = command.opts<Options>();
    // A plan file is explained as it is, so the replay of a shrunk plan shows the same failure.
    const { shrink = options.plan === undefined ? SHRINK_SECONDS : 0 } =
      command.opts<Partial<Options>>();
    return run({ ...options, shrink }, print);
  });
}

function refuseIgnoredFlags(command: Command): void {
  const has = (flag: string) => command.getOptionValueSource(flag) === "cli";
  for (const flag of ["from", "jobs", "rows"])
    if (has(flag) && !has("seeds")) throw new BadArgument(`--${flag} works only with --seeds`);
  const ownOutput = ["replay", "without", ...(has("plan") ? [] : ["mutant"])];
  const ignoredWith = {
    json: ownOutput,
    verbose: ["replay", "without", "rows", "until", "json", ...(has("seeds") ? [] : ["check"])],
    page: ["check"],
    shrink: ["replay", "without", "rows", "until", "json"],
    rows: ["check", "json", "jobs"],
    profile: ["plan", "replay"],
  };
  for (const [flag, others] of Object.entries(ignoredWith)) {
    const other = others.find(has);
    if (has(flag) && other !== undefined)
      throw new BadArgument(`--${flag} does not work with --${other}`);
  }
}

/** The flags and the help. */
export function makeCommand(): Command {
  const rare = (flags: string, what: string) => new Option(flags, what).hideHelp();
  const command = new Command(SIM_COMMAND)
    .description("Runs and checks a simulated cluster with faults. Also: shrink, mirror.")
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
    .addOption(
      rare(
        "--shrink <seconds>",
        `shrink a failure for about this time (default: ${SHRINK_SECONDS}; 0 with --plan)`,
      ).argParser(parseWhole),
    )
    .addOption(rare("--check", "run several times, and find the first event that differs"))
    .addOption(
      rare(
        "--rows",
        "only draw the plans of --seeds; print each row's share, and rows that never met",
      ),
    )
    .option("--verbose", "print the whole story and options, or a batch's counters")
    .addOption(rare("--json", "print one line of JSON"))
    .addHelpText("after", `\n${EXAMPLE}\n\nExit: ${EXITS}`);
  return addHelpAll(command, `\nProfiles:\n${describeProfiles()}`);
}

const EXAMPLE = `Example:
  ${SIM_COMMAND} --seed 42
  ${SIM_COMMAND} shrink --seed 42    # make a failing plan small`;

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
    throw new BadArgument(`choose one of --${modes.join(" and --")}`);
  const isDrawn = modes.every((mode) => mode.startsWith("seed") || mode === "diff");
  // Mutants run with the profile "swarm".
  if (options.profile !== DEFAULT_PROFILE && options.profile !== "swarm" && !isDrawn)
    throw new BadArgument("--profile works only with --seed, --seeds and --diff");
  checkSingleRunOptions(options, modes);
  if (options.check === true && options.seeds === undefined) return check(options, modes, print);
  if (options.replay !== undefined) return replay(options.replay);
  if (options.seeds !== undefined)
    return (options.rows ? printRows : runSeeds)(options.seeds, options, print);
  const { mutant, without, profile } = options;
  const given = options.plan === undefined ? null : planRun(options.plan);
  const runOptions = await prepareFiles(options);
  if (mutant !== undefined) {
    const { runMutant } = await importMutants();
    return runMutant(mutant, given ?? options.seed ?? null, runOptions, print);
  }
  if (without !== undefined && given === null && options.diff === undefined)
    throw new BadArgument("--without works only with --diff or --plan");
  const seed = options.diff ?? options.seed ?? randomSeed();
  const named = given ?? seedRun(seed, profile);
  return unlessItHangs(named, print, async () => {
    if (without !== undefined) return diffWithout(named.plan, without, print);
    return runOne(named, runOptions, print);
  });
}

/** Checks the output files before the run, which may take minutes. */
async function prepareFiles(options: Options): Promise<RunOptions> {
  const { draw, trace, page } = options;
  if (draw !== undefined) {
    if (!/^(\.svg)?$/i.test(path.extname(draw)))
      throw new BadArgument(
        `--draw: the picture is SVG, so name it ${draw.replace(/[^.]*$/, "svg")}`,
      );
    prepareOutput("--draw", draw);
  }
  if (trace !== undefined) prepareOutput("--trace", trace);
  return page === undefined ? options : { ...options, pageFile: await preparePage(page) };
}

/** Checks that one seed or plan is deterministic. */
async function check(options: Options, modes: readonly string[], print: Print): Promise<number> {
  const { seed, plan, until, trace, draw, without, json } = options;
  const isOne = modes.length === 1 && (seed !== undefined || plan !== undefined);
  if (!isOne || [until, trace, draw, without, json].some((look) => look !== undefined))
    throw new BadArgument(
      "--check works only with --seed, --plan or --seeds, and without other output",
    );
  const checked =
    plan === undefined ? { seed: seed ?? "", profile: options.profile } : { file: plan };
  const named = plan === undefined ? seedRun(seed ?? "", options.profile) : planRun(plan);
  const isSame = await unlessItHangs(named, print, () =>
    checkPlan(named.name, checked, ENVIRONMENTS, print),
  );
  return isSame ? 0 : EXIT_DIFFERENT;
}

/** Options that show a single run need exactly one seed or plan. */
function checkSingleRunOptions(options: Options, modes: readonly string[]): void {
  const { until, trace, draw, page, without, diff, json } = options;
  const isOne = modes.every((mode) => mode === "seed" || mode === "plan");
  const endsInOne = modes.every((mode) => ["seed", "plan", "mutant"].includes(mode));
  const isWhole = endsInOne && until === undefined && without === undefined;
  if (until !== undefined && (!isOne || without !== undefined || json === true))
    throw new BadArgument("--until works only with --seed or --plan, and without --json");
  if (trace !== undefined && (!endsInOne || without !== undefined))
    throw new BadArgument("--trace works only with --seed or --plan");
  if (draw !== undefined && !isWhole)
    throw new BadArgument("--draw works only with --seed, --plan or --mutant, and without --until");
  if (page !== undefined && (!endsInOne || without !== undefined))
    throw new BadArgument("--page works only with --seed, --plan or --mutant");
  if (diff !== undefined && without === undefined)
    throw new BadArgument("--diff needs --without MISHAP");
  if (without !== undefined && !modes.every((mode) => mode === "diff" || mode === "plan"))
    throw new BadArgument("--without works only with --diff or --plan");
}

function planRun(file: string): NamedRun {
  return { plan: readPlan(file), name: `plan ${file}`, flags: `--plan ${quoted(file)}` };
}

function randomSeed(): string {
  return String(crypto.getRandomValues(new Uint32Array(1))[0]);
}

if (process.argv[1] === import.meta.filename) process.exitCode = await main(process.argv.slice(2));
