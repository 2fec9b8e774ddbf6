// The idempotency keys of recent appends, each with the place of its records. Members add a key with its
// entry, and remove it when an entry names it (idle-rows.ts). Only the leader's admission applies the
// window and the limit, so those rules can change without a feature level.

import { getU64, readU32, viewOf, writeU32, writeU64 } from "../base/encoding/bytes.ts";
import type { Fault } from "../base/faults.ts";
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
import { PARTITIONS_MAX } from "../entries/topics.ts";
import { type History, VersionedMap } from "./history.ts";
import { inSlices, type Steps, sorted } from "./steps.ts";
import { UseOrder } from "./use-order.ts";

export interface StoredKey extends Idempotency {
  readonly partition: PartitionId;
  /** The offset of the append's first record. */
  readonly offset: Offset;
  readonly index: LogIndex;
  readonly term: Term;
  /** The log time of its entry, or an earlier one to which log time was set back later. */
  readonly timestamp: WallMs;
}

export const KEYS_FULL: Fault = {
  code: "overloaded",
  what: "idempotency keys (the cluster's setting idempotency-keys-max)",
  retryAfterMs: 1000,
};

export class KeyTable {
  /** The oldest first. */
  readonly order: UseOrder<StoredKey> = new UseOrder(({ index }) => index);
  readonly #byHash: VersionedMap<string, StoredKey>;

  /** `keys` are those of a checkpoint, the oldest first. */
  constructor(history: History, keys: readonly StoredKey[] = []) {
    this.#byHash = new VersionedMap(history, () => this.order);
    for (const key of keys) this.#byHash.set(key.keyHash, key);
  }

  get size(): number {
    return this.#byHash.size;
  }

  /** Looks up a key, counting uncommitted entries. Its window may have ended. */
  get(keyHash: string): StoredKey | undefined {
    return this.#byHash.get(keyHash);
  }

  /**
   * Whether a request may add its keys, one for each partition. Its first batch asks for all of them.
   * The others ask for 0, and may exceed the limit, so that a request that has begun can finish.
   */
  hasRoom(keysNeeded: number, max: number): boolean {
    if (keysNeeded === 0) return this.size < max + PARTITIONS_MAX;
    return this.size + Math.min(keysNeeded, max) <= max;
  }

  /** Applies an entry with records. Its key replaces an equal one, whose window has ended. */
  accept(head: EntryHead): void {
    const { idempotency, index, term, timestamp } = head;
    const span = spanOf(head);
    if (idempotency === undefined || span === null) return;
    const key = storedKey(idempotency, span.id, span.offset, index, term, timestamp);
    this.#byHash.set(key.keyHash, key);
  }

  expire(keyHash: string): void {
    this.#byHash.delete(keyHash);
  }

  /** Log time is set back to `timestamp`. Keys with later timestamps get this one. */
  setBack(timestamp: WallMs): void {
    this.#byHash.update((each) => (each.timestamp > timestamp ? { ...each, timestamp } : each));
  }

  /** The keys after the entry at `index`, the oldest first. */
  checkpointed(index: LogIndex): Steps<StoredKey[]> {
    return sorted(this.#byHash.values(index), (a, b) => a.index - b.index);
  }
}

/** PERF: a literal takes less memory than a spread. */
function storedKey(
  { keyHash, digest, partitions }: Idempotency,
  partition: PartitionId,
  offset: Offset,
  index: LogIndex,
  term: Term,
  timestamp: WallMs,
): StoredKey {
  return { keyHash, digest, partitions, partition, offset, index, term, timestamp };
}

/** In a checkpoint: what the header has, u32 partition, then offset, index, term and timestamp as u64. */
const ROW_BYTES = 56;
const PARTITION_AT = 20;
const NUMBERS_AT = 24;

/** Undefined if there are no keys, so that a checkpoint below their feature level has no such section. */
export function* encodeKeys(keys: readonly StoredKey[] = []): Steps<Uint8Array | undefined> {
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
export function decodeKeys(bytes: Uint8Array): StoredKey[] | null {
  if (bytes.length % ROW_BYTES !== 0) return null;
  const view = viewOf(bytes);
  const keys: StoredKey[] = [];
  for (let at = 0; at < bytes.length; at += ROW_BYTES) {
    const numbers = [0, 8, 16, 24].map((by) => getU64(view, at + NUMBERS_AT + by));
    if (!numbers.every(isCount)) return null;
    const idempotency = readIdempotency(bytes, at, at + KEY_HASH_BYTES);
    const partition = readU32(bytes, at + PARTITION_AT) as PartitionId;
    keys.push(storedKey(idempotency, partition, ...(numbers as [Offset, LogIndex, Term, WallMs])));
  }
  return keys;
}
