// The bytes of an offloaded object: a directory, then blocks. A block has consecutive frames of one
// partition, unchanged, with the aborted ranges that they are in. So an object can be read alone.
//
//   directory:  "CAIRNOBJ", u8 version = 1, u32 length and u32 CRC-32C of the rest, DIRECTORY below
//   block:      u32 length of the ranges, the aborted ranges, the frames without padding

import { concat, type FrozenBytes, readU32, viewOf, writeU32 } from "../base/encoding/bytes.ts";
import { crc32c } from "../base/encoding/crc32c.ts";
import { count, decode, encode, list, record, text } from "../base/encoding/layout.ts";
import { encodeUtf8 } from "../base/encoding/utf8.ts";
import type { Offset, PartitionId } from "../base/ids.ts";
import { byProducerAndOffset } from "../entries/abort-list.ts";
import type { Entry } from "../entries/entry.ts";
import { joined, REACH_FIELDS, type Reach, type StoredObject } from "../entries/offload.ts";
import type { AbortedRange } from "../entries/transactions.ts";
import { decodeFrame, FRAME_LIMITS } from "../log/format/frame.ts";

const MAGIC = encodeUtf8("CAIRNOBJ");
const VERSION = 1;
/** These first bytes of an object give the length of its directory. */
export const PREAMBLE_BYTES = 17;

/** A block's reach is that of its own records. */
export interface BlockRow extends Reach {
  readonly firstOffset: Offset;
  readonly bytes: number;
  readonly crc: number;
}

export interface PartitionRow {
  readonly id: PartitionId;
  /** The partition's number in the topic. */
  readonly ordinal: number;
  /** The reach of all earlier objects. */
  readonly before: Reach;
  readonly blocks: readonly BlockRow[];
}

export interface Contents {
  readonly topic: string;
  readonly topicId: number;
  /**
   * In the order of their blocks. Partitions that only earlier objects have records of are listed
   * too, so that any one directory tells a search whether to look before or after it.
   */
  readonly partitions: readonly PartitionRow[];
}

export interface Block extends BlockRow {
  readonly partition: PartitionId;
  /** In the object. */
  readonly position: number;
}

export interface DirectoryPartition extends PartitionRow {
  readonly blocks: readonly Block[];
  /** The reach of this object and all earlier ones. */
  readonly after: Reach;
}

export interface Directory extends Omit<Contents, "partitions"> {
  readonly partitions: ReadonlyMap<PartitionId, DirectoryPartition>;
  /** By position. */
  readonly blocks: readonly Block[];
}

export interface BlockRecords {
  readonly entries: readonly Entry[];
  /** Sorted by producer and offset. */
  readonly aborted: readonly AbortedRange[];
}

const BLOCK = record<BlockRow>({
  firstOffset: count(),
  ...REACH_FIELDS,
  bytes: count(),
  crc: count(),
});
const DIRECTORY = record<Contents>({
  topic: text,
  topicId: count(),
  partitions: list(
    record<PartitionRow>({
      id: count(),
      ordinal: count(),
      before: record<Reach>(REACH_FIELDS),
      blocks: list(BLOCK),
    }),
  ),
});
const RANGES = list(
  record<AbortedRange>({ producerId: count(), firstOffset: count(), endOffset: count() }),
);

export function encodeDirectory(contents: Contents): Uint8Array {
  const rest = encode(DIRECTORY, contents);
  const bytes = concat([MAGIC, Uint8Array.of(VERSION), new Uint8Array(8), rest]);
  writeU32(bytes, 9, rest.length);
  writeU32(bytes, 13, crc32c(rest));
  return bytes;
}

/** The length of the directory that begins with these bytes; or why they begin none. */
export function directoryBytesOf(preamble: Uint8Array): number | string {
  if (preamble.length < PREAMBLE_BYTES || MAGIC.some((byte, at) => preamble[at] !== byte))
    return "it is not an offloaded object";
  if (preamble[8] !== VERSION) return `it has the unknown format ${preamble[8]}`;
  return PREAMBLE_BYTES + readU32(preamble, 9);
}

