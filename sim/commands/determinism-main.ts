// `--check`: runs a plan twice in this process, and again in processes with another time zone,
// locale and hash seed. This file is also the program of these processes;
// sim/commands/determinism.ts compares the runs.

import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { programFile } from "../../src/adapters/project-files.ts";
import type { Taped } from "../observe/digest-tape.ts";
import type { Plan } from "../plan/plan.ts";
import type { FaultProfile } from "../plan/profiles.ts";
import { drawSeed } from "../plan/swarm.ts";
import { type Print, readPlan } from "./command-line.ts";
import { compareRuns, describeCompared, type TapedRun, tapedHere } from "./determinism.ts";

/** The exit code if two runs of a plan differ. */
export const EXIT_DIFFERENT = 5;

/** How many seeds of a batch are checked: one of this many, up to the maximum. */
const SAMPLE_EVERY = 20;
const SAMPLE_MAX = 5;
const TAPE_BYTES_MAX = 64 * 1024 * 1024;

/** A seed of a profile, or a plan file. */
export type CheckedRun =
  { readonly seed: string; readonly profile: FaultProfile } | { readonly file: string };

/** How another process differs from this one. */
export interface ProcessVariant {
  readonly name: string;
  readonly flags: readonly string[];
  readonly variables: Readonly<Record<string, string>>;
}

export const ENVIRONMENTS: readonly ProcessVariant[] = [
  {
    name: "far east, Turkish",
    flags: ["--hash-seed=12345"],
    variables: { TZ: "Pacific/Kiritimati", LANG: "tr_TR.UTF-8", LC_ALL: "tr_TR.UTF-8" },
  },
  {
    name: "far west, C",
    flags: ["--hash-seed=67890", "--random-seed=7"],
    variables: { TZ: "Pacific/Niue", LANG: "C", LC_ALL: "C" },
  },
];

interface Task {
  readonly checked: CheckedRun;
  readonly window: number | null;
}

const PROGRAM = fileURLToPath(programFile("determinism-main"));

/** Runs it in another process. */
export function tapedElsewhere(
  checked: CheckedRun,
  { flags, variables }: ProcessVariant,
): TapedRun {
  return (window) => {
    const task: Task = { checked, window };
    const run = spawnSync(process.execPath, [...flags, PROGRAM, JSON.stringify(task)], {
      encoding: "utf8",
      env: { ...process.env, ...variables },
      maxBuffer: TAPE_BYTES_MAX,
    });
    if (run.status !== 0) throw new Error(`the run elsewhere died: ${run.stderr.trim()}`);
    return JSON.parse(run.stdout) as Taped;
  };
}

/**
 * Runs it twice here and once in each environment. Prints a line for each, and returns whether all
 * agree.
 */
export async function checkPlan(
  name: string,
  checked: CheckedRun,
  environments: readonly ProcessVariant[],
  print: Print,
): Promise<boolean> {
  const again = tapedHere(planOf(checked));
  const first = await again(null);
  const here: TapedRun = (window) => (window === null ? first : again(window));
  const others = [
    { name: "again", run: again },
    ...environments.map((elsewhere) => {
      return { name: elsewhere.name, run: tapedElsewhere(checked, elsewhere) };
    }),
  ];
  for (const other of others) {
    const compared = await compareRuns(here, other.run);
    const [line, ...rest] = describeCompared(compared, ["here", other.name]);
    const isSame = compared.kind === "same";
    print(`${isSame ? "SAME" : "DIFFERENT"} ${name}, here and ${other.name}: ${line}`);
    for (const more of rest) print(more);
    if (!isSame) return false;
  }
  return true;
}

/** The seeds of a batch that are checked: the first one and some others. */
export function sampleOf(seeds: readonly string[]): string[] {
  return seeds.filter((_, at) => at % SAMPLE_EVERY === 0).slice(0, SAMPLE_MAX);
}

/** Checks a sample of a batch, each seed in one other process. Returns whether all agree. */
export async function checkSample(
  seeds: readonly string[],
  profile: FaultProfile,
  print: Print,
): Promise<boolean> {
  for (const [at, seed] of sampleOf(seeds).entries()) {
    const elsewhere = ENVIRONMENTS[at % ENVIRONMENTS.length] as ProcessVariant;
    if (!(await checkPlan(`seed ${seed}`, { seed, profile }, [elsewhere], print))) return false;
  }
  return true;
}

function planOf(checked: CheckedRun): Plan {
  return "file" in checked ? readPlan(checked.file) : drawSeed(checked.seed, checked.profile);
}

async function main(text: string): Promise<void> {
  const { checked, window } = JSON.parse(text) as Task;
  process.stdout.write(JSON.stringify(await tapedHere(planOf(checked))(window)));
}

if (process.argv[1] === PROGRAM) await main(process.argv[2] ?? "");
