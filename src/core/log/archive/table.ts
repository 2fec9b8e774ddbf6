// The table of an archive file says where its frames are. It is a cache, and a scan of the file
// gives the same bytes again. It consists of blocks: a CRC-32C, then up to 100 slots of 40 bytes.
//
//            8            8           8          8                4             4
//   extent   offset       end offset  bytes      partition        first row     rows
//   row      end offset   index       timestamp  bytes before it  position / 8  frame length
//   run      last index   position    length     0                frames        digest
//
// Extents come first, by partition. Then rows, by partition and index. Then runs, by index.
//
// A file with packs has one slot in place of the rows of each pack. That is the row of the last frame,
// with the position and length of the pack. Three fields are divided:
//
//   extent   bytes:            4 stored bytes, 4 bytes of frames
//            partition:        3 slots, 5 partition. "First row" counts slots, and "rows" counts frames.
//   row      bytes before it:  4 frames and 4 bytes of frames, each up to the slot's end

import { assert } from "../../base/assert.ts";
import { getU64, putU64, readU32, TWO_32, viewOf, writeU32 } from "../../base/encoding/bytes.ts";
import { crc32c } from "../../base/encoding/crc32c.ts";
import type { LogIndex, Offset, PartitionId, Position, WallMs } from "../../base/ids.ts";
import {
  type EntryHead,
  FRAME_HEADER_BYTES,
  isEmptied,
  storedSpanOf,
} from "../../entries/entry.ts";
import type { StartOf } from "../../entries/start-of.ts";
import type { Flow } from "../flow.ts";
import { FRAME_ALIGNMENT } from "../format/frame.ts";
import { type Pace, workOfBytes } from "../pace.ts";
import type {
  Extent as PartitionExtent,
  Row as PartitionRow,
  SlotLayout,
} from "../reads/tables.ts";
import type { ArchiveFile } from "./manifest.ts";

const CRC_BYTES = 4;
const FIELDS = 6;
export const SLOT_BYTES = 40;
export const BLOCK_SLOTS = 100;

/** Entries without records are listed under ids that no partition has. Reads by time need these. */
export const CLOCKS = 0x1_0000_0000 as PartitionId;
/** Changes of topics, fences and trims, which a restore to an earlier time needs. */
export const CHANGES = (CLOCKS + 1) as PartitionId;

/** The id under which a table lists an entry; null if the archive does not keep it. */
export function listedAs(head: EntryHead): PartitionId | null {
  if (head.kind === "clock") return CLOCKS;
  if (head.kind === "topic" || head.kind === "fence" || head.kind === "trim") return CHANGES;
  return isEmptied(head) ? null : (storedSpanOf(head)?.id ?? null);
}

export interface ArchivedExtent extends PartitionExtent {
  readonly id: PartitionId;
  /** Its first slot among those of all extents, and their number. A pack has one for all its frames. */
  readonly firstRow: number;
  readonly slots: number;
  /** The number of frames. */
  readonly rows: number;
  /** The size of its packs and other frames. */
  readonly storedBytes: number;
}

export interface ArchivedRow extends PartitionRow {
  readonly timestamp: WallMs;
  /** Frame bytes of the extent's earlier rows. */
  readonly bytesBefore: number;
}

/** `bytesBefore + length` is that of the pack's last frame, so a search may test slots like rows. */
export interface Slot extends ArchivedRow {
  readonly framesThrough: number;
  readonly bytesThrough: number;
}

/** The counts of a table with packs are narrower, so its file has at most about this many bytes of frames. */
export const PACKED_FILE_BYTES_MAX: number = 1280 * 1024 * 1024;

/** A part of the file with all its frames of a range of indexes, in any order. */
export interface Run {
  readonly lastIndex: LogIndex;
  readonly position: Position;
  readonly length: number;
  readonly frames: number;
  readonly digest: number;
}

function layoutOf<Item>(decode: SlotLayout<Item>["decode"]): SlotLayout<Item> {
  return { headerBytes: CRC_BYTES, slotBytes: SLOT_BYTES, blockSlots: BLOCK_SLOTS, decode };
}

export const EXTENT_SLOTS: SlotLayout<ArchivedExtent> = layoutOf((view, at) => ({
  offset: getU64(view, at) as Offset,
  endOffset: getU64(view, at + 8) as Offset,
  bytes: getU64(view, at + 16),
  id: getU64(view, at + 24) as PartitionId,
  firstRow: view.getUint32(at + 32),
  slots: view.getUint32(at + 36),
  rows: view.getUint32(at + 36),
  storedBytes: getU64(view, at + 16),
}));

