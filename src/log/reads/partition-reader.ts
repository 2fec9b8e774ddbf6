// Reads the entries of one partition, which may lie far apart: finds them in the tables of their
// segments (topic-lookup.ts), and reads only their bytes. Neighbours are read together if little
// lies between them. Entries in memory are not read from the disk.

import { assert } from "../../base/assert.ts";
import type { FileRange } from "../../base/disk.ts";
import { type FrozenBytes, viewOf } from "../../base/encoding/bytes.ts";
import type { LogIndex, Offset, PartitionId, Position } from "../../base/ids.ts";
import type { LogSizes } from "../../base/log-sizes.ts";
import { type Entry, isEmptied, type LogPoint } from "../../entries/entry.ts";
import { type Flow, type Operation, perform } from "../flow.ts";
import { decodeFrame, type FrameLimits } from "../format/frame.ts";
import type { ReadFrom } from "../protocol.ts";
import type { CorruptEntries } from "../repair/corrupt-entries.ts";
import type { Segment } from "../segment.ts";
import type { Segments } from "../segments.ts";
import type { TopicRow } from "../topic-table.ts";
import type { Lookup } from "./lookup.ts";
import type { ResidentTail } from "./resident-tail.ts";
import { IndexMismatch, type SealedIndexes } from "./sealed-index.ts";
import type { PartitionPart, TopicLookup } from "./topic-lookup.ts";

/** A gap of this size costs about as much to read as one more range. */
export const GAP_BYTES = 16 * 1024;
/** Most bytes read from the disk for one request, gaps included, unless one entry is longer. */
export const SPAN_BYTES_MAX = 4 * 1024 * 1024;
/** A read that has found something looks at no more than this many segments. */
const SEGMENTS_MAX = 16;
/** Partitions for which it is known where the next read probably begins. */
const HINTS_MAX = 4096;

export interface PartitionReaderParts {
  readonly segments: Segments;
  readonly corruptEntries: CorruptEntries;
  readonly resident: ResidentTail;
  readonly lookup: Lookup;
  readonly indexes: SealedIndexes;
  readonly topics: TopicLookup;
  readonly limits: FrameLimits;
  readonly sizes: LogSizes;
  /** The log position before the first entry, now. */
  readonly start: () => LogPoint;
  readonly end: () => LogPoint;
  /** Entries up to here are durable and will stay: segments and memory agree about them. */
  readonly durable: () => LogIndex;
  readonly lacksStart: () => boolean;
}

export interface PartitionRequest {
  readonly from: Extract<ReadFrom, { kind: "partition" | "partition-time" }>;
  readonly lastIndex: LogIndex;
  readonly bytesMax: number;
}

/** "missing": peers have not restored the entry yet. */
export type PartitionAnswer = readonly Entry[] | "missing";

/** An entry that a segment has. */
interface Found extends TopicRow {
  readonly segment: Segment;
}

/** Entries of one segment that are read together. */
interface Batch {
  readonly segment: Segment;
  readonly ranges: { readonly position: Position; length: number }[];
  /** The length of all ranges. */
  bytes: number;
  /** `at`: where the entry is in the bytes that were read. */
  readonly rows: { readonly row: Found; readonly at: number }[];
}

interface Place {
  /** The index of the segment in the list that is searched. */
  readonly nth: number;
  readonly part: PartitionPart;
  readonly row: number;
}

/** Records from this offset on are in entries from `index` on. */
interface Hint {
  readonly offset: Offset;
  readonly index: LogIndex;
}

/** One read. */
interface Search {
  readonly id: PartitionId;
  /** The offset of the first record; null if the read begins at an index. */
  readonly offset: Offset | null;
  readonly first: LogIndex;
  /** The last entry that is on the disk. Later ones are only in memory. */
  readonly written: LogIndex;
  readonly last: LogIndex;
  /** The segments with entries from `first` to `written`. */
  readonly segments: readonly Segment[];
  /** Frame bytes. */
  readonly bytesMax: number;
}

