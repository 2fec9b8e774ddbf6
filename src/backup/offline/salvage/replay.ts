// Applies the entries after a checkpoint although some are lost. For records, the header is enough.
// From the first other loss on, the table of transactions is stale, and each partition's markers
// decide them instead.

import {
  DEFAULT_PARTITION,
  type LogIndex,
  type Offset,
  type PartitionId,
} from "../../../core/base/ids.ts";
import { NO_CHANGE } from "../../../core/entries/access.ts";
import {
  type Control,
  clockDraft,
  type EntryHead,
  type EntryKind,
  headOf,
  isMarker,
  type PartitionSpan,
  partitionOf,
} from "../../../core/entries/entry.ts";
import type { GroupChange } from "../../../core/entries/groups.ts";
import type { PendingOffsets, TransactionChange } from "../../../core/entries/transactions.ts";
import type { State } from "../../../core/state/state.ts";
import type { OpenRange } from "../../../core/state/transactions/open-ranges.ts";
import type { WalkEnd, WalkedEntry } from "./log-walk.ts";

/** Even a compressed batch has fewer records than this in each byte. */
const OFFSETS_PER_BYTE = 16;
/** What is skipped if the size of a loss is not known: a minute of a million records a second. */
const OFFSETS_MAX = 2 ** 26;

/** The state needs only the header of these. */
const BODILESS: readonly EntryKind[] = [
  ...(["records", "topic-records", "abort-list", "recovered"] as const),
  ...(["noop", "digest", "clock", "command", "unknown"] as const),
];

export class StateReplay {
  /** What the state may lack, as text for people. */
  readonly notes: Set<string> = new Set();
  /** Entries that were left out, and must not reach the new archive. */
  readonly ignored: Set<number> = new Set();
  /** The transactions that readers will not get, although they may have been committed. */
  readonly hidden: PartitionSpan[] = [];
  /** Whether a lost entry is known to have changed the members. */
  hasLostMembers = false;
  readonly #state: State;
  /** The last lost entry that may have changed the state; 0 if there is none. */
  #lostIndex = 0;
  #recoveredIndex = -1;
  /** The kinds of the lost entries. "unknown" stands for any. */
  readonly #lostKinds = new Set<EntryKind>();
  /** For each partition without a record since a loss: how many offsets that may have had. */
  readonly #unseen = new Map<PartitionId, number>();
  /** Open ranges whose commit is known, although their markers may be lost. */
  readonly #committed = new WeakSet<OpenRange>();
  /** The offsets of open transactions, by transactional id. */
  readonly #pending = new Map<string, readonly PendingOffsets[]>();

  constructor(state: State) {
    this.#state = state;
  }

  get isTableStale(): boolean {
    return this.#lostIndex > 0;
  }

  take({ head, entry, lostBytes }: WalkedEntry): void {
    if (head.kind === "recovered") this.#recoveredIndex = head.index;
    if (head.index <= this.#state.end.index) return;
    if (head.index > this.#state.end.index + 1) this.#skip(head.index - 1, lostBytes, head);
    if (entry === null && !BODILESS.includes(head.kind)) {
      // The membership that follows a recovery has one member.
      this.hasLostMembers ||= head.kind === "membership" && head.index !== this.#recoveredIndex + 1;
      this.#lose(head.index, head.kind, `entry ${head.index}: a change of the kind "${head.kind}"`);
    }
    if (this.isTableStale) this.#takeAfterLoss(head);
    else this.#append(head);
  }

  /** `lostBytes` are those between the last entry that was taken and `end`. */
  finish(lostBytes: number, end: WalkEnd): void {
    const state = this.#state;
    if (end.lastIndex > state.end.index) this.#skip(end.lastIndex, lostBytes, null);
    if (end.lostBytes > 0) {
      this.notes.add(`the end of the log: any records and changes after entry ${state.end.index}`);
      this.#expect(this.#partitions, end.lostBytes);
    }
    if (!this.isTableStale && this.#unseen.size === 0) return;
    this.#append(this.#filler(null), () => {
      for (const id of this.#partitions) {
        // With a valid table, the recovery's own entry aborts them.
        if (this.isTableStale) this.#hideOpen(id);
        const { endOffset: offset } = state.topics.recordsAt(id);
        const count = this.#unseen.get(id) ?? 0;
        if (count > 0) state.topics.append({ id, offset, count }, state.end.index);
      }
    });
  }

  get #partitions(): PartitionId[] {
    const ids = this.#state.topics.all.flatMap(({ partitions }) => partitions);
    return ids.filter((id) => id !== DEFAULT_PARTITION);
  }

