// Topics and their partitions as the committed entries describe them, at any index. It shares no
// code with src/core/state/topic-state.ts, so that a bug there is not repeated here.

import type { LogIndex, Offset, PartitionId } from "../../../src/core/base/ids.ts";
import { listedSpanOf } from "../../../src/core/entries/abort-list.ts";
import {
  CLUSTER_SETTINGS,
  type ClusterSettingName,
  type SettingChanges,
} from "../../../src/core/entries/cluster-settings.ts";
import { type Control, type EntryHead, isMarker } from "../../../src/core/entries/entry.ts";
import type { TopicSettings } from "../../../src/core/entries/topics.ts";
import type { CommittedLog } from "../raft/committed-log.ts";
import { printOf } from "../raft/lineage.ts";
import type { ReportViolation } from "../violation.ts";
import { OffloadModel } from "./offload-model.ts";
import { type TransactionDecision, TransactionModel } from "./transaction-model.ts";

/** Some records of a partition. */
export interface TopicBatch {
  readonly index: LogIndex;
  readonly offset: number;
  /** The offset after the last record. */
  readonly end: number;
  readonly timestamp: number;
  readonly bodyCrc: number;
  /** Undefined outside transactions. A marker counts as a batch that is aborted at once. */
  readonly transaction?: Readonly<TransactionDecision> | undefined;
}

/** A value that holds from an entry on. */
interface Since<Value> {
  readonly index: LogIndex;
  readonly value: Value;
}

/** One partition of one topic. A topic that is created again has new partitions. */
export interface PartitionModel {
  readonly id: PartitionId;
  readonly topic: string;
  readonly ordinal: number;
  readonly batches: TopicBatch[];
  /** The abort lists. Each is needed while a record before its end is kept. */
  readonly lists: Pick<TopicBatch, "index" | "end">[];
  /** Where readers may begin. */
  readonly starts: Since<number>[];
  /** The disks need no record before this one. Objects may have those. */
  readonly localStarts: Since<number>[];
  /** Records after the start that a trim has removed from the disks although no object has them. */
  readonly gaps: { readonly index: LogIndex; readonly offset: number; readonly end: number }[];
  /** The first entry that must be kept, as the trims say. */
  keptFrom: number;
  readonly fences: Since<string>[];
  /** The last epoch of each producer. */
  readonly epochs: Map<number, number>;
}

export interface TopicVersion {
  readonly name: string;
  /** The index and the log time of the entry that created it. */
  readonly id: number;
  readonly createdAt: number;
  readonly partitions: readonly PartitionModel[];
  /** With the cluster's retention where the topic has none of its own. */
  readonly settings: TopicSettings;
  /** As its entries gave them. */
  readonly given: TopicSettings;
  /** Whether its cleanup is or was another one than "delete". */
  readonly wasCompacted: boolean;
  /** What may stay on the disks; null if it does not offload. */
  readonly local: Pick<TopicSettings, "retentionBytes" | "retentionMs"> | null;
}

export class TopicModel {
  readonly #committed: CommittedLog;
  readonly #report: ReportViolation;
  /** The versions of each topic by name in small letters; null: it was deleted. */
  readonly #topics = new Map<string, Since<TopicVersion | null>[]>();
  readonly #partitions = new Map<PartitionId, PartitionModel>();
  readonly #default = newPartition(0 as PartitionId, "default", 0);
  readonly #transactions = new TransactionModel();
  readonly #offload = new OffloadModel((id) =>
    localStartIn(this.#partitions.get(id as PartitionId)),
  );
  readonly #settings: Since<SettingChanges>[] = [];
  #index = 0;
  #nextId = 1;

  constructor(committed: CommittedLog, report: ReportViolation) {
    this.#committed = committed;
    this.#report = report;
  }

  /** The one partition of the default topic. It is not among `partitions`. */
  get default(): PartitionModel {
    this.#follow();
    return this.#default;
  }

  /** Where a partition begins after all committed entries; Infinity if its topic is deleted. */
  startOf(id: PartitionId): number {
    this.#follow();
    const partition = this.#living(id);
    return partition === null ? Infinity : (partition.starts.at(-1)?.value ?? 0);
  }

  /** Like `startOf`, for the records on the disks. */
  localStartOf(id: PartitionId): number {
    this.#follow();
    const partition = this.#living(id);
    return partition === null ? Infinity : localStartIn(partition);
  }

  get offload(): Pick<OffloadModel, "objects" | "adopter" | "liveOf" | "endOf"> {
    this.#follow();
    return this.#offload;
  }

