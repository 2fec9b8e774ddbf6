// The plans on which mutants are tried.

import { readFileSync } from "node:fs";
import { decodePlan, type Plan } from "../../sim/plan/plan.ts";
import type { Profile } from "../../sim/plan/profiles.ts";
import { drawSeed } from "../../sim/plan/swarm.ts";

/** `seed` may be the path of a plan file. With `#2` after it, the plan gets its second seed. */
export function planFor(seed: string, profile: Profile): Plan {
  const [file = "", nth] = seed.split("#");
  if (!file.endsWith(".json")) return drawSeed(seed, profile);
  const plan = decodePlan(readFileSync(file, "utf8"));
  return nth === undefined ? plan : { ...plan, seed: `${plan.seed}-${nth}` };
}
