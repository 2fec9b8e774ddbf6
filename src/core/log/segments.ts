// All segments in log order. The last one is active: only it is written to. The segment of an index
// or an offset is found by binary search.

import { assert } from "../base/assert.ts";
import type { LogIndex, Offset, WallMs } from "../base/ids.ts";
import type { LogPoint } from "../entries/entry.ts";
import { digestBehind, digestJoined, NO_DIGEST } from "./format/digest.ts";
import type { SegmentExtent } from "./retention/retention.ts";
import type { Segment } from "./segment.ts";

/**
 * Number of sealed segments whose digests stay in memory. Segments end at other entries on each
 * node, so another node's last segment may begin in any of these.
 */
const DIGESTS_KEPT = 2;

export class Segments {
  readonly #list: Segment[];

  /** At least one, ascending and without gaps. */
  constructor(list: readonly Segment[]) {
    assert(list.length > 0, "a log has at least one segment");
    this.#list = list.slice();
  }

  get count(): number {
    return this.#list.length;
  }

  /** Call it before the files of all segments that begin at or before `index` are deleted. */
  assertAfter(index: LogIndex): void {
    assert(index < this.first.baseIndex, "no segment of the log is deleted as a leftover", index);
  }

  get first(): Segment {
    return this.#list[0] as Segment;
  }

  /** The log position where the second segment begins; null if there is none. */
  get endOfFirst(): LogPoint | null {
    return this.#list[1]?.before ?? null;
  }

  get active(): Segment {
    return this.#list[this.#list.length - 1] as Segment;
  }

