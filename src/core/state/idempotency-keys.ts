// The idempotency keys of recent appends, each with the place of its records. Members add a key with its
// entry, and remove it when an entry names it (idle-keys.ts). Only the leader's admission applies the
// window and the limit, so those rules can change without a feature level.

import { getU64, readU32, viewOf, writeU32, writeU64 } from "../base/encoding/bytes.ts";
import {
  isCount,
  type LogIndex,
  type Offset,
  type PartitionId,
  type Term,
  type WallMs,
} from "../base/ids.ts";
import { type EntryHead, spanOf } from "../entries/entry.ts";
import {
  type Idempotency,
  KEY_HASH_BYTES,
  readIdempotency,
  writeIdempotency,
} from "../entries/idempotency.ts";
import { type History, VersionedMap } from "./history.ts";
import { inSlices, type Steps, sorted } from "./steps.ts";
import { UseOrder } from "./use-order.ts";

/** A key as a checkpoint has it. */
export interface KeyRow extends Idempotency {
  readonly partition: PartitionId;
  /** The offset of the append's first record. */
  readonly offset: Offset;
  readonly index: LogIndex;
  readonly term: Term;
  /** The log time of its entry, or an earlier one to which log time was set back later. */
  readonly timestamp: WallMs;
}

export interface StoredKey extends KeyRow {
  /** Empty if the topic was deleted before the checkpoint from which the key was restored. */
  readonly topic: string;
}

/** The keys of all topics that have had one name. */
export interface TopicKeys {
  readonly name: string;
  readonly count: number;
  /** The oldest first. */
  readonly order: UseOrder<StoredKey>;
}

export class KeyTable {
  readonly #byHash: VersionedMap<string, StoredKey>;
  /** Has only the topics with keys. */
  readonly #byTopic: VersionedMap<string, TopicKeys>;
  readonly #findTopic: (partition: PartitionId) => string;

  /** `rows` are those of a checkpoint, the oldest first. */
  constructor(
    history: History,
    findTopic: (partition: PartitionId) => string,
    rows: readonly KeyRow[] = [],
  ) {
    this.#findTopic = findTopic;
    this.#byTopic = new VersionedMap(history);
    this.#byHash = new VersionedMap(
      history,
      ({ topic }) => this.#byTopic.get(topic)?.order ?? null,
    );
    for (const row of rows) this.#add(row, row.partition, row.offset, row);
  }

  get size(): number {
    return this.#byHash.size;
  }

  /** Looks up a key, counting uncommitted entries. It may have expired. */
  get(keyHash: string): StoredKey | undefined {
    return this.#byHash.get(keyHash);
  }

  countIn(topic: string): number {
    return this.#byTopic.get(topic)?.count ?? 0;
  }

  /** The topics that have keys, unsorted. */
  topics(): TopicKeys[] {
    return this.#byTopic.values();
  }

  /** Applies an entry with records. Its key replaces an equal one, which has expired. */
  accept(head: EntryHead): void {
    const span = spanOf(head);
    if (head.idempotency === undefined || span === null) return;
    this.expire(head.idempotency.keyHash);
    this.#add(head.idempotency, span.id, span.offset, head);
  }

  #add(
    { keyHash, digest, partitions }: Idempotency,
    partition: PartitionId,
    offset: Offset,
    { index, term, timestamp }: Pick<KeyRow, "index" | "term" | "timestamp">,
  ): void {
    const topic = this.#findTopic(partition);
    const { count = 0, order = new UseOrder<StoredKey>((key) => key.index) } =
      this.#byTopic.get(topic) ?? {};
    this.#byTopic.set(topic, { name: topic, count: count + 1, order });
    // PERF: a literal takes less memory than a spread.
    const key = { keyHash, digest, partitions, partition, offset, index, term, timestamp, topic };
    this.#byHash.set(keyHash, key);
  }

  expire(keyHash: string): void {
    const key = this.#byHash.get(keyHash);
    if (key === undefined) return;
    const { name, count, order } = this.#byTopic.get(key.topic) as TopicKeys;
    this.#byHash.delete(keyHash);
    this.#byTopic.set(name, count > 1 ? { name, count: count - 1, order } : undefined);
  }

  /** Log time is set back to `timestamp`. Keys with later timestamps get this one. */
  setBack(timestamp: WallMs): void {
    this.#byHash.update((each) => (each.timestamp > timestamp ? { ...each, timestamp } : each));
  }

  /** The keys after the entry at `index`, the oldest first. */
  checkpointed(index: LogIndex): Steps<KeyRow[]> {
    return sorted<KeyRow>(this.#byHash.values(index), (a, b) => a.index - b.index);
  }
}

/** In a checkpoint: what the header has, u32 partition, then offset, index, term and timestamp as u64. */
const ROW_BYTES = 56;
const PARTITION_AT = 20;
const NUMBERS_AT = 24;

/** Undefined if there are no keys, so that a checkpoint below their feature level has no such section. */
export function* encodeKeys(keys: readonly KeyRow[] = []): Steps<Uint8Array | undefined> {
  const bytes = new Uint8Array(keys.length * ROW_BYTES);
  let at = 0;
  yield* inSlices(keys, ROW_BYTES, (slice) => {
    for (const key of slice) {
      writeIdempotency(bytes, at, at + KEY_HASH_BYTES, key);
      writeU32(bytes, at + PARTITION_AT, key.partition);
      for (const [nth, value] of [key.offset, key.index, key.term, key.timestamp].entries())
        writeU64(bytes, at + NUMBERS_AT + 8 * nth, value);
      at += ROW_BYTES;
    }
  });
  return keys.length === 0 ? undefined : bytes;
}

/** Null if the bytes are invalid. */
export function decodeKeys(bytes: Uint8Array): KeyRow[] | null {
  if (bytes.length % ROW_BYTES !== 0) return null;
  const view = viewOf(bytes);
  const keys: KeyRow[] = [];
  for (let at = 0; at < bytes.length; at += ROW_BYTES) {
    const numbers = [0, 8, 16, 24].map((by) => getU64(view, at + NUMBERS_AT + by));
    if (!numbers.every(isCount)) return null;
    const idempotency = readIdempotency(bytes, at, at + KEY_HASH_BYTES);
    const partition = readU32(bytes, at + PARTITION_AT) as PartitionId;
    const [offset, index, term, timestamp] = numbers as [Offset, LogIndex, Term, WallMs];
    keys.push({ ...idempotency, partition, offset, index, term, timestamp });
  }
  return keys;
}
