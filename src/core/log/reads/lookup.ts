// Finds the entry with which a read begins, and its position in the store: by index, offset or log
// time, or by a number of records before the end. Entries and indexes in memory are used where
// possible; otherwise it takes O(log segments + log entries) reads from the disk.

import { viewOf } from "../../base/encoding/bytes.ts";
import type { LogIndex, Offset, Position, WallMs } from "../../base/ids.ts";
import { type EntryHead, FRAME_HEADER_BYTES } from "../../entries/entry.ts";
import { type Flow, readAt } from "../flow.ts";
import { decodeHead, FRAME_LIMITS, paddedLength } from "../format/frame.ts";
import type { ReadFrom } from "../protocol.ts";
import type { Segment } from "../segment.ts";
import type { ReadContext } from "./context.ts";
import { IndexMismatch, type SealedIndexes } from "./sealed-index.ts";

/** Where a read of the whole log begins. */
export type LogPlace = Exclude<ReadFrom, { kind: "partition" | "partition-time" | "kept" }>;

const MARKER_BYTES = paddedLength(FRAME_HEADER_BYTES);

export class Lookup {
  readonly #log: ReadContext;
  readonly #indexes: SealedIndexes;

  constructor(log: ReadContext, indexes: SealedIndexes) {
    this.#log = log;
    this.#indexes = indexes;
  }

  /** The first entry of a read, not after `last`; null if there is none. */
  *first(from: LogPlace, last: LogIndex): Flow<LogIndex | null> {
    switch (from.kind) {
      case "index":
        return from.index;
      case "offset":
        return yield* this.#holderOf(from.offset, last);
      case "timestamp":
        return yield* this.#firstSince(from.at, last);
      case "last": {
        const { endOffset: startOffset } = this.#log.bounds.start;
        const endOffset = yield* this.endOffsetOf(last);
        const offset = Math.max(startOffset, endOffset - from.count) as Offset;
        return offset >= endOffset ? null : yield* this.#holderOf(offset, last);
      }
    }
  }

  /** The position of an entry that is on the disk. */
  *positionOf(segment: Segment, index: LogIndex): Flow<Position> {
    if (!segment.isReleased) return segment.positionOf(index);
    const position = yield* this.#indexes.positionOf(segment, index);
    const isInside = position >= 0 && position < segment.end;
    if (isInside) return position;
    throw new IndexMismatch(segment, segment.end, "the index points outside of the store");
  }

  /** The entry not after `last` that contains the record at `offset`; or null. */
  *#holderOf(offset: Offset, last: LogIndex): Flow<LogIndex | null> {
    const { resident, segments } = this.#log;
    const lastOnDisk = Math.min(last, resident.firstIndex - 1) as LogIndex;
    const found =
      resident.lastAtOrBefore(offset, last) ?? (yield* this.#lastOnDisk(offset, lastOnDisk));
    if (found === null) return null;
    // A control entry at the end of the log begins at or before the offset, but has no record.
    const isSealed = found < resident.firstIndex && segments.of(found).isReleased;
    if (!isSealed) return offset < (yield* this.endOffsetOf(found)) ? found : null;
    // An index file may be wrong: the store shows whether this is the right entry.
    const head = yield* this.#headOf(found);
    if (head.offset <= offset && offset < head.offset + head.count) return found;
    if (head.offset <= offset && found === lastOnDisk) return null;
    const segment = segments.of(found);
    throw new IndexMismatch(segment, segment.end, `entry ${found} does not hold offset ${offset}`);
  }

  *#lastOnDisk(offset: Offset, last: LogIndex): Flow<LogIndex | null> {
    const { segments } = this.#log;
    const segment = segments.holding(offset, last);
    if (segment === null) return null;
    if (!segment.isReleased) return segment.lastAtOrBefore(offset, last);
    const relative = offset - segment.baseOffset;
    const span = segments.of((segment.lastIndex + 1) as LogIndex).baseOffset - segment.baseOffset;
    const end = last - segment.before.index;
    return yield* this.#indexes.lastAtOrBefore(segment, relative, end, span);
  }

  /** The offset of the next record after an entry; `index` may be that before the first entry. */
  *endOffsetOf(index: LogIndex): Flow<Offset> {
    const { resident, segments } = this.#log;
    const { start, end } = this.#log.bounds;
    const next = (index + 1) as LogIndex;
    if (index <= start.index) return start.endOffset;
    if (next > end.index) return end.endOffset;
    if (next >= resident.firstIndex) return resident.at(next).offset;
    const segment = segments.of(next);
    if (segment.baseIndex === next) return segment.baseOffset;
    if (!segment.isReleased) return segment.offsetOf(next);
    // An index file may be wrong, so the offset is taken from the store.
    return (yield* this.#headOf(next)).offset;
  }

  /**
   * The first entry not after `last` whose time is `time` or later; null if all are older. If the
   * log's time was once set back to before `time`, only entries after that point count: they were
   * written later than all entries before it, whatever their timestamps say.
   */
  *#firstSince(time: WallMs, last: LogIndex): Flow<LogIndex | null> {
    const { resident, segments } = this.#log;
    const { index: before } = this.#log.bounds.start;
    let low = (before + 1) as number;
    let high = last + 1;
    const firstResident = resident.firstIndex;
    const setBack = resident.lastSetBack(time, last);
    if (setBack !== null) low = setBack + 1;
    else if (firstResident <= last && resident.at(firstResident).timestamp < time)
      low = firstResident;
    else if (low < firstResident && low <= last) {
      high = Math.min(high, firstResident);
      // After this entry, the segments may still have entries whose truncation waits for the disk.
      const lastOnDisk = (high - 1) as LogIndex;
      const segment = segments.reaching(time, lastOnDisk);
      const { setBackTo, lastIndex } = segment;
      const isOver = setBackTo !== null && setBackTo < time && lastIndex <= lastOnDisk;
      low = Math.max(low, isOver ? lastIndex + 1 : segment.baseIndex);
      high = Math.min(high, lastIndex + 1);
    }
    while (low < high) {
      const middle = ((low + high) >>> 1) as LogIndex;
      if ((yield* this.timestampOf(middle)) < time) low = middle + 1;
      else high = middle;
    }
    return low > last ? null : (low as LogIndex);
  }

  *timestampOf(index: LogIndex): Flow<WallMs> {
    const { resident } = this.#log;
    if (index >= resident.firstIndex) return resident.at(index).timestamp;
    return (yield* this.#headOf(index)).timestamp;
  }

  /** The header of an entry that is on the disk. */
  *#headOf(index: LogIndex): Flow<EntryHead> {
    const segment = this.#log.segments.of(index);
    const position = yield* this.positionOf(segment, index);
    // If an earlier read ended at this position, markers may come first: that of the next group, and
    // those of groups that were truncated.
    for (let at: number = position; at < segment.end; at += 2 * MARKER_BYTES) {
      const bytes = yield* readAt(segment.store, at, MARKER_BYTES + FRAME_HEADER_BYTES);
      const first = headIn(bytes, 0);
      const head = first?.kind === "marker" ? headIn(bytes, MARKER_BYTES) : first;
      if (head?.kind === "marker") continue;
      if (head?.index === index) return head;
      break;
    }
    throw new IndexMismatch(segment, position, `entry ${index} is not here`);
  }
}

function headIn(bytes: Uint8Array, at: number): EntryHead | null {
  const decoded = decodeHead(bytes, at, FRAME_LIMITS, viewOf(bytes));
  return decoded.kind === "head" ? decoded.head : null;
}
