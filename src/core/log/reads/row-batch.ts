// The rows of one file that are read with one operation: which ranges the disk must read for them,
// and which entries the bytes that come back contain.

import { type FileRange, READ_GAP_BYTES } from "../../base/disk.ts";
import { type FrozenBytes, viewOf } from "../../base/encoding/bytes.ts";
import type { LogIndex, Offset, Position } from "../../base/ids.ts";
import type { Entry } from "../../entries/entry.ts";
import {
  type FetchedBatch,
  JOINED_ENTRIES_MIN,
  type JoinFormat,
} from "../../entries/joining/joined-batch.ts";
import { isEntryAt } from "../archive/holes.ts";
import { decodeFrame, type FrameLimits } from "../format/frame.ts";
import { type FramePlaces, joinFrames, runEnd } from "../format/frame-run.ts";
import type { Row } from "./tables.ts";

// The numbers that are kept of each row.
const PLACE = 0;
const LENGTH = 1;
const INDEX = 2;
const END_OFFSET = 3;
const POSITION = 4;
const ROW_NUMBERS = 5;

export class RowBatch<File> implements FramePlaces {
  readonly file: File;
  count = 0;
  /** How many rows from the first on `decode` has found intact. */
  intactCount = 0;
  readonly #gapBytes: number;
  readonly #joins: JoinFormat | undefined;
  /** PERF: thousands of objects would wait for the disk, and each collection would copy them. */
  #rows = new Float64Array(ROW_NUMBERS);
  readonly #ranges: { readonly position: Position; length: number }[] = [];
  #bytes = 0;
  /** The position after the last range. */
  #end = Number.NEGATIVE_INFINITY;

  constructor(file: File, gapBytes: number, joins?: JoinFormat) {
    this.file = file;
    this.#gapBytes = gapBytes;
    this.#joins = joins;
  }

  get ranges(): readonly [FileRange, ...FileRange[]] {
    return this.#ranges as [FileRange, ...FileRange[]];
  }

  /** Where a row's frame is in the bytes that the operation returns. */
  placeOf(nth: number): number {
    return (this.#rows[ROW_NUMBERS * nth + PLACE] as number) | 0;
  }

  lengthOf(nth: number): number {
    return (this.#rows[ROW_NUMBERS * nth + LENGTH] as number) | 0;
  }

  indexOf(nth: number): LogIndex {
    return this.#rows[ROW_NUMBERS * nth + INDEX] as LogIndex;
  }

  endOffsetOf(nth: number): Offset {
    return this.#rows[ROW_NUMBERS * nth + END_OFFSET] as Offset;
  }

  rowOf(nth: number): Row {
    return {
      index: this.indexOf(nth),
      endOffset: this.endOffsetOf(nth),
      position: this.#rows[ROW_NUMBERS * nth + POSITION] as Position,
      length: this.lengthOf(nth),
    };
  }

  /** How many more bytes the disk reads with this row. */
  costOf({ position, length }: Row): number {
    const gap = position - this.#end;
    return gap <= READ_GAP_BYTES ? gap + length : length;
  }

  add({ index, endOffset, position, length }: Row): void {
    const gap = position - this.#end;
    const last = gap <= this.#gapBytes ? this.#ranges[this.#ranges.length - 1] : undefined;
    if (last === undefined) this.#ranges.push({ position, length });
    else {
      last.length += gap + length;
      this.#bytes += gap;
    }
    const at = ROW_NUMBERS * this.count++;
    if (at === this.#rows.length) {
      const larger = new Float64Array((this.count > 4096 ? 2 : 8) * at);
      larger.set(this.#rows);
      this.#rows = larger;
    }
    this.#rows[at + PLACE] = this.#bytes;
    this.#rows[at + LENGTH] = length;
    this.#rows[at + INDEX] = index;
    this.#rows[at + END_OFFSET] = endOffset;
    this.#rows[at + POSITION] = position;
    this.#bytes += length;
    this.#end = position + length;
  }

  /** The entries in the bytes that were read, up to the first that is corrupt or another entry. */
  decode(bytes: FrozenBytes, limits: FrameLimits): FetchedBatch[] {
    const view = viewOf(bytes);
    const joins = this.#joins;
    const batches: FetchedBatch[] = [];
    let nth = 0;
    let joined: ReadonlyMap<number, FetchedBatch> | undefined;
    // `end` is that of the current run of frames.
    for (let end = 0; nth < this.count;) {
      if (joins !== undefined && nth >= end) {
        end = runEnd(bytes, view, this, nth);
        if (end - nth >= JOINED_ENTRIES_MIN) joined = joinFrames(bytes, this, nth, end, joins);
      }
      const batch = joined?.get(nth) ?? this.#entryOf(nth, bytes, view, limits);
      if (batch === null) break;
      batches.push(batch);
      nth += batch.kind === "joined" ? batch.entryCount : 1;
    }
    this.intactCount = nth;
    return batches;
  }

  #entryOf(nth: number, bytes: FrozenBytes, view: DataView, limits: FrameLimits): Entry | null {
    const decoded = decodeFrame(bytes, this.placeOf(nth), limits, view);
    if (decoded.kind !== "entry") return null;
    const { entry } = decoded;
    if (!isEntryAt(entry, this.indexOf(nth), this.lengthOf(nth))) return null;
    const { offset, count } = entry.partition ?? entry;
    return offset + count === this.endOffsetOf(nth) ? entry : null;
  }
}