export const PACKED_EXTENT_SLOTS: SlotLayout<ArchivedExtent> = layoutOf((view, at) => ({
  offset: getU64(view, at) as Offset,
  endOffset: getU64(view, at + 8) as Offset,
  bytes: view.getUint32(at + 20),
  id: (view.getUint8(at + 27) * TWO_32 + view.getUint32(at + 28)) as PartitionId,
  firstRow: view.getUint32(at + 32),
  slots: view.getUint32(at + 24) >>> 8,
  rows: view.getUint32(at + 36),
  storedBytes: view.getUint32(at + 16),
}));

export const PACKED_ROW_SLOTS: SlotLayout<Slot> = layoutOf((view, at) => ({
  endOffset: getU64(view, at) as Offset,
  index: getU64(view, at + 8) as LogIndex,
  timestamp: getU64(view, at + 16) as WallMs,
  bytesBefore: view.getUint32(at + 28) - view.getUint32(at + 36),
  position: (view.getUint32(at + 32) * FRAME_ALIGNMENT) as Position,
  length: view.getUint32(at + 36),
  framesThrough: view.getUint32(at + 24),
  bytesThrough: view.getUint32(at + 28),
}));

export const ROW_SLOTS: SlotLayout<ArchivedRow> = layoutOf((view, at) => ({
  endOffset: getU64(view, at) as Offset,
  index: getU64(view, at + 8) as LogIndex,
  timestamp: getU64(view, at + 16) as WallMs,
  bytesBefore: getU64(view, at + 24),
  position: (view.getUint32(at + 32) * FRAME_ALIGNMENT) as Position,
  length: view.getUint32(at + 36),
}));

export const RUN_SLOTS: SlotLayout<Run> = layoutOf((view, at) => ({
  lastIndex: getU64(view, at) as LogIndex,
  position: getU64(view, at + 8) as Position,
  length: getU64(view, at + 16),
  frames: view.getUint32(at + 32),
  digest: view.getUint32(at + 36),
}));

export function blockBytesOf(blockSlots: number): number {
  return CRC_BYTES + blockSlots * SLOT_BYTES;
}

export function tableBytesOf(
  { extents, rows, runs }: ArchiveFile,
  blockSlots: number = BLOCK_SLOTS,
): number {
  const slots = extents + rows + runs;
  return slots * SLOT_BYTES + Math.ceil(slots / blockSlots) * CRC_BYTES;
}

/** The checksum depends on the file and the block's number, so that no other block passes. */
function blockCrc(block: Uint8Array, { id, digest }: ArchiveFile, number: number): number {
  return crc32c(block, (digest ^ (id << 16) ^ number) >>> 0, CRC_BYTES);
}

export function isBlockOf(
  block: Uint8Array,
  file: ArchiveFile,
  number: number,
  blockSlots: number,
): boolean {
  const blockBytes = blockBytesOf(blockSlots);
  const length = Math.min(blockBytes, tableBytesOf(file, blockSlots) - number * blockBytes);
  const isWhole = block.length > CRC_BYTES && block.length === length;
  return isWhole && readU32(block, 0) === blockCrc(block, file, number);
}

/** Adds the frame that begins at `at` to a digest. The order of frames does not matter. */
export function digestWith(digest: number, bytes: Uint8Array, at: number): number {
  return (digest + readU32(bytes, at + 8)) >>> 0;
}

/** The work of encoding a slot (pace.ts). */
const SLOT_WORK = 0.125;

/** What a file has of one partition so far. */
interface Listed {
  readonly offset: number;
  bytes: number;
  storedBytes: number;
  frames: number;
  /** The FIELDS numbers of each slot. */
  readonly slots: number[];
  /** Only in a file with packs: the frames up to the end of each slot. */
  readonly framesThrough: number[];
  /** The end offsets of the frames that have no slot, because a later one of their pack has it. */
  readonly packedEnds: number[];
}

export class TableBuilder {
  readonly #partitions = new Map<PartitionId, Listed>();
  readonly #isPacked: boolean;
  readonly #runs: number[] = [];
  #run = { lastIndex: 0, position: 0, length: 0, frames: 0, digest: 0 };
  #slots = 0;
  #digest = 0;

  constructor(isPacked = false) {
    this.#isPacked = isPacked;
  }

  /** Whether a frame at `position` is too far from the start of the current run. */
  isRunOver(position: number, runBytes: number): boolean {
    return position - this.#run.position >= runBytes;
  }

  get facts(): Pick<ArchiveFile, "digest" | "extents" | "rows" | "runs" | "hasClock"> {
    return {
      digest: this.#digest,
      extents: this.#partitions.size,
      rows: this.#slots,
      runs: this.#runs.length / FIELDS,
      hasClock: this.#partitions.has(CLOCKS),
    };
  }

  /** How many frames of each partition have records that are kept. */
  liveFrames(startOf: StartOf): Map<PartitionId, number> {
    const counts = new Map<PartitionId, number>();
    for (const [id, { slots, packedEnds }] of this.#partitions) {
      const start = id < CLOCKS ? startOf(id) : null;
      if (start === null) continue;
      let frames = 0;
      for (let at = 0; at < slots.length; at += FIELDS) if ((slots[at] as number) > start) frames++;
      for (const end of packedEnds) if (end > start) frames++;
      counts.set(id, frames);
    }
    return counts;
  }

