// The canaries: historic or instructive bugs that seeds must find. A canary that survives shows
// that the simulator has lost a fault or a check.

import { readFileSync } from "node:fs";
import path from "node:path";

import { isStale, type Mutant, repositoryRoot } from "./mutant.ts";

export const CANARIES_FILE: string = path.join(
  repositoryRoot(),
  "test/suites/mutants/canaries.json",
);

export const MUTANTS: readonly Mutant[] = JSON.parse(readFileSync(CANARIES_FILE, "utf8"));

/** Every canary must fail within this many seeds of the profile "swarm". */
export const SEEDS_MAX = 300;

export function mutantNamed(name: string): Mutant {
  const mutant = MUTANTS.find((known) => known.name === name);
  if (mutant === undefined) throw new Error(`there is no mutant "${name}"`);
  return mutant;
}

/** Tests and the page leave out a stale canary. Only `npm run mutants` fails because of it. */
export function applies(name: string): boolean {
  return !isStale(mutantNamed(name));
}

/** As in test/seeds.ts: enough for a bug that one such run in four finds. */
export const AIMED_SEEDS = 40;

/** The seeds to try: the known one, then the scenario under several seeds, then all others. */
export function seedsFor({ knownSeed, scenario }: Mutant): string[] {
  const seeds = Array.from({ length: SEEDS_MAX }, (_, nth) => nth + 1);
  const variants = Array.from({ length: AIMED_SEEDS - 1 }, (_, nth) => `${scenario}#${nth + 2}`);
  const aimed = scenario === undefined ? [] : [scenario, ...variants];
  return [...new Set([knownSeed ?? [], aimed, seeds].flat())].map(String);
}
