// What a checkpoint has to contain after each entry of a log, as docs/internals/formats.md describes it. It
// shares no code with src/core/state, so that a bug there is not repeated here.

import type { Membership } from "../../../src/core/entries/cluster-members.ts";
import { type EntryHead, isMarker } from "../../../src/core/entries/entry.ts";
import type { Generation, GroupChange, GroupOffset } from "../../../src/core/entries/groups.ts";
import type { TopicChange, TopicSettings } from "../../../src/core/entries/topics.ts";
import type { AccessCheckpoint } from "../../../src/core/state/access.ts";
import { accessAfter, NO_ACCESS } from "./access-model.ts";
import { hasExpired } from "./group-model.ts";
import { OffloadModel } from "./offload-model.ts";
import { TransactionModel } from "./transaction-model.ts";

/** A checkpoint has this many of the last batches of a producer. */
const BATCHES_MAX = 256;
/** Beyond the last few, only those of so many entries. */
export const RECENT_ENTRIES = 16_384;
const BATCHES_MIN = 8;
/** Kafka's producers have ids from here on, and only the last few batches. */
const KAFKA_IDS = 0x1_0000_0000_0000;

interface Batch {
  readonly sequence: number;
  readonly count: number;
  readonly index: number;
  readonly term: number;
  readonly offset: number;
}

interface Producer {
  readonly id: number;
  readonly partition: number;
  readonly epoch: number;
  readonly nextSequence: number;
  lastTimestamp: number;
  readonly batches: Batch[];
}

interface Cursor {
  readonly name: string;
  readonly offset: number;
  readonly ttlMs: number;
  timestamp: number;
  readonly index: number;
}

export interface ModelTopic {
  readonly name: string;
  readonly partitions: readonly number[];
  readonly settings: TopicSettings;
  readonly createdIndex: number;
  readonly createdAt: number;
  readonly changedIndex: number;
}

/** A setting of Kafka's or of offloading that is null is the same as none. */
export function withoutResets(settings: Partial<TopicSettings>): TopicSettings {
  const isReset = ([name, value]: [string, unknown]) =>
    /^(kafka\.|offload$|localRetention)/.test(name) && value === null;
  return Object.fromEntries(Object.entries(settings).filter((each) => !isReset(each))) as never;
}

export const NEW_PARTITION = {
  startOffset: 0,
  endOffset: 0,
  keptFrom: 0,
  fence: "",
  fenceIndex: 0,
  changedIndex: 0,
};

interface Group {
  readonly name: string;
  readonly generation: Generation;
  timestamp: number;
  readonly index: number;
  readonly offsets: Map<number, GroupOffset>;
}

/** The parts of a state by name, as plain data. */
export type StateParts = Readonly<Record<string, unknown>>;

/** The tables of a model, as they are until its next entry. */
export interface Tables {
  readonly index: number;
  readonly membership: Membership | null;
  readonly startOffset: number;
  readonly fence: string;
  readonly nextPartition: number;
  readonly producers: ReadonlyMap<number, Producer>;
  /** By partition and id. */
  readonly topicProducers: ReadonlyMap<string, Producer>;
  readonly cursors: ReadonlyMap<string, Cursor>;
  readonly topics: ReadonlyMap<string, ModelTopic>;
  readonly partitions: ReadonlyMap<number, typeof NEW_PARTITION>;
  readonly groups: ReadonlyMap<string, Group>;
  readonly access: AccessCheckpoint;
}

export class StateModel {
  readonly #producersMax: number;
  readonly #cursorsMax: number;
  /** Of the default topic and of all others; the one that appended last is the last. */
  readonly #producers = new Map<number, Producer>();
  readonly #topicProducers = new Map<string, Producer>();
  readonly #cursors = new Map<string, Cursor>();
  readonly #topics = new Map<string, ModelTopic>();
  readonly #partitions = new Map<number, typeof NEW_PARTITION>();
  readonly #groups = new Map<string, Group>();
  readonly #transactions = new TransactionModel();
  readonly #offload = new OffloadModel((id) => this.#partitions.get(id)?.startOffset ?? 0);
  #membership: Membership | null = null;
  #access = NO_ACCESS;
  #nextPartition = 1;
  #startOffset = 0;
  #fence = "";
  #index = 0;
  /** From feature level 3 on, producers and groups leave only by entries. */
  isAgeing = false;

  constructor(producersMax: number, cursorsMax: number) {
    this.#cursorsMax = cursorsMax;
    this.#producersMax = producersMax;
  }

