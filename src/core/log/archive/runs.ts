// The frames of an archive file, which is a series of runs. An adopted segment has them in log
// order, among entries that the archive ignores. A merged or received file has each run sorted by
// partition and followed by eight zeros. So a partition is read in long pieces, and one run in
// memory is enough to read or write in log order. Such a run may have packs among its frames (../packs).

import { assert } from "../../base/assert.ts";
import { type FrozenBytes, viewOf } from "../../base/encoding/bytes.ts";
import type { Position } from "../../base/ids.ts";
import {
  type Entry,
  type EntryHead,
  FRAME_HEADER_BYTES,
  partitionOf,
  storedSpanOf,
} from "../../entries/entry.ts";
import type { Codecs } from "../../entries/kafka-batch.ts";
import type { Flow } from "../flow.ts";
import {
  decodeFrame,
  decodeHead,
  FRAME_ALIGNMENT,
  FRAME_LIMITS,
  paddedLength,
} from "../format/frame.ts";
import { SEGMENT_HEADER_BYTES } from "../format/segment-header.ts";
import { type Pace, UNPACED, workOfBytes } from "../pace.ts";
import { PACK_HEADER_BYTES, packAt, packLengthAt, packSalt, unpack } from "../packs/pack.ts";
import type { ArchiveFile } from "./manifest.ts";
import type { StartOf } from "./summary.ts";
import { digestWith, listedAs, type Run, TableBuilder } from "./table.ts";

export const RUN_BYTES = 1024 * 1024;
/** The work of decoding a header, and also of adding it to a table (pace.ts). */
const HEADER_WORK = 1;

/** Whether the archive keeps an entry. Without `startOf`, no partition counts as trimmed. */
export function isLive(head: EntryHead, startOf: StartOf | undefined): boolean {
  if (listedAs(head) === null) return false;
  if (startOf === undefined) return true;
  const span = storedSpanOf(head);
  if (span !== null) return span.offset + span.count > (startOf(span.id) ?? Infinity);
  const { control } = head;
  if (control?.kind === "trim") return control.startOffset === startOf(partitionOf(head));
  return control?.kind !== "fence" || startOf(partitionOf(head)) !== null;
}

/** A frame whose body has not been verified. */
export interface FoundFrame {
  readonly head: EntryHead;
  /** It begins at `at` in these bytes, which are those of its run or of its unpacked pack. */
  readonly bytes: FrozenBytes;
  readonly view: DataView;
  readonly at: number;
  /** Where it or its pack begins in the file. */
  readonly position: Position;
}

/** Decodes a frame whose body has been verified. */
export function entryOf({ bytes, at, view }: FoundFrame): Entry {
  const decoded = decodeFrame(bytes, at, FRAME_LIMITS, view);
  assert(decoded.kind === "entry", "a verified frame is an entry", decoded.kind);
  return decoded.entry;
}

/** What opens the packs of a file. */
export interface PackKey {
  readonly fileId: number;
  readonly codecs: Codecs;
}

/** The frames of the pack at `at`, whose position in its file is given. Null if it is not intact. */
export function framesOfPack(
  stored: Uint8Array,
  at: number,
  position: Position,
  { fileId, codecs }: PackKey,
): FoundFrame[] | null {
  const pack = packAt(stored, at, packSalt(fileId, position));
  const unpacked = pack && unpack(pack, codecs);
  if (unpacked === null) return null;
  const { bytes, view, places } = unpacked;
  const frames: FoundFrame[] = [];
  for (const place of places.subarray(0, -1)) {
    const decoded = decodeHead(bytes, place, FRAME_LIMITS, view);
    if (decoded.kind !== "head") return null;
    frames.push({ head: decoded.head, bytes, view, at: place, position });
  }
  return frames;
}

