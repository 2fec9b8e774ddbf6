// The consumer groups of the log: the last generation of each, and its committed offsets. The table
// decides which commits are valid, so no leader can accept one of a member that lost its partition.
// From feature level 3 on, a group expires when an entry names it (idle-rows.ts). Below it, every
// member takes a group without members for gone after a week of log time.

import { concat, type FrozenBytes, freeze } from "../base/encoding/bytes.ts";
import { decodeUtf8 } from "../base/encoding/utf8.ts";
import { FieldReader, FieldWriter } from "../base/encoding/varint.ts";
import { type Fault, type GroupFault, limitReached } from "../base/faults.ts";
import type { LogIndex, Offset, PartitionId, WallMs } from "../base/ids.ts";
import { type ClusterSettings, withStandards } from "../entries/cluster-settings.ts";
import {
  type Generation,
  type GroupChange,
  type GroupCommit,
  type GroupOffset,
  putGeneration,
  putOffsets,
  readGeneration,
  readOffsets,
} from "../entries/groups.ts";
import { assertFits } from "./contradiction.ts";
import { type History, LATEST, Versioned, VersionedMap } from "./history.ts";
import { ROW_BYTES, weighGeneration, weighOffset, weighText } from "./row-bytes.ts";
import type { Steps } from "./steps.ts";
import { UseOrder } from "./use-order.ts";

/** OLD DATA 0.1c: below level 3, a group without members expires when it was idle for this long. */
export const GROUP_IDLE_MS = 7 * 24 * 3_600_000;

/** What the table needs to know of the rest of the state. */
export interface GroupRules {
  settings(): ClusterSettings;
  hasExpiryEntries(index: LogIndex): boolean;
}

const FIRST_RULES: GroupRules = {
  settings: () => withStandards({}),
  hasExpiryEntries: () => false,
};

/** Limits in place of the cluster's settings, so that short logs can reach them at any level. */
export interface GroupLimits {
  readonly groupsMax?: number;
  readonly offsetsMax?: number;
}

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

/** Each change of a group or its offsets makes a new one. */
interface Stored {
  readonly group: Group;
  readonly offsets: VersionedMap<PartitionId, GroupOffset>;
  /** `offsets` is shared with later versions, and changes with them. */
  readonly hasOffsets: boolean;
  /** The memory of the group without its offsets. */
  readonly bytes: number;
  /** PERF: a checkpoint copies and encodes only the groups that have changed. */
  copy?: GroupWithOffsets;
}

/** The number and the memory of some offsets. */
interface OffsetSums {
  readonly size: number;
  readonly bytes: number;
}

const NO_OFFSETS: OffsetSums = { size: 0, bytes: 0 };
const NO_GENERATION: Generation = { number: 0, protocol: null, members: [] };

/** A committed group. Valid until the next commit. */
export class GroupView {
  readonly group: Group;
  readonly #offsets: Stored["offsets"];

  constructor({ group, offsets }: Stored) {
    this.group = group;
    this.#offsets = offsets;
  }

  get offsetCount(): number {
    return this.#offsets.committedSize;
  }

  /** Unsorted. */
  get offsets(): readonly GroupOffset[] {
    return this.#offsets.committedValues;
  }

  /** The offsets that the group has in these partitions. */
  findOffsets(partitions: Iterable<PartitionId>): GroupOffset[] {
    return [...partitions].flatMap((id) => this.#offsets.committed(id) ?? []);
  }

  offsetOf(partition: PartitionId): Offset | null {
    return this.#offsets.committed(partition)?.offset ?? null;
  }
}

export class GroupTable {
  /** The groups without members: those that have no offsets either, and the others. */
  readonly bare: UseOrder<Stored> = new UseOrder(({ group }) => group.index);
  readonly dormant: UseOrder<Stored> = new UseOrder(({ group }) => group.index);
  readonly #history: History;
  readonly #limits: GroupLimits;
  readonly #rules: GroupRules;
  readonly #byName: VersionedMap<string, Stored>;
  readonly #allOffsets: Versioned<OffsetSums>;

  /** `groups` are those of a checkpoint. */
  constructor(
    history: History,
    limits: GroupLimits = {},
    groups: readonly GroupWithOffsets[] = [],
    rules: GroupRules = FIRST_RULES,
  ) {
    this.#history = history;
    this.#limits = limits;
    this.#rules = rules;
    const orderOf = ({ group, hasOffsets }: Stored) => {
      if (group.generation.members.length > 0) return null;
      return hasOffsets ? this.dormant : this.bare;
    };
    this.#byName = new VersionedMap(history, orderOf, ({ bytes }) => bytes);
    this.#allOffsets = new Versioned(history, NO_OFFSETS);
    for (const { offsets, ...group } of groups) this.#set(group, offsets);
    this.bare.sort();
    this.dormant.sort();
  }

