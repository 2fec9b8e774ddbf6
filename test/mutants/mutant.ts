// A mutant: one edit of the sources that adds a bug, and the checks that must detect it.

import type { Profile } from "../../sim/plan/profiles.ts";
import type { VerdictName } from "../../sim/run.ts";

/** What must detect a mutant. */
export type Hunt =
  /** The simulator, with plans of this profile. */
  | { readonly by: "simulator"; readonly profile: Profile }
  /** Random plans on the Raft core alone (sim/solo/raft/plans.ts). */
  | { readonly by: "core"; readonly setting: CoreSetting }
  /** Test files, with paths from the repository's root. */
  | { readonly by: "tests"; readonly files: readonly string[] };

/** The servers of a plan on the core. Joiners run and are empty; plans with joiners also trim. */
export interface CoreSetting {
  readonly voters: number;
  readonly joiners: number;
  /** Includes messages that no correct peer sends. */
  readonly badInput?: boolean;
  /** Disks hang for seconds. */
  readonly hungDisks?: boolean;
  /** Disks of a minority may lose the ends of their logs. */
  readonly losses?: boolean;
  /** Old messages may arrive again. */
  readonly repeats?: boolean;
  /** Processes of leaders may stand still while the other servers go on. */
  readonly pauses?: boolean;
}

export interface Mutant {
  /** The name for `--mutant`, in kebab-case. */
  readonly name: string;
  /** What the bug does, in one sentence. */
  readonly breaks: string;
  /** Where the bug was seen: a public report, a paper, or a common name. */
  readonly source?: string;
  /** At least one of these must be violated. Empty if tests detect the mutant. */
  readonly properties: readonly string[];
  /** With the path from the repository's root. */
  readonly file: string;
  /** This text must occur exactly once in the file. */
  readonly find: string;
  readonly replace: string;
  /** By default the simulator with the profile `swarm`. */
  readonly hunt?: Hunt;
  /** A seed that detects it, which is tried first. None for tests. */
  readonly knownSeed?: number;
  /** For survivors: why the edit has no visible effect. */
  readonly equivalent?: string;
}

const USUAL_HUNT: Hunt = { by: "simulator", profile: "swarm" };

export function huntOf({ hunt }: Mutant): Hunt {
  return hunt ?? USUAL_HUNT;
}

export function isHuntedBySeeds(mutant: Mutant): boolean {
  return huntOf(mutant).by !== "tests";
}

/** The change of the sources alone. */
export type Edit = Pick<Mutant, "name" | "file" | "find" | "replace">;

/** The failure of a seed. */
export interface Kill {
  readonly seed: string;
  readonly verdict: VerdictName;
  readonly property: string;
  readonly facts: readonly string[];
  /** The time of the failure in simulated microseconds; 0 for the core. */
  readonly at: number;
}

/** The edited text of the file. Throws if the place does not occur exactly once. */
export function mutate(mutant: Edit, source: string): string {
  const places = source.split(mutant.find).length - 1;
  if (places !== 1) {
    const what = `its text stands ${places} times in ${mutant.file}, and must stand there once`;
    throw new Error(`mutant ${mutant.name} does not apply: ${what}: ${mutant.find}`);
  }
  // A function, because "$" has a meaning in replacement strings.
  return source.replace(mutant.find, () => mutant.replace);
}