/** The frames of a run in log order; null if the headers are not those that the table describes. */
export function* framesIn(
  bytes: FrozenBytes,
  run: Run,
  key: PackKey | null,
  pace: Pace,
): Flow<readonly FoundFrame[] | null> {
  if (bytes.length < run.length) return null;
  const view = viewOf(bytes);
  const frames: FoundFrame[] = [];
  for (let at = 0; at < bytes.length;) {
    const position = (run.position + at) as Position;
    const packBytes = packLengthAt(bytes, at);
    if (key !== null && packBytes > 0) {
      const packed = framesOfPack(bytes, at, position, key);
      if (packed === null) return null;
      frames.push(...packed);
      at += paddedLength(packBytes);
      if (pace.spend(workOfUnpacking(packed))) yield* pace.rest();
      continue;
    }
    const decoded = decodeHead(bytes, at, FRAME_LIMITS, view);
    if (decoded.kind !== "head") return null;
    if (listedAs(decoded.head) !== null)
      frames.push({ head: decoded.head, bytes, view, at, position });
    at += paddedLength(decoded.length);
    if (pace.spend(HEADER_WORK)) yield* pace.rest();
  }
  return areFramesOf(run, frames) ? frames.sort((a, b) => a.head.index - b.head.index) : null;
}

/** Whether these frames match the run's count and its digest of their headers. */
export function areFramesOf(run: Run, frames: readonly FoundFrame[]): boolean {
  const digest = frames.reduce((sum, frame) => digestWith(sum, frame.bytes, frame.at), 0);
  return frames.length === run.frames && digest === run.digest;
}

export function workOfUnpacking(frames: readonly FoundFrame[]): number {
  return 30 + 2 * HEADER_WORK * frames.length + 4 * workOfBytes(frames[0]?.bytes.length ?? 0);
}

export interface ScannedFile extends Pick<ArchiveFile, "runBytes"> {
  /** Its size on the disk. */
  readonly bytes: number;
  /** Absent unless it has the table of a file with packs. */
  readonly key?: PackKey | null;
}

/**
 * Builds a table from the headers in a file; null if one of them cannot be read. `read` returns a chunk
 * of its own size, unless it is given a length.
 */
export function* scanFrames(
  read: (position: number, length?: number) => Flow<FrozenBytes>,
  { bytes: end, runBytes, key = null }: ScannedFile,
  visit?: (head: EntryHead) => void,
  pace: Pace = UNPACED,
): Flow<TableBuilder | null> {
  const table = new TableBuilder(key !== null);
  const isAdopted = runBytes > 0;
  // A pack may be shorter than a header.
  const least = key === null ? FRAME_HEADER_BYTES : PACK_HEADER_BYTES;
  for (let position = isAdopted ? SEGMENT_HEADER_BYTES : 0; position + least <= end;) {
    const bytes = yield* read(position);
    const view = viewOf(bytes);
    let at = 0;
    // A chunk of packs may hold a whole file, which would take too long for one step.
    let unpackedBytes = 0;
    while (at + least <= Math.min(bytes.length, end - position) && unpackedBytes < RUN_BYTES) {
      if (!isAdopted && bytes[at] === 0) {
        table.endRun();
        at += FRAME_ALIGNMENT;
        continue;
      }
      const place = (position + at) as Position;
      const packBytes = packLengthAt(bytes, at);
      if (key !== null && packBytes > 0) {
        const isRead = at + packBytes <= bytes.length;
        const pack = isRead ? bytes.subarray(at) : yield* read(place, packBytes);
        const packed = framesOfPack(pack, 0, place, key);
        if (packed === null) return null;
        for (const each of packed) table.add(each.head, place, each.bytes, each.at, packBytes);
        at += paddedLength(packBytes);
        unpackedBytes += packed[0]?.bytes.length ?? 0;
        continue;
      }
      const decoded = decodeHead(bytes, at, FRAME_LIMITS, view);
      if (decoded.kind === "incomplete") break;
      if (decoded.kind !== "head") return null;
      if (decoded.head.kind !== "marker") visit?.(decoded.head);
      if (isAdopted && table.isRunOver(place, runBytes)) table.endRun();
      table.add(decoded.head, place, bytes, at);
      at += paddedLength(decoded.length);
      if (pace.spend(2 * HEADER_WORK)) yield* pace.rest();
    }
    if (at === 0) return null;
    position += at;
  }
  table.endRun();
  return table;
}
