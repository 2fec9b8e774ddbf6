// What the node has acknowledged to its clients, each with the index of its entry.

import type { PartitionId } from "../../../src/core/base/ids.ts";
import type { Draft } from "../../../src/core/entries/entry.ts";
import { DEFAULT_TOPIC, type TopicPlace } from "../../../src/core/entries/topics.ts";

export interface Fact<Value> {
  readonly index: number;
  readonly value: Value;
}

export interface SalvageTransaction {
  outcome: "open" | "commit" | "abort";
  /** The entry that has decided it. */
  endIndex: number;
}

export interface StoredRecord {
  readonly index: number;
  readonly offset: number;
  readonly key: string;
  /** Unique. Empty for a tombstone. */
  readonly value: string;
  readonly transaction?: SalvageTransaction | undefined;
  readonly isUnanswered?: boolean;
}

/** A batch of an idempotent producer. */
export interface SalvageBatch {
  readonly draft: Draft;
  readonly records: readonly Pick<StoredRecord, "key" | "value">[];
  /** Null if it has not reached the disk. */
  first: StoredRecord | null;
}

export class SalvagePartition {
  readonly id: PartitionId;
  readonly place: TopicPlace;
  readonly isCompacted: boolean;
  /** Whether a recovery has listed a gap in it. */
  hadGaps = false;
  /** Ascending. */
  records: StoredRecord[] = [];
  /** Those before the start at the last recovery. They return if their trim is lost. */
  trimmed: StoredRecord[] = [];
  starts: Fact<number>[] = [];
  /** No new record may get an offset below these. */
  ends: Fact<number>[] = [];
  /** The offsets of one group. */
  commits: Fact<number>[] = [];
  /** Those of its producer since the last recovery. */
  sent: SalvageBatch[] = [];

  constructor(id: PartitionId, place: TopicPlace, isCompacted: boolean) {
    this.id = id;
    this.place = place;
    this.isCompacted = isCompacted;
  }

  get start(): number {
    return this.starts.at(-1)?.value ?? 0;
  }

  get end(): number {
    return this.ends.at(-1)?.value ?? 0;
  }

  /** Returns the first record. */
  add(first: Omit<StoredRecord, "key" | "value">, records: SalvageBatch["records"]): StoredRecord {
    const stored = records.map((each, nth) => ({ ...first, ...each, offset: first.offset + nth }));
    this.records.push(...stored);
    if (first.isUnanswered !== true)
      this.ends.push({ index: first.index, value: first.offset + records.length });
    return stored[0] as StoredRecord;
  }
}

export interface SalvageTopic {
  /** Differs from that of every earlier topic with this name. */
  readonly id: number;
  readonly partitions: readonly SalvagePartition[];
}

export const GROUP = "group";

export class Model {
  /** By name. Null after a deletion. */
  readonly topics: Map<string, Fact<SalvageTopic | null>[]> = new Map();
  /** Whether each user has a rule. */
  readonly users: Map<string, Fact<boolean>[]> = new Map();
  readonly default: SalvagePartition = new SalvagePartition(
    0 as PartitionId,
    { name: DEFAULT_TOPIC, partition: 0 },
    false,
  );

  topic(name: string): SalvageTopic | null {
    return this.topics.get(name)?.at(-1)?.value ?? null;
  }

  /** Those of the named topics that exist. */
  get partitions(): SalvagePartition[] {
    return [...this.topics.keys()].flatMap((name) => this.topic(name)?.partitions ?? []);
  }
}

export function note<Value>(
  facts: Map<string, Fact<Value>[]>,
  name: string,
  fact: Fact<Value>,
): void {
  facts.set(name, [...(facts.get(name) ?? []), fact]);
}
