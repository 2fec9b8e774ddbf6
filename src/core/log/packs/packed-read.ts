// Reads one partition from a file with packs, with one disk operation. A whole ready pack gives its
// batch to a reader that takes joined batches. Any other becomes frames again, which take the usual way.

import { assert } from "../../base/assert.ts";
import { type FrozenBytes, freeze } from "../../base/encoding/bytes.ts";
import type { LogIndex, Position } from "../../base/ids.ts";
import type { LogSizes } from "../../base/log-sizes.ts";
import type { FetchedBatch, JoinFormat } from "../../entries/joining/joined-batch.ts";
import { type FileReader, readOrNone } from "../archive/file-reader.ts";
import type { ArchiveFile } from "../archive/manifest.ts";
import type { Flow } from "../flow.ts";
import { archiveFile } from "../format/file-names.ts";
import { FRAME_LIMITS } from "../format/frame.ts";
import { RowBatch } from "../reads/row-batch.ts";
import { FRAME_BYTES_MAX, GAP_BYTES, SPAN_BYTES_MAX } from "../reads/rows.ts";
import { type Row, scan } from "../reads/tables.ts";
import type { Unpacked } from "./pack.ts";
import { isPack, type PackedRows, rowIn, type StoredSlot, storedAt } from "./packed-rows.ts";

export interface PackedRequest {
  readonly lastIndex: LogIndex;
  /** It limits the frame bytes of the answer, but the first entry always fits. */
  readonly bytesMax: number;
  readonly joins: JoinFormat | undefined;
  readonly sizes: LogSizes | undefined;
}

export class PackedRead {
  readonly #reader: FileReader;
  readonly #file: ArchiveFile;
  readonly #request: PackedRequest;
  readonly #batches: FetchedBatch[] = [];
  #bytesLeft: number;

  constructor(reader: FileReader, file: ArchiveFile, request: PackedRequest) {
    this.#reader = reader;
    this.#file = file;
    this.#request = request;
    this.#bytesLeft = Math.min(request.bytesMax, FRAME_BYTES_MAX);
  }

  /** The entries from the nth on, up to the first that is not intact. Throws if that is the nth. */
  *from(rows: PackedRows, nth: number): Flow<readonly FetchedBatch[]> {
    const first = yield* rows.storedWith(nth);
    const skipped = nth - first.firstFrame;
    const ranges = new RowBatch(this.#file, this.#request.sizes?.gapBytes ?? GAP_BYTES);
    const all = yield* this.#choose(rows, first, skipped, ranges);
    const [{ position, length }, ...more] = ranges.ranges;
    const bytes = yield* readOrNone(archiveFile(this.#file.id), position, length, more[0] && more);
    for (let next = 0, goesOn = true; goesOn && next < all.length;) {
      const stored = all[next] as StoredSlot;
      if (isPack(stored)) {
        goesOn = this.#takePack(stored, bytes, ranges.placeOf(next), next === 0 ? skipped : 0);
        next++;
        continue;
      }
      const plain: Row[] = [];
      for (; next < all.length && !isPack(all[next] as StoredSlot); next++)
        plain.push({
          ...(all[next] as StoredSlot).slot,
          position: ranges.placeOf(next) as Position,
        });
      goesOn = this.#takeFrames(bytes, plain);
    }
    return this.#batches.length > 0 ? this.#batches : yield* this.#readAgain(first, skipped);
  }

  /** Chooses what the disk must read. Only the first pack may be larger than the answer. */
  *#choose(
    { slots }: PackedRows,
    first: StoredSlot,
    skipped: number,
    ranges: RowBatch<ArchiveFile>,
  ): Flow<readonly StoredSlot[]> {
    const { lastIndex, sizes } = this.#request;
    const all = [first];
    let last = first;
    let frameBytes = first.frameBytes * (1 - skipped / first.frames);
    let diskBytes = first.slot.length;
    ranges.add(first.slot);
    yield* scan(slots, first.nth + 1, (slot) => {
      const stored = storedAt(last.nth + 1, slot, last.slot);
      frameBytes += stored.frameBytes;
      diskBytes += ranges.costOf(slot);
      const fits =
        frameBytes <= this.#bytesLeft && diskBytes <= (sizes?.spanBytesMax ?? SPAN_BYTES_MAX);
      if (!fits || last.slot.index >= lastIndex) return false;
      ranges.add(slot);
      last = stored;
      return all.push(stored) > 0;
    });
    return all;
  }

  /** False unless it has taken all frames after the skipped ones. No frame may follow one that is left out. */
  #takePack(stored: StoredSlot, bytes: FrozenBytes, at: number, skipped: number): boolean {
    const { packs } = this.#reader;
    const { joins, lastIndex } = this.#request;
    const isWhole =
      skipped === 0 && stored.slot.index <= lastIndex && stored.frameBytes <= this.#bytesLeft;
    const ready = joins && isWhole ? packs.readyBatch(this.#file, stored, bytes, at, joins) : null;
    if (ready !== null) {
      this.#batches.push(ready);
      this.#bytesLeft -= stored.frameBytes;
      return true;
    }
    const unpacked = packs.open(this.#file, stored, bytes, at);
    return unpacked !== null && this.#takeUnpacked(unpacked, skipped);
  }

  #takeUnpacked(unpacked: Unpacked, skipped: number): boolean {
    const rows: Row[] = [];
    for (let nth = skipped; nth + 1 < unpacked.places.length; nth++)
      rows.push(rowIn(unpacked, nth));
    return this.#takeFrames(unpacked.bytes, rows);
  }

  /** The positions of the rows are places in `bytes`. False unless it has taken all of them. */
  #takeFrames(bytes: FrozenBytes, rows: readonly Row[]): boolean {
    const { lastIndex, joins } = this.#request;
    const frames = new RowBatch(this.#file, Number.POSITIVE_INFINITY, joins);
    for (const row of rows) {
      const isFirst = frames.count + this.#batches.length === 0;
      if (row.index > lastIndex || (row.length > this.#bytesLeft && !isFirst)) break;
      this.#bytesLeft -= row.length;
      frames.add(row);
    }
    const from = freeze(bytes.subarray(rows[0]?.position));
    for (const batch of frames.decode(from, FRAME_LIMITS)) this.#batches.push(batch);
    return frames.intactCount === rows.length;
  }

  /** Nothing was taken: the first frame is beyond the last index, or its bytes were not intact. */
  *#readAgain(first: StoredSlot, skipped: number): Flow<readonly FetchedBatch[]> {
    const { lastIndex } = this.#request;
    const [reader, file, { slot }] = [this.#reader, this.#file, first];
    if (first.frames === 1 && slot.index > lastIndex) return [];
    if (!isPack(first)) return [yield* reader.readAgain(file, slot)];
    const unpacked = yield* reader.readPack(file, first);
    if (rowIn(unpacked, skipped).index > lastIndex) return [];
    this.#bytesLeft = 0;
    this.#takeUnpacked(unpacked, skipped);
    assert(this.#batches.length <= 1, "only the first entry exceeds the limit");
    if (this.#batches.length === 0) throw yield* reader.damagedAt(file, slot);
    return this.#batches;
  }
}
