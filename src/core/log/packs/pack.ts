// A pack is a lossless encoding of neighbouring frames of one partition in an archive file. The frames
// come back byte for byte, with their own checksums, so nothing outside the archive knows of packs.
//
//    0  4  "PAK", version = 1                    16  2  number of frames
//    4  4  length of the pack                    18  1  length of a head: 96 or 136
//    8  4  salted CRC-32C of all other bytes     19  1  form: 0 plain, 1 ready
//   12  4  length of the frames                  20     a block with the heads (heads.ts)
//
// A head is a frame's header, and for Kafka's batches also theirs. The rest of the frame is its tail.
// A plain pack ends with the tails in blocks (blocks.ts). A ready pack ends with a batch instead, which
// has the same records and is sent as it is (ready-batch.ts).

import { assert } from "../../base/assert.ts";
import { concat, type FrozenBytes, freeze, readU32, viewOf } from "../../base/encoding/bytes.ts";
import { crc32c } from "../../base/encoding/crc32c.ts";
import { type Entry, FRAME_HEADER_BYTES, KAFKA_CODEC } from "../../entries/entry.ts";
import { type Codecs, KAFKA_HEAD_BYTES } from "../../entries/kafka-batch.ts";
import type { Flow } from "../flow.ts";
import { FRAME_ALIGNMENT } from "../format/frame.ts";
import { type Pace, workOfBytes } from "../pace.ts";
import { BLOCK_BYTES, blockEnd, decodeBlock, encodeBlock, workOfGzip } from "./blocks.ts";
import { encodeHeads, placesOf, putHeads } from "./heads.ts";
import { encodeReadyBatch, putTails } from "./ready-batch.ts";

export const PACK_MAGIC = 0x5041_4b01;
const LENGTH = 4;
const CRC = 8;
const FRAME_BYTES = 12;
const COUNT = 16;
const HEAD_BYTES = 18;
const FORM = 19;
export const PACK_HEADER_BYTES = 20;
/** The checksum covers the bytes before it, and all from here on. */
export const PACK_CHECKED_FROM: number = FRAME_BYTES;

const PLAIN = 0;
const READY = 1;
export const KAFKA_HEADS_BYTES: number = FRAME_HEADER_BYTES + KAFKA_HEAD_BYTES;

/** The most bytes of frames in a pack of several. Damage costs this much, and a read unpacks it. */
export const PACK_BYTES_MAX: number = BLOCK_BYTES;
/** The longest frame that gets a pack of its own. It is unpacked in one step. */
export const PACKED_FRAME_BYTES_MAX: number = 4 * 1024 * 1024;
/** A pack must save this part of its frames. */
const SAVING_DIVISOR = 32;
/** The work of joining a frame, rebuilding it and comparing it (pace.ts). */
const FRAME_WORK = 3;

/** The frames of a pack, without padding. Their own checksums have not been verified. */
export interface Unpacked {
  readonly bytes: FrozenBytes;
  readonly view: DataView;
  /** Where each frame begins, and where the last one ends. */
  readonly places: Int32Array;
}

/** The bytes of exactly one pack, whose checksum matches. */
export type IntactPack = FrozenBytes & { readonly isIntactPack: true };

/** A pack's checksum begins with this value, so a pack inside a record, or in a wrong place, fails it. */
export function packSalt(fileId: number, position: number): number {
  return (Math.imul(fileId, 0x9e37_79b1) ^ (position / FRAME_ALIGNMENT)) >>> 0;
}

/** The length of the pack that seems to begin at `at`; 0 if none does. Nothing is verified. */
export function packLengthAt(bytes: Uint8Array, at: number): number {
  if (at + CRC > bytes.length || readU32(bytes, at) !== PACK_MAGIC) return 0;
  const length = readU32(bytes, at + LENGTH);
  return length > PACK_HEADER_BYTES && length < PACKED_FRAME_BYTES_MAX ? length : 0;
}

/** Null unless an intact pack begins at `at`. */
export function packAt(bytes: Uint8Array, at: number, salt: number): IntactPack | null {
  const length = packLengthAt(bytes, at);
  if (length === 0 || at + length > bytes.length) return null;
  const pack = bytes.subarray(at, at + length);
  return syndromeOf(pack, salt) === 0 ? (pack as IntactPack) : null;
}

/** The bits in which a pack's checksum differs from the one that it should have. */
export function syndromeOf(pack: Uint8Array, salt: number): number {
  return (readU32(pack, CRC) ^ checksumOf(pack, salt)) >>> 0;
}

/** The number and the size of a pack's frames. */
export function contentOf(pack: IntactPack): { frames: number; frameBytes: number } {
  return { frames: readU32(pack, COUNT) >>> 16, frameBytes: readU32(pack, FRAME_BYTES) };
}

/** The stored form of the pack's ready batch; null for a plain pack. */
export function readyPartOf(pack: IntactPack): Uint8Array | null {
  return pack[FORM] === READY ? pack.subarray(blockEnd(pack, PACK_HEADER_BYTES)) : null;
}

export interface PackOptions {
  readonly codecs: Codecs;
  readonly salt: number;
  /** Whether records may be compressed. Heads always are. */
  readonly compressesRecords: boolean;
}

/**
 * Null if a pack would save too little. Each pack is unpacked and compared before it is returned,
 * because it will be the only copy.
 */
