// Notes in the log what each voter was last configured with, so that any leader can tell a changed
// configuration from one that a command has overruled. The notes are hidden settings of the cluster,
// which all builds keep:
//
//   configured:SLOT       a hash of the voter's name
//   configured:SLOT:KEY   its value for that key (configured-values.ts)
//   held:KEY              the value that the cluster had before a hold raised it
//
// A setting can be cleared but never removed. So a new voter takes the slot of one that has left, and
// the notes do not grow with the members that a cluster has ever had.

import { crc32c } from "../../base/encoding/crc32c.ts";
import { encodeUtf8 } from "../../base/encoding/utf8.ts";
import type { NodeId } from "../../base/ids.ts";
import type { SettingChanges } from "../../entries/cluster-settings.ts";
import type { ConfiguredValues } from "./configured-values.ts";

export type NoteChanges = Record<string, number | null>;

interface Slot {
  owner: number | null;
  readonly values: Record<string, number>;
}

export interface ConfigurationNotes {
  readonly slots: readonly Slot[];
  /** By key: the value before the hold. */
  readonly held: ConfiguredValues;
}

const NOTE = /^configured:(\d{1,3})(?::(.+))?$/;
const HELD = "held:";

export function parseNotes(changes: SettingChanges): ConfigurationNotes {
  const slots: Slot[] = [];
  const held: Record<string, number> = {};
  for (const [name, value] of Object.entries(changes)) {
    if (value === null) continue;
    if (name.startsWith(HELD)) held[name.slice(HELD.length)] = value;
    const [, number, key] = NOTE.exec(name) ?? [];
    if (number === undefined) continue;
    while (slots.length <= Number(number)) slots.push({ owner: null, values: {} });
    const slot = slots[Number(number)] as Slot;
    if (key === undefined) slot.owner = value;
    else slot.values[key] = value;
  }
  return { slots, held };
}

export function withoutNotes(changes: SettingChanges): SettingChanges {
  const others = Object.entries(changes).filter(
    ([name]) => !NOTE.test(name) && !name.startsWith(HELD),
  );
  return Object.fromEntries(others);
}

/** Returns the values that are noted for a voter, or null if it has no slot. */
export function findNoted({ slots }: ConfigurationNotes, name: NodeId): ConfiguredValues | null {
  const hash = hashName(name);
  return slots.find(({ owner }) => owner === hash)?.values ?? null;
}

/** Returns the changes that note a voter's values. There are none if the notes are current. */
export function noteValues(
  { slots }: ConfigurationNotes,
  name: NodeId,
  values: ConfiguredValues,
  voters: readonly NodeId[],
): NoteChanges {
  const changes: NoteChanges = {};
  const hash = hashName(name);
  let number = slots.findIndex(({ owner }) => owner === hash);
  if (number < 0) {
    if (Object.keys(values).length === 0) return changes;
    const taken = voters.map(hashName);
    number = slots.findIndex(({ owner }) => owner === null || !taken.includes(owner));
    if (number < 0) number = slots.length;
    changes[`configured:${number}`] = hash;
  }
  const noted = slots[number]?.values ?? {};
  for (const key of Object.keys({ ...noted, ...values }))
    if (noted[key] !== values[key]) changes[`configured:${number}:${key}`] = values[key] ?? null;
  return changes;
}

/** Returns the change that notes a hold with the value before it, or with null its end. */
export function noteHold(key: string, before: number | null): NoteChanges {
  return { [HELD + key]: before };
}

function hashName(name: NodeId): number {
  return crc32c(encodeUtf8(name));
}
