// A unit is the least that can run alone and kill a mutant: a test, or a part of a seed.

import type { FuzzerName } from "../../../../sim/plan/plan.ts";
import type { FaultProfile } from "../../../../sim/plan/profiles.ts";

/** The cluster of a seed and each of its fuzzers are independent. */
export type Unit =
  | { readonly part: "cluster" | FuzzerName; readonly profile: FaultProfile; readonly seed: string }
  | { readonly part: "test"; readonly file: string; readonly title: string };

export function nameUnit(unit: Unit): string {
  if (unit.part === "test") return `${unit.file} > ${unit.title}`;
  return `${unit.profile}/${unit.seed}/${unit.part}`;
}
