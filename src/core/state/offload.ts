// The list of offloaded objects, and where the records of each partition begin for its readers.
// src/core/offload/README.md has the rules.
//
//   start                      local start                 end
//     |------- in objects -------|------- on the disks ------|

import type { LogIndex, Offset, PartitionId, WallMs } from "../base/ids.ts";
import type { EntryHead } from "../entries/entry.ts";
import type { OffloadChange } from "../entries/offload.ts";
import { assertFits } from "./contradiction.ts";
import { type History, LATEST, Versioned, VersionedMap } from "./history.ts";
import {
  type DeadObjects,
  type ObjectRow,
  type OffloadCheckpoint,
  type OffloadedPartition,
  type OffloadedTopic,
  type StoreUse,
  UNUSED_STORE,
} from "./offload-checkpoint.ts";
import { ROW_BYTES } from "./row-bytes.ts";
import type { TopicEntry } from "./topic.ts";

/** About 12 TiB of full objects, and 20 MB of a checkpoint. Dead objects do not count. */
export const OBJECTS_MAX = 200_000;
/** A claim that reaches the store this many rounds late is taken for that of another cluster. */
const CLAIMS_KEPT = 16;

/** What the table needs to know of topics. */
export interface LocalTopics {
  localStartAt(id: PartitionId, index: LogIndex): Offset;
  /** None if the topic does not exist after the last entry. */
  latestPartitionsOf(topicId: number): readonly PartitionId[];
}

type Change<Kind> = Extract<OffloadChange, { kind: Kind }>;

export class OffloadTable {
  readonly #history: History;
  readonly #local: LocalTopics;
  readonly #topics: VersionedMap<number, OffloadedTopic>;
  /** Only those that an object of their topic has ever had records of, while it has objects. */
  readonly #partitions: VersionedMap<PartitionId, OffloadedPartition>;
  readonly #onceCompacted: VersionedMap<number, number>;
  readonly #dead: Versioned<readonly DeadObjects[]>;
  readonly #use: Versioned<StoreUse>;

  constructor(history: History, local: LocalTopics, from: OffloadCheckpoint | undefined) {
    this.#history = history;
    this.#local = local;
    this.#topics = new VersionedMap<number, OffloadedTopic>(history, undefined, weighObjects);
    this.#partitions = new VersionedMap(history);
    this.#onceCompacted = new VersionedMap(history);
    this.#dead = new Versioned(history, from?.dead ?? []);
    this.#use = new Versioned(history, from?.use ?? UNUSED_STORE);
    for (const topic of from?.topics ?? []) this.#topics.set(topic.id, topic);
    for (const partition of from?.partitions ?? []) this.#partitions.set(partition.id, partition);
    for (const id of from?.onceCompacted ?? []) this.#onceCompacted.set(id, id);
  }

  // ---- committed, unless an index is given ----

  /** The topics with objects, unsorted. The same array until one of them changes. */
  get topics(): readonly OffloadedTopic[] {
    return this.#topics.committedValues;
  }

  get dead(): readonly DeadObjects[] {
    return this.#dead.committed;
  }

  get use(): StoreUse {
    return this.#use.committed;
  }

  /** The memory of all objects after the last entry, also of the dead ones. */
  get bytes(): number {
    return this.#dead.latest.reduce((sum, group) => sum + weighObjects(group), this.#topics.bytes);
  }

  topic(id: number, index = this.#history.committed): OffloadedTopic | null {
    return this.#topics.get(id, index) ?? null;
  }

  partition(id: PartitionId, index = this.#history.committed): OffloadedPartition | null {
    return this.#partitions.get(id, index) ?? null;
  }

  /** The first part of the names that the cluster with this identity writes. */
  writerIn(founding: string): string {
    const { adoption } = this.use;
    return adoption?.founding === founding ? adoption.writer : founding.slice(0, 16);
  }

  /** The first offset that readers can ask for. */
  startOf(
    id: PartitionId,
    index = this.#history.committed,
    localStart: Offset = this.#local.localStartAt(id, index),
  ): Offset {
    const offloaded = this.#partitions.get(id, index);
    const hasRecords = offloaded !== undefined && offloaded.startOffset < offloaded.endOffset;
    return hasRecords ? offloaded.startOffset : localStart;
  }

  /** Whether a trim that is appended now must say that it discards offloaded records. */
  isIn(id: PartitionId): boolean {
    return this.#partitions.get(id) !== undefined;
  }

