// The consumer groups of the log: the last generation of each, and its committed offsets. The table
// depends only on the log, including its uncommitted entries, and each change can be undone. It
// decides which commits are valid, so no leader can accept one of a member that lost its partition.
// Groups without members expire by log time, which is equal on all nodes.

import { assert } from "../base/assert.ts";
import { type FrozenBytes, freeze } from "../base/encoding/bytes.ts";
import { decodeUtf8, encodeUtf8 } from "../base/encoding/utf8.ts";
import { FieldReader, FieldWriter } from "../base/encoding/varint.ts";
import type { Fault } from "../base/faults.ts";
import {
  type Generation,
  type GroupChange,
  type GroupCommit,
  type GroupFault,
  type GroupOffset,
  putGeneration,
  readGeneration,
} from "../base/groups.ts";
import type { LogIndex, Offset, PartitionId, WallMs } from "../base/ids.ts";

/** A group without members is removed with its offsets when it was idle for this long. */
export const GROUP_IDLE_MS = 7 * 24 * 3_600_000;
/** All members of the cluster must have the same limits. */
export const GROUPS_MAX = 10_000;
/** The most committed offsets of all groups together. */
export const GROUP_OFFSETS_MAX = 1_000_000;

/** Other limits than these two, so that short logs can reach them. */
export interface GroupLimits {
  readonly groupsMax?: number;
  readonly offsetsMax?: number;
}

/** A group. It is immutable, so that an undo can keep the previous version. */
export interface Group {
  readonly name: string;
  readonly generation: Generation;
  /**
   * The log time of the last generation or commit, or an earlier one to which log time was set back
   * later.
   */
  readonly timestamp: WallMs;
  /** The index of the last change's entry. */
  readonly index: LogIndex;
}

export interface GroupWithOffsets extends Group {
  /** Sorted by partition. */
  readonly offsets: readonly GroupOffset[];
}

interface Stored {
  group: Group;
  readonly offsets: Map<PartitionId, GroupOffset>;
}

/** What is needed to undo a change. */
export interface GroupUndo {
  /** The groups as they were, and the offsets that changed; null: there was none. */
  readonly changed: readonly {
    readonly name: string;
    readonly before: Group | null;
    readonly offsets: readonly (readonly [PartitionId, GroupOffset | null])[];
  }[];
  /** Groups that were deleted or have expired. */
  readonly removed: readonly Stored[];
}

const NO_GENERATION: Generation = { number: 0, protocol: null, members: [] };

/** A group as it is stored. Valid until the table changes. */
export interface GroupView {
  readonly group: Group;
  readonly offsets: ReadonlyMap<PartitionId, { readonly offset: number }>;
}

export class GroupTable {
  readonly #groupsMax: number;
  readonly #offsetsMax: number;
  readonly #byName = new Map<string, Stored>();
  #offsetCount = 0;

  constructor(groupsMax: number = GROUPS_MAX, offsetsMax: number = GROUP_OFFSETS_MAX) {
    this.#groupsMax = groupsMax;
    this.#offsetsMax = offsetsMax;
  }

  get size(): number {
    return this.#byName.size;
  }

  /** The last generation of a group, also of an expired one; 0 if it had none. */
  generationOf(name: string): number {
    return this.#byName.get(name)?.group.generation.number ?? 0;
  }

  /** Groups with members: what a new leader continues with. */
  inUse(): Group[] {
    const groups = [...this.#byName.values()].map(({ group }) => group);
    return groups.filter(({ generation }) => generation.members.length > 0);
  }

  /** The group; null if it does not exist or has expired. `now` is log time. */
  get(name: string, now: WallMs): GroupWithOffsets | null {
    const stored = this.#live(name, now);
    return stored === null ? null : withOffsets(stored);
  }

  /**
   * The group before the latest changes: those of `undos`, the newest first. PERF: copies no other
   * group, because reads of committed offsets need this.
   */
  getBefore(undos: Iterable<GroupUndo>, name: string, now: WallMs): GroupWithOffsets | null {
    const scratch = new GroupTable();
    const stored = this.#byName.get(name);
    if (stored !== undefined) scratch.#insert(stored);
    for (const { changed, removed } of undos) {
      scratch.undo({
        changed: changed.filter((each) => each.name === name),
        removed: removed.filter(({ group }) => group.name === name),
      });
    }
    return scratch.get(name, now);
  }

  /** Returns why a change is refused, or null. `now` is log time. */
  check(change: GroupChange, now: WallMs): Fault | null {
    const stored = this.#live(change.group, now);
    return this.#faultOf(change, stored) ?? this.#faultOfRoom(change, stored, now);
  }

  #faultOf(change: GroupChange, stored: Stored | null): GroupFault | null {
    const generation = stored?.group.generation ?? NO_GENERATION;
    if (change.kind === "commit") return faultOfCommit(change, generation);
    if (change.kind === "generation") {
      const { number, protocol } = change.generation;
      if (number > generation.number) return null;
      // A static member that restarts gets a new id in the same generation.
      if (number === generation.number && protocol !== null) return null;
      return { code: "old-generation", generation: number, current: generation.number };
    }
    if (stored === null) return { code: "group-not-found", group: change.group };
    return generation.members.length > 0 ? { code: "group-in-use", group: change.group } : null;
  }

