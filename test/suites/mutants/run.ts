// `npm run sim -- --mutant NAME`: adds a bug to the code and finds a seed that detects it.

import path from "node:path";
import { pathToFileURL } from "node:url";
import { errorsOf, type Print } from "../../../sim/commands/command-line.ts";
import { type NamedRun, unlessItHangs } from "../../../sim/commands/failure.ts";
import type { RunOptions } from "../../../sim/commands/one-run.ts";
import { EXIT_CODES, EXIT_USAGE } from "../../../sim/run.ts";
import { type Build, buildBroken } from "./build.ts";
import { MUTANTS, SEEDS_MAX, seedsFor } from "./catalogue.ts";
import { isStale, type Mutant } from "./mutant.ts";
import { findLibrarySeed, findMirrorSeed, planFor } from "./plans.ts";
import type { Kill } from "./seed-runner.ts";
import { SeedRunnerProcess } from "./seed-runner-process.ts";

/**
 * Runs the mutant with a plan, with a seed, or with several seeds until one fails. Returns the exit
 * code of the run, 4 if no seed fails, or 64 if the name is unknown.
 */
export async function runMutant(
  name: string,
  given: NamedRun | string | null,
  options: RunOptions,
  print: Print,
): Promise<number> {
  const mutant = findMutant(name, print);
  if (mutant === null) return EXIT_USAGE;
  const broken = await buildBroken(mutant);
  // An endless loop ends the process.
  process.once("exit", broken.remove);
  try {
    if (given === null || typeof given === "string")
      return await hunt(mutant, broken, given, options, print);
    return await runBroken(broken, { ...given, mutant: name }, options, print);
  } finally {
    process.off("exit", broken.remove);
    broken.remove();
  }
}

async function hunt(
  mutant: Mutant,
  broken: Build,
  seed: string | null,
  options: RunOptions,
  print: Print,
): Promise<number> {
  print(`mutant   ${mutant.name}: ${mutant.breaks}`);
  for (const line of [...describeEdit(mutant), ""]) print(line);
  const began = performance.now();
  const kill = await findKill(broken, seed === null ? seedsFor(mutant) : [seed]);
  const seconds = ((performance.now() - began) / 1000).toFixed(1);
  if (kill === null) {
    const where = seed === null ? `${SEEDS_MAX} seeds` : `seed ${seed}`;
    print(`SURVIVED ${mutant.name}: ${where} in ${seconds} s did not notice`);
    return EXIT_CODES.unknown;
  }
  const mirrorSeed = findMirrorSeed(kill.seed);
  if (mirrorSeed !== null) await tellMirrorSeed(broken, mirrorSeed, print);
  else if (findLibrarySeed(kill.seed) !== null) for (const fact of kill.facts) print(fact);
  else await runBroken(broken, { ...runOf(kill.seed), mutant: mutant.name }, options, print);
  print(`KILLED ${mutant.name} by seed ${kill.seed}, ${kill.property}, in ${seconds} s`);
  return EXIT_CODES[kill.verdict];
}

/** The explanation of a failure runs its plan again, so it has to come from the broken build, too. */
async function runBroken(
  broken: Build,
  run: NamedRun,
  options: RunOptions,
  print: Print,
): Promise<number> {
  const url = pathToFileURL(path.join(broken.dist, "sim", "commands", "one-run.js")).href;
  const { runOne }: typeof import("../../../sim/commands/one-run.ts") = await import(url);
  return unlessItHangs(run, print, () => runOne(run, options, print));
}

async function tellMirrorSeed(
  broken: Build,
  [seed, scene]: [string, string],
  print: Print,
): Promise<void> {
  const url = pathToFileURL(path.join(broken.dist, "sim", "commands", "mirror-main.js")).href;
  const { mirrorMain }: typeof import("../../../sim/commands/mirror-main.ts") = await import(url);
  await mirrorMain(["--seed", seed, "--scene", scene], print);
}

function runOf(seed: string): NamedRun {
  const plan = planFor(seed, "swarm");
  if (!/\.json|^fuzz-/.test(seed)) return { plan, name: `seed ${seed}`, flags: `--seed ${seed}` };
  // No flag gives a scenario another seed, but the search finds the same one again.
  return { plan, name: `plan ${seed}`, flags: "" };
}

/** Prints an error and returns null if the mutant is unknown or stale. */
export function findMutant(name: string, print: (line: string) => void): Mutant | null {
  const complain = errorsOf(print);
  const mutant = MUTANTS.find((known) => known.name === name);
  if (mutant !== undefined) {
    if (!isStale(mutant)) return mutant;
    complain(`error: the mutant "${name}" no longer applies to ${mutant.file}`);
    return null;
  }
  complain(`error: there is no mutant "${name}"; the mutants are:`);
  for (const known of MUTANTS) complain(`  ${known.name.padEnd(34)} ${known.breaks}`);
  return null;
}

async function findKill({ dist }: Build, seeds: readonly string[]): Promise<Kill | null> {
  const runner = new SeedRunnerProcess({ dist, remove: () => undefined }, "swarm");
  try {
    for (const seed of seeds) {
      const kill = await runner.run(seed);
      if (kill !== null) return kill;
    }
    return null;
  } finally {
    runner.close();
  }
}

function describeEdit({ file, find, replace }: Mutant): string[] {
  const rows = (mark: string, text: string) =>
    text.split("\n").flatMap((line) => (line.trim() === "" ? [] : [`  ${mark} ${line.trim()}`]));
  return [`edit     ${file}`, ...rows("-", find), ...rows("+", replace)];
}