  get groupsMax(): number {
    return this.#limits.groupsMax ?? this.#rules.settings()["groups-max"];
  }

  get offsetsMax(): number {
    return this.#limits.offsetsMax ?? this.#rules.settings()["group-offsets-max"];
  }

  get size(): number {
    return this.#byName.size;
  }

  get offsetCount(): number {
    return this.#allOffsets.latest.size;
  }

  /** The memory of the groups without their offsets. */
  get bytes(): number {
    return this.#byName.bytes;
  }

  get offsetBytes(): number {
    return this.#allOffsets.latest.bytes;
  }

  /** The memory that a commit would add; negative if it shortens metadata. */
  weighCommit(name: string, offsets: readonly GroupOffset[]): number {
    const known = this.#byName.get(name)?.offsets;
    let bytes = known === undefined ? ROW_BYTES.group : 0;
    for (const offset of offsets) {
      const before = known?.get(offset.partition);
      bytes += weighOffset(offset) - (before === undefined ? 0 : weighOffset(before));
    }
    return bytes;
  }

  /** Whether the group has this member, counting uncommitted entries. */
  hasMember(name: string, member: string): boolean {
    return (
      this.#byName.get(name)?.group.generation.members.some(({ id }) => id === member) === true
    );
  }

  /** With everything in the log. */
  hasMembers(name: string): boolean {
    return (this.#byName.get(name)?.group.generation.members.length ?? 0) > 0;
  }

  hasUncommittedChange(name: string): boolean {
    return this.#byName.get(name) !== this.#byName.committed(name);
  }

  /** The last generation of a group, committed or not, also of an expired one; 0 if it had none. */
  generationOf(name: string): number {
    return this.#byName.get(name)?.group.generation.number ?? 0;
  }

  /** Committed groups with members: what a new leader continues with. */
  inUse(): Group[] {
    const groups = this.#byName.committedValues.map(({ group }) => group);
    return groups.filter(({ generation }) => generation.members.length > 0);
  }

  /** The committed group; null if it does not exist or has expired. `now` is log time. */
  get(name: string, now: WallMs): GroupWithOffsets | null {
    const { committed } = this.#history;
    const stored = this.#live(name, now, committed);
    return stored === null ? null : withOffsets(stored, committed);
  }

  /** The committed groups that have not expired, by name. */
  all(now: WallMs): GroupWithOffsets[] {
    const { committed } = this.#history;
    return this.sorted(committed).filter((group) => !this.#isExpired(group, now, committed));
  }

  /** The live groups, unsorted. PERF: copies no offsets. */
  live(now: WallMs): readonly GroupView[] {
    const { committed } = this.#history;
    const live = this.#byName.committedValues.filter(
      ({ group }) => !this.#isExpired(group, now, committed),
    );
    return live.map((stored) => new GroupView(stored));
  }

  view(name: string, now: WallMs): GroupView | null {
    const stored = this.#live(name, now, this.#history.committed);
    return stored === null ? null : new GroupView(stored);
  }

  /** Of the committed groups, including expired ones; sorted. */
  names(): string[] {
    return this.#byName.committedValues.map(({ group }) => group.name).sort();
  }

  /** All groups after the entry at `index` by name, including expired ones. */
  sorted(index: LogIndex = LATEST): GroupWithOffsets[] {
    const groups = this.#byName.values(index).map((stored) => withOffsets(stored, index));
    return groups.sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** The groups for a checkpoint, once those that have changed are encoded. */
  *checkpointed(index: LogIndex): Steps<GroupWithOffsets[]> {
    for (const stored of this.#byName.values(index)) {
      const group = withOffsets(stored, index);
      if (!encoded.has(group)) yield encodeGroup(group).length;
    }
    return this.sorted(index);
  }

  /** Returns why a change is refused, or null. `now` is log time. */
  check(change: GroupChange, now: WallMs): Fault | null {
    const stored = this.#live(change.group, now);
    return this.#validate(change, stored) ?? this.#validateRoom(change, stored, now);
  }

  /** Refuses a commit that would move an offset back. */
  checkForward(change: GroupChange, now: WallMs): Fault | null {
    const stored = this.#live(change.group, now);
    for (const { partition, offset: expected } of change.kind === "commit" ? change.offsets : []) {
      const offset = stored?.offsets.get(partition)?.offset ?? expected;
      if (offset > expected) return { code: "cursor-mismatch", expected, offset };
    }
    return null;
  }

  /** Why there is no room for a group of this name; null if there is, or if it exists. */
  checkRoom(name: string, now: WallMs): Fault | null {
    if (this.#byName.size < this.groupsMax || this.#byName.get(name) !== undefined) return null;
    if (this.#expired(now).length > 0) return null;
    return limitReached("groups");
  }

  /** Checks that a commit stays within the limits on groups and offsets. It ignores membership. */
  checkRoomFor(commit: GroupCommit, now: WallMs): Fault | null {
    return this.#validateRoom(commit, this.#live(commit.group, now), now);
  }

  #validate(change: GroupChange, stored: Stored | null): GroupFault | null {
    const generation = stored?.group.generation ?? NO_GENERATION;
    if (change.kind === "commit") return validateCommit(change, generation);
    if (change.kind === "generation") {
      const { number, protocol } = change.generation;
      if (number > generation.number) return null;
      // A static member that restarts gets a new id in the same generation.
      if (number === generation.number && protocol !== null) return null;
      return { code: "old-generation", generation: number, current: generation.number };
    }
    if (stored === null) return { code: "group-not-found", group: change.group };
    if (change.kind === "delete-offsets") return null;
    return generation.members.length > 0 ? { code: "group-in-use", group: change.group } : null;
  }

  #validateRoom(change: GroupChange, stored: Stored | null, now: WallMs): Fault | null {
    const full = this.checkRoom(change.group, now);
    if (full !== null) return full;
    const committed = change.kind === "commit" ? change.offsets : [];
    // Pending offsets of transactions take their room later, and so can exceed the limit.
    const room = Math.max(0, this.offsetsMax - this.offsetCount);
    // PERF: offsets that replace others need no room, but they are only counted if room is scarce.
    if (committed.length <= room) return null;
    const added = committed.filter(({ partition }) => stored?.offsets.get(partition) === undefined);
    // A new group takes the place of those that have expired.
    const expired = stored === null ? this.#expired(now) : [];
    const kept = expired.reduce((sum, { offsets }) => sum - offsets.size, this.offsetCount);
    if (added.length <= Math.max(0, this.offsetsMax - kept)) return null;
    return limitReached("group-offsets");
  }

  /** Applies an entry of the log. The leader's `check` accepted it before it was proposed. */
  accept(change: GroupChange, index: LogIndex, timestamp: WallMs): void {
    const name = change.group;
    if (change.kind === "delete") {
      this.#remove(name);
      return;
    }
    if (change.kind === "delete-offsets") {
      const stored = this.#byName.get(name);
      if (stored !== undefined) this.#deleteOffsets(stored, new Set(change.partitions));
      return;
    }
    const before = this.#live(name, timestamp)?.group;
    if (before === undefined) this.removeExpired(timestamp);
    const generation =
      change.kind === "generation" ? change.generation : (before?.generation ?? NO_GENERATION);
    this.#set(
      { name, generation, timestamp, index },
      change.kind === "commit" ? change.offsets : [],
    );
  }

  /** Has no effect from level 3 on. */
  removeExpired(now: WallMs): void {
    for (const { group } of this.#expired(now)) this.#remove(group.name);
  }

  /** A recovered log may lack the entry that created the group. */
  expire(name: string): void {
    if (this.#byName.get(name) !== undefined) this.#remove(name);
  }

  /** Removes the offsets of these partitions, whose topic was deleted, in all groups. */
  forget(partitions: readonly PartitionId[]): void {
    const gone = new Set(partitions);
    for (const stored of this.#byName.values()) this.#deleteOffsets(stored, gone);
  }

  #deleteOffsets({ group, offsets, bytes }: Stored, partitions: ReadonlySet<PartitionId>): void {
    const known = offsets.keysAmong(partitions);
    if (known.length === 0) return;
    // PERF: most groups have one topic, and a new table is a single change.
    const isAll = known.length === offsets.size;
    const before = { size: offsets.size, bytes: offsets.bytes };
    if (!isAll) for (const id of known) offsets.delete(id);
    const left = isAll ? this.#newOffsets() : offsets;
    this.#count(before, left);
    this.#byName.set(group.name, { group, offsets: left, hasOffsets: !isAll, bytes });
  }

  /** Log time is set back to `timestamp`. Groups with later timestamps get this one. */
  setBack(timestamp: WallMs): void {
    this.#byName.update((stored) => {
      const { group, offsets, hasOffsets, bytes } = stored;
      return group.timestamp > timestamp
        ? { group: { ...group, timestamp }, offsets, hasOffsets, bytes }
        : stored;
    });
  }

  #live(name: string, now: WallMs, index: LogIndex = LATEST): Stored | null {
    const stored = this.#byName.get(name, index);
    return stored === undefined || this.#isExpired(stored.group, now, index) ? null : stored;
  }

