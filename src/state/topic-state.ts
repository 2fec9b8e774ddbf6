// The part of the state about topics and consumer groups; state.ts has the part about the default
// topic. It includes uncommitted entries. A second copy of the tables has only committed ones, for
// readers.

import type { PartitionInfo, TopicInfo, TopicPlace } from "../base/client-requests.ts";
import type { Control, EntryHead, LogPoint } from "../base/entry.ts";
import type { Fault } from "../base/faults.ts";
import type { Generation, GroupChange } from "../base/groups.ts";
import {
  type LogIndex,
  NO_INDEX,
  type Offset,
  type PartitionId,
  type WallMs,
} from "../base/ids.ts";
import { DEFAULT_TOPIC, type TopicChange } from "../base/topics.ts";
import {
  type Group,
  type GroupLimits,
  GroupTable,
  type GroupUndo,
  type GroupView,
  type GroupWithOffsets,
} from "./groups.ts";
import {
  type Producer,
  type ProducerAppend,
  ProducerTable,
  type ProducerUndo,
  type ProducerVerdict,
  TOPIC_PRODUCERS_MAX,
} from "./producers.ts";
import type { Partition, Topic } from "./topic.ts";
import { type TopicRefusal, type TopicsSnapshot, TopicTable, type TopicUndo } from "./topics.ts";
import { decodePages, type TopicsCheckpoint } from "./topics-checkpoint.ts";

/** A partition that a client has named. */
export interface FoundPartition extends PartitionInfo {
  readonly kind: "partition";
  readonly id: PartitionId;
  /** Its number in the topic, from 0. */
  readonly ordinal: number;
  /** No entry before this one has a record that is not trimmed. */
  readonly keptFrom: LogIndex;
  /** All trimmed records were replaced by later ones, so a reader can skip them without a loss. */
  readonly isCompacted: boolean;
  /** By its present settings only trims remove records, so there are no gaps between them. */
  readonly isGapless: boolean;
}

/** The properties of appended records for which topics have rules. */
export interface RecordFacts {
  /** The size of the largest record. */
  readonly recordBytes?: number;
  /** Whether all records have a key. */
  readonly isKeyed?: boolean;
}

/** What is needed to undo an entry. */
export interface TopicStateUndo {
  readonly producer: ProducerUndo | null;
  readonly topic: TopicUndo | null;
  readonly group: GroupUndo | null;
  /** What had later timestamps when log time was set back. */
  readonly clock: {
    readonly producers: readonly Producer[];
    readonly groups: readonly Group[];
  } | null;
}

/** An entry of the log with what undoes it here; null if it concerns no topic or group. */
export interface UndoableEntry {
  readonly head: EntryHead;
  readonly topicUndo: TopicStateUndo | null;
}

/** What a checkpoint has of topics and groups. */
export interface TopicStateAt {
  /** Null for a log that has never had a topic or a consumer group. */
  readonly topics: TopicsCheckpoint | null;
  /** Sorted by name. */
  readonly groups: readonly GroupWithOffsets[];
}

/** The conditions that a client sets for an append to a partition. */
export interface PartitionConditions {
  readonly expectedEndOffset: Offset | null;
  readonly fencingToken?: string;
}

/** The number by which consumer groups know the partition of the default topic. */
const DEFAULT_PARTITION = 0 as PartitionId;

export class TopicState {
  /** The state after the last entry. */
  readonly #topics = new TopicTable();
  readonly #groups: GroupTable;
  readonly #producers = new ProducerTable(TOPIC_PRODUCERS_MAX);
  /** The state after the last committed entry. */
  readonly #committedTopics = new TopicTable();
  readonly #committedGroups = new GroupTable();
  /**
   * Committed trims and deletions, and where the partitions began before them; for `startsAsOf`.
   */
  #trims: Trim[] = [];
  #trimCount = 0;
  #lastTrimIndex = NO_INDEX;
  /** Where partitions began that were trimmed after the index of the last `startsAsOf`. */
  #earlierStarts = new Map<PartitionId, Offset>();

  constructor({ groupsMax, offsetsMax }: GroupLimits = {}) {
    this.#groups = new GroupTable(groupsMax, offsetsMax);
  }

  /** False if the bytes of a checkpoint are not valid. */
  maybeRestore({ topics, groups }: TopicStateAt): boolean {
    if (topics === null) return true;
    const pages = decodePages(topics);
    if (pages === null) return false;
    this.#topics.restore(topics.nextPartition, pages);
    this.#committedTopics.restore(topics.nextPartition, pages);
    this.#producers.restore(topics.producers);
    this.#groups.restore(groups);
    this.#committedGroups.restore(groups);
    return true;
  }