  /** A setting of the cluster after entry `index`. */
  settingAt(name: ClusterSettingName, index: number): number {
    this.#follow();
    return valueAt(this.#settings, index)?.[name] ?? CLUSTER_SETTINGS[name].standard;
  }

  /** The topic after entry `index`; null if there is none with this name. */
  topicAt(name: string, index: number): TopicVersion | null {
    this.#follow();
    const topic = valueAt(this.#topics.get(name.toLowerCase()) ?? [], index) ?? null;
    return topic?.name === name ? topic : null;
  }

  /**
   * If the topic of a partition was compacted up to entry `index`, or earlier: its last settings as
   * such, and the entry that ended compaction for good. Otherwise null.
   */
  compactionOf(
    partition: PartitionModel,
    index: number,
  ): { readonly settings: TopicSettings; readonly until: number } | null {
    this.#follow();
    const versions = this.#topics.get(partition.topic.toLowerCase()) ?? [];
    const isCompacted = ({ value }: Since<TopicVersion | null>) =>
      value?.partitions[partition.ordinal] === partition && value.settings.cleanup !== "delete";
    const { settings } = versions.findLast((v) => v.index <= index && isCompacted(v))?.value ?? {};
    if (settings === undefined) return null;
    const next = versions[versions.findLastIndex(isCompacted) + 1];
    const isPlain = next !== undefined && next.value !== null;
    return { settings, until: isPlain ? next.index : Number.POSITIVE_INFINITY };
  }

  /** Whether a topic of this partition's name has ever removed records by itself. */
  hadLimits({ topic }: PartitionModel): boolean {
    this.#follow();
    return (this.#topics.get(topic.toLowerCase()) ?? []).some(({ value }) => {
      const { retentionBytes = null, retentionMs = null } = value?.settings ?? {};
      return value?.wasCompacted === true || (retentionBytes ?? retentionMs) !== null;
    });
  }

  /** Whether the topic of this partition has ever named a codec in `compression.type`. */
  hadCodec(id: PartitionId): boolean {
    const partition = this.partition(id);
    return (this.#topics.get(partition?.topic.toLowerCase() ?? "") ?? []).some(({ value }) => {
      const type = value?.settings["kafka.compression.type"] ?? "producer";
      const isOwn = partition !== null && value?.partitions.includes(partition) === true;
      return isOwn && type !== "producer" && type !== "uncompressed";
    });
  }