  #expired(now: WallMs): Stored[] {
    if (this.#rules.hasExpiryEntries(LATEST)) return [];
    return this.#byName.values().filter(({ group }) => this.#isExpired(group, now, LATEST));
  }

  /** A group with members never expires. `now` is log time. */
  #isExpired({ generation, timestamp }: Group, now: WallMs, index: LogIndex): boolean {
    const isIdle = generation.members.length === 0 && timestamp + GROUP_IDLE_MS <= now;
    return isIdle && !this.#rules.hasExpiryEntries(index);
  }

  #set(group: Group, committed: readonly GroupOffset[]): void {
    const { name, generation } = group;
    const known = this.#byName.get(name);
    const offsets = known?.offsets ?? this.#newOffsets();
    const before = { size: offsets.size, bytes: offsets.bytes };
    for (const each of committed) offsets.set(each.partition, each);
    this.#count(before, offsets);
    // PERF: reuses the size within a generation, so that a commit does not go through all members.
    const bytes =
      known?.group.generation === generation
        ? known.bytes
        : ROW_BYTES.group + weighText(name) + weighGeneration(generation);
    this.#byName.set(name, { group, offsets, hasOffsets: offsets.size > 0, bytes });
  }

  #newOffsets(): Stored["offsets"] {
    return new VersionedMap(this.#history, undefined, weighOffset);
  }

  #remove(name: string): void {
    const stored = this.#byName.get(name);
    assertFits(stored !== undefined, "a group that is removed exists", name);
    this.#byName.delete(name);
    this.#count(stored.offsets, NO_OFFSETS);
  }

  /** The offsets of one group have changed. */
  #count(before: OffsetSums, after: OffsetSums): void {
    if (before.size === after.size && before.bytes === after.bytes) return;
    const { size, bytes } = this.#allOffsets.latest;
    this.#allOffsets.set({
      size: size + after.size - before.size,
      bytes: bytes + after.bytes - before.bytes,
    });
  }
}