interface Collected {
  readonly found: readonly Found[];
  /** All entries of the partition up to `written` are among them. */
  readonly isAll: boolean;
}

export class PartitionReader {
  readonly #parts: PartitionReaderParts;
  /** Where the next read of a partition probably begins. The least recently used comes first. */
  readonly #hints = new Map<PartitionId, Hint>();

  constructor(parts: PartitionReaderParts) {
    this.#parts = parts;
  }

  /** Entries were removed or replaced. */
  forget(): void {
    this.#hints.clear();
  }

  /** If the log changes meanwhile, the result is invalid, and the caller repeats the read. */
  *read(request: PartitionRequest): Flow<PartitionAnswer> {
    for (;;) {
      const answer = yield* this.#attempt(request);
      if (answer !== "outdated") return answer;
    }
  }

  /** Whether the segments have the record at `offset`, or an earlier one of its partition. */
  *reaches(id: PartitionId, offset: Offset): Flow<boolean> {
    if (offset >= (this.#hints.get(id)?.offset ?? Infinity)) return true;
    const { segments, topics, start, durable } = this.#parts;
    for (const segment of segments.spanning((start().index + 1) as LogIndex, durable())) {
      const part = yield* topics.partOf(segment, id);
      if (part !== null) return part.extent.offset <= offset;
    }
    return false;
  }

  /** "outdated": it has found nothing, but may have missed entries (see `#isOutdated`). */
  *#attempt({ from, lastIndex, bytesMax }: PartitionRequest): Flow<PartitionAnswer | "outdated"> {
    const { resident, segments } = this.#parts;
    const last = Math.min(lastIndex, this.#parts.end().index) as LogIndex;
    const first = yield* this.#firstIndex(from, last);
    if (first === "missing") return first;
    if (first === null || first > last) return [];
    const written = Math.min(last, this.#parts.durable()) as LogIndex;
    const search: Search = {
      id: from.partition,
      offset: from.kind === "partition" ? from.offset : null,
      first,
      written,
      last,
      segments: segments.spanning(first, written),
      bytesMax: Math.min(bytesMax, SPAN_BYTES_MAX),
    };
    const place = yield* this.#placeOf(search);
    const collected = place === null ? NOTHING : yield* this.#collect(search, place);
    if (collected === "missing") return collected;
    const isOutdated = this.#isOutdated(search);
    if (isOutdated && collected.found.length === 0) return "outdated";
    const onDisk = collected.found.filter(({ index }) => index < resident.firstIndex);
    const inMemory = collected.found.slice(onDisk.length).map(({ index }) => resident.at(index));
    if (collected.isAll && !isOutdated) this.#addUnwritten(search, collected.found, inMemory);
    const entries = yield* this.#readAll(onDisk);
    if (entries.length === onDisk.length) entries.push(...inMemory);
    this.#hint(entries.at(-1));
    const begin = entries[0]?.partition?.offset ?? Number.POSITIVE_INFINITY;
    const hasGap = begin > (search.offset ?? begin) || entries.length === 0;
    // Without the start of the log, the node does not know whether there were records in the gap.
    return hasGap && this.#parts.lacksStart() ? "missing" : entries;
  }

  /**
   * Whether entries after `written` became durable and left the memory while the search read the
   * disk. It has not looked for them in the segments, so it must not go on behind them.
   */
  #isOutdated({ first, written, last }: Search): boolean {
    const lastEvicted = Math.min(last, this.#parts.durable(), this.#parts.resident.firstIndex - 1);
    return lastEvicted > written && lastEvicted >= first;
  }

  /** The first entry that the read may need; null if it needs none. */
  *#firstIndex(from: PartitionRequest["from"], last: LogIndex): Flow<LogIndex | "missing" | null> {
    const begin = (this.#parts.start().index + 1) as LogIndex;
    const since = Math.max(from.since, begin) as LogIndex;
    if (last < begin && from.since <= last && this.#parts.lacksStart()) return "missing";
    if (from.kind === "partition") {
      const hint = this.#hints.get(from.partition);
      const isHelpful = hint !== undefined && from.offset >= hint.offset && hint.index > since;
      return isHelpful ? hint.index : since;
    }
    const first = yield* this.#parts.lookup.first({ kind: "timestamp", at: from.at }, last);
    // The log has lost entries at its start, and some of them may be recent enough, too.
    if (first === begin && from.since < begin && this.#parts.lacksStart()) return "missing";
    return first === null ? null : (Math.max(first, since) as LogIndex);
  }

  /** Remembers where the next read probably begins. */
  #hint(last: Entry | undefined): void {
    if (last?.partition === undefined) return;
    const { id, offset, count } = last.partition;
    this.#hints.delete(id);
    const index = (last.index + 1) as LogIndex;
    this.#hints.set(id, { offset: (offset + count) as Offset, index });
    if (this.#hints.size <= (this.#parts.sizes.hintsMax ?? HINTS_MAX)) return;
    for (const oldest of this.#hints.keys()) {
      this.#hints.delete(oldest);
      return;
    }
  }

  /** The first entry of a read among those that are written; null if it is not there. */
  #placeOf(search: Search): Flow<Place | null> {
    const { offset } = search;
    return offset === null ? this.#firstFrom(search) : this.#holder(search, offset);
  }

  /**
   * The entry with the record at `offset`, or the next one if compaction has removed it. Most reads
   * are near the end, so segments whose tables are in memory are searched first, from the newest
   * on. After them comes the first segment, then a binary search.
   */
  *#holder({ segments, id }: Search, offset: Offset): Flow<Place | null> {
    const { topics } = this.#parts;
    let low = 0;
    let high = segments.length - 1;
    let next: Place | null = null;
    for (let looks = 0; low <= high; ) {
      const isInMemory = segments[high]?.isReleased === false;
      let at = high;
      if (!isInMemory) at = looks++ === 0 ? low : (low + high) >>> 1;
      // A segment without the partition does not show where to continue, so look at those before
      // it.
      const before = yield* this.#lastWith(segments, id, isInMemory ? at : low, at);
      if (before === null) {
        if (isInMemory) high = at - 1;
        else low = at + 1;
      } else {
        const { nth, part } = before;
        const { extent } = part;
        if (offset < extent.offset) {
          next = { nth, part, row: 0 };
          high = nth - 1;
        } else if (offset >= extent.endOffset) low = at + 1;
        else return { nth, part, row: yield* topics.holding(part, offset) };
      }
    }
    return next;
  }

  /** The last of the segments from `low` to `high` that has entries of the partition. */
  *#lastWith(
    segments: readonly Segment[],
    id: PartitionId,
    low: number,
    high: number,
  ): Flow<Omit<Place, "row"> | null> {
    for (let nth = high; nth >= low; nth--) {
      const part = yield* this.#parts.topics.partOf(segments[nth] as Segment, id);
      if (part !== null) return { nth, part };
    }
    return null;
  }

  /** The first entry of the partition that is not before `first`. */
  *#firstFrom({ segments, id, first }: Search): Flow<Place | null> {
    const { topics } = this.#parts;
    for (const [nth, segment] of segments.entries()) {
      const part = yield* topics.partOf(segment, id);
      if (part === null) continue;
      const row = yield* topics.firstFrom(part, first);
      if (row < part.extent.count) return { nth, part, row };
    }
    return null;
  }

  /** The entries from `place` on that fit into the answer. */
  *#collect(search: Search, place: Place): Flow<Collected | "missing"> {
    const { topics, corruptEntries } = this.#parts;
    const { segments, written, bytesMax } = search;
    const hasCorrupt = corruptEntries.list.length > 0;
    const found: Found[] = [];
    let bytes = 0;
    let { row } = place;
    const end = Math.min(
      segments.length,
      place.nth + (this.#parts.sizes.spanSegmentsMax ?? SEGMENTS_MAX),
    );
    for (let { nth } = place; nth < end; nth++) {
      const segment = segments[nth] as Segment;
      const part = nth === place.nth ? place.part : yield* topics.partOf(segment, search.id);
      while (part !== null && row < part.extent.count) {
        const rows = yield* topics.rowsFrom(part, row);
        for (const next of rows) {
          const { index, length } = next;
          if (index > written) return { found, isAll: true };
          if (hasCorrupt && corruptEntries.at(index) !== null) {
            return found.length === 0 ? "missing" : { found, isAll: false };
          }
          bytes += length;
          if (bytes > bytesMax && found.length > 0) return { found, isAll: false };
          found.push({ segment, ...next });
        }
        row += rows.length;
      }
      row = 0;
    }
    return { found, isAll: end === segments.length };
  }

  /** Adds entries that are not on the disk yet, if the answer has room for them. */
  #addUnwritten(search: Search, before: readonly Found[], entries: Entry[]): void {
    const { id, offset, first, written, last, bytesMax } = search;
    const { resident } = this.#parts;
    let bytes = 0;
    for (const { length } of before) bytes += length;
    let isBegun = before.length > 0 || offset === null;
    const from = Math.max(written + 1, first, resident.firstIndex);
    for (let index = from as LogIndex; index <= last; index++) {
      const entry = resident.at(index);
      const { partition } = entry;
      if (partition?.id !== id || isEmptied(entry)) continue;
      if (!isBegun && offset !== null && offset >= partition.offset + partition.count) continue;
      isBegun = true;
      bytes += entry.frame.length;
      if (bytes > bytesMax && before.length + entries.length > 0) return;
      entries.push(entry);
    }
  }

