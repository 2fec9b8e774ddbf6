// The topics of the log: their settings, and where the records of each partition begin and end. The
// default topic is not among them. The table depends only on the log, and each entry can be undone.

import { assert } from "../base/assert.ts";
import type { PartitionInfo, TopicInfo } from "../base/client-requests.ts";
import type { Control, EntryHead, PartitionSpan } from "../base/entry.ts";
import type { Fault } from "../base/faults.ts";
import type { LogIndex, Offset, PartitionId } from "../base/ids.ts";
import {
  ALL_PARTITIONS_MAX,
  DEFAULT_TOPIC,
  type TopicChange,
  type TopicSettings,
} from "../base/topics.ts";
import { firstKept, NEW_PARTITION, NOTHING_KEPT, type Partition, type Topic } from "./topic.ts";
import {
  type DecodedPage,
  encodePage,
  type PageContent,
  pageOf,
  type TopicPage,
} from "./topic-pages.ts";

/** What is needed to undo an entry. */
export type TopicUndo =
  | { readonly kind: "partition"; readonly id: PartitionId; readonly before: Partition | null }
  | {
      readonly kind: "topic";
      readonly name: string;
      readonly before: Topic | null;
      /** The partitions of a deleted topic. */
      readonly removed: readonly (readonly [PartitionId, Partition])[];
      readonly nextPartition: number;
      readonly changedIndex: LogIndex;
    };

/** The whole table, as a checkpoint has it. */
export interface TopicsSnapshot {
  readonly nextPartition: number;
  /** Ascending by number. */
  readonly pages: readonly TopicPage[];
}

/** A table as it was before some entries. */
interface Earlier extends PageContent {
  readonly nextPartition: number;
  /**
   * What was different: topics by their first partition, and partitions. Null: it did not exist.
   */
  readonly firsts: ReadonlyMap<PartitionId, Topic | null>;
  readonly partitions: ReadonlyMap<PartitionId, Partition | null>;
}

export interface TopicRefusal {
  readonly fault: Fault;
  /** The entry that is the reason of the refusal. */
  readonly dependsOn: LogIndex;
}

export class TopicTable {
  /** By the name in small letters: names that differ only by case cannot exist at once. */
  readonly #topics = new Map<string, Topic>();
  readonly #partitions = new Map<PartitionId, Partition>();
  /** The same topics by their first partition. */
  readonly #firsts = new Map<PartitionId, Topic>();
  /** Pages of a checkpoint: how many partitions exist, and the bytes, while nothing has changed. */
  readonly #pages = new Map<number, { readonly live: number; encoded: TopicPage | null }>();
  #partitionCount = 0;
  /** Numbers are never used again, so that records of a deleted topic cannot come back. */
  #nextPartition = 1;
  #changedIndex = 0 as LogIndex;
  /** Created when it is first needed, and again after a change of the topics. */
  #places: ReadonlyMap<PartitionId, { topic: string; partition: number }> | null = null;
  /** Created in the same way. */
  #limited: readonly Topic[] | null = null;
  /** Created in the same way, too. */
  #compacted: readonly Topic[] | null = null;
  /** Null when it has to be computed again. */
  #keptFrom: LogIndex | null = null;

  get size(): number {
    return this.#topics.size;
  }

  get count(): number {
    return this.#topics.size;
  }

  /** Whether the log has ever had a topic. */
  get isUsed(): boolean {
    return this.#nextPartition > 1;
  }

  /**
   * The index of the last entry that created, configured or deleted a topic. It is the reason if a
   * topic is unknown.
   */
  get changedIndex(): LogIndex {
    return this.#changedIndex;
  }

  get(name: string): Topic | null {
    const topic = this.#topics.get(name.toLowerCase());
    return topic?.name === name ? topic : null;
  }

