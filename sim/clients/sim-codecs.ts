// Snappy, LZ4 and Zstandard as the producers of a run write them. Real compressors differ between
// versions, and these give the same bytes everywhere. Each stream takes one of the forms that its
// format allows, so that Cairn's decoders meet them all.

import { concat } from "../../src/core/base/encoding/bytes.ts";
import type { Prng } from "../../src/core/base/prng.ts";
import type { FrameDecoder } from "../../src/core/entries/compression/zstd.ts";

type Bytes = ArrayLike<number>;

/** Literal bytes, and then a copy of earlier ones. The last sequence has no copy. */
interface Sequence {
  readonly literal: Uint8Array;
  readonly distance: number;
  readonly length: number;
}

const BLOCK_BYTES_MAX = 0xffff;
const MATCH_MIN = 4;
/** LZ4 wants a block to end with literals. */
const LAST_LITERALS = 12;
const XERIAL_HEADER = [0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0, 0, 0, 0, 1, 0, 0, 0, 1];
const [ZSTD_RAW, ZSTD_RUN] = [0, 1];

export function snappy(plain: Uint8Array, prng: Prng): Uint8Array {
  if (plain.length <= BLOCK_BYTES_MAX && prng.chance(1, 2)) return snappyBlock(plain, prng);
  const blocks = piecesOf(plain, prng).map((piece) => snappyBlock(piece, prng));
  return join([XERIAL_HEADER, ...blocks.flatMap((each) => [uint(each.length, 4).reverse(), each])]);
}

function snappyBlock(plain: Uint8Array, prng: Prng): Uint8Array {
  const parts: Bytes[] = [];
  let rest = plain.length;
  for (; rest >= 128; rest >>= 7) parts.push([rest | 128]);
  parts.push([rest]);
  for (const { literal, distance, length } of sequencesOf(plain, prng.pick([11, 64]))) {
    const size = literal.length - 1;
    const width = size < 60 ? 0 : size < 256 ? 1 : 2;
    if (size >= 0) parts.push([(width === 0 ? size : 59 + width) << 2], uint(size, width), literal);
    if (length === 0) continue;
    if (length < 12 && distance < 2048)
      parts.push([((distance >> 8) << 5) | ((length - 4) << 2) | 1, distance]);
    else {
      const kind = prng.pick([2, 3]);
      parts.push([((length - 1) << 2) | kind], uint(distance, kind === 2 ? 2 : 4));
    }
  }
  return join(parts);
}

export function lz4(plain: Uint8Array, prng: Prng): Uint8Array {
  const [blockSums, size, contentSum] = [0x10, 0x08, 0x04].map((flag) => prng.pick([0, flag]));
  const flags = 0x60 + (blockSums ?? 0) + (size ?? 0) + (contentSum ?? 0);
  const descriptor = join([[flags, prng.between(4, 7) << 4], uint(plain.length, size ? 8 : 0)]);
  const parts: Bytes[] = [uint(0x184d_2204, 4), descriptor, [xxHash32(descriptor) >>> 8]];
  for (const piece of piecesOf(plain, prng)) {
    const packed = lz4Block(piece);
    const block = packed.length < piece.length ? packed : piece;
    parts.push(uint(block.length + (block === piece ? 2 ** 31 : 0), 4), block);
    if (blockSums) parts.push(uint(xxHash32(block), 4));
  }
  return join([...parts, uint(0, 4), contentSum ? uint(xxHash32(plain), 4) : []]);
}

function lz4Block(plain: Uint8Array): Uint8Array {
  const restOf = (length: number): number[] =>
    length < 15 ? [] : [...Array(Math.floor((length - 15) / 255)).fill(255), (length - 15) % 255];
  const parts = sequencesOf(plain, Infinity).flatMap(({ literal, distance, length }) => {
    const more = Math.max(0, length - MATCH_MIN);
    const token = (Math.min(literal.length, 15) << 4) | Math.min(more, 15);
    const copy = length === 0 ? [] : [...uint(distance, 2), ...restOf(more)];
    return [[token, ...restOf(literal.length)], literal, copy];
  });
  return join(parts);
}

/** Cairn reads only the structure of a stream, and its host the blocks. So those are raw, or runs. */
export function zstd(plain: Uint8Array, prng: Prng): Uint8Array {
  const skippable = [uint(0x184d_2a50 + prng.below(16), 4), uint(2, 4), [1, 2]];
  const frames = piecesOf(plain, prng).flatMap((piece) => [
    ...(prng.chance(1, 8) ? skippable : []),
    ...zstdFrame(piece, prng),
  ]);
  return join(frames);
}

