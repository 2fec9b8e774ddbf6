// A block holds up to 64 KiB of a pack, in gzip or as they are. It begins with four bytes: the length
// of the rest, whose top bit is set for gzip. A large frame has several, so that it is packed in steps.

import { concat, readU32, writeU32 } from "../../base/encoding/bytes.ts";
import type { Codecs } from "../../entries/kafka-batch.ts";

export const BLOCK_BYTES: number = 64 * 1024;
const HEADER_BYTES = 4;
const GZIP_FLAG = 0x8000_0000;
/** Bytes that gzip shrinks to more than this part are stored as they are, which is quicker to read. */
const RATIO_MAX = 0.9;

/** The work of compressing (pace.ts). */
export function workOfGzip(bytes: number): number {
  return 30 + bytes / 40;
}

/** Null without `codecs`, or if gzip saves too little. */
export function gzipIfSmaller(plain: Uint8Array, codecs: Codecs | null): Uint8Array | null {
  const gzip = codecs?.pack(plain, true) ?? null;
  return gzip !== null && gzip.length < RATIO_MAX * plain.length ? gzip : null;
}

export function encodeBlock(plain: Uint8Array, codecs: Codecs | null): Uint8Array {
  const gzip = gzipIfSmaller(plain, codecs);
  const block = concat([new Uint8Array(HEADER_BYTES), gzip ?? plain]);
  writeU32(block, 0, gzip === null ? plain.length : GZIP_FLAG + gzip.length);
  return block;
}

/** Where the block at `at` says that it ends. */
export function blockEnd(bytes: Uint8Array, at: number): number {
  const length = at + HEADER_BYTES > bytes.length ? 0 : readU32(bytes, at) % GZIP_FLAG;
  return at + HEADER_BYTES + length;
}

/** Null if the block at `at` is malformed. */
export function decodeBlock(bytes: Uint8Array, at: number, codecs: Codecs): Uint8Array | null {
  const end = blockEnd(bytes, at);
  if (end > bytes.length) return null;
  const stored = bytes.subarray(at + HEADER_BYTES, end);
  return readU32(bytes, at) < GZIP_FLAG ? stored : codecs.unpack(stored, BLOCK_BYTES);
}
