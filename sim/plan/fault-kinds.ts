// The kinds of faults that the author of a property test can ask for, and the rows that draw them.

import { BadPlan, type PlannedFault } from "./plan.ts";
import type { FAULTS } from "./rows/faults.ts";
import { BETWEEN_NODES } from "./traits.ts";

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
  /** 1, or 3 to 7. Default 3. One node takes no faults of the network, and no `bit-rot`. */
  readonly nodes?: number;
}

/** Throws BadPlan. With a misspelt kind, a test would pass without the faults that it asks for. */
export function validateKinds(kinds: unknown, known: readonly string[]): void {
  if (Array.isArray(kinds) && kinds.every((kind) => known.includes(kind))) return;
  throw new BadPlan(`kinds: expected a list of ${known.join(", ")}; got ${JSON.stringify(kinds)}`);
}

/** Throws BadPlan if one node is asked for faults that need a peer, because they would never strike. */
export function validatePeers(nodes: number | undefined, needingPeers: readonly string[]): void {
  if (nodes === 1 && needingPeers.length > 0)
    throw new BadPlan(`kinds: one node cannot have ${needingPeers.join(" or ")}; use 3 nodes`);
}

/** Throws BadPlan. */
export function validateChoices({ kinds, nodes = 3, ...others }: PlanChoices): void {
  const [other] = Object.keys(others);
  if (other !== undefined) throw new BadPlan(`${other}: the options are kinds and nodes`);
  validateKinds(kinds, Object.keys(ROWS_BY_KIND));
  if (!Number.isInteger(nodes) || nodes < 1 || nodes === 2 || nodes > 7)
    throw new BadPlan(`nodes: expected 1, or 3 to 7; got ${nodes}`);
  // Only a peer can repair most rotten bits.
  validatePeers(
    nodes,
    kinds.filter((kind) => BETWEEN_NODES.has(kind) || kind === "bit-rot"),
  );
}
