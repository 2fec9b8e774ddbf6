// The kinds of faults that the author of a property test can ask for, and the rows that draw them.

import { BadPlan, type PlannedFault } from "./plan.ts";
import type { FAULTS } from "./rows/faults.ts";

/** Each key is the `kind` that the fault has in a plan. */
export const ROWS_BY_KIND = {
  crash: ["crash", "crash-at-disk-operation", "crash-loop", "blackout"],
  pause: ["pause"],
  partition: ["partition", "partition", "flapping"],
  "one-way": ["one-way"],
  "pairs-cut": ["pairs-cut"],
  storm: ["storm"],
  corruption: ["corrupt-frames"],
  "wall-step": ["clock-step"],
  "slow-disk": ["slow-disk"],
  "disk-error": ["disk-error"],
  "bit-rot": ["bit-rot"],
} as const satisfies { [Kind in PlannedFault["kind"]]?: (keyof typeof FAULTS)[] };

export type FaultKind = keyof typeof ROWS_BY_KIND;

export interface PlanChoices {
  /** Every plan has faults of each of these kinds, and no others. Its clients only append and read. */
  readonly kinds: readonly FaultKind[];
  /** 3 to 7. Default 3. */
  readonly nodes?: number;
}

/** Throws BadPlan. With a misspelt kind, a test would pass without the faults that it asks for. */
export function validateKinds(kinds: unknown, known: readonly string[]): void {
  if (Array.isArray(kinds) && kinds.every((kind) => known.includes(kind))) return;
  throw new BadPlan(`kinds: expected a list of ${known.join(", ")}; got ${JSON.stringify(kinds)}`);
}

/** Throws BadPlan. */
export function validateChoices({ kinds, nodes = 3, ...others }: PlanChoices): void {
  const [other] = Object.keys(others);
  if (other !== undefined) throw new BadPlan(`${other}: the options are kinds and nodes`);
  validateKinds(kinds, Object.keys(ROWS_BY_KIND));
  if (!Number.isInteger(nodes) || nodes < 3 || nodes > 7)
    throw new BadPlan(`nodes: expected 3 to 7, got ${nodes}`);
}