  apply(head: EntryHead): void {
    const { index, timestamp, partition, control } = head;
    this.#index = index;
    if (head.producerId !== 0 && !isMarker(head)) this.#produced(head);
    for (const commit of this.#transactions.apply(head)) {
      // A topic may have been deleted while the transaction was open.
      const living = [0, ...[...this.#topics.values()].flatMap(({ partitions }) => partitions)];
      const offsets = commit.offsets.filter((each) => living.includes(each.partition));
      this.#changeGroup({ ...commit, offsets }, head);
    }
    this.#offload.apply(head);
    this.#access = accessAfter(this.#access, head);
    if (head.kind === "clock") this.#setBack(timestamp);
    if (partition !== undefined && head.kind !== "abort-list") {
      const before = this.#partitions.get(partition.id) ?? NEW_PARTITION;
      const keptFrom = before.startOffset < before.endOffset ? before.keptFrom : index;
      this.#changePartition(partition.id, {
        endOffset: partition.offset + partition.count,
        keptFrom,
      });
    }
    switch (control?.kind) {
      case "membership":
        this.#membership = control.membership;
        return;
      case "cursor": {
        const { name, offset, ttlMs } = control;
        if (offset === null) this.#cursors.delete(name);
        else this.#setCursor({ name, offset, ttlMs, timestamp, index });
        return;
      }
      case "fence":
        if (control.partition === undefined) this.#fence = control.token;
        else this.#changePartition(control.partition, { fence: control.token, fenceIndex: index });
        return;
      case "trim":
        this.#trim(control.startOffset, control.partition);
        return;
      case "topic":
        this.#changeTopic(control.change, head);
        return;
      case "feature-level":
        if (control.level >= 3) this.#removeExpired(timestamp);
        this.isAgeing ||= control.level >= 3;
        return;
      case "expiry":
        for (const name of control.groups) this.#groups.delete(name);
        for (const { id, partition } of control.producers) {
          if (partition === 0) this.#producers.delete(id);
          else this.#topicProducers.delete(`${partition}/${id}`);
        }
        return;
      case "group":
        this.#changeGroup(control.change, head);
    }
  }

  get tables(): Tables {
    return {
      index: this.#index,
      membership: this.#membership,
      startOffset: this.#startOffset,
      fence: this.#fence,
      nextPartition: this.#nextPartition,
      producers: this.#producers,
      topicProducers: this.#topicProducers,
      cursors: this.#cursors,
      topics: this.#topics,
      partitions: this.#partitions,
      groups: this.#groups,
      access: this.#access,
    };
  }

