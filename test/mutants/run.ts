// `npm run sim -- --mutant NAME`: adds a bug to the code and finds a seed that detects it.

import { errorsOf } from "../../sim/commands/command-line.ts";
import { Trace } from "../../sim/observe/trace.ts";
import { drawSeed } from "../../sim/plan/swarm.ts";
import { EXIT_CODES, EXIT_USAGE } from "../../sim/run.ts";
import { buildBroken, loadBroken } from "./build.ts";
import { MUTANTS, SEEDS_MAX, seedsFor } from "./catalogue.ts";
import { isStale, type Mutant } from "./mutant.ts";
import type { Kill } from "./seed-runner.ts";
import { SeedRunnerProcess } from "./seed-runner-process.ts";

/**
 * Runs the mutant with `seed`, or with several seeds until one fails. Returns the exit code of
 * the failing run, 4 if no seed fails, or 64 if the name is unknown.
 */
export async function runMutant(
  name: string,
  print: (line: string) => void,
  seed: string | null = null,
): Promise<number> {
  const mutant = findMutant(name, print);
  if (mutant === null) return EXIT_USAGE;
  print(`mutant   ${mutant.name}: ${mutant.breaks}`);
  for (const line of describeEdit(mutant)) print(line);
  const began = performance.now();
  const kill = await findKill(mutant, seed === null ? seedsFor(mutant) : [seed]);
  const seconds = ((performance.now() - began) / 1000).toFixed(1);
  if (kill === null) {
    const where = seed === null ? `${SEEDS_MAX} seeds` : `seed ${seed}`;
    print(`SURVIVED ${mutant.name}: ${where} in ${seconds} s did not notice`);
    return EXIT_CODES.unknown;
  }
  print("");
  if (seed !== null) for (const line of [...(await storyOf(mutant, seed)), ""]) print(line);
  for (const line of describeKill(kill)) print(line);
  print(`replay: npm run sim -- --mutant ${mutant.name} --seed ${kill.seed}`);
  print(`KILLED ${mutant.name} by seed ${kill.seed}, ${kill.property}, in ${seconds} s`);
  return EXIT_CODES[kill.verdict];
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

async function findKill(mutant: Mutant, seeds: readonly string[]): Promise<Kill | null> {
  const runner = new SeedRunnerProcess(await buildBroken(mutant), "swarm");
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

async function storyOf(mutant: Mutant, seed: string): Promise<string[]> {
  const [broken, trace] = [await loadBroken(mutant), new Trace()];
  try {
    await broken.runPlanAsync(drawSeed(seed, "swarm"), [trace]);
    return trace.story();
  } finally {
    broken.remove();
  }
}

function describeEdit({ file, find, replace }: Mutant): string[] {
  const rows = (mark: string, text: string) =>
    text.split("\n").flatMap((line) => (line.trim() === "" ? [] : [`  ${mark} ${line.trim()}`]));
  return [`edit     ${file}`, ...rows("-", find), ...rows("+", replace)];
}

function describeKill(kill: Kill): string[] {
  const at = (kill.at / 1_000_000).toFixed(6);
  return [
    `${kill.verdict}: ${kill.property} does not hold, at ${at} s of seed ${kill.seed}`,
    ...kill.facts.map((fact, place) => `  ${place + 1}. ${fact}`),
  ];
}