function validateCommit({ group, by, offsets }: GroupCommit, last: Generation): GroupFault | null {
  if (by === null) return last.members.length === 0 ? null : { code: "group-in-use", group };
  const member = last.members.find(({ id }) => id === by.member);
  if (member === undefined) return { code: "unknown-member", member: by.member };
  const { partitions, ownedSince } = member;
  const old = { code: "old-generation", generation: by.generation, current: last.number } as const;
  // Kafka's consumer protocol learns of a generation late and does not repeat a refused commit. So
  // an earlier generation is valid if the member has owned the partition ever since.
  const oldest = ownedSince === undefined ? last.number : member.since;
  if (by.generation < oldest || by.generation > last.number) return old;
  if (last.protocol !== null) return null;
  const owned = new Map(partitions.map((id, at) => [id, ownedSince?.[at] ?? oldest]));
  for (const { partition } of offsets) {
    const since = owned.get(partition);
    if (since === undefined) return { code: "partition-not-owned", partition };
    if (since > by.generation) return old;
  }
  return null;
}

function withOffsets(stored: Stored, index: LogIndex): GroupWithOffsets {
  const { group, offsets } = stored;
  stored.copy ??= {
    offsets: offsets.values(index).sort((a, b) => a.partition - b.partition),
    ...group,
  };
  return stored.copy;
}

const encoded = new WeakMap<GroupWithOffsets, Uint8Array>();

/** The part of a checkpoint with all groups, sorted by name. */
export function encodeGroups(groups: readonly GroupWithOffsets[]): FrozenBytes {
  const writer = new FieldWriter();
  writer.varint(groups.length);
  const parts = groups.map((group) => encoded.get(group) ?? encodeGroup(group));
  return freeze(concat([writer.written(), ...parts]));
}

function encodeGroup(group: GroupWithOffsets): Uint8Array {
  const writer = new FieldWriter();
  writer.text(group.name);
  putGeneration(writer, group.generation);
  writer.varint(group.timestamp);
  writer.varint(group.index);
  putOffsets(writer, group.offsets);
  const bytes = writer.written();
  encoded.set(group, bytes);
  return bytes;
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
