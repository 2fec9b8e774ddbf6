// The file with the table of a sealed segment's topic records (topic-table.ts). It is a cache of
// the store, and is rebuilt from it if it is missing, old or corrupt. It is read in blocks, each of
// which begins with a checksum. The checksum also covers what the segment contains, so that a file
// which describes other bytes is never used.
//
//   block 0         "CAIRNTOP", version = 2 (4), number of partitions (4), number of entries (4)
//   then, from a new block on, for each partition by id:
//                   id (4), number of entries (4), place of its first entry (4), offset of its
//                   first record (8), offset after its last one (8), frame bytes (8)
//   then, from a new block on, for each entry by partition and offset:
//                   offset (8), count (4), index less baseIndex (4), position / 8 (4), frame
//                   length (4)

import { getU64, putU64, viewOf, writeU32 } from "../../base/encoding/bytes.ts";
import { crc32c } from "../../base/encoding/crc32c.ts";
import type { LogIndex, Offset, PartitionId, Position } from "../../base/ids.ts";
import type { Extent, Row, SlotLayout } from "../reads/tables.ts";
import type { TopicRow, TopicTable } from "../topic-table.ts";
import { FRAME_ALIGNMENT } from "./frame.ts";

export const TOPIC_FILE_VERSION = 2;
export const TOPIC_BLOCK_BYTES = 4096;
const MAGIC = "CAIRNTOP";
const CRC_BYTES = 4;
const PARTITION_BYTES = 36;
const ROW_BYTES = 24;
const PARTITIONS_IN_BLOCK = Math.floor((TOPIC_BLOCK_BYTES - CRC_BYTES) / PARTITION_BYTES);
const ROWS_IN_BLOCK = Math.floor((TOPIC_BLOCK_BYTES - CRC_BYTES) / ROW_BYTES);

/** The content of the segment to which a file belongs. */
export interface DescribedSegment {
  readonly baseIndex: LogIndex;
  readonly lastIndex: LogIndex;
  readonly digest: number;
  readonly end: Position;
}

/** How many rows a file has. */
export interface TopicFileHeader {
  readonly partitions: number;
  readonly rows: number;
}

/** What a file says about one partition. */
export interface FiledPartition extends Extent {
  readonly id: PartitionId;
  readonly firstRow: number;
  /** The number of its rows. */
  readonly count: number;
}

/** A checksum of what the segment contains; each block's checksum begins with it. */
export function saltOf({ baseIndex, lastIndex, digest, end }: DescribedSegment): number {
  const bytes = new Uint8Array(28);
  const view = viewOf(bytes);
  putU64(view, 0, baseIndex);
  putU64(view, 8, lastIndex);
  putU64(view, 16, end);
  view.setUint32(24, digest);
  return crc32c(bytes);
}

function blockCrc(block: Uint8Array, number: number, salt: number): number {
  return crc32c(block, (salt ^ number) >>> 0, CRC_BYTES);
}

export function encodeTopicFile(table: TopicTable, described: DescribedSegment): Uint8Array {
  const list = table.list();
  const rows = list.reduce((sum, [, { count }]) => sum + count, 0);
  const header: TopicFileHeader = { partitions: list.length, rows };
  const bytes = new Uint8Array(blocksOf(header) * TOPIC_BLOCK_BYTES);
  const view = viewOf(bytes);
  for (let at = 0; at < 8; at++) bytes[CRC_BYTES + at] = MAGIC.charCodeAt(at);
  view.setUint32(CRC_BYTES + 8, TOPIC_FILE_VERSION);
  view.setUint32(CRC_BYTES + 12, header.partitions);
  view.setUint32(CRC_BYTES + 16, rows);
  const layout = rowSlots(described.baseIndex);
  let firstRow = 0;
  for (const [nth, [id, partition]] of list.entries()) {
    const at = positionOf(PARTITION_SLOTS, partitionSlot(nth));
    view.setUint32(at, id);
    view.setUint32(at + 4, partition.count);
    view.setUint32(at + 8, firstRow);
    putU64(view, at + 12, partition.offset);
    putU64(view, at + 20, partition.endOffset);
    putU64(view, at + 28, partition.bytes);
    for (let row = 0; row < partition.count; row++) {
      putRow(
        view,
        positionOf(layout, rowSlot(header, firstRow + row)),
        partition.at(row),
        described,
      );
    }
    firstRow += partition.count;
  }
  const salt = saltOf(described);
  for (let number = 0; number * TOPIC_BLOCK_BYTES < bytes.length; number++) {
    const start = number * TOPIC_BLOCK_BYTES;
    const block = bytes.subarray(start, start + TOPIC_BLOCK_BYTES);
    writeU32(block, 0, blockCrc(block, number, salt));
  }
  return bytes;
}

