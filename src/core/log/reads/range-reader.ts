// Answers a read of consecutive entries of all kinds, as Raft and the readers of `default` need
// them. They come from memory if possible, and otherwise from one range of bytes in one segment, of
// which every frame is verified. lookup.ts finds where the read begins.

import { viewOf } from "../../base/encoding/bytes.ts";
import type { LogIndex, Position } from "../../base/ids.ts";
import { brokenLink, type Entry, type LogPoint, pointAfter } from "../../entries/entry.ts";
import { type Flow, readAt } from "../flow.ts";
import { decodeFrame, type FrameLimits, paddedLength } from "../format/frame.ts";
import type { Segment } from "../segment.ts";
import {
  frameLimitsOf,
  type LogReadAnswer,
  MISSING,
  NOTHING,
  outOfRange,
  type Read,
  type ReadContext,
} from "./context.ts";
import type { LogPlace, Lookup } from "./lookup.ts";
import { IndexMismatch, type SealedIndexes } from "./sealed-index.ts";
import { bisect } from "./tables.ts";

/** Most bytes that one read requests from the disk, unless one entry is longer. */
const READ_BYTES_MAX = 4 * 1024 * 1024;
/** The least that is read from a sealed segment, whose index does not give a frame's length. */
const PROBE_BYTES = 4096;

/** Entries of one segment. */
interface Range {
  readonly segment: Segment;
  readonly first: LogIndex;
  readonly last: LogIndex;
  /** The position of the first entry. */
  readonly position: Position;
  /** Limit in bytes of the file; but at least one entry is returned. */
  readonly bytesMax: number;
}

export class RangeReader {
  readonly #log: ReadContext;
  readonly #lookup: Lookup;
  readonly #indexes: SealedIndexes;
  readonly #limits: FrameLimits;

  constructor(log: ReadContext, lookup: Lookup, indexes: SealedIndexes) {
    this.#log = log;
    this.#lookup = lookup;
    this.#indexes = indexes;
    this.#limits = frameLimitsOf(log.options);
  }

  *read({ from, last, bytesMax }: Read<LogPlace["kind"]>): Flow<LogReadAnswer> {
    const { resident, bounds } = this.#log;
    const { start, end, lacksStart } = bounds;
    if (from.kind === "offset" && from.offset < start.endOffset)
      return lacksStart ? MISSING : outOfRange(from.offset, start, end);
    if (from.kind === "index" && from.index <= start.index)
      return lacksStart ? MISSING : outOfRange(0, start, end);
    if (last <= start.index) return lacksStart && from.kind !== "index" ? MISSING : NOTHING;
    const first = yield* this.#lookup.first(from, last);
    if (lacksStart && (yield* this.#mayBeginEarlier(from, first, start))) return MISSING;
    if (first === null || first > last) return NOTHING;
    if (first < resident.firstIndex) return yield* this.#readStored(first, last, bytesMax);
    return { kind: "entries", entries: resident.slice(first, last, bytesMax) };
  }

  /** Whether a read by time or from the end would begin before `first` if no entries were lost. */
  *#mayBeginEarlier(from: LogPlace, first: LogIndex | null, start: LogPoint): Flow<boolean> {
    if (from.kind === "timestamp") return first === start.index + 1;
    if (from.kind !== "last") return false;
    if (first === null) return start.endOffset > 0;
    return (yield* this.#lookup.endOffsetOf((first - 1) as LogIndex)) === start.endOffset;
  }

  /** Ends before the first entry that is in memory, corrupt or in the next segment. */
  *#readStored(first: LogIndex, lastWanted: LogIndex, bytesWanted: number): Flow<LogReadAnswer> {
    const { segments, resident, corruptEntries, options } = this.#log;
    const firstCorrupt = corruptEntries.firstFrom(first);
    if (firstCorrupt === first) {
      const substitute = corruptEntries.at(first)?.substitute;
      return substitute === undefined ? MISSING : { kind: "entries", entries: [substitute] };
    }
    const segment = segments.of(first);
    const end = Math.min(resident.firstIndex, firstCorrupt, segment.lastIndex + 1);
    const last = Math.min(lastWanted, end - 1) as LogIndex;
    const position = yield* this.#lookup.positionOf(segment, first);
    const bytesMax = Math.min(bytesWanted, options.sizes?.readBytesMax ?? READ_BYTES_MAX);
    const range = { segment, first, last, position, bytesMax };
    if (segment.isReleased) return yield* this.#readRange(range, yield* this.#lengthOf(range));
    // The index is in memory, and shows exactly which entries fit.
    const isTooFar = (index: number) =>
      segment.endPositionOf(index as LogIndex) - position > bytesMax;
    range.last = (bisect(first + 1, last + 1, isTooFar) - 1) as LogIndex;
    range.bytesMax = segment.endPositionOf(range.last) - position;
    return yield* this.#readRange(range, range.bytesMax);
  }

  /** How much to read if the index is only in its file: about as many bytes as are wanted. */
  *#lengthOf({ segment, first, position, bytesMax }: Range): Flow<number> {
    const end = yield* this.#indexes.endWithin(segment, first, position, bytesMax);
    if (end !== null) return end - position;
    const probeBytes = this.#log.options.sizes?.probeBytes ?? PROBE_BYTES;
    return Math.min(Math.max(bytesMax, probeBytes), segment.end - position);
  }

