// `npm run mutants:unseen`: measures how many seeds the simulator needs for bugs that its checks
// and plans were not written for.

import { readFileSync } from "node:fs";
import path from "node:path";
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
import { hunt, select, sweep } from "./hunt.ts";
import { type Edit, repositoryRoot } from "./mutant.ts";

const FILES = ["test/mutants/unseen.json", "test/mutants/unseen-subtle.json"];

/** The summary counts the bugs that were found within so many seeds. */
const STEPS = [3, 30, 200, 2000] as const;

interface Options {
  readonly file: readonly string[];
  readonly only?: readonly string[];
  readonly seeds: number;
  readonly from: number;
  readonly profile: Profile;
}

function readEdits(file: string): Edit[] {
  try {
    return JSON.parse(readFileSync(path.resolve(repositoryRoot(), file), "utf8")) as Edit[];
  } catch (error) {
    throw new UsageError(`--file ${file}: ${(error as Error).message}`);
  }
}

async function measure(options: Options, print: Print): Promise<number> {
  const { only, seeds, from, profile } = options;
  const edits = select(options.file.flatMap(readEdits), only);
  const { kills, hasAlarm } = await hunt(edits, sweep(edits, from, seeds), profile, print);
  for (const step of [...STEPS.filter((each) => each < seeds), seeds]) {
    const found = [...kills.values()].filter((seed) => Number(seed) < from + step).length;
    const percent = Math.round((100 * found) / edits.length);
    print(`within ${String(step).padStart(5)} seeds: ${found} of ${edits.length} (${percent} %)`);
  }
  return hasAlarm ? 1 : 0;
}

function unseenMain(args: readonly string[], print: Print): Promise<number> {
  const command = new Command("npm run mutants:unseen --")
    .description("Measures how soon the simulator finds bugs that it was not written for.")
    .option("--file <files...>", "the bugs: a JSON list of name, file, find, replace", FILES)
    .option("--only <names...>", "these bugs")
    .option("--seeds <count>", "at most this many seeds", parseCount, 2000)
    .option("--from <seed>", "the first seed", parseCount, 1)
    .option("--profile <name>", "which faults, as in npm run sim", parseProfile, DEFAULT_PROFILE)
    .addHelpText("after", "\nExit: 0 measured, 1 a seed fails without any bug, 64 usage");
  return runCommand(command, args, print, () => measure(command.opts<Options>(), print));
}

process.exitCode = await unseenMain(process.argv.slice(2), printLine);