  /** In the order of a checkpoint. */
  parts(): StateParts {
    const partitions = [...this.#partitions].sort(([a], [b]) => a - b);
    const kept = partitions.filter(([, each]) => each.startOffset < each.endOffset);
    const groups = byName(this.#groups).map((group) => {
      const offsets = [...group.offsets.values()].sort((a, b) => a.partition - b.partition);
      return { ...group, offsets };
    });
    const ofTopics = {
      nextPartition: this.#nextPartition,
      keptFrom: Math.min(this.#index + 1, ...kept.map(([, { keptFrom }]) => keptFrom)),
      topics: byName(this.#topics),
      partitions,
      topicProducers: byPlace(this.#topicProducers.values(), this.#index),
    };
    return {
      ...(this.#membership === null ? {} : { membership: this.#membership }),
      startOffset: this.#startOffset,
      fence: this.#fence,
      producers: byPlace(this.#producers.values(), this.#index),
      cursors: byName(this.#cursors),
      groups,
      access: this.#access.mode === "off" ? undefined : this.#access,
      ...(this.#nextPartition > 1 ? ofTopics : {}),
      ...(this.#offload.objects.length > 0 ? { offload: this.#offload.parts() } : {}),
    };
  }

  #produced(head: EntryHead): void {
    const { producerId: id, partition } = head;
    if (partition !== undefined) {
      const key = `${partition.id}/${id}`;
      this.#topicProducers.set(key, withBatch(this.#topicProducers.get(key), head));
      return;
    }
    const before = this.#producers.get(id);
    this.#producers.delete(id);
    if (!this.isAgeing && this.#producers.size >= this.#producersMax) {
      this.#producers.delete([...this.#producers.keys()][0] as number);
    }
    this.#producers.set(id, withBatch(before, head));
  }

  /** In a full table, a new cursor replaces the one that expires first. */
  #setCursor(cursor: Cursor): void {
    if (!this.#cursors.has(cursor.name) && this.#cursors.size >= this.#cursorsMax) {
      const expiryOf = ({ ttlMs, timestamp }: Cursor) =>
        ttlMs === 0 ? Number.MAX_SAFE_INTEGER : timestamp + ttlMs;
      const [first] = byName(this.#cursors).sort((a, b) => expiryOf(a) - expiryOf(b));
      this.#cursors.delete(first?.name ?? "");
    }
    this.#cursors.set(cursor.name, cursor);
  }

  #setBack(time: number): void {
    for (const each of [...this.#producers.values(), ...this.#topicProducers.values()]) {
      each.lastTimestamp = Math.min(each.lastTimestamp, time);
    }
    for (const each of [...this.#cursors.values(), ...this.#groups.values()]) {
      each.timestamp = Math.min(each.timestamp, time);
    }
  }

  #changePartition(id: number, change: Partial<typeof NEW_PARTITION>): void {
    const before = this.#partitions.get(id) ?? NEW_PARTITION;
    this.#partitions.set(id, { ...before, ...change, changedIndex: this.#index });
  }

  #trim(offset: number, of?: { readonly id: number; readonly keptFrom: number }): void {
    if (of === undefined) {
      this.#startOffset = Math.max(this.#startOffset, offset);
      return;
    }
    const before = this.#partitions.get(of.id);
    if (before === undefined) return;
    const startOffset = Math.max(before.startOffset, offset);
    this.#changePartition(of.id, { startOffset, keptFrom: Math.max(before.keptFrom, of.keptFrom) });
  }

  #changeTopic(change: TopicChange, { index, timestamp }: EntryHead): void {
    const { name } = change;
    const before = this.#topics.get(name);
    const partitions = [...(before?.partitions ?? [])];
    if (change.kind === "delete") {
      this.#topics.delete(name);
      this.#offload.drop(before?.createdIndex ?? 0, index);
      for (const id of partitions) {
        this.#partitions.delete(id);
        for (const { offsets } of this.#groups.values()) offsets.delete(id);
      }
      return;
    }
    while (partitions.length < (change.partitions ?? 0)) partitions.push(this.#nextPartition++);
    const settings = withoutResets({ ...before?.settings, ...change.settings });
    const created = before ?? { createdIndex: index, createdAt: timestamp };
    this.#topics.set(name, { ...created, name, partitions, settings, changedIndex: index });
  }

  #removeExpired(time: number): void {
    for (const each of this.isAgeing ? [] : this.#groups.values()) {
      if (hasExpired(each, time)) this.#groups.delete(each.name);
    }
  }

  #changeGroup(change: GroupChange, { index, timestamp }: EntryHead): void {
    const { group: name } = change;
    if (change.kind === "delete") {
      this.#groups.delete(name);
      return;
    }
    const known = this.#groups.get(name);
    if (change.kind === "delete-offsets") {
      for (const id of change.partitions) known?.offsets.delete(id);
      return;
    }
    // Expired groups are removed when a group is created.
    if (known === undefined || hasExpired(known, timestamp)) this.#removeExpired(timestamp);
    const before = this.#groups.get(name);
    const offsets = before?.offsets ?? new Map<number, GroupOffset>();
    let generation = before?.generation ?? { number: 0, protocol: null, members: [] };
    if (change.kind === "generation") ({ generation } = change);
    else for (const each of change.offsets) offsets.set(each.partition, each);
    this.#groups.set(name, { name, generation, timestamp, index, offsets });
  }
}

function withBatch(before: Producer | undefined, head: EntryHead): Producer {
  const { producerId: id, partition, epoch, sequence, index, term } = head;
  const { offset, count } = partition ?? head;
  const batches = before?.epoch === epoch ? before.batches : [];
  const batchesMax = id >= KAFKA_IDS ? BATCHES_MIN : BATCHES_MAX;
  if (batches.push({ sequence, count, index, term, offset }) > batchesMax) batches.shift();
  const last = { nextSequence: sequence + count, lastTimestamp: head.timestamp };
  return { id, partition: partition?.id ?? 0, epoch, ...last, batches };
}

function byPlace(producers: Iterable<Producer>, end: number): Producer[] {
  const recent = [...producers].map((producer) => {
    const batches = producer.batches.filter(({ index }, at, all) => {
      return index > end - RECENT_ENTRIES || at >= all.length - BATCHES_MIN;
    });
    return { ...producer, batches };
  });
  return recent.sort((a, b) => a.partition - b.partition || a.id - b.id);
}

export function byName<Named>(all: ReadonlyMap<string, Named>): Named[] {
  return [...all].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, named]) => named);
}
