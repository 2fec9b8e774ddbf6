// Searches seeds for many bugs at once. Most seeds find none of the remaining bugs, so each seed
// runs once with all of them switched on, and only a failure is traced to single bugs, by halving.
// A bug counts as killed if the seed fails with that bug alone and passes without it.

import { BadArgument, type Print } from "../../../sim/commands/command-line.ts";
import type { FaultProfile } from "../../../sim/plan/profiles.ts";
import { ProgressBar } from "../../../src/terminal/terminal.ts";
import { buildSwitched } from "./build.ts";
import { type Edit, isStale } from "./mutant.ts";
import type { Kill } from "./seed-runner.ts";
import { SeedRunnerProcess } from "./seed-runner-process.ts";

/** A number, or a plan file as seed-runner.ts takes it. */
type Seed = number | string;

/** One seed, and the bugs that it is tried on unless they are killed already. */
export interface Attempt {
  readonly seed: Seed;
  readonly names: readonly string[];
  /** Whether the seed is worth a run. It is asked only if one of the bugs is still alive. */
  readonly isPromising?: () => boolean;
}

export interface HuntResult {
  /** The seed that killed each bug. Stale and surviving bugs are absent. */
  readonly kills: ReadonlyMap<string, Seed>;
  /** Whether a seed failed without any bug. */
  readonly hasAlarm: boolean;
}

/** Prints a line for each bug. */
export async function hunt(
  edits: readonly Edit[],
  attempts: readonly Attempt[],
  profile: FaultProfile,
  print: Print,
): Promise<HuntResult> {
  const progress = new ProgressBar("seeds", attempts.length);
  const printRow = (name: string, result: string) => {
    progress.stop();
    print(`${name.padEnd(52)} ${result}`);
  };
  for (const { name, file } of edits.filter(isStale)) printRow(name, `STALE in ${file}`);
  const applied = edits.filter((edit) => !isStale(edit));
  const left = new Set(applied.map(({ name }) => name));
  const kills = new Map<string, Seed>();
  const withoutBugs = new Map<Seed, Kill | null>();
  const runner = new SeedRunnerProcess(await buildSwitched(applied), profile);

  const search = async (seed: Seed, names: readonly string[]): Promise<void> => {
    const [name] = names;
    if (name === undefined) return;
    const kill = await runner.run(String(seed), names);
    if (kill === null) return;
    if (!withoutBugs.has(seed)) withoutBugs.set(seed, await runner.run(String(seed)));
    if (withoutBugs.get(seed) !== null) return;
    if (names.length > 1) {
      await search(seed, names.slice(0, names.length >> 1));
      await search(seed, names.slice(names.length >> 1));
      return;
    }
    const { property = kill.property } = applied.find((edit) => edit.name === name) ?? {};
    if (property !== kill.property) return;
    left.delete(name);
    kills.set(name, seed);
    printRow(name, `seed ${String(seed).padStart(4)}  ${kill.property}`);
  };

  try {
    for (const [nth, { seed, names, isPromising }] of attempts.entries()) {
      const alive = names.filter((name) => left.has(name));
      if (alive.length > 0 && (isPromising?.() ?? true)) await search(seed, alive);
      progress.update(nth + 1, `seed ${seed}, bugs left: ${left.size}`);
    }
  } finally {
    progress.stop();
    runner.close();
  }
  for (const name of left) printRow(name, "SURVIVED");
  const alarms = [...withoutBugs.values()].filter((alarm) => alarm !== null);
  for (const { seed, property } of alarms) print(`seed ${seed} fails without any bug: ${property}`);
  return { kills, hasAlarm: alarms.length > 0 };
}

/** Consecutive seeds, each tried on all bugs. */
export function sweep(edits: readonly Edit[], from: number, count: number): Attempt[] {
  const names = edits.map(({ name }) => name);
  return Array.from({ length: count }, (_, nth) => ({ seed: from + nth, names }));
}

/** The bugs that `--only` names, or all. */
export function select<E extends Edit>(edits: readonly E[], only?: readonly string[]): E[] {
  const unknown = only?.find((name) => edits.every((edit) => edit.name !== name));
  if (unknown !== undefined) throw new BadArgument(`--only ${unknown}: there is no such bug`);
  return edits.filter(({ name }) => only?.includes(name) ?? true);
}
