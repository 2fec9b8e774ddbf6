// A checksum over a range of entries, to compare replicas. It covers the index, term and body
// checksum of each entry; bodies are not read.

import { putU64, viewOf } from "../../base/encoding/bytes.ts";
import { crc32c, crc32cJoined } from "../../base/encoding/crc32c.ts";
import type { EntryHead } from "../../entries/entry.ts";

/** Digest of an empty range. */
export const NO_DIGEST = 0;

const ENTRY_BYTES = 20;
/** Reused for every entry; never handed out. */
const SCRATCH = new Uint8Array(ENTRY_BYTES);
const VIEW = viewOf(SCRATCH);

/** The digest of the range that `before` covers, extended by `entry`. */
export function digestAfter(before: number, entry: EntryHead): number {
  putU64(VIEW, 0, entry.index);
  putU64(VIEW, 8, entry.term);
  VIEW.setUint32(16, entry.bodyCrc);
  return crc32c(SCRATCH, before);
}

/** The digest of two adjacent ranges, from their digests; the second has `count` entries. */
export function digestJoined(before: number, behind: number, count: number): number {
  return crc32cJoined(before, behind, count * ENTRY_BYTES);
}

/**
 * The digest of the last `count` entries of a range, from the digests of the whole range and of the
 * part before them.
 */
export function digestBehind(before: number, whole: number, count: number): number {
  // Addition over GF(2) is its own inverse.
  return crc32cJoined(before, whole, count * ENTRY_BYTES);
}