  /** All topics after entry `index`, by name. */
  topicsAt(index: number): TopicVersion[] {
    this.#follow();
    const all = [...this.#topics.values()].map((versions) => valueAt(versions, index) ?? null);
    return all.filter((topic) => topic !== null).sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** The partitions of all topics, including deleted ones. */
  get partitions(): Iterable<PartitionModel> {
    this.#follow();
    return this.#partitions.values();
  }

  partition(id: PartitionId): PartitionModel | null {
    this.#follow();
    return this.#partitions.get(id) ?? null;
  }

  /** Whether the topic of a partition exists after entry `index`. Number 0 is the default topic. */
  isLiving(id: PartitionId, index: number): boolean {
    this.#follow();
    const { topic, ordinal } = this.#partitions.get(id) ?? { topic: "", ordinal: 0 };
    return id === 0 || this.topicAt(topic, index)?.partitions[ordinal]?.id === id;
  }

  /**
   * Finds a batch in an entry up to `lastIndex` that the disks must still have, after entry `asOf`.
   * `startOf` returns where a partition may also begin, because of a trim that is not committed.
   * `isReplaced` tells whether compaction may have removed all records of a batch.
   */
  findKept(
    lastIndex: LogIndex,
    asOf: LogIndex,
    startOf: (id: PartitionId) => Offset,
    isReplaced: (partition: PartitionModel, batch: TopicBatch) => boolean,
  ): { readonly in: PartitionModel; readonly batch: TopicBatch } | null {
    for (const topic of this.topicsAt(asOf)) {
      for (const partition of topic.partitions) {
        const start = Math.max(localStartIn(partition, asOf), startOf(partition.id));
        const batch = partition.batches.find((each) => {
          return each.end > start && !isReplaced(partition, each);
        });
        if (batch !== undefined && batch.index <= lastIndex) return { in: partition, batch };
      }
    }
    return null;
  }

  #follow(): void {
    while (this.#index < this.#committed.lastIndex) {
      const head = this.#committed.at((this.#index + 1) as LogIndex);
      if (head === null) return;
      this.#index++;
      this.#transactions.apply(head);
      const listed = listedSpanOf(head);
      if (listed !== null)
        this.#living(listed.id)?.lists.push({
          index: head.index,
          end: listed.offset + listed.count,
        });
      else if (head.partition !== undefined) this.#append(head, head.partition);
      else if (head.count > 0) this.#append(head, { ...head, id: this.#default.id });
      else if (head.control !== undefined) this.#control(head);
    }
  }

  #append(head: EntryHead, { id, offset, count }: NonNullable<EntryHead["partition"]>): void {
    const partition = this.#living(id);
    if (partition === null) {
      const second = `no topic has partition number ${id} at that entry`;
      this.#report({ property: "partition-owned", facts: [printOf(head), second], node: null });
      return;
    }
    const { endOffset } = boundsAt(partition, head.index);
    if (offset !== endOffset || count < 1) {
      const second = `the records of ${describePartition(partition)} end at offset ${endOffset}`;
      this.#report({ property: "partition-offsets", facts: [printOf(head), second], node: null });
    }
    this.#checkEpoch(head, partition);
    const { index, timestamp, bodyCrc } = head;
    const transaction = isMarker(head)
      ? { index, isCommit: false }
      : head.transaction && this.#transactions.decisionOf(head.producerId);
    partition.batches.push({ index, offset, end: offset + count, timestamp, bodyCrc, transaction });
  }

  #checkEpoch(head: EntryHead, { epochs }: PartitionModel): void {
    const { producerId, epoch } = head;
    if (producerId === 0) return;
    const last = epochs.get(producerId) ?? 0;
    epochs.set(producerId, Math.max(last, epoch));
    if (epoch >= last) return;
    const second = `the producer has already appended there with epoch ${last}`;
    this.#report({ property: "epoch-monotonic", facts: [printOf(head), second], node: null });
  }

  /** The partition, if its topic exists now. */
  #living(id = this.#default.id): PartitionModel | null {
    if (id === 0) return this.#default;
    const partition = this.#partitions.get(id) ?? null;
    if (partition === null) return null;
    const topic = this.#topics.get(partition.topic.toLowerCase())?.at(-1)?.value;
    return topic?.partitions[partition.ordinal] === partition ? partition : null;
  }

  /** What all committed entries together have set. */
  get settingChanges(): SettingChanges {
    return this.#settings.at(-1)?.value ?? {};
  }

  #control(head: EntryHead): void {
    const { control, index, timestamp } = head;
    this.#offload.apply(head);
    if (control?.kind === "topic") this.#change(control.change, index, timestamp);
    else if (control?.kind === "settings") {
      this.#settings.push({
        index,
        value: { ...this.#settings.at(-1)?.value, ...control.changes },
      });
      for (const versions of this.#topics.values()) this.#renew(versions, index);
    } else if (control?.kind === "offload" && "topicId" in control.change) {
      const { topicId } = control.change;
      const versions = [...this.#topics.values()].find((all) => all.at(-1)?.value?.id === topicId);
      this.#renew(versions ?? [], index);
      for (const partition of versions?.at(-1)?.value?.partitions ?? [])
        this.#moveStart(partition, index);
    } else if (control?.kind === "trim") {
      const partition = this.#living(control.partition?.id);
      if (partition !== null) this.#trim(partition, control, index);
    } else if (control?.kind === "fence") {
      this.#living(control.partition)?.fences.push({ index, value: control.token });
    }
  }

  #trim(
    partition: PartitionModel,
    trim: Extract<Control, { kind: "trim" }>,
    index: LogIndex,
  ): void {
    const before = localStartIn(partition);
    const end = Math.max(before, trim.startOffset);
    partition.localStarts.push({ index, value: end });
    partition.keptFrom = Math.max(partition.keptFrom, trim.partition?.keptFrom ?? 0);
    const start = this.#moveStart(partition, index);
    const offset = Math.max(before, start, this.#offload.endOf(partition.id));
    if (offset < end) partition.gaps.push({ index, offset, end });
  }

  #moveStart(partition: PartitionModel, index: LogIndex): number {
    const { id, starts } = partition;
    const value = id === 0 ? localStartIn(partition) : this.#offload.startOf(id);
    const before = starts.at(-1)?.value ?? 0;
    if (value !== before) starts.push({ index, value });
    if (value >= before) return value;
    const first = `${describePartition(partition)} began at offset ${before}`;
    const facts = [first, `after entry ${index} it begins at ${value}`] as const;
    this.#report({ property: "trimmed-read", facts, node: null });
    return value;
  }

  #change(
    change: Extract<NonNullable<EntryHead["control"]>, { kind: "topic" }>["change"],
    index: LogIndex,
    timestamp: number,
  ): void {
    const { name } = change;
    const versions = this.#topics.get(name.toLowerCase()) ?? [];
    this.#topics.set(name.toLowerCase(), versions);
    const before = versions.at(-1)?.value ?? null;
    if (change.kind === "delete") {
      versions.push({ index, value: null });
      this.#offload.drop(before?.id ?? 0, index);
      return;
    }
    const partitions = [...(before?.partitions ?? [])];
    while (partitions.length < (change.partitions ?? 0)) {
      const id = this.#nextId++ as PartitionId;
      const partition = newPartition(id, name, partitions.length);
      partitions.push(partition);
      this.#partitions.set(id, partition);
    }
    const given = { ...before?.given, ...change.settings } as TopicSettings;
    const { id = index, createdAt = timestamp } = before ?? {};
    const wasCompacted = before?.wasCompacted === true || given.cleanup !== "delete";
    const topic = { name, id, createdAt, partitions, given, wasCompacted };
    versions.push({ index, value: this.#withSettings(topic) });
  }

  /** Which settings apply also depends on those of the cluster, and on the topic's objects. */
  #renew(versions: Since<TopicVersion | null>[], index: LogIndex): void {
    const topic = versions.at(-1)?.value;
    if (topic) versions.push({ index, value: this.#withSettings(topic) });
  }

  #withSettings(topic: Omit<TopicVersion, "settings" | "local">): TopicVersion {
    const { given, wasCompacted, id } = topic;
    const cluster = this.#settings.at(-1)?.value ?? {};
    const isOn = given.offload ?? cluster["topic-offload"] === 1;
    const local = {
      retentionMs: given.localRetentionMs ?? cluster["topic-local-retention-ms"] ?? null,
      retentionBytes: given.localRetentionBytes ?? cluster["topic-local-retention-bytes"] ?? null,
    };
    const offloads = isOn && !wasCompacted && !given.retentionBytes;
    // The cluster's limit by size does not apply to a topic with objects.
    const hasObjects = offloads || this.#offload.liveOf(id).length > 0;
    const bytes = hasObjects ? null : (cluster["topic-retention-bytes"] ?? null);
    const settings = {
      ...given,
      retentionMs:
        given.retentionMs === 0 ? (cluster["topic-retention-ms"] ?? null) : given.retentionMs,
      retentionBytes: given.retentionBytes === 0 ? bytes : given.retentionBytes,
    };
    return { ...topic, settings, local: offloads ? local : null };
  }
}

function newPartition(id: PartitionId, topic: string, ordinal: number): PartitionModel {
  return {
    id,
    topic,
    ordinal,
    keptFrom: 0,
    batches: [],
    lists: [],
    starts: [],
    localStarts: [],
    gaps: [],
    fences: [],
    epochs: new Map(),
  };
}

export function localStartIn(partition: PartitionModel | undefined, index = Infinity): number {
  return valueAt(partition?.localStarts ?? [], index) ?? 0;
}

/** Where the records of a partition begin and end after entry `index`. */
export function boundsAt(
  { batches, starts }: PartitionModel,
  index: number,
): { readonly startOffset: Offset; readonly endOffset: Offset } {
  let at = batches.length - 1;
  while (at >= 0 && (batches[at] as TopicBatch).index > index) at--;
  const startOffset = (valueAt(starts, index) ?? 0) as Offset;
  return { startOffset, endOffset: (batches[at]?.end ?? 0) as Offset };
}

/** Where readers of committed records stop after entry `index`. */
export function stableOffsetAt(partition: PartitionModel, index: number): number {
  const { startOffset, endOffset } = boundsAt(partition, index);
  const open = partition.batches.find(({ transaction }) => (transaction?.index ?? 0) > index);
  return Math.max(startOffset, Math.min(endOffset, open?.offset ?? Infinity));
}

/** Whether it is a marker, or its transaction is aborted. */
export function isAborted({ transaction }: Pick<TopicBatch, "transaction">): boolean {
  return transaction?.isCommit === false && transaction.index < Infinity;
}

export function valueAt<Value>(values: readonly Since<Value>[], index: number): Value | undefined {
  let at = values.length - 1;
  while (at >= 0 && (values[at] as Since<Value>).index > index) at--;
  return values[at]?.value;
}

export function describePartition({
  topic,
  ordinal,
  id,
}: Pick<PartitionModel, "topic" | "ordinal" | "id">): string {
  return `${topic}/${ordinal} (number ${id})`;
}
