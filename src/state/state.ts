// The state that results from the log: producers, consumers' cursors, topics, the membership, the
// start offset, the fence, and what is committed.
//
// It includes uncommitted entries. So a leader checks an append against everything that may still
// be committed before it, and each check is done only once. If entries are truncated, their effects
// are undone. The node reports what was appended, truncated and committed.

import { assert } from "../base/assert.ts";
import { type Membership, NO_MEMBERS } from "../base/cluster-members.ts";
import { EMPTY_BYTES, type FrozenBytes } from "../base/encoding/bytes.ts";
import {
  brokenLink,
  type Control,
  type EntryHead,
  LOG_START,
  type LogPoint,
  pointAfter,
} from "../base/entry.ts";
import type { Fault } from "../base/faults.ts";
import { ARCHIVE_LEVEL } from "../base/features.ts";
import type { LogIndex, Offset, PartitionId, WallMs } from "../base/ids.ts";
import { type CheckpointState, decodeCheckpoint, encodeCheckpoint } from "./checkpoint.ts";
import { type Cursor, CursorTable, type CursorUndo, isExpired } from "./cursors.ts";
import type { GroupLimits } from "./groups.ts";
import { Horizons } from "./horizons.ts";
import {
  type Producer,
  type ProducerAppend,
  ProducerTable,
  type ProducerUndo,
} from "./producers.ts";
import type { AcceptedBatch } from "./recent-batches.ts";
import { TopicState, type TopicStateUndo } from "./topic-state.ts";
import type { TopicRefusal } from "./topics.ts";
import { Versions } from "./versions.ts";

/** The leader's decision about an append before it is proposed. */
export type Admission =
  | { readonly kind: "new" }
  /** The batch is in the log already. The client gets its answer when that entry is committed. */
  | { readonly kind: "duplicate"; readonly batch: AcceptedBatch }
  /**
   * The reason is the entry at `dependsOn`. If it is not committed yet, it may be truncated, so the
   * client gets the refusal only when the entry is committed.
   */
  | { readonly kind: "refused"; readonly fault: Fault; readonly dependsOn: LogIndex };

interface TailEntry {
  readonly head: EntryHead;
  readonly undo: ProducerUndo | null;
  readonly cursorUndo: CursorUndo | null;
  readonly clockUndo: ClockUndo | null;
  readonly topicUndo: TopicStateUndo | null;
}

/** The cursors and producers that had later timestamps when log time was set back. */
interface ClockUndo {
  readonly cursors: readonly Cursor[];
  readonly producers: readonly Producer[];
}

/** The conditions of an append. */
export interface Conditions {
  /** Append only if the log ends exactly here. Null: in any case. */
  readonly expectedEndOffset: Offset | null;
  /** Append only if the log is fenced with this token. Absent: in any case. */
  readonly fencingToken?: string;
  /** For a cursor: commit only if it is here now; null: if it does not exist. Absent: always. */
  readonly expectedCursor?: Offset | null;
}

export interface Proposed extends ProducerAppend {
  readonly control?: Control;
}

/** The current fencing token and the index of its entry. */
interface Fence {
  readonly token: string;
  readonly index: LogIndex;
}

/** The state after an entry. The user's state machine adds its part before it is encoded. */
export type StateAt = Omit<CheckpointState, "machine"> & { readonly at: LogPoint };

/** The number of cursors in a log. It must be equal on all nodes, which expire the same ones. */
export const CURSORS_MAX = 10_000;

export class State {
  #producers: ProducerTable;
  readonly #memberships: Versions<Membership>;
  readonly #levels: Versions<number>;
  readonly #horizons: Versions<Horizons>;
  readonly #starts: Versions<Offset>;
  readonly #fences: Versions<Fence>;
  #cursors: CursorTable;
  /** All topics but the default one, and consumer groups. */
  readonly topics: TopicState;
  #machine: FrozenBytes;
  /** Entries up to here are released: their effects cannot be undone or asked for. */
  #kept: LogPoint;
  #committed: LogPoint;
  #end: LogPoint;
  /**
   * The entries after `#kept`: first the committed ones, at which a checkpoint may be taken, then
   * the others.
   */
  #tail: TailEntry[] = [];
  /** Released entries that are still at the front of `#tail`. */
  #released = 0;