function putRow(view: DataView, at: number, row: TopicRow, { baseIndex }: DescribedSegment): void {
  putU64(view, at, row.offset);
  view.setUint32(at + 8, row.endOffset - row.offset);
  view.setUint32(at + 12, row.index - baseIndex);
  view.setUint32(at + 16, row.position / FRAME_ALIGNMENT);
  view.setUint32(at + 20, row.length);
}

function blocksOf({ partitions, rows }: TopicFileHeader): number {
  return 1 + Math.ceil(partitions / PARTITIONS_IN_BLOCK) + Math.ceil(rows / ROWS_IN_BLOCK);
}

function positionOf({ blockSlots, slotBytes }: SlotLayout<unknown>, slot: number): number {
  const block = Math.floor(slot / blockSlots);
  return block * TOPIC_BLOCK_BYTES + CRC_BYTES + (slot % blockSlots) * slotBytes;
}

/** The slot of the nth partition, counted as if all blocks had partitions. */
export function partitionSlot(nth: number): number {
  return PARTITIONS_IN_BLOCK + nth;
}

/** The slot of a row, counted as if all blocks had rows. */
export function rowSlot({ partitions }: TopicFileHeader, row: number): number {
  return (1 + Math.ceil(partitions / PARTITIONS_IN_BLOCK)) * ROWS_IN_BLOCK + row;
}

/** Whether these bytes are block `number` of the file that describes a segment. */
export function isTopicBlock(block: Uint8Array, number: number, salt: number): boolean {
  if (block.length !== TOPIC_BLOCK_BYTES) return false;
  return viewOf(block).getUint32(0) === blockCrc(block, number, salt);
}

/** Null if block 0 is that of a newer version. */
export function decodeTopicHeader(block: Uint8Array): TopicFileHeader | null {
  const view = viewOf(block);
  for (let at = 0; at < 8; at++) if (block[CRC_BYTES + at] !== MAGIC.charCodeAt(at)) return null;
  if (view.getUint32(CRC_BYTES + 8) !== TOPIC_FILE_VERSION) return null;
  return { partitions: view.getUint32(CRC_BYTES + 12), rows: view.getUint32(CRC_BYTES + 16) };
}

export const PARTITION_SLOTS: SlotLayout<FiledPartition> = {
  headerBytes: CRC_BYTES,
  slotBytes: PARTITION_BYTES,
  blockSlots: PARTITIONS_IN_BLOCK,
  decode: (view, at) => ({
    id: view.getUint32(at) as PartitionId,
    count: view.getUint32(at + 4),
    firstRow: view.getUint32(at + 8),
    offset: getU64(view, at + 12) as Offset,
    endOffset: getU64(view, at + 20) as Offset,
    bytes: getU64(view, at + 28),
  }),
};

export function rowSlots(baseIndex: LogIndex): SlotLayout<Row> {
  return {
    headerBytes: CRC_BYTES,
    slotBytes: ROW_BYTES,
    blockSlots: ROWS_IN_BLOCK,
    decode: (view, at) => ({
      endOffset: (getU64(view, at) + view.getUint32(at + 8)) as Offset,
      index: (baseIndex + view.getUint32(at + 12)) as LogIndex,
      position: (view.getUint32(at + 16) * FRAME_ALIGNMENT) as Position,
      length: view.getUint32(at + 20),
    }),
  };
}
