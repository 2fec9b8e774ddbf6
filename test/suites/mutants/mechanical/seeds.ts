// Splits seeds into their units.

import { fuzzersOf } from "../../../../sim/plan/plan.ts";
import type { FaultProfile } from "../../../../sim/plan/profiles.ts";
import { drawSeed } from "../../../../sim/plan/swarm.ts";
import type { Unit } from "./units.ts";

export function listSeedUnits(profile: FaultProfile, first: number, count: number): Unit[] {
  return Array.from({ length: count }, (_, nth) => String(first + nth)).flatMap((seed) => {
    const parts = ["cluster", ...fuzzersOf(drawSeed(seed, profile))] as const;
    return parts.map((part) => ({ profile, seed, part }));
  });
}