  /** Whether a topic has one of these objects, also by an entry that is not committed. */
  listsAny(names: ReadonlySet<string>): boolean {
    const topics = new Set([...this.topics, ...this.#topics.values(LATEST)]);
    return [...topics].some(({ objects }) => objects.some(({ name }) => names.has(name)));
  }

  wasCompacted(topicId: number, index = this.#history.committed): boolean {
    return this.#onceCompacted.get(topicId, index) !== undefined;
  }

  /** Undefined if there is nothing to keep. */
  checkpointed(index: LogIndex): OffloadCheckpoint | undefined {
    const use = this.#use.at(index);
    const onceCompacted = this.#onceCompacted.values(index).sort((a, b) => a - b);
    if (use.address === "" && use.adoption === null && onceCompacted.length === 0) return undefined;
    return {
      use,
      onceCompacted,
      partitions: this.#partitions.values(index).sort((a, b) => a.id - b.id),
      topics: this.#topics.values(index).sort((a, b) => a.id - b.id),
      dead: this.#dead.at(index),
    };
  }

  // ---- the effects of entries ----

  /** `cairn recover` can leave entries out, so a change may name an object that is not listed. */
  accept(change: OffloadChange, { index, timestamp }: EntryHead): void {
    const use = this.#use.latest;
    if (change.kind === "stored") this.#store(change, index);
    else if (change.kind === "dropped") this.#drop(change, timestamp);
    else if (change.kind === "swept") this.#sweep(change);
    else if (change.kind === "copied") this.#replace(change);
    else if (change.kind === "claimed") {
      const claims = [...use.claims, change.nonce].slice(-CLAIMS_KEPT);
      this.#use.set({ ...use, round: use.round + 1, claims });
    } else
      this.#use.set({ ...use, adoption: { founding: change.founding, writer: change.writer } });
  }

  /** Readers can no longer ask for the records before `startOffset`. */
  discard(id: PartitionId, startOffset: Offset): void {
    const before = this.#partitions.get(id);
    if (before !== undefined && before.startOffset < startOffset)
      this.#partitions.set(id, { ...before, startOffset });
  }

  compactionEnded(topicId: number): void {
    this.#onceCompacted.set(topicId, topicId);
  }

  topicDeleted({ createdIndex: id, partitions }: TopicEntry, now: WallMs): void {
    this.#onceCompacted.delete(id);
    this.#bury(this.#topics.get(id)?.objects ?? [], now);
    this.#forget(id, partitions);
  }

  #store({ topicId: id, address, object, partitions }: Change<"stored">, index: LogIndex): void {
    const own = new Set(this.#local.latestPartitionsOf(id));
    for (const reach of partitions) {
      assertFits(own.has(reach.id), "an object has partitions of its topic", id, reach.id);
      const endOffset = this.#partitions.get(reach.id)?.endOffset ?? 0;
      assertFits(reach.endOffset > endOffset, "an object continues the last one", id, endOffset);
      this.#partitions.set(reach.id, { ...reach, startOffset: this.startOf(reach.id, LATEST) });
    }
    const { objects = [], bytes = 0 } = this.#topics.get(id) ?? {};
    const row = { ...object, index };
    this.#topics.set(id, { id, bytes: bytes + object.bytes, objects: [...objects, row] });
    if (address !== this.#use.latest.address) this.#use.set({ ...this.#use.latest, address });
  }

  #drop({ topicId: id, lastIndex, starts }: Change<"dropped">, now: WallMs): void {
    for (const start of starts) this.discard(start.id, start.startOffset);
    const all = this.#topics.get(id)?.objects ?? [];
    const objects = all.filter(({ index }) => index > lastIndex);
    this.#bury(all.slice(0, all.length - objects.length), now);
    const bytes = objects.reduce((sum, object) => sum + object.bytes, 0);
    if (objects.length > 0) this.#topics.set(id, { id, bytes, objects });
    else this.#forget(id, this.#local.latestPartitionsOf(id));
  }

  #forget(topicId: number, partitions: readonly PartitionId[]): void {
    this.#topics.delete(topicId);
    for (const id of partitions) this.#partitions.delete(id);
  }

  #bury(objects: readonly ObjectRow[], diedAt: WallMs): void {
    if (objects.length === 0) return;
    const round = this.#use.latest.round + 1;
    this.#dead.set([...this.#dead.latest, { diedAt, round, storeMs: null, objects }]);
  }

  #sweep({ round, storeMs, deletedCount }: Change<"swept">): void {
    let left = deletedCount;
    const dead = this.#dead.latest.flatMap((group) => {
      const objects = left > 0 ? group.objects.slice(left) : group.objects;
      left = Math.max(0, left - group.objects.length);
      const isStamped = group.storeMs === null && group.round <= round;
      if (objects.length === 0) return [];
      return { ...group, objects, storeMs: isStamped ? storeMs : group.storeMs };
    });
    this.#dead.set(dead);
  }

  #replace({ topicId, index, name, keyId }: Change<"copied">): void {
    const topic = this.#topics.get(topicId);
    if (topic === undefined) return;
    const objects = topic.objects.map((row) =>
      row.index === index ? { ...row, name, keyId } : row,
    );
    this.#topics.set(topicId, { ...topic, objects });
  }
}

function weighObjects({ objects }: { readonly objects: readonly ObjectRow[] }): number {
  return objects.length * ROW_BYTES.object;
}