/**
 * The directory at the start of these bytes; or why it is corrupt. With `listed` it must also be the
 * one that the log has recorded.
 */
export function decodeDirectory(bytes: Uint8Array, listed?: StoredObject): Directory | string {
  let position = directoryBytesOf(bytes);
  if (typeof position === "string") return position;
  if (bytes.length < position) return "its directory is cut off";
  const rest = bytes.subarray(PREAMBLE_BYTES, position);
  const contents = crc32c(rest) === directoryCrcOf(bytes) ? decode(DIRECTORY, rest) : null;
  if (contents === null) return "the checksum of its directory does not match";
  if (listed !== undefined && listed.directoryCrc !== directoryCrcOf(bytes))
    return "it is not the object that the log has recorded under this name";
  const partitions = new Map<PartitionId, DirectoryPartition>();
  const all: Block[] = [];
  for (const row of contents.partitions) {
    const from = all.length;
    for (const block of row.blocks) {
      all.push({ partition: row.id, position, ...block });
      position += block.bytes;
    }
    const after = row.blocks.reduce<Reach>(joined, row.before);
    partitions.set(row.id, { after, ...row, blocks: all.slice(from) });
  }
  return { topic: contents.topic, topicId: contents.topicId, partitions, blocks: all };
}

export function directoryCrcOf(directory: Uint8Array): number {
  return readU32(directory, 13);
}

export function encodeBlock({ entries, aborted }: BlockRecords): Uint8Array {
  const ranges = encode(RANGES, aborted.toSorted(byProducerAndOffset));
  const bytes = concat([new Uint8Array(4), ranges, ...entries.map(({ frame }) => frame)]);
  writeU32(bytes, 0, ranges.length);
  return bytes;
}

const UNVERIFIED_BODIES = { ...FRAME_LIMITS, isBodyUnverified: true };

/**
 * The records of a block, as views of `bytes`; or why it is corrupt. The block's checksum covers the
 * bodies, so their own are checked only with `isThorough`.
 */
export function decodeBlock(
  bytes: FrozenBytes,
  block: Block,
  isThorough = false,
): BlockRecords | string {
  if (bytes.length !== block.bytes) return "it is cut off";
  if (crc32c(bytes) !== block.crc) return "the checksum of a block does not match";
  let at = 4 + readU32(bytes, 0);
  const aborted = decode(RANGES, bytes.subarray(4, at));
  if (aborted === null) return "the aborted ranges of a block are malformed";
  const view = viewOf(bytes);
  const entries: Entry[] = [];
  let next: number = block.firstOffset;
  while (at < bytes.length) {
    const decoded = decodeFrame(bytes, at, isThorough ? FRAME_LIMITS : UNVERIFIED_BODIES, view);
    if (decoded.kind !== "entry") return `the frame with offset ${next} is malformed`;
    const span = decoded.entry.partition;
    if (span?.id !== block.partition || span.offset !== next) return `offset ${next} is missing`;
    entries.push(decoded.entry);
    next += span.count;
    at += decoded.length;
  }
  return next === block.endOffset ? { entries, aborted } : `offset ${next} is missing`;
}

/** Neighbouring blocks that one request reads. */
export interface BlockRange {
  readonly position: number;
  readonly bytes: number;
  readonly blocks: readonly Block[];
}

/** Divides blocks into extents of at most `bytesMax`. A larger block is an extent by itself. */
export function extentsOf(blocks: readonly Block[], bytesMax: number): BlockRange[] {
  const extents: { position: number; bytes: number; blocks: Block[] }[] = [];
  for (const block of blocks) {
    const last = extents.at(-1);
    if (last === undefined || last.bytes + block.bytes > bytesMax) {
      extents.push({ position: block.position, bytes: block.bytes, blocks: [block] });
    } else {
      last.bytes += block.bytes;
      last.blocks.push(block);
    }
  }
  return extents;
}

/** The bytes of a block among those of its extent. */
export function bytesOfBlock(bytes: FrozenBytes, extent: BlockRange, block: Block): FrozenBytes {
  const at = block.position - extent.position;
  return bytes.subarray(at, at + block.bytes) as FrozenBytes;
}