  private constructor(tables: Tables, at: LogPoint, from: CheckpointState) {
    this.#producers = tables.producers;
    this.#cursors = tables.cursors;
    this.topics = tables.topics;
    this.#memberships = new Versions(from.membership, at.index);
    this.#levels = new Versions(from.featureLevel);
    this.#horizons = new Versions(from.horizons);
    this.#starts = new Versions(from.startOffset);
    this.#fences = new Versions({ token: from.fence, index: at.index });
    this.#machine = from.machine;
    this.#kept = at;
    this.#committed = at;
    this.#end = at;
  }

  /** The state of an empty log. */
  static empty(producersMax: number, cursorsMax = CURSORS_MAX, groups: GroupLimits = {}): State {
    return new State(tablesOf(producersMax, cursorsMax, groups), LOG_START, {
      membership: NO_MEMBERS,
      featureLevel: 0,
      horizons: Horizons.NONE,
      startOffset: 0 as Offset,
      fence: "",
      producers: [],
      cursors: [],
      topics: null,
      groups: [],
      machine: EMPTY_BYTES,
    });
  }

  /** The state in a checkpoint at `at`. Null if the bytes are not valid. */
  static restore(
    producersMax: number,
    at: LogPoint,
    bytes: FrozenBytes,
    cursorsMax = CURSORS_MAX,
    groups: GroupLimits = {},
  ): State | null {
    const checkpoint = decodeCheckpoint(bytes);
    if (checkpoint === null) return null;
    const tables = tablesOf(producersMax, cursorsMax, groups);
    tables.producers.restore(checkpoint.producers);
    tables.cursors.restore(checkpoint.cursors);
    if (!tables.topics.maybeRestore(checkpoint)) return null;
    return new State(tables, at, checkpoint);
  }

  /**
   * Returns the state of the user's state machine in the checkpoint that this began with. It can be
   * large, so it is not kept: a second call returns nothing.
   */
  takeMachine(): FrozenBytes {
    const machine = this.#machine;
    this.#machine = EMPTY_BYTES;
    return machine;
  }

  get committed(): LogPoint {
    return this.#committed;
  }

  get end(): LogPoint {
    return this.#end;
  }

  get producerCount(): number {
    return this.#producers.size;
  }

  /** The last membership in the log, committed or not: it is in force when it is appended. */
  get membership(): Membership {
    return this.#memberships.latest;
  }

  /**
   * The index of the entry with the last membership, or of the checkpoint that the membership is
   * from.
   */
  get membershipIndex(): LogIndex {
    return this.#memberships.latestIndex;
  }

  get committedMembership(): Membership {
    return this.#memberships.at(this.#committed.index);
  }

  /** The committed feature level. */
  get featureLevel(): number {
    return this.#levels.at(this.#committed.index);
  }

  /** The level at the end of the log, which decides what the leader may append. */
  get latestFeatureLevel(): number {
    return this.#levels.latest;
  }

  /** The committed horizons of tombstones. */
  get horizons(): Horizons {
    return this.#horizons.at(this.#committed.index);
  }

  /** The first offset that was not trimmed. */
  get startOffset(): Offset {
    return this.#starts.at(this.#committed.index);
  }

  /** The first offset that is not trimmed after the entry at `index`, committed or not. */
  startOffsetAt(index: LogIndex): Offset {
    return this.#starts.at(index);
  }

