// `npm run mutants:unseen`: measures which share of the core's mechanical mutants the seeds kill. Nobody
// has written a checker for them, so unlike the canaries they show what the simulator misses.

import { randomInt } from "node:crypto";
import path from "node:path";
import { Command } from "commander";
import {
  BadArgument,
  parseCount,
  printLine,
  runCommand,
} from "../../../sim/commands/command-line.ts";
import { DEFAULT_PROFILE } from "../../../sim/plan/profiles.ts";
import { SwitchedBuild } from "./mechanical/runner.ts";
import { drawSample, type Sample } from "./mechanical/sample.ts";
import { type Fate, Search } from "./mechanical/search.ts";
import { listSeedUnits } from "./mechanical/seeds.ts";
import { repositoryRoot } from "./mutant.ts";

interface Options {
  readonly folder: string;
  readonly count: number;
  readonly sample?: string;
  readonly seeds: number;
  readonly from: number;
  readonly jobs: number;
}

/** There is one seed of the fuzzers for so many default seeds. */
const SEEDS_PER_FUZZER_SEED = 5;

async function measure(options: Options): Promise<number> {
  const { count, jobs, sample: seed = String(randomInt(1e9)) } = options;
  const root = repositoryRoot();
  const folder = options.folder.replace(/^src\/core\/?|\/$/g, "");
  printLine(`drawing the sample ${seed}`);
  const sample = await drawSample(path.join(root, "dist/src/core"), { seed, count, folder });
  if (sample.mutants.length === 0)
    throw new BadArgument(
      `--folder ${options.folder}: no mutants; try raft, log or node/retention`,
    );
  using build = new SwitchedBuild(root, sample.mutants, jobs);
  const search = new Search(sample.mutants, build.runs, { progress: printLine });
  const fuzzerSeeds = Math.ceil(options.seeds / SEEDS_PER_FUZZER_SEED);
  const units = [
    ...listSeedUnits("fuzzers", options.from, fuzzerSeeds),
    ...listSeedUnits(DEFAULT_PROFILE, options.from, options.seeds),
  ];
  printLine(`${units.length} runs: one for each seed, and one for each fuzzer of a seed`);
  const fates = await search.fates(units);
  for (const alarm of search.alarms) printLine(`fails without a mutant: ${alarm}`);
  report(sample, fates);
  printLine(`repeat: the same command with --sample ${seed}`);
  return search.alarms.length > 0 ? 1 : 0;
}

function report({ population }: Sample, fates: readonly Fate[]): void {
  const short = (code: string): string => code.replace(/\s+/g, " ").slice(0, 100);
  const survivors = fates.filter(({ killedBy }) => killedBy === null);
  if (survivors.length > 0) printLine("survivors:");
  for (const { mutant, reachedIn, changesIn } of survivors) {
    const change = `${short(mutant.from)} => ${short(mutant.to)}`;
    const runs = `${reachedIn} runs reach it, and it changes a value or a call in ${changesIn}`;
    printLine(`  ${mutant.place}: ${change} (${runs})`);
  }
  const row = (...cells: (string | number)[]): void =>
    printLine(cells.map((cell) => String(cell).padStart(12)).join(""));
  row("part", "mutants", "sample", "killed", "not reached");
  for (const [part, all] of population) {
    const own = fates.filter(({ mutant }) => mutant.part === part);
    const killed = own.filter(({ killedBy }) => killedBy !== null);
    row(
      part,
      all,
      own.length,
      killed.length,
      own.filter(({ reachedIn }) => reachedIn === 0).length,
    );
  }
  const killed = fates.length - survivors.length;
  const share = killed / fates.length;
  // Agresti and Coull's interval at 95 %, which also holds for small samples.
  const adjusted = (killed + 2) / (fates.length + 4);
  const margin = 1.96 * Math.sqrt((adjusted * (1 - adjusted)) / (fates.length + 4));
  const percent = `${Math.round(100 * share)} % ± ${Math.round(100 * margin)}`;
  printLine(`score: ${killed} of ${fates.length} mutants killed (${percent})`);
}

const command = new Command("npm run mutants:unseen --")
  .description("Measures which share of the core's mechanical mutants the simulator kills.")
  .option("--folder <path>", "only below this folder of src/core, such as raft/leader", "")
  .option("--count <count>", "the size of the sample", parseCount, 240)
  .option("--sample <name>", "draw this sample again (default: a new one)")
  .option("--seeds <count>", "default seeds; a fifth as many run the fuzzers", parseCount, 100)
  .option("--from <seed>", "the first seed", parseCount, 1)
  .option("--jobs <count>", "number of processes", parseCount, 1)
  .addHelpText("after", "\nExit: 0 measured, 1 a seed fails without any mutant, 64 usage");
process.exitCode = await runCommand(command, process.argv.slice(2), printLine, () =>
  measure(command.opts<Options>()),
);