  // ---- for readers: committed ----

  /** The number of topics, without the default one. */
  get count(): number {
    return this.#committedTopics.count;
  }

  /** The topics with these names, or all. */
  infos(names: readonly string[] | null): readonly TopicInfo[] {
    return this.#committedTopics.infos(names);
  }

  /**
   * No entry before this one has a record of a topic that a reader can ask for. Null: the log has
   * never had a topic.
   */
  get keptFrom(): LogIndex | null {
    return this.#committedTopics.isUsed ? this.#committedTopics.keptFrom : null;
  }

  /** The same with uncommitted entries. */
  get lastKeptFrom(): LogIndex | null {
    return this.#topics.isUsed ? this.#topics.keptFrom : null;
  }

  /** Whether a partition may have records in the entries up to `index` that no entry trims. */
  needsEntriesUpTo(id: PartitionId, index: LogIndex): boolean {
    const { startOffset, endOffset, keptFrom } = this.#topics.partition(id);
    return startOffset < endOffset && keptFrom <= index;
  }

  /** Whether readers can still get these records of a topic. */
  isKept(partition: NonNullable<EntryHead["partition"]>): boolean {
    return this.#committedTopics.isKept(partition);
  }

  /** A partition with its committed records. */
  committedPartition(place: TopicPlace): FoundPartition | TopicRefusal {
    return partitionIn(this.#committedTopics, place);
  }

  /** The partitions of a topic by ordinal; none if it does not exist. */
  partitionsOf(topic: string): readonly PartitionId[] {
    if (topic === DEFAULT_TOPIC) return [DEFAULT_PARTITION];
    return this.#committedTopics.get(topic)?.partitions ?? [];
  }

  /** The topic and ordinal of a partition; null if its topic was deleted. */
  placeOf(id: PartitionId): { readonly topic: string; readonly partition: number } | null {
    if (id === DEFAULT_PARTITION) return { topic: DEFAULT_TOPIC, partition: 0 };
    return this.#committedTopics.placeOf(id);
  }

  /** Without the default one. */
  get all(): readonly Topic[] {
    return this.#committedTopics.all;
  }

  /** Topics whose records are removed by age or size. */
  get limited(): readonly Topic[] {
    return this.#committedTopics.limited;
  }

  /** Whether an entry that is not committed yet changes or deletes this committed topic. */
  isChanging({ name, changedIndex }: Topic): boolean {
    return this.#topics.get(name)?.changedIndex !== changedIndex;
  }

  /** Topics in which a record replaces earlier ones with the same key. */
  get compacted(): readonly Topic[] {
    return this.#committedTopics.compacted;
  }

  /** Where the committed records of a partition begin and end. */
  committedRecords(id: PartitionId): Partition {
    return this.#committedTopics.partition(id);
  }

  /** The index of the last committed entry that created, changed or deleted a topic. */
  get topicsChangedIndex(): LogIndex {
    return this.#committedTopics.changedIndex;
  }

  /**
   * A consumer group with its offsets. Null: it does not exist, or has expired by log time `now`.
   */
  group(name: string, now: WallMs): GroupWithOffsets | null {
    return this.#committedGroups.get(name, now);
  }

  /** All groups by name, without those that have expired by log time `now`. */
  groups(now: WallMs): readonly GroupWithOffsets[] {
    const groups = this.#committedGroups.sorted();
    return groups.flatMap(({ name }) => this.#committedGroups.get(name, now) ?? []);
  }

  /** The same groups, unsorted and without copies of their offsets. */
  groupViews(now: WallMs): readonly GroupView[] {
    return this.#committedGroups.live(now);
  }

  /** The groups with members, for a new leader. */
  groupsInUse(): readonly { readonly name: string; readonly generation: Generation }[] {
    return this.#committedGroups.inUse();
  }

  /** The last generation of a group, committed or not; 0 if it had none. */
  generationOf(group: string): number {
    return this.#groups.generationOf(group);
  }

  // ---- for appends: with everything in the log ----

  /** Whether the log has ever had a topic besides the default one, or a consumer group. */
  get isUsed(): boolean {
    return this.#topics.isUsed || this.#groups.size > 0;
  }

  /** Finds the partition for an append of such records, in the state after the last entry. */
  lastPartition(place: TopicPlace, records: RecordFacts = {}): FoundPartition | TopicRefusal {
    return partitionIn(this.#topics, place, records);
  }

  checkProducer(append: ProducerAppend): ProducerVerdict {
    return this.#producers.check(append);
  }

  /** Why a change of a topic is refused; null if it is valid. */
  checkTopic(change: TopicChange): TopicRefusal | null {
    return this.#topics.check(change);
  }

  /** Why a change of a consumer group is refused; null if it is valid. `now` is log time. */
  checkGroup(change: GroupChange, now: WallMs): Fault | null {
    return this.#groups.check(change, now);
  }

  /** Why an append, a trim or a fence of a partition is refused; null if it is valid. */
  check(
    id: PartitionId,
    control: Control | undefined,
    { expectedEndOffset, fencingToken }: PartitionConditions,
    committed: LogPoint,
  ): TopicRefusal | null {
    const { fence, fenceIndex, endOffset, changedIndex } = this.#topics.partition(id);
    // A refusal also depends on the last change of the topics, which decides the partition that a
    // hash selects.
    const afterTopics = (index: LogIndex) => Math.max(index, this.#topics.changedIndex) as LogIndex;
    if (control?.kind === "trim") {
      const { startOffset, endOffset } = this.#committedTopics.partition(id);
      const { startOffset: offset } = control;
      const fault: Fault = { code: "offset-out-of-range", offset, startOffset, endOffset };
      if (offset > endOffset) return { fault, dependsOn: afterTopics(committed.index) };
    }
    if (fencingToken !== undefined && fencingToken !== fence) {
      return { fault: { code: "fenced-off" }, dependsOn: afterTopics(fenceIndex) };
    }
    if (expectedEndOffset === null || expectedEndOffset === endOffset) return null;
    const fault: Fault = { code: "end-offset-mismatch", expected: expectedEndOffset, endOffset };
    return { fault, dependsOn: afterTopics(changedIndex) };
  }

  /** Applies an entry. Returns null if it concerns no topic or group. */
  append(head: EntryHead): TopicStateUndo | null {
    const { partition, producerId, control, timestamp, kind } = head;
    // PERF: nearly all entries of most logs end here.
    if (kind === "records") return null;
    const isIdempotent = partition !== undefined && producerId !== 0;
    const producer = isIdempotent ? this.#producers.accept(head) : null;
    const topic = this.#topics.apply(head);
    const group = changeGroups(this.#groups, control, head, topic);
    const clock =
      kind === "clock"
        ? { producers: this.#producers.setBack(timestamp), groups: this.#groups.setBack(timestamp) }
        : null;
    if (producer === null && topic === null && group === null && clock === null) return null;
    return { producer, topic, group, clock };
  }

  /** Undoes the latest entry that was not undone yet. */
  undo({ producer, topic, group, clock }: TopicStateUndo): void {
    if (producer !== null) this.#producers.undo(producer);
    if (topic !== null) this.#topics.undo(topic);
    if (group !== null) this.#groups.undo(group);
    this.#producers.replace(clock?.producers ?? []);
    this.#groups.replace(clock?.groups ?? []);
  }

  commit(head: EntryHead): void {
    if (head.kind === "records") return;
    const topic = this.#committedTopics.apply(head);
    const { index, control } = head;
    const trimmed = trimsOf(index, control, topic);
    this.#trimCount += trimmed.length;
    for (const trim of trimmed) {
      this.#trims.push(trim);
      this.#lastTrimIndex = index;
      const { id, startOffset } = trim;
      if (!this.#earlierStarts.has(id)) this.#earlierStarts.set(id, startOffset);
    }
    changeGroups(this.#committedGroups, control, head, topic);
    if (head.kind === "clock") this.#committedGroups.setBack(head.timestamp);
  }

  /** How many committed trims and deletions of partitions there were since the start. */
  get trimCount(): number {
    return this.#trimCount;
  }

  /** The index of the last committed trim or deletion of a partition since the start; 0 if none. */
  get lastTrimIndex(): LogIndex {
    return this.#lastTrimIndex;
  }

  /**
   * Returns where the records of each partition began after the committed entry at `index`; null if
   * the partition was deleted. The result stays valid until the next call, which must be for the
   * same index or a later one.
   */
  startsAsOf(index: LogIndex): (partition: PartitionId) => Offset | null {
    this.#trims = this.#trims.filter((trim) => trim.index > index);
    const earlier = new Map<PartitionId, Offset>();
    for (const { id, startOffset } of this.#trims) {
      if (!earlier.has(id)) earlier.set(id, startOffset);
    }
    this.#earlierStarts = earlier;
    return (partition) => earlier.get(partition) ?? this.#committedTopics.startOf(partition);
  }

  /** No entry up to `kept` will be undone, and no checkpoint before it will be taken. */
  release(kept: LogIndex): void {
    this.#producers.release(kept);
  }

  /**
   * The state after the committed entry at `index`. `later` are all entries after it, the newest
   * first. PERF: topics are not copied, because there may be a hundred thousand.
   */
  at(index: LogIndex, later: readonly UndoableEntry[], committed: LogIndex): TopicStateAt {
    const producers = this.#producers.copy();
    const topics: TopicUndo[] = [];
    const groups = this.#committedGroups.copy();
    for (const { head, topicUndo } of later) {
      if (topicUndo === null) continue;
      if (topicUndo.producer !== null) producers.undo(topicUndo.producer);
      producers.replace(topicUndo.clock?.producers ?? []);
      if (head.index > committed) continue;
      if (topicUndo.topic !== null) topics.push(topicUndo.topic);
      if (topicUndo.group !== null) groups.undo(topicUndo.group);
      groups.replace(topicUndo.clock?.groups ?? []);
    }
    return stateAt(index, this.#committedTopics.snapshotBefore(topics), producers, groups);
  }

  /** The state after the last entry, committed or not: what the next append is checked against. */
  latest(index: LogIndex): TopicStateAt {
    return stateAt(index, this.#topics.snapshotBefore([]), this.#producers, this.#groups);
  }
}

function stateAt(
  index: LogIndex,
  snapshot: TopicsSnapshot,
  producers: ProducerTable,
  groups: GroupTable,
): TopicStateAt {
  const sorted = groups.sorted();
  if (snapshot.nextPartition === 1 && sorted.length === 0) return { topics: null, groups: [] };
  // This is never NOTHING_KEPT, because the next entry may have records.
  const first = Math.min(index + 1, ...snapshot.pages.map(({ keptFrom }) => keptFrom));
  const stamped = producers.checkpointed(index);
  const topics = { ...snapshot, keptFrom: first as LogIndex, producers: stamped };
  return { topics, groups: sorted };
}

interface Trim {
  readonly index: LogIndex;
  readonly id: PartitionId;
  /** The first offset before the trim. */
  readonly startOffset: Offset;
}

function trimsOf(
  index: LogIndex,
  control: Control | undefined,
  undo: TopicUndo | null,
): readonly Trim[] {
  if (undo?.kind === "topic") {
    return undo.removed.map(([id, { startOffset }]) => ({ index, id, startOffset }));
  }
  if (undo?.kind !== "partition" || control?.kind !== "trim") return [];
  return [{ index, id: undo.id, startOffset: undo.before?.startOffset ?? (0 as Offset) }];
}

/** Applies what an entry means for consumer groups; a deleted topic's offsets are forgotten. */
function changeGroups(
  groups: GroupTable,
  control: Control | undefined,
  { index, timestamp }: EntryHead,
  topic: TopicUndo | null,
): GroupUndo | null {
  if (control?.kind === "group") return groups.accept(control.change, index, timestamp);
  if (control?.kind !== "topic" || control.change.kind !== "delete") return null;
  return groups.forget((topic?.kind === "topic" ? topic.before?.partitions : null) ?? []);
}

function partitionIn(
  topics: TopicTable,
  { name, partition, hash = 0, id: topicId }: TopicPlace,
  { recordBytes = 0, isKeyed = true }: RecordFacts = {},
): FoundPartition | TopicRefusal {
  const topic = topics.get(name);
  if (topic === null) {
    // A client that names the topic's id has used the topic before.
    const code = topicId === undefined ? "unknown-topic" : "topic-deleted";
    return { fault: { code, topic: name }, dependsOn: topics.changedIndex };
  }
  const { partitions, changedIndex: dependsOn } = topic;
  if (topicId !== undefined && topicId !== topic.createdIndex) {
    return { fault: { code: "topic-deleted", topic: name }, dependsOn };
  }
  const ordinal = partition ?? hash % partitions.length;
  const id = partitions[ordinal];
  if (id === undefined) {
    const numbers = { partition: ordinal, partitions: partitions.length };
    return { fault: { code: "unknown-partition", topic: name, ...numbers }, dependsOn };
  }
  const { startOffset, endOffset, keptFrom } = topics.partition(id);
  const bytesMax = topic.settings.recordBytesMax ?? Number.POSITIVE_INFINITY;
  if (recordBytes > bytesMax) {
    return { fault: { code: "record-too-large", bytes: recordBytes, bytesMax }, dependsOn };
  }
  const { cleanup } = topic.settings;
  if (cleanup !== "delete" && !isKeyed) {
    const what = `the topic ${name} keeps the latest record of each key, so each record needs a key`;
    return { fault: { code: "malformed", what }, dependsOn };
  }
  const rules = { isCompacted: cleanup === "compact", isGapless: cleanup === "delete" };
  return { kind: "partition", id, ordinal, startOffset, endOffset, keptFrom, ...rules };
}
