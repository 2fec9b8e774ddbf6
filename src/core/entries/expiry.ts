// The entry with which the leader removes idle producers and groups from the state. It names them, so
// the other members need no rule of their own. An entry that names nobody only advances log time.

import { type FrozenBytes, freeze } from "../base/encoding/bytes.ts";
import { count, decode, encode, list, record, text } from "../base/encoding/layout.ts";
import type { PartitionId } from "../base/ids.ts";

export interface ProducerPair {
  readonly id: number;
  readonly partition: PartitionId;
}

export interface Expiry {
  readonly producers: readonly ProducerPair[];
  /** These groups are removed with their offsets. */
  readonly groups: readonly string[];
}

const EXPIRY = record<Expiry>({
  producers: list(record<ProducerPair>({ id: count(), partition: count() })),
  groups: list(text),
});

export function encodeExpiry(expiry: Expiry): FrozenBytes {
  return freeze(encode(EXPIRY, expiry));
}

/** Null if the bytes are invalid. */
export function decodeExpiry(bytes: Uint8Array): Expiry | null {
  return decode(EXPIRY, bytes);
}