  /** The entries up to `last` are missing. */
  #skip(last: number, lostBytes: number, next: EntryHead | null): void {
    const { end, topics } = this.#state;
    const lost = last === end.index + 1 ? `entry ${last}` : `entries ${end.index + 1} to ${last}`;
    const which = lostBytes > 0 ? lost : "archived entries";
    this.#lose(last, "unknown", `${which}: any changes of groups, users, settings or topics`);
    // The archive drops a partition's last record only with a trim, which it keeps, or as a tombstone.
    if (lostBytes > 0) this.#expect(this.#partitions, lostBytes);
    else {
      const compacted = topics.compacted.flatMap(({ partitions }) => partitions);
      this.#expect(compacted, Infinity);
    }
    while (this.#state.end.index < last) this.#append(this.#filler(next));
  }

  #lose(index: number, kind: EntryKind, what: string): void {
    this.#lostIndex = index;
    this.#lostKinds.add(kind);
    this.#pending.clear();
    this.notes.add(what);
  }

  #mayLack(kind: EntryKind): boolean {
    return this.#lostKinds.has(kind) || this.#lostKinds.has("unknown");
  }

  #expect(ids: readonly PartitionId[], lostBytes: number): void {
    for (const id of ids) {
      const offsets = (this.#unseen.get(id) ?? 0) + lostBytes * OFFSETS_PER_BYTE;
      this.#unseen.set(id, Math.min(offsets, OFFSETS_MAX));
    }
  }

  /** Stands for a lost entry, and fits to `next`. Only the state sees it. */
  #filler(next: EntryHead | null): EntryHead {
    const { end } = this.#state;
    const count = (next?.offset ?? end.endOffset) - end.endOffset;
    const isSetBack = next !== null && next.timestamp < end.timestamp;
    const draft = clockDraft(isSetBack ? next.timestamp : end.timestamp);
    const kind = isSetBack ? "clock" : count > 0 ? "records" : "noop";
    const index = (end.index + 1) as LogIndex;
    return headOf({ ...draft, kind, count }, index, next?.prevTerm ?? end.term, end);
  }

  /** The state would refuse many entries after a loss, so their effects are applied here. */
  #takeAfterLoss(head: EntryHead): void {
    const { control, partition, transaction: _, ...bare } = head;
    const noop: EntryHead = { ...bare, kind: "noop", producerId: 0 };
    if (head.kind === "abort-list") this.#ignore(noop, undefined);
    else if (head.kind === "recovered")
      this.#append(noop, () => {
        for (const id of this.#partitions) this.#hideOpen(id);
        this.#state.access.suspend();
      });
    else if (partition !== undefined) this.#append(noop, () => this.#addRecords(head, partition));
    else if (control?.kind === "transaction")
      this.#append(noop, () => this.#decide(control.change, head));
    else if (control?.kind === "group")
      this.#append(noop, () => this.#changeGroup(control.change, head));
    else if (control !== undefined && !this.#isSafe(control, head)) this.#ignore(noop, control);
    else if (control?.kind === "trim")
      this.#append(noop, () => {
        this.#skipTo(partitionOf(head), control.startOffset);
        this.#state.topics.trim(partitionOf(head), control, head.index);
      });
    else if (control?.kind === "access")
      // Any such change proves that the users were enabled, perhaps by a lost entry.
      this.#append(head, () => this.#state.access.accept({ ...NO_CHANGE, act: "enable" }));
    else this.#append(head);
  }

  #isSafe(control: Control, head: EntryHead): boolean {
    const { topics } = this.#state;
    if (control.kind === "offload") return !this.#mayLack("offload");
    if (control.kind === "fence") return topics.exists(partitionOf(head));
    if (control.kind === "trim") {
      const topic = topics.get(topics.placeOf(partitionOf(head))?.topic ?? "");
      if (topic === null) return false;
      // It may remove records whose object is no longer listed.
      const isLocal = topics.localRetentionOf(topic) !== null && !control.partition?.discards;
      return !(isLocal && this.#mayLack("offload"));
    }
    if (control.kind !== "topic" || control.change.kind === "delete") return true;
    const { name, partitions } = control.change;
    // Skips a change for another topic id. The entry that finishes a later restore would otherwise mark
    // an earlier, unfinished topic as complete.
    const id = control.change.kind === "configure" ? control.change.id : undefined;
    if (id !== undefined && id !== topics.get(name)?.createdIndex) return false;
    if (!this.#mayLack("topic") || (partitions === null && topics.get(name) !== null)) return true;
    // Partitions are numbered in order, so the numbers of later ones are not known.
    this.notes.add(`entry ${head.index}: the new partitions of ${name}, with their records`);
    return false;
  }

  #addRecords(head: EntryHead, span: PartitionSpan): void {
    const { topics } = this.#state;
    const { id, offset } = span;
    if (!topics.exists(id)) return;
    this.#unseen.delete(id);
    this.#skipTo(id, offset);
    const { producerId, index, transaction } = head;
    if (producerId !== 0 && !isMarker(head)) this.#state.acceptAfterLoss(head);
    this.#state.keys.accept(head);
    topics.append(span, index);
    if (transaction === "records")
      topics.ranges.open(id, { producerId, firstOffset: offset, index });
    else if (isMarker(head))
      topics.ranges.close(id, producerId, transaction === "abort" ? offset : null);
  }

  #decide(change: TransactionChange, head: EntryHead): void {
    const pending = this.#pending.get(change.id) ?? [];
    if (change.kind === "offsets") this.#pending.set(change.id, [...pending, change.commit]);
    else if (change.kind !== "add") this.#pending.delete(change.id);
    if (change.kind !== "end" || change.outcome !== "commit") return;
    // The log may end before the markers. What was open at a loss may be an earlier transaction.
    const { ranges } = this.#state.topics;
    const { producerId } = change.by;
    for (const id of this.#partitions) {
      const own = ranges.findOpen(id, producerId);
      if (own !== null && own.index > this.#lostIndex) this.#committed.add(own);
    }
    for (const { group, offsets } of [...pending, ...change.commits])
      this.#changeGroup({ kind: "commit", group, by: null, offsets }, head);
  }

  #changeGroup(change: GroupChange, { index, timestamp }: EntryHead): void {
    const { topics, groups } = this.#state;
    const known =
      change.kind === "commit"
        ? { ...change, offsets: change.offsets.filter(({ partition }) => topics.exists(partition)) }
        : change;
    groups.accept(known, index, timestamp);
  }

  /** A lost offset may have been an abort marker, so no later marker decides what is open now. */
  #skipTo(id: PartitionId, to: number): void {
    const { topics, end } = this.#state;
    const { endOffset: offset } = topics.recordsAt(id);
    if (to <= offset) return;
    this.#hideOpen(id);
    topics.append({ id, offset, count: to - offset }, end.index);
  }

  #hideOpen(id: PartitionId): void {
    const { topics } = this.#state;
    const end: Offset = topics.recordsAt(id).endOffset;
    for (const range of topics.ranges.openIn(id)) {
      const { producerId, firstOffset: offset } = range;
      const isCommitted = this.#committed.has(range);
      topics.ranges.close(id, producerId, isCommitted ? null : end);
      if (!isCommitted) this.hidden.push({ id, offset, count: end - offset });
    }
  }

  #ignore(noop: EntryHead, control: Control | undefined): void {
    this.ignored.add(noop.index);
    this.#append(noop, () => {
      // If the topic still exists, its deletion was lost.
      if (control?.kind === "topic" && control.change.kind === "create")
        this.#state.topics.change({ kind: "delete", name: control.change.name }, noop);
    });
  }

  #append(head: EntryHead, change?: () => void): void {
    const state = this.#state;
    const { producerId } = head;
    state.append(this.isTableStale ? { ...head, producerId: 0 } : head);
    if (this.isTableStale && producerId !== 0) state.acceptAfterLoss(head);
    change?.();
    state.commit(head.index, () => undefined);
    state.release(head.index);
  }
}
