// The transactions of the log. All partitions and groups share the log, so there is no two-phase
// commit: one entry decides a transaction, and takes effect everywhere at once (#decide).
//
//   init --> empty --records, offsets, add--> open --end, timeout--> committed or aborted
//                                               ^--------------------------'
//
// A batch is admitted only at its producer's latest epoch, and is part of an open transaction from
// then on. Every open transaction has a timeout, so no record stays undecided.
//
// Kafka's consumers also expect a marker in each partition. The table lists those that are owed,
// and the leader appends them (src/core/node/transactions/transactions.ts). They decide nothing.
//
// Invariants:
// - A producer id belongs to one transactional id.
// - A transaction has one epoch. Once it is decided, it is open in no partition.
// - Only an open transaction has partitions or offsets.
// - All markers of a transaction precede the records of its producer's next one.

import { assert } from "../../base/assert.ts";
import { crc32c } from "../../base/encoding/crc32c.ts";
import { encodeUtf8 } from "../../base/encoding/utf8.ts";
import { type Fault, malformed } from "../../base/faults.ts";
import { AGEING_LEVEL } from "../../base/features.ts";
import { DEFAULT_PARTITION, type LogIndex, type PartitionId, type WallMs } from "../../base/ids.ts";
import type { EntryHead, PartitionSpan } from "../../entries/entry.ts";
import type { Marker } from "../../entries/transaction-marker.ts";
import {
  type Outcome,
  type PendingOffsets,
  type ProducerChange,
  type ProducerEpoch,
  TRANSACTION_ENDED,
  type TransactionChange,
  type TransactionCondition,
  validatePending,
} from "../../entries/transactions.ts";
import { assertFits } from "../contradiction.ts";
import type { GroupTable } from "../groups.ts";
import { type History, VersionedMap } from "../history.ts";
import { ROW_BYTES, weighOffset, weighText } from "../row-bytes.ts";
import type { SettingTable } from "../settings.ts";
import { SharedList } from "../shared-list.ts";
import { type Steps, sorted } from "../steps.ts";
import type { TopicState } from "../topic-state.ts";
import { UseOrder } from "../use-order.ts";
import type {
  PreviousEpoch,
  TransactionalProducer as Producer,
  TransactionsCheckpoint,
} from "./checkpoint.ts";

// Only the leader checks the limits, so they may differ between releases.
export const OPEN_TRANSACTIONS_MAX = 10_000;
export const TRANSACTION_PARTITIONS_MAX = 2000;
/**
 * While the state has this many aborted ranges, no transaction opens in a partition that has some.
 * Only ranges behind an open transaction can add up to that. Without abort lists, none opens at all.
 */
export const ABORTED_RANGES_MAX = 1_000_000;

/** Kafka's epochs have 15 bits, and its clients never get the highest. A new producer id follows. */
export const EPOCH_MAX = 32_766;

export const IDS_FULL: Fault = overloaded("transactional ids");

const NO_PARTITIONS = new SharedList<PartitionId>();
const NO_MARKERS = new SharedList<Marker>();
const PHASE_AFTER = { commit: "committed", abort: "aborted" } as const;

type Change<Kind> = Extract<ProducerChange, { kind: Kind }>;

export class TransactionTable {
  /** The ids without an open transaction. */
  readonly idle: UseOrder<Producer> = new UseOrder(({ index }) => index);
  readonly #settings: SettingTable;
  readonly #topics: TopicState;
  readonly #groups: GroupTable;
  readonly #featureLevel: () => number;
  readonly #byId: VersionedMap<string, Producer>;
  /** A subset of `#byId`. */
  readonly #open: VersionedMap<string, Producer>;
  /** The ids with pending offsets, in one part for each group. The key is that part, and the id. */
  readonly #pending: VersionedMap<string, string>;
  /** The transactional id of each producer id. */
  readonly #ids: VersionedMap<number, string>;
  /** The markers that are owed, by producer id. */
  readonly #markers: VersionedMap<number, SharedList<Marker>>;