  #faultOfRoom(change: GroupChange, stored: Stored | null, now: WallMs): Fault | null {
    if (change.kind === "delete") return null;
    if (stored === null && this.#byName.size >= this.#groupsMax && this.#expired(now).length === 0)
      return { code: "overloaded", what: "consumer groups", retryAfterMs: 1000 };
    const committed = change.kind === "commit" ? change.offsets : [];
    const room = this.#offsetsMax - this.#offsetCount;
    // PERF: offsets that replace others need no room, but they are only counted if room is scarce.
    if (committed.length <= room) return null;
    const added = committed.filter(({ partition }) => stored?.offsets.has(partition) !== true);
    if (added.length <= room) return null;
    return { code: "overloaded", what: "offsets of consumer groups", retryAfterMs: 1000 };
  }

  /** Applies an entry of the log. The leader's `check` accepted it before it was proposed. */
  accept(change: GroupChange, index: LogIndex, timestamp: WallMs): GroupUndo {
    const name = change.group;
    if (change.kind === "delete") return { changed: [], removed: this.#remove([name]) };
    const live = this.#live(name, timestamp);
    const removed = live === null ? this.#remove(this.#expired(timestamp)) : [];
    const before = live?.group ?? null;
    const generation =
      change.kind === "generation" ? change.generation : (before?.generation ?? NO_GENERATION);
    const group: Group = { name, generation, timestamp, index };
    const stored = live ?? { group, offsets: new Map() };
    stored.group = group;
    this.#byName.set(name, stored);
    const offsets = change.kind === "commit" ? this.#setOffsets(stored, change.offsets) : [];
    return { changed: [{ name, before, offsets }], removed };
  }

  /** Removes the offsets of these partitions, whose topic was deleted, in all groups. */
  forget(partitions: readonly PartitionId[]): GroupUndo {
    const changed: GroupUndo["changed"][number][] = [];
    for (const { group, offsets } of this.#byName.values()) {
      const known = partitions.filter((partition) => offsets.has(partition));
      if (known.length === 0) continue;
      const before = known.map((id) => [id, offsets.get(id) ?? null] as const);
      for (const partition of known) offsets.delete(partition);
      this.#offsetCount -= known.length;
      changed.push({ name: group.name, before: group, offsets: before });
    }
    return { changed, removed: [] };
  }

  /** Undoes the latest change that was not undone yet. */
  undo({ changed, removed }: GroupUndo): void {
    for (const { name, before, offsets } of changed) {
      const stored = this.#byName.get(name);
      assert(stored !== undefined, "a group that was changed exists", name);
      if (before === null) {
        this.#remove([name]);
        continue;
      }
      stored.group = before;
      for (const [partition, offset] of offsets) {
        if (stored.offsets.delete(partition)) this.#offsetCount--;
        if (offset === null) continue;
        stored.offsets.set(partition, offset);
        this.#offsetCount++;
      }
    }
    for (const stored of removed) this.#insert(stored);
  }

  /**
   * Log time is set back to `time`. Groups with later timestamps get this one. Returns them as they
   * were, for `replace`.
   */
  setBack(time: WallMs): readonly Group[] {
    const ahead = [...this.#byName.values()]
      .map(({ group }) => group)
      .filter(({ timestamp }) => timestamp > time);
    this.replace(ahead.map((group) => ({ ...group, timestamp: time })));
    return ahead;
  }

  replace(groups: readonly Group[]): void {
    for (const group of groups) {
      const stored = this.#byName.get(group.name);
      if (stored !== undefined) stored.group = group;
    }
  }

  /** An independent copy of the table. */
  copy(): GroupTable {
    const copied = new GroupTable(this.#groupsMax, this.#offsetsMax);
    for (const stored of this.#byName.values()) copied.#insert(stored);
    return copied;
  }

  /** All groups by name, including expired ones. */
  sorted(): GroupWithOffsets[] {
    const groups = [...this.#byName.values()].map(withOffsets);
    return groups.sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** The groups that have not expired. PERF: copies no offsets. */
  live(now: WallMs): readonly GroupView[] {
    return [...this.#byName.values()].filter(({ group }) => !isExpired(group, now));
  }

  /** Restores the groups of a checkpoint. */
  restore(groups: readonly GroupWithOffsets[]): void {
    this.#byName.clear();
    this.#offsetCount = 0;
    for (const { offsets, ...group } of groups) {
      this.#insert({ group, offsets: new Map(offsets.map((each) => [each.partition, each])) });
    }
  }

  #live(name: string, now: WallMs): Stored | null {
    const stored = this.#byName.get(name);
    return stored === undefined || isExpired(stored.group, now) ? null : stored;
  }

  #expired(now: WallMs): string[] {
    const groups = [...this.#byName.values()].map(({ group }) => group);
    return groups.filter((group) => isExpired(group, now)).map(({ name }) => name);
  }

  #remove(names: readonly string[]): Stored[] {
    return names.map((name) => {
      const stored = this.#byName.get(name);
      assert(stored !== undefined, "a group that is removed exists", name);
      this.#byName.delete(name);
      this.#offsetCount -= stored.offsets.size;
      return stored;
    });
  }

  /** Copies the offsets: an undo may be applied to several copies of the table. */
  #insert({ group, offsets }: Stored): void {
    this.#byName.set(group.name, { group, offsets: new Map(offsets) });
    this.#offsetCount += offsets.size;
  }

  /** Returns the offsets that they replace. */
  #setOffsets(
    { offsets }: Stored,
    committed: readonly GroupOffset[],
  ): (readonly [PartitionId, GroupOffset | null])[] {
    const replaced = new Map<PartitionId, GroupOffset | null>();
    for (const each of committed) {
      const before = offsets.get(each.partition) ?? null;
      if (!replaced.has(each.partition)) replaced.set(each.partition, before);
      if (before === null) this.#offsetCount++;
      offsets.set(each.partition, each);
    }
    return [...replaced];
  }
}

function faultOfCommit({ group, by, offsets }: GroupCommit, last: Generation): GroupFault | null {
  if (by === null) return last.members.length === 0 ? null : { code: "group-in-use", group };
  const member = last.members.find(({ id }) => id === by.member);
  if (member === undefined) return { code: "unknown-member", member: by.member };
  if (by.generation !== last.number)
    return { code: "old-generation", generation: by.generation, current: last.number };
  if (last.protocol !== null) return null;
  const owned = new Set(member.partitions);
  const foreign = offsets.find(({ partition }) => !owned.has(partition));
  return foreign === undefined
    ? null
    : { code: "partition-not-owned", partition: foreign.partition };
}

function withOffsets({ group, offsets }: Stored): GroupWithOffsets {
  return { offsets: [...offsets.values()].sort((a, b) => a.partition - b.partition), ...group };
}

/** A group with members never expires. `now` is log time. */
function isExpired({ generation, timestamp }: Group, now: WallMs): boolean {
  return generation.members.length === 0 && timestamp + GROUP_IDLE_MS <= now;
}

/** The part of a checkpoint with all groups, sorted by name. */
export function encodeGroups(groups: readonly GroupWithOffsets[]): FrozenBytes {
  const writer = new FieldWriter();
  writer.varint(groups.length);
  for (const { name, generation, timestamp, index, offsets } of groups) {
    writer.view(encodeUtf8(name));
    putGeneration(writer, generation);
    writer.varint(timestamp);
    writer.varint(index);
    writer.varint(offsets.length);
    for (const { partition, offset, metadata } of offsets) {
      writer.varint(partition);
      writer.varint(offset);
      writer.view(encodeUtf8(metadata));
    }
  }
  return freeze(writer.written());
}

/** Null if the bytes are invalid. */
export function decodeGroups(bytes: Uint8Array): GroupWithOffsets[] | null {
  const reader = new FieldReader(bytes);
  const groups: GroupWithOffsets[] = [];
  for (let left = reader.varint(); left > 0 && reader.ok; left--) {
    const name = decodeUtf8(reader.view());
    const generation = readGeneration(reader);
    const timestamp = reader.varint() as WallMs;
    const index = reader.varint() as LogIndex;
    const offsets = readOffsets(reader);
    if (name === null || generation === null || offsets === null) return null;
    groups.push({ name, generation, timestamp, index, offsets });
  }
  return reader.ok && reader.at === reader.end ? groups : null;
}

function readOffsets(reader: FieldReader): GroupOffset[] | null {
  const offsets: GroupOffset[] = [];
  for (let left = reader.varint(); left > 0 && reader.ok; left--) {
    const partition = reader.varint() as PartitionId;
    const offset = reader.varint() as Offset;
    const metadata = decodeUtf8(reader.view());
    if (metadata === null) return null;
    offsets.push({ partition, offset, metadata });
  }
  return offsets;
}