  get all(): readonly Topic[] {
    return [...this.#topics.values()];
  }

  /** Topics whose records are removed by age or size. */
  get limited(): readonly Topic[] {
    this.#limited ??= [...this.#topics.values()].filter(({ settings }) => {
      const { cleanup, retentionMs, retentionBytes } = settings;
      return cleanup !== "compact" && (retentionMs !== null || retentionBytes !== null);
    });
    return this.#limited;
  }

  /** Topics in which a record replaces earlier ones with the same key. */
  get compacted(): readonly Topic[] {
    this.#compacted ??= [...this.#topics.values()].filter(({ settings }) => {
      return settings.cleanup !== "delete";
    });
    return this.#compacted;
  }

  /** The topic and ordinal of a partition; null if its topic was deleted. */
  placeOf(id: PartitionId): { readonly topic: string; readonly partition: number } | null {
    this.#places ??= placesOf(this.#topics.values());
    return this.#places.get(id) ?? null;
  }

  partition(id: PartitionId): Partition {
    return this.#partitions.get(id) ?? NEW_PARTITION;
  }

  /**
   * The first offset that was not trimmed; null if there were no records, or the topic is deleted.
   */
  startOf(id: PartitionId): Offset | null {
    return this.#partitions.get(id)?.startOffset ?? null;
  }

  /** Whether readers can get any of these records; false if their topic was deleted. */
  isKept({ id, offset, count }: PartitionSpan): boolean {
    const partition = this.#partitions.get(id);
    return partition !== undefined && offset + count > partition.startOffset;
  }

  /** No entry before this one has a record that is not trimmed; NOTHING_KEPT if there is none. */
  get keptFrom(): LogIndex {
    if (this.#keptFrom !== null) return this.#keptFrom;
    this.#keptFrom = firstKept(this.#partitions.values());
    return this.#keptFrom;
  }

  /** Why a change is refused; null if it is valid. */
  check(change: TopicChange): TopicRefusal | null {
    const { name } = change;
    const known = this.#topics.get(name.toLowerCase());
    const dependsOn = known?.changedIndex ?? this.#changedIndex;
    if (change.kind === "create") {
      const existing = name.toLowerCase() === DEFAULT_TOPIC ? DEFAULT_TOPIC : known?.name;
      if (existing === undefined) return this.#refuseTooMany(change.partitions, dependsOn);
      return { fault: { code: "topic-exists", topic: name, existing }, dependsOn };
    }
    if (known?.name !== name) return { fault: { code: "unknown-topic", topic: name }, dependsOn };
    if (change.kind === "delete" || change.partitions === null) return null;
    const more = change.partitions - known.partitions.length;
    // The partitions of other topics count, too.
    if (more >= 0) return this.#refuseTooMany(more, this.#changedIndex);
    const what = `a topic never gets fewer partitions; ${name} has ${known.partitions.length}`;
    return { fault: { code: "malformed", what }, dependsOn };
  }

  #refuseTooMany(more: number, dependsOn: LogIndex): TopicRefusal | null {
    const partitions = this.#partitionCount + more;
    if (partitions <= ALL_PARTITIONS_MAX) return null;
    const partitionsMax = ALL_PARTITIONS_MAX;
    return { fault: { code: "too-many-partitions", partitions, partitionsMax }, dependsOn };
  }

  /** Applies an entry. Returns null if it concerns no topic. */
  apply(head: EntryHead): TopicUndo | null {
    const { partition, control, index } = head;
    if (partition !== undefined) return this.#append(partition, index);
    if (control === undefined) return null;
    if (control.kind === "topic") return this.#change(control.change, head);
    if (control.kind === "fence" && control.partition !== undefined) {
      const { token: fence, partition: id } = control;
      return this.#set(id, {
        ...this.partition(id),
        fence,
        fenceIndex: index,
        changedIndex: index,
      });
    }
    if (control.kind === "trim" && control.partition !== undefined) {
      return this.#trim(control, control.partition, index);
    }
    return null;
  }

  #append({ id, offset, count }: PartitionSpan, index: LogIndex): TopicUndo {
    const before = this.partition(id);
    const { startOffset, endOffset, fence, fenceIndex } = before;
    assert(offset === endOffset, "offsets in a partition have no gaps", offset, endOffset);
    const isFirst = startOffset === endOffset;
    // The lowest index can only change if nothing was kept before.
    const isLowest = this.#keptFrom === NOTHING_KEPT;
    const undo = this.#set(id, {
      startOffset,
      endOffset: (offset + count) as Offset,
      keptFrom: isFirst ? index : before.keptFrom,
      fence,
      fenceIndex,
      changedIndex: index,
    });
    if (isLowest) this.#keptFrom = index;
    return undo;
  }

  #trim(
    { startOffset }: Extract<Control, { kind: "trim" }>,
    { id, keptFrom }: { readonly id: PartitionId; readonly keptFrom: LogIndex },
    index: LogIndex,
  ): TopicUndo | null {
    const before = this.#partitions.get(id);
    if (before === undefined) return null;
    const undo = this.#set(id, {
      ...before,
      startOffset: Math.max(before.startOffset, startOffset) as Offset,
      keptFrom: Math.max(before.keptFrom, keptFrom) as LogIndex,
      changedIndex: index,
    });
    this.#keptFrom = null;
    return undo;
  }

  #set(id: PartitionId, partition: Partition): TopicUndo {
    const before = this.#partitions.get(id) ?? null;
    this.#putPartition(id, partition);
    return { kind: "partition", id, before };
  }

  #change(change: TopicChange, { index, timestamp }: EntryHead): TopicUndo {
    const key = change.name.toLowerCase();
    const before = this.#topics.get(key) ?? null;
    const numbers = { nextPartition: this.#nextPartition, changedIndex: this.#changedIndex };
    const undo = { kind: "topic", name: change.name, before, removed: [], ...numbers } as const;
    this.#changedIndex = index;
    if (change.kind === "delete") {
      const removed = (before?.partitions ?? []).flatMap((id) => {
        const partition = this.#partitions.get(id);
        this.#putPartition(id, null);
        return partition === undefined ? [] : [[id, partition] as const];
      });
      this.#put(change.name, null);
      this.#keptFrom = null;
      return { ...undo, removed };
    }
    const count = change.partitions ?? before?.partitions.length ?? 0;
    const partitions = [...(before?.partitions ?? [])];
    while (partitions.length < count) partitions.push(this.#nextPartition++ as PartitionId);
    assert(change.kind === "create" || before !== null, "a topic exists when it is configured");
    this.#put(change.name, {
      name: change.name,
      partitions,
      settings: { ...(before?.settings ?? null), ...change.settings } as TopicSettings,
      createdIndex: before?.createdIndex ?? index,
      createdAt: before?.createdAt ?? timestamp,
      changedIndex: index,
    });
    return undo;
  }

  /** Undoes the latest entry that was not undone yet. */
  undo(undo: TopicUndo): void {
    this.#keptFrom = null;
    if (undo.kind === "partition") {
      this.#putPartition(undo.id, undo.before);
      return;
    }
    this.#put(undo.name, undo.before);
    for (const [id, partition] of undo.removed) this.#putPartition(id, partition);
    this.#nextPartition = undo.nextPartition;
    this.#changedIndex = undo.changedIndex;
  }

  /**
   * The table as it was before the entries with these undos, of which the latest is the first.
   * PERF: encodes only what has changed since the last time.
   */
  snapshotBefore(undos: Iterable<TopicUndo>): TopicsSnapshot {
    const earlier = this.#before(undos);
    const touched = new Set([...earlier.partitions.keys(), ...earlier.firsts.keys()].map(pageOf));
    const numbers = new Set([...this.#pages.keys(), ...touched]);
    const pages = [...numbers]
      .sort((a, b) => a - b)
      .map((number) => {
        return touched.has(number) ? encodePage(number, earlier) : this.#page(number);
      });
    return { nextPartition: earlier.nextPartition, pages: pages.filter(({ isEmpty }) => !isEmpty) };
  }

  #page(number: number): TopicPage {
    const known = this.#pages.get(number);
    if (known?.encoded) return known.encoded;
    const encoded = encodePage(number, {
      topicAt: (id) => this.#firsts.get(id),
      partitionAt: (id) => this.#partitions.get(id),
    });
    if (known !== undefined) known.encoded = encoded;
    return encoded;
  }

  /** What was different before the entries with these undos. */
  #before(undos: Iterable<TopicUndo>): Earlier {
    const topics = new Map<string, Topic | null>();
    const firsts = new Map<PartitionId, Topic | null>();
    const partitions = new Map<PartitionId, Partition | null>();
    let nextPartition = this.#nextPartition;
    for (const undo of undos) {
      if (undo.kind === "partition") {
        partitions.set(undo.id, undo.before);
        continue;
      }
      const key = undo.name.toLowerCase();
      const after = topics.has(key) ? topics.get(key) : this.#topics.get(key);
      if (after) firsts.set(firstOf(after), null);
      if (undo.before !== null) firsts.set(firstOf(undo.before), undo.before);
      topics.set(key, undo.before);
      for (const [id, partition] of undo.removed) partitions.set(id, partition);
      nextPartition = undo.nextPartition;
    }
    const known = <Value>(changes: ReadonlyMap<PartitionId, Value | null>, id: PartitionId) =>
      changes.get(id) ?? undefined;
    return {
      nextPartition,
      firsts,
      partitions,
      topicAt: (id) => (firsts.has(id) ? known(firsts, id) : this.#firsts.get(id)),
      partitionAt: (id) => (partitions.has(id) ? known(partitions, id) : this.#partitions.get(id)),
    };
  }

  /** `pages` are those of a checkpoint. */
  restore(nextPartition: number, pages: readonly DecodedPage[]): void {
    this.#nextPartition = nextPartition;
    for (const { topics, partitions } of pages) {
      for (const topic of topics) this.#put(topic.name, topic);
      for (const [id, partition] of partitions) this.#partitions.set(id, partition);
    }
    this.#keptFrom = null;
  }

  /** Adds, replaces or removes a topic. */
  #put(name: string, topic: Topic | null): void {
    const key = name.toLowerCase();
    const before = this.#topics.get(key);
    if (before !== undefined) this.#count(before, -1);
    if (topic !== null) this.#count(topic, 1);
    restore(this.#topics, key, topic);
    this.#places = null;
    this.#limited = null;
    this.#compacted = null;
  }

  #count(topic: Topic, sign: 1 | -1): void {
    restore(this.#firsts, firstOf(topic), sign === 1 ? topic : null);
    this.#partitionCount += sign * topic.partitions.length;
    for (const id of topic.partitions) {
      const number = pageOf(id);
      const live = (this.#pages.get(number)?.live ?? 0) + sign;
      if (live === 0) this.#pages.delete(number);
      else this.#pages.set(number, { live, encoded: null });
    }
  }

  #putPartition(id: PartitionId, partition: Partition | null): void {
    restore(this.#partitions, id, partition);
    const page = this.#pages.get(pageOf(id));
    if (page !== undefined) page.encoded = null;
  }

  /** For clients, sorted by name. Null: all topics. */
  infos(names: readonly string[] | null): TopicInfo[] {
    const topics =
      names === null ? [...this.#topics.values()] : names.flatMap((name) => this.get(name) ?? []);
    topics.sort((a, b) => (a.name < b.name ? -1 : 1));
    return topics.map(({ name, partitions: ids, settings, createdIndex, createdAt }) => {
      const partitions = ids.map((id) => this.#infoOf(id));
      return { name, id: createdIndex, partitions, settings, createdAt };
    });
  }

  #infoOf(id: PartitionId): PartitionInfo {
    const { startOffset, endOffset } = this.partition(id);
    return { id, startOffset, endOffset };
  }
}

function firstOf({ partitions }: Topic): PartitionId {
  return partitions[0] as PartitionId;
}

function placesOf(topics: Iterable<Topic>): Map<PartitionId, { topic: string; partition: number }> {
  const places = new Map<PartitionId, { topic: string; partition: number }>();
  for (const { name: topic, partitions } of topics) {
    for (const [partition, id] of partitions.entries()) places.set(id, { topic, partition });
  }
  return places;
}

function restore<Key, Value>(map: Map<Key, Value>, key: Key, before: Value | null): void {
  if (before === null) map.delete(key);
  else map.set(key, before);
}