function zstdFrame(plain: Uint8Array, prng: Prng): Bytes[] {
  const width = prng.pick([0, plain.length < 256 ? 1 : 2, 4, 8]);
  const isSingleSegment = width === 1 || (width > 0 && prng.chance(1, 2));
  const dictionary = prng.below(4);
  const flags = (Math.log2(width || 1) << 6) | (isSingleSegment ? 0x20 : 0) | dictionary;
  const parts: Bytes[] = [
    uint(0xfd2f_b528, 4),
    isSingleSegment ? [flags] : [flags, prng.pick([7, 17]) << 3],
    uint(0, (1 << dictionary) >> 1),
    uint(plain.length - (width === 2 ? 256 : 0), width),
  ];
  const first = prng.below(plain.length);
  let end = first;
  while (end < plain.length && plain[end] === plain[first]) end++;
  const header = (type: number, size: number) => (size << 3) | (type << 1);
  parts.push(uint(header(ZSTD_RAW, first), 3), plain.subarray(0, first));
  parts.push(uint(header(ZSTD_RUN, end - first), 3), plain.subarray(first, first + 1));
  return [...parts, uint(header(ZSTD_RAW, plain.length - end) | 1, 3), plain.subarray(end)];
}

/** Decodes the frames that `zstd` writes. */
export const decodeZstdFrame: FrameDecoder = (frame, bytesMax) => {
  const flags = frame[4] ?? 0;
  const sizeBytes = flags >> 6 > 0 ? 1 << (flags >> 6) : 0;
  const isWindowLeftOut = (flags & 0x20) !== 0 && sizeBytes > 0;
  let at = 5 + (isWindowLeftOut ? 0 : 1) + ((1 << (flags & 3)) >> 1) + sizeBytes;
  const blocks: Uint8Array[] = [];
  for (let header = 0; (header & 1) === 0;) {
    header = frame.subarray(at, at + 3).reduceRight((sum, byte) => sum * 256 + byte, 0);
    const [type, size] = [(header >> 1) & 3, header >> 3];
    const from = at + 3;
    at = from + (type === ZSTD_RUN ? 1 : size);
    if (type > ZSTD_RUN || at > frame.length) return "corrupt";
    const stored = frame.subarray(from, at);
    blocks.push(type === ZSTD_RUN ? new Uint8Array(size).fill(stored[0] ?? 0) : stored);
  }
  const plain = concat(blocks);
  return at < frame.length ? "corrupt" : plain.length > bytesMax ? "too-large" : plain;
};

/** Often several, so that small batches have more than one block or frame. */
function piecesOf(plain: Uint8Array, prng: Prng): Uint8Array[] {
  const size = Math.min(Math.ceil(plain.length / prng.pick([1, 1, 3])), BLOCK_BYTES_MAX);
  return Array.from({ length: Math.ceil(plain.length / size) }, (_, nth) =>
    plain.subarray(nth * size, (nth + 1) * size),
  );
}

/** Finds only the last earlier occurrence of four bytes. */
function sequencesOf(plain: Uint8Array, lengthMax: number): Sequence[] {
  const view = new DataView(plain.buffer, plain.byteOffset, plain.length);
  const [seen, end] = [new Map<number, number>(), plain.length - LAST_LITERALS];
  const sequences: Sequence[] = [];
  let start = 0;
  for (let at = 0; at + MATCH_MIN <= end;) {
    const word = view.getInt32(at);
    const from = seen.get(word);
    seen.set(word, at);
    if (from === undefined) {
      at++;
      continue;
    }
    let length = MATCH_MIN;
    while (length < Math.min(lengthMax, end - at) && plain[from + length] === plain[at + length])
      length++;
    sequences.push({ literal: plain.subarray(start, at), distance: at - from, length });
    start = at += length;
  }
  return [...sequences, { literal: plain.subarray(start), distance: 0, length: 0 }];
}

const [P1, P2, P3, P4, P5] = [2654435761, 2246822519, 3266489917, 668265263, 374761393];

/** It shares no code with the decoder's, so that a bug there is not repeated here. */
function xxHash32(bytes: Uint8Array): number {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const rotated = (value: number, bits: number) => (value << bits) | (value >>> (32 - bits));
  const mixed = (sum: number, input: number, factor: number, bits: number, last: number) =>
    Math.imul(rotated(sum + Math.imul(input, factor), bits), last);
  let [lanes, at] = [[P1 + P2, P2, 0, -P1], 0];
  for (; at + 16 <= bytes.length; at += 16)
    lanes = lanes.map((lane, nth) => mixed(lane, view.getInt32(at + 4 * nth, true), P2, 13, P1));
  const merged = [1, 7, 12, 18].reduce((sum, bits, nth) => sum + rotated(lanes[nth] ?? 0, bits), 0);
  let hash = (at === 0 ? P5 : merged) + bytes.length;
  for (; at + 4 <= bytes.length; at += 4) hash = mixed(hash, view.getInt32(at, true), P3, 17, P4);
  for (const byte of bytes.subarray(at)) hash = mixed(hash, byte, P5, 11, P1);
  hash = Math.imul(hash ^ (hash >>> 15), P2);
  hash = Math.imul(hash ^ (hash >>> 13), P3);
  return (hash ^ (hash >>> 16)) >>> 0;
}

/** Little-endian. */
function uint(value: number, length: number): number[] {
  return Array.from({ length }, (_, nth) => Math.floor(value / 256 ** nth) % 256);
}

function join(parts: readonly Bytes[]): Uint8Array {
  return concat(parts.map((part) => (part instanceof Uint8Array ? part : Uint8Array.from(part))));
}
