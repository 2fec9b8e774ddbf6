// The plans on which mutants are tried.

import { readFileSync } from "node:fs";
import { type MirrorScene, SCENE_NAMES } from "../../../sim/mirror/mirror-plan.ts";
import { decodePlan, FUZZER_NAMES, type Plan, planOf } from "../../../sim/plan/plan.ts";
import type { FaultProfile } from "../../../sim/plan/profiles.ts";
import { drawSeed } from "../../../sim/plan/swarm.ts";

const NO_WORK = { format: 1, nodes: 1, healAtMs: 600, operations: [], mishaps: [] };

/**
 * `seed` may be the path of a plan file, or the row of a fuzzer, which then runs alone. With `#2` after
 * either, the plan gets its second seed.
 */
export function planFor(seed: string, profile: FaultProfile): Plan {
  const [file = "", nth] = seed.split("#");
  const fuzzer = FUZZER_NAMES.find((name) => file === `fuzz-${name}`);
  if (fuzzer !== undefined) return planOf({ ...NO_WORK, seed: nth ?? "1", fuzzers: [fuzzer] });
  if (!file.endsWith(".json")) return drawSeed(seed, profile);
  const plan = decodePlan(readFileSync(file, "utf8"));
  return nth === undefined ? plan : { ...plan, seed: `${plan.seed}-${nth}` };
}

/** For a seed such as `mirror-trim-race#2`: the seed of the mirror's plan, and its only scene. */
export function findMirrorSeed(seed: string): [string, MirrorScene] | null {
  const [name, nth = "1"] = seed.split("#");
  const scene = SCENE_NAMES.find((each) => name === `mirror-${each}`);
  return scene === undefined ? null : [nth, scene];
}

/** For a seed such as `library#2` or `library-raft#2`: the name of the simulation, and its seed. */
export function findLibrarySeed(seed: string): [name: string, seed: string] | null {
  const [name = "", nth = "1"] = seed.split("#");
  return /^library(-[a-z]+)?$/.test(name) ? [name, nth] : null;
}
