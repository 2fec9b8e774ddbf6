// The traits by which rows of the table exclude each other.

import { FOUNDING_AGAIN, type PlannedFault, type PlannedOperation } from "./plan.ts";

type Kind = (PlannedFault | PlannedOperation)["kind"];

/** A row has a trait if it has a request or a fault of one of these kinds, or claims it. */
const KINDS = {
  topics: ["create-topic"],
  groups: ["group-member"],
  trims: ["trim"],
  backups: ["backup"],
  "member changes": [
    "add-member",
    "remove-member",
    "demote-member",
    "replace-member",
    "set-members",
  ],
  "age limit": ["shorten-retention"],
  "wrong clocks": ["wall-step", "frozen-wall"],
  "disk errors": ["disk-error", "disk-hang", "disk-stall", "interrupt"],
  "filled disk": ["disk-filled"],
  "damaged disk": [
    "bit-rot",
    "lose-file",
    "lost-write",
    "wipe",
    "older-image",
    "rollback",
    "forge",
  ],
  "lost log": ["wipe", "older-image", "rollback", "restart", "lose-file"],
  "new address": ["new-address"],
  "second bootstrap": [...FOUNDING_AGAIN],
  restore: ["restore"],
  "cluster copy": ["cluster-copy"],
  "topic age limit": [],
  "trimmed topics": [],
  "several logs": [],
  "client library": [],
  "permanent failure": [],
  "final changes": [],
  "random faults": [],
  offloading: [],
  upgrade: [],
  "old data": [],
  "early end": [],
  "own bootstrap": [],
  "own schedule": [],
  unfocused: [],
  repeats: [],
  undoes: [],
  scene: [],
  ending: [],
} satisfies Record<string, Kind[]>;
export type Trait = keyof typeof KINDS;

/** These faults strike the links between nodes. Clients do not notice them. */
export const BETWEEN_NODES: ReadonlySet<string> = new Set<Kind>([
  "partition",
  "one-way",
  "pairs-cut",
  "storm",
  "corruption",
  "rule",
]);

type Pairs = readonly (readonly [Trait, Trait])[];

/** Cairn does not support these pairs, so no plan has them. */
const CONFLICTS: Pairs = [
  ["own bootstrap", "own bootstrap"],
  // A node that has lost its log is only recognized at the address that the members know.
  ["new address", "lost log"],
  // These clients refuse to go on with another cluster.
  ["restore", "groups"],
  ["restore", "client library"],
  // The copy then owns the objects that the restored cluster borrows, and may delete them.
  ["restore", "cluster copy"],
  // A change waits for its members.
  ["final changes", "filled disk"],
  ["final changes", "permanent failure"],
];

/** One would often spoil what the other aims at, so only unfocused plans have these pairs. */
const AVOIDED: Pairs = [
  ["own schedule", "own schedule"],
  ["second bootstrap", "groups"],
  ["second bootstrap", "client library"],
  ["ending", "ending"],
  ["ending", "second bootstrap"],
  ["ending", "filled disk"],
  ["final changes", "second bootstrap"],
];

export function traitsOf(kind: Kind): Trait[] {
  return (Object.keys(KINDS) as Trait[]).filter((trait) => (KINDS[trait] as Kind[]).includes(kind));
}

export function conflictsOf(trait: Trait, isFocused: boolean): Trait[] {
  const pairs = isFocused ? [...CONFLICTS, ...AVOIDED] : CONFLICTS;
  return pairs.flatMap(([one, other]) => (one === trait ? other : other === trait ? one : []));
}
