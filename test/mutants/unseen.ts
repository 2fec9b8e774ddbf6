// `npm run mutants:unseen`: measures how many seeds the simulator needs for bugs that its checks
// and plans were not written for.
//
// Most seeds find none of the remaining bugs. So each seed runs once with all of them switched on,
// and only a failure is traced to one bug, by halving. A bug counts as found if the seed fails with
// that bug alone and passes without it.

import { readFileSync } from "node:fs";
import path from "node:path";
import { pathToFileURL } from "node:url";
import { Command } from "commander";

import {
  type Print,
  parseCount,
  parseProfile,
  printLine,
  runCommand,
  UsageError,
} from "../../sim/commands/command-line.ts";
import { DEFAULT_PROFILE, type Profile } from "../../sim/plan/profiles.ts";
import { Progress } from "../../src/console/terminal.ts";
import { buildSources, repositoryRoot } from "./build.ts";
import type { Edit, Kill } from "./mutant.ts";
import { SeedRunnerProcess } from "./seed-runner-process.ts";

export const UNSEEN_FILE = "test/mutants/unseen.json";

/** The summary counts the bugs that were found within so many seeds. */
const STEPS = [3, 30, 200, 2000] as const;

/** Halving repeats an endless run several times. The longest correct run takes a few seconds. */
const PATIENCE_SECONDS = 45;

interface Options {
  readonly file: string;
  readonly only?: readonly string[];
  readonly seeds: number;
  readonly from: number;
  readonly profile: Profile;
}

/** Runs one seed with these bugs. */
type Run = (names: readonly string[]) => Promise<Kill | null>;

export interface Culprit {
  readonly name: string;
  readonly kill: Kill;
}

export function readEdits(file: string): Edit[] {
  try {
    return JSON.parse(readFileSync(path.resolve(repositoryRoot(), file), "utf8")) as Edit[];
  } catch (error) {
    throw new UsageError(`--file ${file}: ${(error as Error).message}`);
  }
}

/** The bugs that make a seed fail by themselves, or the failure of the seed without any bug. */
export async function findCulprits(
  names: readonly string[],
  run: Run,
): Promise<{ readonly culprits: readonly Culprit[]; readonly alarm: Kill | null }> {
  const kill = await run(names);
  const alarm = kill === null ? null : await run([]);
  if (kill === null || alarm !== null) return { culprits: [], alarm };
  return { culprits: await halve(names, kill, run), alarm };
}

/** `kill` is the failure of all `names` together. A failure that needs two bugs has no culprit. */
async function halve(names: readonly string[], kill: Kill, run: Run): Promise<Culprit[]> {
  if (names.length === 1) return names.map((name) => ({ name, kill }));
  const middle = names.length >> 1;
  const culprits: Culprit[] = [];
  for (const half of [names.slice(0, middle), names.slice(middle)]) {
    const failure = await run(half);
    if (failure !== null) culprits.push(...(await halve(half, failure, run)));
  }
  return culprits;
}

async function measure(options: Options, print: Print): Promise<number> {
  const { only, seeds, from, profile } = options;
  const edits = readEdits(options.file).filter(({ name }) => only?.includes(name) ?? true);
  const unknown = only?.find((name) => edits.every((edit) => edit.name !== name));
  if (unknown !== undefined) throw new UsageError(`--only ${unknown}: no such bug in the file`);
  const build = await buildSources(edits);
  const runner = new SeedRunnerProcess(build, [], PATIENCE_SECONDS);
  const progress = new Progress("seeds", seeds);
  const left = new Set(edits.map(({ name }) => name));
  const needed: number[] = [];
  let alarms = 0;
  try {
    for (let nth = 1; nth <= seeds && left.size > 0; nth++) {
      const seed = String(from + nth - 1);
      const run: Run = async (on) =>
        (await runner.run({ by: "simulator", profile }, seed, on)).kill;
      const { culprits, alarm } = await findCulprits([...left], run);
      if (alarm !== null) {
        alarms++;
        progress.stop();
        print(`FALSE ALARM seed ${seed}: ${alarm.property}`);
      }
      for (const { name, kill } of culprits) {
        left.delete(name);
        needed.push(nth);
        progress.stop();
        print(`${name.padEnd(52)} seed ${seed.padStart(4)}  ${kill.property}`);
      }
      progress.update(nth, `${nth} of ${seeds}, ${left.size} bugs left`);
    }
  } finally {
    progress.stop();
    runner.stop();
    build.remove();
  }
  for (const name of left) print(`${name.padEnd(52)} NOT FOUND`);
  for (const step of [...STEPS.filter((each) => each < seeds), seeds]) {
    const found = needed.filter((nth) => nth <= step).length;
    const percent = Math.round((100 * found) / edits.length);
    print(`within ${String(step).padStart(5)} seeds: ${found} of ${edits.length} (${percent} %)`);
  }
  return alarms > 0 ? 1 : 0;
}

export function unseenMain(args: readonly string[], print: Print): Promise<number> {
  const command = new Command("npm run mutants:unseen --")
    .description("Measures how soon the simulator finds bugs that it was not written for.")
    .option("--file <file>", "the bugs: a JSON list of name, file, find, replace", UNSEEN_FILE)
    .option("--only <names...>", "these bugs")
    .option("--seeds <count>", "at most this many seeds", parseCount, 2000)
    .option("--from <seed>", "the first seed", parseCount, 1)
    .option("--profile <name>", "which faults, as in npm run sim", parseProfile, DEFAULT_PROFILE)
    .addHelpText("after", "\nExit: 0 measured, 1 a seed fails without any bug, 64 usage");
  return runCommand(command, args, print, () => measure(command.opts<Options>(), print));
}

if (process.argv[1] !== undefined && import.meta.url === pathToFileURL(process.argv[1]).href)
  process.exitCode = await unseenMain(process.argv.slice(2), printLine);
