// What an entry says about the idempotency key of its append. It is in the frame's header, in place of a
// producer, so the state finds it even if the body is corrupt or compacted.
//
//   key hash   12 bytes
//   request    u16 partitions, u48 digest

import { readU32, writeU16, writeU32 } from "../base/encoding/bytes.ts";
import { invalid, type Layout } from "../base/encoding/layout.ts";

/** A topic that sets no window keeps each key for at least this long. */
export const IDEMPOTENCY_WINDOW_MS = 120_000;
/** Such a topic keeps a key for this long while the table has free space. */
export const IDEMPOTENCY_KEPT_MS: number = 24 * 3_600_000;
export const IDEMPOTENCY_WINDOW_MS_MAX: number = 30 * 24 * 3_600_000;
export const IDEMPOTENCY_KEY_BYTES_MAX = 255;
export const KEY_HASH_BYTES = 12;
const U32_END = 0x1_0000_0000;

export interface Idempotency {
  /** A hash of the key and its topic, in hex. */
  readonly keyHash: string;
  /** 48 bits of a hash of the whole request, to tell a retry from a misuse of the key. */
  readonly digest: number;
  /** The number of partitions among which the request was divided. A repeat is divided alike. */
  readonly partitions: number;
}

export function writeIdempotency(
  bytes: Uint8Array,
  hashAt: number,
  requestAt: number,
  { keyHash, digest, partitions }: Idempotency,
): void {
  bytes.set(Uint8Array.fromHex(keyHash), hashAt);
  writeU16(bytes, requestAt, partitions);
  writeU16(bytes, requestAt + 2, Math.floor(digest / U32_END));
  writeU32(bytes, requestAt + 4, digest % U32_END);
}

export function readIdempotency(bytes: Uint8Array, hashAt: number, requestAt: number): Idempotency {
  const first = readU32(bytes, requestAt);
  return {
    keyHash: bytes.subarray(hashAt, hashAt + KEY_HASH_BYTES).toHex(),
    digest: (first & 0xffff) * U32_END + readU32(bytes, requestAt + 4),
    partitions: first >>> 16,
  };
}

export const KEY_HASH: Layout<string> = {
  write: (writer, keyHash) => writer.view(Uint8Array.fromHex(keyHash)),
  read(reader) {
    const bytes = reader.view();
    return bytes.length === KEY_HASH_BYTES ? bytes.toHex() : invalid(reader);
  },
};