  get storeBytes(): number {
    let bytes = 0;
    for (const segment of this.#list) bytes += segment.end;
    return bytes;
  }

  /** The index before each segment's first entry, ascending. */
  get startIndexes(): readonly LogIndex[] {
    return this.#list.map(({ before }) => before.index);
  }

  /** Where each segment begins and ends, and its size; ascending. `end` is that of the log. */
  extents(end: LogPoint): readonly SegmentExtent[] {
    return this.#list.map((segment, at) => {
      const last = this.#list[at + 1]?.before ?? end;
      return { before: segment.before, last, bytes: segment.end };
    });
  }

  /** Adds segments at the front; they end where the first one begins. */
  prepend(segments: readonly Segment[]): void {
    const last = segments.at(-1);
    const joins = last === undefined || last.lastIndex === this.first.before.index;
    assert(joins, "prepended segments end where the log begins", last?.lastIndex ?? null);
    this.#list.unshift(...segments);
    this.#forgetDigests();
  }

  push(segment: Segment): void {
    assert(segment.before.index === this.active.lastIndex, "segments would have a gap");
    this.#list.push(segment);
    this.#forgetDigests();
  }

  /** Removes the active segment; the one before it becomes active. */
  pop(): Segment {
    assert(this.#list.length > 1, "the first segment is never dropped");
    return this.#list.pop() as Segment;
  }

  /** Removes the oldest segment, which is never the active one. */
  shift(): Segment {
    assert(this.#list.length > 1, "the active segment is never trimmed");
    return this.#list.shift() as Segment;
  }

  /** Starts again with one empty segment. Returns the old ones, ascending. */
  reset(segment: Segment): Segment[] {
    return this.#list.splice(0, this.#list.length, segment);
  }

  /** The segment that contains `index`, which must be in the log. */
  of(index: LogIndex): Segment {
    assert(index > this.first.before.index, "index is before the log", index);
    const found = this.#lastWhere((segment) => segment.before.index < index);
    return this.#list[found] as Segment;
  }

  /** The segments with the entries from `first` to `last`; none if there are no such entries. */
  spanning(first: LogIndex, last: LogIndex): readonly Segment[] {
    if (last < first) return [];
    const begin = this.#lastWhere(({ before }) => before.index < first);
    const end = this.#lastWhere(({ before }) => before.index < last);
    return this.#list.slice(Math.max(begin, 0), end + 1);
  }

  /** Where to search for the last entry not after `lastIndex` that begins at or before `offset`. */
  holding(offset: Offset, lastIndex: LogIndex): Segment | null {
    // The last segment may begin at this offset and still be empty. Then the entry is in the one
    // before.
    const found = this.#lastWhere(
      (segment) =>
        segment.baseOffset <= offset && segment.before.index < lastIndex && segment.count > 0,
    );
    return this.#list[found] ?? null;
  }

  /**
   * The last segment that begins or ends before `time`, and not after the entry `last`; the first
   * one if there is none. Not a binary search, because log time may go back at any segment.
   */
  reaching(time: WallMs, last: LogIndex): Segment {
    const found = this.#list.findLast(({ before, setBackTo, lastIndex }) => {
      // The last segment may end with an entry that sets log time back.
      if (setBackTo !== null && setBackTo < time && lastIndex <= last) return true;
      return before.timestamp < time && before.index <= last;
    });
    return found ?? this.first;
  }

  /** Frees the indexes of sealed segments that end at or before `index`. */
  release(index: LogIndex): void {
    for (const segment of this.#list) {
      if (segment === this.active || segment.lastIndex > index) break;
      const isSaved = segment.hasIndexFile && !segment.index.mapped;
      if (!segment.isReleased && isSaved) segment.release();
    }
    this.#forgetDigests();
  }

  #forgetDigests(): void {
    for (const segment of this.#list.slice(0, -1 - DIGESTS_KEPT)) segment.forgetDigests();
  }

  /** Segments that will not change any more until they are removed; ascending. */
  get settled(): readonly Segment[] {
    return this.#list.slice(0, -1).filter(({ isReleased, isSealed }) => isReleased && isSealed);
  }

  /** Sealed segments whose indexes are only in their files; ascending. */
  get released(): readonly Segment[] {
    return this.#list.filter(({ isReleased }) => isReleased);
  }

  /** All but the active one, ascending. */
  get ended(): readonly Segment[] {
    return this.#list.slice(0, -1);
  }

  /** Released segments whose tables of topic records are still in memory. */
  get withUnsavedTopics(): readonly Segment[] {
    return this.#list.filter(({ isReleased, topics }) => isReleased && topics !== null);
  }

  /** The first of these that begins with `base` or later; or null. */
  releasedFrom(base: LogIndex): Segment | null {
    return this.#list.find((segment) => segment.isReleased && segment.baseIndex >= base) ?? null;
  }

  /** The sealed segment whose last entry is `lastIndex`, or null. */
  endingWith(lastIndex: LogIndex): Segment | null {
    return this.#list.slice(0, -1).find((segment) => segment.lastIndex === lastIndex) ?? null;
  }

  /** The digest of the entries from `first` to `last`; null if it is not known, or no longer. */
  digestOf(first: LogIndex, last: LogIndex): number | null {
    if (first <= this.first.before.index || last > this.active.lastIndex) return null;
    let digest = NO_DIGEST;
    for (let at = first; at <= last;) {
      const segment = this.of(at);
      const end = Math.min(last, segment.lastIndex) as LogIndex;
      const before = segment.digestThrough((at - 1) as LogIndex);
      const through = segment.digestThrough(end);
      if (before === null || through === null) return null;
      const count = end - at + 1;
      digest = digestJoined(digest, digestBehind(before, through, count), count);
      at = (end + 1) as LogIndex;
    }
    return digest;
  }

  has(segment: Segment): boolean {
    return this.#list.includes(segment);
  }

  /**
   * The last place for which `holds` is true; it is true up to some place, and false after it. -1
   * if there is none.
   */
  #lastWhere(holds: (segment: Segment) => boolean): number {
    let low = 0;
    let high = this.#list.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (holds(this.#list[middle] as Segment)) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  checkBounds(): void {
    for (const segment of this.#list) segment.checkBounds();
  }
}
