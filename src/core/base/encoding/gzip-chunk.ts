// Sizes the buffer into which zlib inflates a gzip stream.

import { viewOf } from "./bytes.ts";

/** Deflate shrinks data at most by this factor. */
const RATIO_MAX = 1032;
/** A stream may declare less than it has, and zlib needs a call for each chunk. */
const CHUNK_BYTES_MIN = 2048;

/**
 * Returns zlib's `chunkSize` from the length with which a gzip stream ends. A result that fits one chunk
 * needs no second copy, and keeps no spare bytes in memory. Throws if the stream is too short for a length.
 */
export function chunkSizeOf(gzip: Uint8Array, bytesMax: number): number {
  const declared = viewOf(gzip).getUint32(gzip.length - 4, true);
  const likely = Math.min(declared, bytesMax, RATIO_MAX * gzip.length);
  return Math.max(CHUNK_BYTES_MIN, likely + 1);
}