  /**
   * Takes the file's next frame, whose header is at `at` in `bytes`. A frame in a pack has the position
   * of the pack, whose length is `packBytes`.
   */
  add(head: EntryHead, position: number, bytes: Uint8Array, at: number, packBytes?: number): void {
    const id = listedAs(head);
    if (id === null) return;
    const { offset, count } = head.partition ?? head;
    const frameBytes = FRAME_HEADER_BYTES + head.bodyLength;
    const length = packBytes ?? frameBytes;
    const place = position / FRAME_ALIGNMENT;
    const listed = this.#listed(id, offset);
    const { slots, framesThrough } = listed;
    if (packBytes !== undefined && slots.at(-2) === place) {
      listed.packedEnds.push(slots.at(-FIELDS) as number);
      slots.length -= FIELDS;
      framesThrough.pop();
    } else {
      this.#slots++;
      listed.storedBytes += length;
    }
    listed.frames++;
    listed.bytes += frameBytes;
    const byteCount = this.#isPacked ? listed.bytes : listed.bytes - frameBytes;
    slots.push(offset + count, head.index, head.timestamp, byteCount, place, length);
    if (this.#isPacked) framesThrough.push(listed.frames);
    const run = this.#run;
    if (run.frames++ === 0) run.position = position;
    run.lastIndex = Math.max(run.lastIndex, head.index);
    run.length = position + length - run.position;
    run.digest = digestWith(run.digest, bytes, at);
  }

  #listed(id: PartitionId, offset: number): Listed {
    let listed = this.#partitions.get(id);
    if (listed === undefined) {
      const lists = { slots: [], framesThrough: [], packedEnds: [] };
      listed = { offset, bytes: 0, storedBytes: 0, frames: 0, ...lists };
      this.#partitions.set(id, listed);
    }
    return listed;
  }

  endRun(): void {
    const { lastIndex, position, length, frames, digest } = this.#run;
    if (frames === 0) return;
    this.#runs.push(lastIndex, position, length, 0, frames, digest);
    this.#digest = (this.#digest + digest) >>> 0;
    this.#run = { lastIndex: 0, position: 0, length: 0, frames: 0, digest: 0 };
  }

  *encode(file: ArchiveFile, blockSlots: number, pace: Pace): Flow<Uint8Array> {
    const blockBytes = blockBytesOf(blockSlots);
    const bytes = new Uint8Array(tableBytesOf(file, blockSlots));
    const view = viewOf(bytes);
    let slot = 0;
    /** `divide` adds the divided fields to the nth of these slots, which begins at `at`. */
    function* put(
      numbers: readonly number[],
      divide?: (at: number, nth: number) => void,
    ): Flow<void> {
      for (let from = 0; from < numbers.length; from += FIELDS, slot++) {
        const at =
          Math.floor(slot / blockSlots) * blockBytes + CRC_BYTES + (slot % blockSlots) * SLOT_BYTES;
        for (let n = 0; n < 4; n++) putU64(view, at + 8 * n, numbers[from + n] as number);
        view.setUint32(at + 32, numbers[from + 4] as number);
        view.setUint32(at + 36, numbers[from + 5] as number);
        divide?.(at, from / FIELDS);
        if (pace.spend(SLOT_WORK)) yield* pace.rest();
      }
    }
    const partitions = [...this.#partitions].sort(([a], [b]) => a - b);
    const isPacked = this.#isPacked;
    let firstRow = 0;
    for (const [id, { offset, bytes: frameBytes, storedBytes, frames, slots }] of partitions) {
      const count = slots.length / FIELDS;
      const divide = (at: number) => {
        assert(frameBytes < TWO_32 && count < 1 << 24, "a file with packs is not too large");
        view.setUint32(at + 16, storedBytes);
        view.setUint32(at + 24, count * 256 + Math.floor(id / TWO_32));
      };
      const numbers = [offset, slots.at(-FIELDS) as number, frameBytes, id, firstRow, frames];
      yield* put(numbers, isPacked ? divide : undefined);
      firstRow += count;
    }
    for (const [, { slots, framesThrough }] of partitions) {
      const divide = (at: number, nth: number) =>
        view.setUint32(at + 24, framesThrough[nth] as number);
      yield* put(slots, isPacked ? divide : undefined);
    }
    yield* put(this.#runs);
    for (let number = 0; number * blockBytes < bytes.length; number++) {
      const block = bytes.subarray(number * blockBytes, (number + 1) * blockBytes);
      writeU32(block, 0, blockCrc(block, file, number));
      if (pace.spend(workOfBytes(block.length))) yield* pace.rest();
    }
    return bytes;
  }
}