  /**
   * No entry before this one has a record of a topic that stays after the entry at `index`; null if
   * the log has never had a topic. Trims after the last committed entry count only if `index` is
   * that of the last entry. It is never after the committed entries, because others may be replaced
   * by records that stay.
   */
  keptFromAt(index: LogIndex): LogIndex | null {
    const isLast = index >= this.#end.index;
    const keptFrom = isLast ? this.topics.lastKeptFrom : this.topics.keptFrom;
    const { index: last } = this.#committed;
    return keptFrom === null ? null : (Math.min(keptFrom, last + 1) as LogIndex);
  }

  /** The committed cursors with these names, or all. Without expired ones. */
  committedCursors(names: readonly string[] | null): readonly Cursor[] {
    const now = this.#committed.timestamp;
    const cursors = this.#cursorsAt(this.#committed.index);
    const found = names === null ? cursors.sorted() : names.map((name) => cursors.get(name));
    return found.filter((cursor) => cursor !== null && !isExpired(cursor, now)) as Cursor[];
  }

  /** Whether an entry has no records that a reader can ask for, now or later. */
  isTrimmed({ kind, offset, count, partition }: EntryHead): boolean {
    if (partition !== undefined) return !this.topics.isKept(partition);
    return kind === "records" && offset + count <= this.startOffset;
  }

