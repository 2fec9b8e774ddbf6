// The traits by which rows of the table exclude each other.

import { FOUNDING_AGAIN, type PlannedMishap, type PlannedOperation } from "./plan.ts";

type Kind = (PlannedMishap | PlannedOperation)["kind"];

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
  "topic age limit": [],
  "trimmed topics": [],
  "several logs": [],
  "client library": [],
  "permanent failure": [],
  "final changes": [],
  "random faults": [],
  offloading: [],
  upgrade: [],
  "early end": [],
  scene: [],
  ending: [],
} satisfies Record<string, Kind[]>;
export type Trait = keyof typeof KINDS;

/** Two rows of a plan never have these pairs of traits. */
const CONFLICTS: readonly (readonly [Trait, Trait])[] = [
  ["ending", "ending"],
  // A node that has lost its log is only recognized at the address that the members know.
  ["new address", "lost log"],
  // These clients begin again in a second cluster, which the checks of their work do not know.
  ["second bootstrap", "groups"],
  ["second bootstrap", "client library"],
  // Endings and final changes need one cluster whose members all work.
  ["ending", "second bootstrap"],
  ["ending", "filled disk"],
  ["final changes", "second bootstrap"],
  ["final changes", "filled disk"],
  ["final changes", "permanent failure"],
];

export function traitsOf(kind: Kind): Trait[] {
  return (Object.keys(KINDS) as Trait[]).filter((trait) => (KINDS[trait] as Kind[]).includes(kind));
}

export function conflictsOf(trait: Trait): Trait[] {
  return CONFLICTS.flatMap(([one, other]) => (one === trait ? other : other === trait ? one : []));
}