  /** Reads `length` bytes, and more if the first entry is longer. */
  *#readRange(range: Range, length: number): Flow<LogReadAnswer> {
    const { segment, first, position } = range;
    const bytes = yield* readAt(segment.store, position, length);
    const decoded = decodeRange(bytes, range, this.#limits);
    if (decoded.kind === "longer") {
      if (decoded.needs > length) return yield* this.#readRange(range, decoded.needs);
      throw new IndexMismatch(segment, position, "the file ends inside");
    }
    const next = (first + decoded.entries.length) as LogIndex;
    if (segment.isReleased && next <= segment.lastIndex)
      this.#indexes.hint(next, (position + decoded.bytes) as Position);
    return { kind: "entries", entries: decoded.entries };
  }
}

type DecodedRange =
  | { readonly kind: "entries"; readonly entries: readonly Entry[]; readonly bytes: number }
  /** The first entry is longer than what was read. */
  | { readonly kind: "longer"; readonly needs: number };

/**
 * The entries from `first` on that fit, and how many bytes they take. Throws an IndexMismatch if
 * other bytes are at `position`.
 */
function decodeRange(bytes: Uint8Array, range: Range, limits: FrameLimits): DecodedRange {
  const { segment, first, last, position, bytesMax } = range;
  const view = viewOf(bytes);
  const entries: Entry[] = [];
  let before: LogPoint | null = null;
  let at = 0;
  while (entries.length <= last - first) {
    const decoded = decodeFrame(bytes, at, limits, view);
    if (decoded.kind === "incomplete") {
      const isCutOff = position + bytes.length < segment.end && segment.isReleased;
      if (isCutOff && before === null) return { kind: "longer", needs: at + decoded.needs };
      if (isCutOff) break;
      throw new IndexMismatch(segment, (position + at) as Position, "the file ends inside a frame");
    }
    let what: string | null = decoded.kind === "entry" ? null : decoded.what;
    if (decoded.kind === "entry" && decoded.entry.kind !== "marker") {
      const { entry } = decoded;
      if (before !== null && at + decoded.length > bytesMax) break;
      if (before !== null) what = brokenLink(before, entry);
      else if (entry.index !== first) what = `it has entry ${entry.index} instead of ${first}`;
      entries.push(entry);
      before = pointAfter(entry);
    }
    if (what !== null || decoded.kind !== "entry") {
      throw new IndexMismatch(segment, (position + at) as Position, what ?? "");
    }
    at += paddedLength(decoded.length);
  }
  return { kind: "entries", entries, bytes: at };
}