export function* encodePack(
  entries: readonly Entry[],
  { codecs, salt, compressesRecords }: PackOptions,
  pace: Pace,
): Flow<Uint8Array | null> {
  const isKafka = entries.every(
    ({ codec, frame }) => codec === KAFKA_CODEC && frame.length >= KAFKA_HEADS_BYTES,
  );
  const headBytes = isKafka ? KAFKA_HEADS_BYTES : FRAME_HEADER_BYTES;
  const frames = concat(entries.map(({ frame }) => frame));
  const bytesMax = entries.length === 1 ? PACKED_FRAME_BYTES_MAX : PACK_BYTES_MAX;
  assert(frames.length <= bytesMax, "a pack is not too large", frames.length);
  const heads = encodeBlock(encodeHeads(frames, entries.length, headBytes), codecs);
  const seal = (form: number, rest: readonly Uint8Array[]): Uint8Array => {
    const pack = concat([new Uint8Array(PACK_HEADER_BYTES), heads, ...rest]);
    const header = viewOf(pack);
    header.setUint32(0, PACK_MAGIC);
    header.setUint32(LENGTH, pack.length);
    header.setUint32(FRAME_BYTES, frames.length);
    header.setUint16(COUNT, entries.length);
    header.setUint8(HEAD_BYTES, headBytes);
    header.setUint8(FORM, form);
    header.setUint32(CRC, checksumOf(pack, salt));
    return pack;
  };
  const saves = (pack: Uint8Array) => pack.length < frames.length - frames.length / SAVING_DIVISOR;
  const givesFramesBack = (pack: Uint8Array) => {
    const intact = packAt(pack, 0, salt);
    return intact !== null && isSame(unpack(intact, codecs), frames);
  };
  const recordCodecs = compressesRecords ? codecs : null;
  const checkWork = FRAME_WORK * entries.length + 4 * workOfBytes(frames.length);

  if (pace.spend(workOfGzip(entries.length * headBytes))) yield* pace.rest();
  const batch = isKafka ? encodeReadyBatch(entries, recordCodecs) : null;
  if (batch !== null) {
    if (pace.spend(workOfGzip(frames.length))) yield* pace.rest();
    const pack = seal(READY, [batch]);
    // A producer may have encoded a record in another way than the joiner does.
    const isUsable = saves(pack) && givesFramesBack(pack);
    if (pace.spend(checkWork)) yield* pace.rest();
    if (isUsable) return pack;
  }
  const tails = concat(entries.map(({ frame }) => frame.subarray(headBytes)));
  const blocks: Uint8Array[] = [];
  for (let at = 0; at < tails.length; at += BLOCK_BYTES) {
    const plain = tails.subarray(at, at + BLOCK_BYTES);
    blocks.push(encodeBlock(plain, recordCodecs));
    if (pace.spend(workOfGzip(plain.length))) yield* pace.rest();
  }
  const pack = seal(PLAIN, blocks);
  if (!saves(pack)) return null;
  assert(givesFramesBack(pack), "a pack gives its frames back", entries.length);
  if (pace.spend(checkWork)) yield* pace.rest();
  return pack;
}

/** Null if the pack is malformed. Never throws, whatever it contains. */
export function unpack(pack: IntactPack, codecs: Codecs): Unpacked | null {
  const { frames: count, frameBytes } = contentOf(pack);
  const [headBytes = 0, form] = [pack[HEAD_BYTES], pack[FORM]];
  const isKnown =
    headBytes === KAFKA_HEADS_BYTES
      ? form === PLAIN || form === READY
      : form === PLAIN && headBytes === FRAME_HEADER_BYTES;
  const bytesMax = count === 1 ? PACKED_FRAME_BYTES_MAX : PACK_BYTES_MAX;
  if (!isKnown || count === 0 || frameBytes > bytesMax) return null;
  const heads = decodeBlock(pack, PACK_HEADER_BYTES, codecs);
  const places = heads?.length === count * headBytes ? placesOf(heads, count) : null;
  if (heads === null || places === null || places[count] !== frameBytes) return null;
  const bytes = new Uint8Array(frameBytes);
  const view = viewOf(bytes);
  const rest = pack.subarray(blockEnd(pack, PACK_HEADER_BYTES));
  if (form === PLAIN && !spreadTails(bytes, places, headBytes, rest, codecs)) return null;
  putHeads(view, places, heads);
  if (form === READY && !putTails(bytes, places, rest, codecs)) return null;
  return { bytes: freeze(bytes), view, places };
}

/** Unpacks the tails into the end of `frames`, and moves each forward to its place. */
function spreadTails(
  frames: Uint8Array,
  places: Int32Array,
  headBytes: number,
  blocks: Uint8Array,
  codecs: Codecs,
): boolean {
  const count = places.length - 1;
  let end = count * headBytes;
  for (let at = 0; at < blocks.length; at = blockEnd(blocks, at)) {
    const plain = decodeBlock(blocks, at, codecs);
    if (plain === null || end + plain.length > frames.length) return false;
    frames.set(plain, end);
    end += plain.length;
  }
  for (let nth = 0, from = count * headBytes; nth + 1 < count; nth++) {
    const to = (places[nth] as number) + headBytes;
    const length = (places[nth + 1] as number) - to;
    frames.copyWithin(to, from, from + length);
    from += length;
  }
  return end === frames.length;
}

function checksumOf(pack: Uint8Array, salt: number): number {
  return crc32c(pack, crc32c(pack, salt, 0, CRC), PACK_CHECKED_FROM);
}

/** PERF: it compares words, which is four times as fast as `equalBytes`. */
function isSame(unpacked: Unpacked | null, frames: Uint8Array): boolean {
  if (unpacked?.bytes.length !== frames.length) return false;
  const [one, other, last] = [unpacked.view, viewOf(frames), frames.length - 4];
  for (let at = 0; at < last; at += 4) if (one.getInt32(at) !== other.getInt32(at)) return false;
  return one.getInt32(last) === other.getInt32(last);
}