  /**
   * Reads entries from the disk, with all reads under way at once. If they lie far apart, not all
   * are read.
   */
  *#readAll(found: readonly Found[]): Flow<Entry[]> {
    if (found.length === 0) return [];
    const batches = batchesOf(found, this.#parts.sizes);
    for (const { segment } of batches) yield* this.#parts.indexes.checkStore(segment);
    const results = yield* perform(
      ...batches.map(({ segment, ranges }): Operation => {
        const [first, ...more] = ranges as [FileRange, ...FileRange[]];
        return { kind: "read-at", file: segment.store, ...first, ...(more.length > 0 && { more }) };
      }),
    );
    return batches.flatMap((batch, nth) => {
      const result = results[nth];
      assert(result?.kind === "read", "a read is answered with bytes", result?.kind ?? null);
      return this.#decode(batch, result.bytes);
    });
  }

  #decode({ segment, rows }: Batch, bytes: FrozenBytes): Entry[] {
    const view = viewOf(bytes);
    return rows.map(({ row, at }) => {
      const decoded = decodeFrame(bytes, at, this.#parts.limits, view);
      const isRight = decoded.kind === "entry" && decoded.entry.index === row.index;
      if (isRight && decoded.entry.partition?.offset === row.offset) return decoded.entry;
      const what = decoded.kind === "malformed" ? decoded.what : `entry ${row.index} is not here`;
      throw new IndexMismatch(segment, row.position, what);
    });
  }
}

const NOTHING: Collected = { found: [], isAll: true };

/** What to read of each segment: the first entry, and as many more as fit. */
function batchesOf(found: readonly Found[], sizes: LogSizes): readonly Batch[] {
  const { gapBytes = GAP_BYTES, spanBytesMax = SPAN_BYTES_MAX } = sizes;
  const batches: Batch[] = [];
  let total = 0;
  for (const row of found) {
    const { segment, position, length } = row;
    let batch = batches.at(-1);
    if (batch?.segment !== segment) {
      batch = { segment, ranges: [], bytes: 0, rows: [] };
      batches.push(batch);
    }
    const last = batch.ranges.at(-1);
    const gap = last === undefined ? 0 : position - (last.position + last.length);
    const isNear = last !== undefined && gap <= gapBytes;
    const added = isNear ? gap + length : length;
    total += added;
    if (total > spanBytesMax && total > added) break;
    if (isNear) last.length += added;
    else batch.ranges.push({ position, length });
    batch.bytes += added;
    batch.rows.push({ row, at: batch.bytes - length });
  }
  return batches.filter(({ rows }) => rows.length > 0);
}