  /** Decides whether an entry may be proposed now. Changes nothing. */
  admit(append: Proposed, conditions: Conditions): Admission {
    if (append.producerId !== 0) {
      const isOfTopic = append.partition !== undefined;
      const verdict = isOfTopic ? this.topics.checkProducer(append) : this.#producers.check(append);
      if (verdict.kind !== "new") return verdict;
    }
    const { control } = append;
    const now = Math.max(this.#end.timestamp, append.timestamp) as WallMs;
    const partition = partitionOf(append);
    const refused =
      partition === null
        ? this.#checkChange(control, conditions, now)
        : this.topics.check(partition, control, conditions, this.#committed);
    if (refused !== null) return { kind: "refused", ...refused };
    if (partition !== null) return { kind: "new" };
    // Uncommitted records may be truncated and replaced, so only committed ones can be trimmed.
    if (control?.kind === "trim" && control.startOffset > this.#committed.endOffset) {
      const [startOffset, endOffset] = [this.startOffset, this.#committed.endOffset];
      const offset = control.startOffset;
      const fault: Fault = { code: "offset-out-of-range", offset, startOffset, endOffset };
      return { kind: "refused", fault, dependsOn: this.#committed.index };
    }
    const { token, index } = this.#fences.latest;
    const { fencingToken, expectedEndOffset } = conditions;
    if (fencingToken !== undefined && fencingToken !== token) {
      return { kind: "refused", fault: { code: "fenced-off" }, dependsOn: index };
    }
    if (expectedEndOffset !== null && expectedEndOffset !== this.#end.endOffset) {
      const endOffset = this.#end.endOffset;
      const fault: Fault = { code: "end-offset-mismatch", expected: expectedEndOffset, endOffset };
      return { kind: "refused", fault, dependsOn: this.#end.index };
    }
    return { kind: "new" };
  }

  #checkChange(
    control: Control | undefined,
    { expectedCursor }: Conditions,
    now: WallMs,
  ): TopicRefusal | null {
    if (control?.kind === "topic") return this.topics.checkTopic(control.change);
    let fault: Fault | null = null;
    if (control?.kind === "cursor") fault = this.#cursors.check(control, expectedCursor, now);
    if (control?.kind === "group") fault = this.topics.checkGroup(control.change, now);
    // The reason may be an entry that deleted the cursor or group, or the log time.
    return fault === null ? null : { fault, dependsOn: this.#end.index };
  }

  append(head: EntryHead): void {
    const broken = brokenLink(this.#end, head);
    assert(broken === null, "an appended entry follows the last one", head.index, broken);
    const isOfDefault = head.producerId !== 0 && head.partition === undefined;
    const undo = isOfDefault ? this.#producers.accept(head) : null;
    const { control, index, timestamp } = head;
    const cursorUndo =
      control?.kind === "cursor" ? this.#cursors.accept(control, index, timestamp) : null;
    const clockUndo = head.kind === "clock" ? this.#setBack(timestamp) : null;
    const topicUndo = this.topics.append(head);
    this.#tail.push({ head, undo, cursorUndo, clockUndo, topicUndo });
    this.#end = pointAfter(head);
    if (partitionOf(head) !== null) return;
    if (control?.kind === "fence") this.#fences.set(index, { token: control.token, index });
    else if (control?.kind === "membership") this.#memberships.set(head.index, control.membership);
    else if (control?.kind === "feature-level") this.#raiseLevel(index, control.level);
    else if (control?.kind === "horizons") {
      this.#horizons.set(index, this.#horizons.latest.with(index, control.horizons));
    } else if (control?.kind === "trim") {
      const startOffset = Math.max(this.#starts.latest, control.startOffset) as Offset;
      this.#starts.set(head.index, startOffset);
    }
  }

  #raiseLevel(index: LogIndex, level: number): void {
    const before = this.#levels.latest;
    if (level > before) this.#levels.set(index, level);
    if (before < ARCHIVE_LEVEL && level >= ARCHIVE_LEVEL) {
      this.#horizons.set(index, Horizons.since(index));
    }
  }

  #setBack(time: WallMs): ClockUndo {
    const producers = this.#producers.setBack(time);
    return { cursors: this.#cursors.setBack(time), producers };
  }

  /** The entries from `fromIndex` on were truncated. */
  truncate(fromIndex: LogIndex): void {
    assert(fromIndex > this.#committed.index, "a committed entry stays", fromIndex);
    while (this.#end.index >= fromIndex) {
      const dropped = this.#tail.pop();
      assert(dropped !== undefined, "the tail reaches down to what is committed");
      if (dropped.undo !== null) this.#producers.undo(dropped.undo);
      if (dropped.cursorUndo !== null) this.#cursors.undo(dropped.cursorUndo);
      if (dropped.topicUndo !== null) this.topics.undo(dropped.topicUndo);
      this.#producers.replace(dropped.clockUndo?.producers ?? []);
      this.#cursors.replace(dropped.clockUndo?.cursors ?? []);
      const last = this.#tail.at(-1);
      const live = this.#tail.length > this.#released;
      this.#end = live && last !== undefined ? pointAfter(last.head) : this.#kept;
    }
    this.#memberships.truncate(fromIndex);
    this.#levels.truncate(fromIndex);
    this.#horizons.truncate(fromIndex);
    this.#starts.truncate(fromIndex);
    this.#fences.truncate(fromIndex);
  }

  /**
   * Entries up to `index` are committed. Calls `each` for each of them in order, with the end of
   * the log before it.
   */
  commit(index: LogIndex, each: (head: EntryHead, before: LogPoint) => void): void {
    assert(
      index >= this.#committed.index && index <= this.#end.index,
      "commit stays in the log",
      index,
    );
    while (this.#committed.index < index) {
      const before = this.#committed;
      const head = this.#headAfter(before.index);
      this.#committed = pointAfter(head);
      this.topics.commit(head);
      each(head, before);
    }
  }

  /** No checkpoint before the committed entry at `index` is needed any more. */
  release(index: LogIndex): void {
    const upTo = Math.min(index, this.#committed.index);
    while (this.#kept.index < upTo) {
      this.#kept = pointAfter(this.#headAfter(this.#kept.index));
      this.#released++;
    }
    this.#producers.release(this.#kept.index);
    this.topics.release(this.#kept.index);
    this.#memberships.release(this.#kept.index);
    this.#levels.release(this.#kept.index);
    this.#horizons.release(this.#kept.index);
    this.#starts.release(this.#kept.index);
    this.#fences.release(this.#kept.index);
    // PERF: removing released entries in bulk keeps the cost per commit constant.
    if (this.#released > 1024 || this.#released === this.#tail.length) {
      this.#tail.splice(0, this.#released);
      this.#released = 0;
    }
  }

  /** The state after a committed entry that was not released. */
  stateAt(index: LogIndex): StateAt {
    const inReach = index >= this.#kept.index && index <= this.#committed.index;
    assert(inReach, "a checkpoint is of a committed entry that is still known", index);
    return this.#stateAfter(index);
  }

  #stateAfter(index: LogIndex): StateAt {
    const producers = this.#producers.copy();
    const later = this.#tail.slice(this.#tail.length - (this.#end.index - index)).reverse();
    for (const { undo, clockUndo } of later) {
      if (undo !== null) producers.undo(undo);
      producers.replace(clockUndo?.producers ?? []);
    }
    return {
      at:
        index === this.#kept.index
          ? this.#kept
          : pointAfter(this.#headAfter((index - 1) as LogIndex)),
      membership: this.#memberships.at(index),
      featureLevel: this.#levels.at(index),
      horizons: this.#horizons.at(index),
      startOffset: this.#starts.at(index),
      fence: this.#fences.at(index).token,
      producers: producers.checkpointed(index),
      cursors: this.#cursorsAt(index).sorted(),
      ...this.topics.at(index, later, this.#committed.index),
    };
  }

  /**
   * The cursors after the entry at `index`. PERF: copies them only if later entries changed one.
   */
  #cursorsAt(index: LogIndex): CursorTable {
    const from = this.#tail.length - (this.#end.index - index);
    const changes = ({ cursorUndo, clockUndo }: TailEntry) => (cursorUndo ?? clockUndo) !== null;
    if (!this.#tail.slice(from).some(changes)) return this.#cursors;
    const cursors = this.#cursors.copy();
    for (let at = this.#tail.length - 1; at >= from; at--) {
      const { cursorUndo, clockUndo } = this.#tail[at] as TailEntry;
      if (cursorUndo !== null) cursors.undo(cursorUndo);
      cursors.replace(clockUndo?.cursors ?? []);
    }
    return cursors;
  }

  /** The committed state without the user's state machine. Equal logs give equal bytes. */
  encodeCommitted(): FrozenBytes {
    return encodeStateAt(this.stateAt(this.#committed.index), EMPTY_BYTES);
  }

  /** The same for all entries, committed or not: what the next append is checked against. */
  encodeLatest(): FrozenBytes {
    const { index } = this.#end;
    return encodeStateAt({ ...this.#stateAfter(index), ...this.topics.latest(index) }, EMPTY_BYTES);
  }

  /** The header of the entry after `index`, which is not before `#kept`. */
  #headAfter(index: LogIndex): EntryHead {
    const entry = this.#tail[this.#released + index - this.#kept.index];
    assert(entry !== undefined, "the tail reaches from what is kept to the end", index);
    return entry.head;
  }
}

/** The bytes of a checkpoint. `machine` is the state of the user's state machine, or empty. */
export function encodeStateAt(state: StateAt, machine: FrozenBytes): FrozenBytes {
  return encodeCheckpoint({ ...state, machine });
}

/** The partition that an entry has records of, trims or fences; null for the default topic. */
function partitionOf({ partition, control }: Proposed): PartitionId | null {
  if (partition !== undefined) return partition.id;
  if (control?.kind === "fence") return control.partition ?? null;
  return control?.kind === "trim" ? (control.partition?.id ?? null) : null;
}

interface Tables {
  readonly producers: ProducerTable;
  readonly cursors: CursorTable;
  readonly topics: TopicState;
}

function tablesOf(producersMax: number, cursorsMax: number, groups: GroupLimits): Tables {
  return {
    producers: new ProducerTable(producersMax),
    cursors: new CursorTable(cursorsMax),
    topics: new TopicState(groups),
  };
}
