// The entry with which the leader removes idle producers, groups and old keys from the state. It names them, so
// the other members need no rule of their own. An entry that names nobody only advances log time.

import { type FrozenBytes, freeze } from "../base/encoding/bytes.ts";
import { count, decode, encode, list, record, text } from "../base/encoding/layout.ts";
import type { PartitionId } from "../base/ids.ts";
import { KEY_HASH } from "./idempotency.ts";

export interface ProducerPair {
  readonly id: number;
  readonly partition: PartitionId;
}

export interface Expiry {
  readonly producers: readonly ProducerPair[];
  /** These groups are removed with their offsets. */
  readonly groups: readonly string[];
  /** The hashes of idempotency keys. Absent if there are none, as below feature level 6. */
  readonly keys?: readonly string[];
}

const FIELDS = {
  producers: list(record<ProducerPair>({ id: count(), partition: count() })),
  groups: list(text),
};
const EXPIRY = record<Expiry>(FIELDS);
const WITH_KEYS = record<Required<Expiry>>({ ...FIELDS, keys: list(KEY_HASH) });

export function encodeExpiry(expiry: Expiry): FrozenBytes {
  const { keys } = expiry;
  return freeze(keys ? encode(WITH_KEYS, { ...expiry, keys }) : encode(EXPIRY, expiry));
}

/** Null if the bytes are invalid. */
export function decodeExpiry(bytes: Uint8Array): Expiry | null {
  return decode(EXPIRY, bytes) ?? decode(WITH_KEYS, bytes);
}