  constructor(
    history: History,
    settings: SettingTable,
    topics: TopicState,
    groups: GroupTable,
    from: TransactionsCheckpoint,
    featureLevel: () => number,
  ) {
    this.#featureLevel = featureLevel;
    this.#settings = settings;
    this.#topics = topics;
    this.#groups = groups;
    this.#byId = new VersionedMap(
      history,
      ({ phase }: Producer) => (phase === "open" ? null : this.idle),
      weighTransactionalId,
    );
    this.#open = new VersionedMap(history);
    this.#pending = new VersionedMap(history, undefined, undefined, Number.parseFloat);
    this.#ids = new VersionedMap(history);
    this.#markers = new VersionedMap(history);
    for (const producer of from.producers) this.#set(producer.id, producer);
    this.idle.sort();
    for (const marker of from.markers)
      this.#owe(marker.producerId, this.#owedBy(marker).append(marker));
  }

  // ---- for readers: committed and unsorted ----

  get all(): readonly Producer[] {
    return this.#byId.committedValues;
  }

  get open(): readonly Producer[] {
    return this.#open.committedValues;
  }

  get owesMarkers(): boolean {
    return this.#markers.committedSize > 0;
  }

  get(id: string): Producer | null {
    return this.#byId.committed(id) ?? null;
  }

  /** The open transactions that have offsets of a group. PERF: each consumer that starts asks for them. */
  withOffsetsIn(group: string): Producer[] {
    return this.#pending
      .committedIn(hashGroup(group))
      .flatMap((id) => this.get(id) ?? [])
      .filter(({ offsets }) => offsets.some((each) => each.group === group));
  }

  // ---- for the leader: with everything in the log ----

  get size(): number {
    return this.#byId.size;
  }

  get bytes(): number {
    return this.#byId.bytes;
  }

  get openCount(): number {
    return this.#open.size;
  }

  latest(id: string): Producer | null {
    return this.#byId.get(id) ?? null;
  }

  isOpen(producerId: number): boolean {
    return this.#open.size > 0 && this.#open.get(this.#ids.get(producerId) ?? "") !== undefined;
  }

  owedMarkers(): readonly Marker[] {
    return this.#markers.size === 0 ? [] : this.#markers.values().flatMap((own) => own.toArray());
  }

  /** Why a batch is refused; null if it may join the producer's transaction. */
  checkRecords(
    by: ProducerEpoch,
    partition: PartitionId,
    { id, isImplicit }: TransactionCondition,
  ): Fault | null {
    const producer = this.latest(id);
    if (producer === null || !isSame(by, producer)) return fenced(id, by, producer);
    if (producer.partitions.includes(partition)) return null;
    return isImplicit
      ? this.#checkRoom(producer, [partition])
      : wrongState("the partition is not in an open transaction");
  }

  /** Refuses a change that is meant for a transaction which has ended. */
  checkStillOpen(condition: TransactionCondition | undefined): Fault | null {
    if (condition?.begunAt === undefined) return null;
    return this.#open.get(condition.id)?.index === condition.begunAt ? null : TRANSACTION_ENDED;
  }

  /** Why a change is refused; null if it is valid, or a retry. `now` is log time. */
  check(change: ProducerChange, isImplicit: boolean, now: WallMs): Fault | null {
    const producer = this.latest(change.id);
    if (producer === null) {
      if (change.kind !== "init") return fenced(change.id, change.by, null);
      return this.size < this.#settings.latest["transactional-ids-max"] ? null : IDS_FULL;
    }
    if (isRetry(change, producer)) {
      if (change.kind !== "end" || producer.phase === PHASE_AFTER[change.outcome]) return null;
      // An operator may have aborted it. Clients recover from being fenced, as after a timeout.
      if (change.raisesEpoch && producer.phase === "aborted")
        return fenced(change.id, change.by, producer);
      return wrongState(`the transaction is ${producer.phase}`);
    }
    if (change.by !== null && !isSame(change.by, producer))
      return fenced(change.id, change.by, producer);
    switch (change.kind) {
      case "init":
        return null;
      case "add":
        return this.#checkRoom(producer, change.partitions);
      case "offsets":
        if (!isImplicit && producer.phase !== "open") return wrongState("no transaction is open");
        return this.#checkRoom(producer, []) ?? this.#checkOffsets(producer, change, now);
      case "end":
        return change.outcome === "abort" ? null : this.#checkCommit(producer, change, now);
    }
  }

  #checkRoom(producer: Producer, more: readonly PartitionId[]): Fault | null {
    if (more.includes(DEFAULT_PARTITION))
      return malformed("the topic default has no transactions; create a topic");
    const { partitions } = producer;
    const mayExceed = partitions.length + more.length > TRANSACTION_PARTITIONS_MAX;
    if (mayExceed && new Set(partitions.toArray().concat(more)).size > TRANSACTION_PARTITIONS_MAX)
      return malformed(`a transaction has at most ${TRANSACTION_PARTITIONS_MAX} partitions`);
    if (producer.phase === "open") return null;
    if (this.#open.size >= OPEN_TRANSACTIONS_MAX) return overloaded("open transactions");
    // A consumer would take new records for a part of the transaction before.
    if (this.#owedBy(producer).length > 0) return overloaded("markers of transactions");
    const { ranges } = this.#topics;
    if (ranges.abortedCount < ABORTED_RANGES_MAX) return null;
    if (more.every((id) => ranges.producersIn(id) === 0)) return null;
    return overloaded("aborted transactions behind an open one; end the oldest transaction");
  }

  #checkOffsets(producer: Producer, { commit }: Change<"offsets">, now: WallMs): Fault | null {
    const what = validatePending(withOffsets(producer, commit).offsets);
    if (what !== null) return malformed(what);
    // Kafka's older clients name no member, also for a group that has some.
    return commit.by === null
      ? this.#groups.checkRoomFor(commit, now)
      : this.#groups.check(commit, now);
  }

  #checkCommit({ phase }: Producer, { commits }: Change<"end">, now: WallMs): Fault | null {
    if (phase !== "open" && commits.length === 0) return wrongState("no transaction is open");
    return commits.map((commit) => this.#groups.check(commit, now)).find(Boolean) ?? null;
  }

  // ---- the effects of entries ----

  /** A batch of a transaction, or a marker. */
  append(head: EntryHead, { id: partition, offset }: PartitionSpan): void {
    const { producerId, index } = head;
    if (head.transaction !== "records") {
      const owed = this.#owedBy(head);
      assertFits(
        owed.get(0)?.partition === partition && owed.get(0)?.outcome === head.transaction,
        "a marker is owed",
        index,
      );
      this.#owe(producerId, owed.withoutFirst());
      return;
    }
    const producer = this.latest(this.#ids.get(producerId) ?? "");
    assertFits(producer?.epoch === head.epoch, "a fenced producer appends nothing", index);
    assertFits(this.#owedBy(head).length === 0, "markers precede the next transaction", index);
    this.#set(producer.id, withPartitions(opened(producer, head), [partition]));
    this.#topics.ranges.open(partition, { producerId, firstOffset: offset, index });
  }

  accept(change: TransactionChange, head: EntryHead): void {
    const before = this.latest(change.id);
    const after = this.#after(change, head);
    if (before?.phase === "open") this.#assertWhole(before, after);
    this.#set(change.id, after);
  }

  /** An open transaction either goes on, or has ended everywhere. */
  #assertWhole(open: Producer, after: Producer | undefined): void {
    if (after?.phase === "open") {
      assert(isSame(open, after), "a transaction has one epoch", open.id);
      return;
    }
    for (const partition of open.partitions.toArray()) {
      const isOpen = this.#topics.ranges.isOpen(partition, open.producerId);
      assert(!isOpen, "a transaction ends in all its partitions", open.id, partition);
    }
  }

  #after(change: TransactionChange, head: EntryHead): Producer | undefined {
    const producer = this.latest(change.id);
    if (producer === null) {
      assertFits(change.kind === "init", "a transactional id begins with init", head.index);
      const { id, timeoutMs, newProducerId } = change;
      const producerId = this.#unusedId(newProducerId);
      return { id, producerId, epoch: 0, previous: null, timeoutMs, ...begun("empty", head) };
    }
    if (isRetry(change, producer)) return producer;
    switch (change.kind) {
      case "init": {
        const next = this.#raised(this.#decide(producer, "abort", head), "init");
        // The producer that another one has replaced must not learn the new epoch by a retry.
        const previous = change.by === null ? null : next.previous;
        return { ...next, previous, phase: "empty", timeoutMs: change.timeoutMs };
      }
      case "add":
        return withPartitions(opened(producer, head), change.partitions);
      case "offsets":
        return withOffsets(opened(producer, head), change.commit);
      case "end": {
        const ended = this.#decide(
          change.commits.reduce(withOffsets, producer),
          change.outcome,
          head,
        );
        return change.raisesEpoch ? this.#raised(ended, "end") : ended;
      }
      case "timeout":
        return this.#raised(this.#decide(producer, "abort", head), "timeout");
      case "expire":
        this.#decide(producer, "abort", head);
        return undefined;
    }
  }

  /** Ends the producer's transaction in all its partitions and groups. */
  #decide(producer: Producer, outcome: Outcome, head: EntryHead): Producer {
    const { producerId, epoch } = producer;
    const { index, timestamp } = head;
    const topics = this.#topics;
    const markers = this.#owedBy(producer).toArray();
    for (const partition of producer.partitions.toArray()) {
      if (!topics.exists(partition)) continue;
      const { startOffset, endOffset } = topics.recordsAt(partition);
      // No abort list would take the range of records that are all trimmed.
      const isGone = startOffset === endOffset && this.#featureLevel() >= AGEING_LEVEL;
      topics.ranges.close(partition, producerId, outcome === "abort" && !isGone ? endOffset : null);
      markers.push({ producerId, epoch, partition, outcome, index });
    }
    this.#owe(producerId, new SharedList(markers));
    for (const { group, offsets: all } of outcome === "commit" ? producer.offsets : []) {
      const offsets = all.filter(({ partition }) => topics.exists(partition));
      this.#groups.accept({ kind: "commit", group, by: null, offsets }, index, timestamp);
    }
    return { ...producer, ...begun(PHASE_AFTER[outcome], head) };
  }

  #raised(producer: Producer, raisedBy: PreviousEpoch["raisedBy"]): Producer {
    const { producerId, epoch } = producer;
    const previous = { producerId, epoch, raisedBy };
    if (epoch < EPOCH_MAX) return { ...producer, previous, epoch: epoch + 1 };
    return { ...producer, previous, producerId: this.#unusedId(producerId), epoch: 0 };
  }

  #unusedId(from: number): number {
    let id = from;
    while (this.#ids.get(id) !== undefined) id = (id % Number.MAX_SAFE_INTEGER) + 1;
    return id;
  }

  /**
   * The log was restored and has lost its end. A producer that went on could commit a transaction
   * whose first records are lost, so all must begin again.
   */
  restart(head: EntryHead): void {
    for (const { id } of this.#byId.values()) this.accept({ kind: "expire", id }, head);
  }

  topicDeleted(): void {
    for (const owed of this.#markers.values()) {
      const { producerId } = owed.get(0) as Marker;
      const left = owed.toArray().filter(({ partition }) => this.#topics.exists(partition));
      this.#owe(producerId, new SharedList(left));
    }
  }

  #owedBy({ producerId }: ProducerEpoch): SharedList<Marker> {
    return this.#markers.get(producerId) ?? NO_MARKERS;
  }

  #owe(producerId: number, markers: SharedList<Marker>): void {
    this.#markers.set(producerId, markers.length > 0 ? markers : undefined);
  }

  /** Log time is set back to `timestamp`. Producers with later timestamps get this one. */
  setBack(timestamp: WallMs): void {
    for (const producer of this.#byId.values()) {
      if (producer.timestamp > timestamp) this.#set(producer.id, { ...producer, timestamp });
    }
  }

  /** Undefined forgets the id. */
  #set(id: string, producer: Producer | undefined): void {
    const { producerId: before, offsets: pending = [] } = this.#byId.get(id) ?? {};
    if (pending !== producer?.offsets) {
      for (const { group } of pending) this.#pending.delete(`${hashGroup(group)} ${id}`);
      for (const { group } of producer?.offsets ?? [])
        this.#pending.set(`${hashGroup(group)} ${id}`, id);
    }
    if (before !== undefined && before !== producer?.producerId) this.#ids.delete(before);
    if (producer !== undefined) {
      const { producerId, phase, partitions, offsets } = producer;
      assert((this.#ids.get(producerId) ?? id) === id, "a producer id has one holder", producerId);
      const isBare = partitions.length + offsets.length === 0;
      assert(phase === "open" || isBare, "only an open transaction has partitions or offsets", id);
      this.#ids.set(producerId, id);
    }
    this.#byId.set(id, producer);
    this.#open.set(id, producer?.phase === "open" ? producer : undefined);
  }

  *checkpointed(index: LogIndex): Steps<TransactionsCheckpoint> {
    const markers = this.#markers.values(index).flatMap((own) => own.toArray());
    return {
      producers: yield* sorted(this.#byId.values(index), (a, b) => a.producerId - b.producerId),
      markers: markers.sort((a, b) => a.producerId - b.producerId),
      ranges: this.#topics.ranges.checkpointed(index),
    };
  }
}

/** Whether the step that a producer asks for has been taken. Its entry then changes nothing. */
function isRetry(change: TransactionChange, producer: Producer): boolean {
  const { previous, producerId, phase } = producer;
  if (change.kind === "init")
    return change.newProducerId === producerId || isSame(change.by, previous);
  if (change.kind !== "end") return false;
  if (!change.raisesEpoch) return phase !== "open" && isSame(change.by, producer);
  const cause = isSame(change.by, previous) ? previous?.raisedBy : null;
  return cause === "end" || (cause === "timeout" && change.outcome === "abort");
}

function hashGroup(group: string): number {
  return crc32c(encodeUtf8(group));
}

function isSame(a: ProducerEpoch | null, b: ProducerEpoch | null): boolean {
  return a !== null && a.producerId === b?.producerId && a.epoch === b.epoch;
}

function begun(phase: Producer["phase"], { index, timestamp }: EntryHead) {
  return { phase, index, timestamp, partitions: NO_PARTITIONS, offsets: [] };
}

function opened(producer: Producer, head: EntryHead): Producer {
  return producer.phase === "open"
    ? producer
    : { ...producer, previous: null, ...begun("open", head) };
}

function withPartitions(producer: Producer, more: readonly PartitionId[]): Producer {
  let { partitions } = producer;
  for (const id of more) if (!partitions.includes(id)) partitions = partitions.append(id);
  return partitions === producer.partitions ? producer : { ...producer, partitions };
}

/** A later offset of a group and partition replaces the earlier one. */
function withOffsets(producer: Producer, { group, offsets }: PendingOffsets): Producer {
  const earlier = producer.offsets.find((each) => each.group === group)?.offsets ?? [];
  const merged = new Map([...earlier, ...offsets].map((each) => [each.partition, each]));
  const others = producer.offsets.filter((each) => each.group !== group);
  return { ...producer, offsets: [...others, { group, offsets: [...merged.values()] }] };
}

function fenced(id: string, by: ProducerEpoch, holder: Producer | null): Fault {
  const isKnown =
    holder !== null && (by.producerId === holder.producerId || isSame(by, holder.previous));
  if (!isKnown) return { code: "unknown-producer", transactionalId: id };
  return { code: "producer-fenced", epoch: by.epoch, currentEpoch: holder.epoch };
}

function wrongState(what: string): Fault {
  return { code: "transaction-state", what };
}

function overloaded(what: string): Fault {
  return { code: "overloaded", what, retryAfterMs: 100 };
}

function weighTransactionalId(producer: Producer): number {
  const { id, phase, partitions, offsets } = producer;
  let bytes = ROW_BYTES.transactionalId + weighText(id) + partitions.length * ROW_BYTES.openRange;
  if (phase === "open") bytes += ROW_BYTES.openTransaction;
  for (const pending of offsets) for (const offset of pending.offsets) bytes += weighOffset(offset);
  return bytes;
}
