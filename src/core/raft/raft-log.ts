// What Raft knows about the log without its bytes: the term of every entry, stored as runs, and the
// offset, time and size of recent entries. journal.ts knows what is durable.

import { assert } from "../base/assert.ts";
import {
  type LogIndex,
  NO_INDEX,
  NO_TERM,
  type Offset,
  type Term,
  type WallMs,
} from "../base/ids.ts";
import {
  type EntryHead,
  FRAME_HEADER_BYTES,
  type LogPoint,
  type TermRun,
} from "../entries/entry.ts";
import type { RaftRestored } from "./protocol.ts";

/** The default of RaftOptions.recentEntriesMax. */
export const RECENT_ENTRIES_MAX = 16_384;

const INITIAL_CAPACITY = 1024;
/** For a log that keeps few sizes. It grows with its uncommitted entries. */
const SMALL_CAPACITY = 4;

export class RaftLog {
  /** Ascending by index and by term; the last run reaches lastIndex. */
  readonly #runs: TermRun[];
  #lastIndex: LogIndex;
  #lastTerm: Term;
  /** Entries up to here are trimmed. */
  #startIndex: LogIndex;

  // Ring buffers over [#floor, #lastIndex]; the values of an index are at `index & #mask`.
  // Invariant: #floor <= commitIndex, so that they have every entry at which a truncation can end.
  #floor: LogIndex;
  #mask: number;
  #endOffset: Float64Array;
  #timestamp: Float64Array;
  /** The sum of all frame sizes up to this entry, from an arbitrary start. */
  #endByte: Float64Array;
  readonly #recentMax: number;

  constructor(restored: RaftRestored, recentMax: number = RECENT_ENTRIES_MAX) {
    this.#recentMax = recentMax;
    const slots = recentMax < INITIAL_CAPACITY ? SMALL_CAPACITY : INITIAL_CAPACITY;
    this.#mask = slots - 1;
    this.#endOffset = new Float64Array(slots);
    this.#timestamp = new Float64Array(slots);
    this.#endByte = new Float64Array(slots);
    const { base, termRuns, tail, start } = restored;
    this.#runs = termRuns.slice();
    if (termRuns.length === 0 && base.index > NO_INDEX) {
      this.#runs.push({ term: base.term, firstIndex: base.index });
    }
    this.#startIndex = start?.index ?? NO_INDEX;
    if (start !== undefined) this.#startRuns(start);
    assert((this.#runs.at(-1)?.term ?? NO_TERM) === base.term, "the runs must end in base's term");
    this.#lastIndex = base.index;
    this.#lastTerm = base.term;
    this.#floor = base.index;
    this.#put(base.index, base.endOffset, base.timestamp, 0);
    for (const head of tail) this.append(head);
  }

  get lastIndex(): LogIndex {
    return this.#lastIndex;
  }

  get lastTerm(): Term {
    return this.#lastTerm;
  }

  /** The log begins after this index. */
  get startIndex(): LogIndex {
    return this.#startIndex;
  }

  /** Offset of the next record. */
  get endOffset(): Offset {
    return this.#endOffset[this.#lastIndex & this.#mask] as Offset;
  }

  get timestamp(): WallMs {
    return this.#timestamp[this.#lastIndex & this.#mask] as WallMs;
  }

  /**
   * The term of the entry at `index`; 0 for index 0. Null if the log does not have the entry, so
   * that a comparison of terms cannot succeed by accident.
   */
  termAt(index: LogIndex): Term | null {
    if (index === NO_INDEX) return NO_TERM;
    if (index > this.#lastIndex) return null;
    const at = this.#runAt(index);
    return at < 0 ? null : (this.#runs[at] as TermRun).term;
  }

  /** The end of the log after the entry at `index`, which must be recent. */
  pointAt(index: LogIndex): LogPoint {
    assert(this.isRecent(index), "only recent points are kept", index, this.#floor);
    const at = index & this.#mask;
    return {
      index,
      term: index === this.#floor ? this.#termAtFloor() : (this.termAt(index) as Term),
      endOffset: this.#endOffset[at] as Offset,
      timestamp: this.#timestamp[at] as WallMs,
    };
  }

  /** Whether the offset, time and size of the entry are still known. */
  isRecent(index: LogIndex): boolean {
    return index >= this.#floor && index <= this.#lastIndex;
  }

  /**
   * The entry must follow the last one. For a received entry the caller has checked that, or has
   * truncated the log first.
   */
  append(head: EntryHead): void {
    assert(head.index === this.#lastIndex + 1, "an entry goes to the end of the log", head.index);
    assert(head.prevTerm === this.#lastTerm, "an entry names the term before it", head.index);
    assert(head.term >= this.#lastTerm, "terms in the log never go back", head.term);
    assert(head.offset === this.endOffset, "offsets in the log have no gaps", head.offset);
    const isOrdered = head.timestamp >= this.timestamp || head.kind === "clock";
    assert(isOrdered, "only a clock entry sets log time back", head.timestamp);
    const endByte =
      (this.#endByte[this.#lastIndex & this.#mask] as number) +
      FRAME_HEADER_BYTES +
      head.bodyLength;
    if (head.term > this.#lastTerm || this.#runs.length === 0) {
      this.#runs.push({ term: head.term, firstIndex: head.index });
      this.#lastTerm = head.term;
    }
    if (head.index - this.#floor > this.#mask) this.#grow();
    this.#lastIndex = head.index;
    this.#put(head.index, head.offset + head.count, head.timestamp, endByte);
  }

  /** Removes the entries from `from` on. They are not committed. */
  truncate(from: LogIndex): void {
    assert(from > this.#floor && from <= this.#lastIndex, "only recent entries can go", from);
    while ((this.#runs.at(-1)?.firstIndex ?? NO_INDEX) >= from) this.#runs.pop();
    this.#lastIndex = (from - 1) as LogIndex;
    this.#lastTerm = this.#runs.at(-1)?.term ?? this.#termAtFloor();
  }

  /** The host deleted the entries up to `base`, which are committed. */
  trim(base: LogPoint): void {
    if (base.index <= this.#startIndex) return;
    assert(this.termAt(base.index) === base.term, "the log is trimmed at a place it has");
    this.#startIndex = base.index;
    this.#startRuns(base);
    if (base.index > this.#floor) this.#floor = base.index;
  }

  /**
   * The host restored missing files at the start of the log, which now begins after `base`. `runs`
   * are the terms of the restored entries.
   */
  refill(base: LogPoint, runs: readonly TermRun[]): void {
    assert(base.index < this.#startIndex, "a log is refilled before its start", base.index);
    const known = this.#runs.splice(0);
    for (const run of [...runs, ...known]) {
      if (run.term !== this.#runs.at(-1)?.term) this.#runs.push(run);
    }
    this.#startIndex = base.index;
    this.#startRuns(base);
  }

  /** A snapshot replaces the whole log, which is empty after `at`. */
  install(at: LogPoint): void {
    this.#runs.length = 0;
    this.#startIndex = at.index;
    this.#startRuns(at);
    this.#lastIndex = at.index;
    this.#lastTerm = at.term;
    this.#floor = at.index;
    this.#put(at.index, at.endOffset, at.timestamp, 0);
  }

  /** Forgets the sizes of old entries. Those up to `commitIndex` are never truncated. */
  committed(commitIndex: LogIndex): void {
    const floor = commitIndex - this.#recentMax;
    if (floor > this.#floor) this.#floor = floor as LogIndex;
  }

  /** See Raft.check. */
  check(commitIndex: LogIndex): void {
    const kept = commitIndex - this.#floor;
    assert(kept >= 0 && kept <= this.#recentMax, "a ring has only recent committed entries", kept);
    const terms = this.#runs.length;
    assert(
      terms <= this.#lastIndex - this.#startIndex + 1,
      "each run of terms has an entry",
      terms,
    );
    assert(this.#runs.at(-2)?.term !== this.#lastTerm, "a term has one run", this.#lastTerm);
  }

  /** The frame sizes of the entries (after, to]. Both indexes must be recent. */
  bytesBetween(after: LogIndex, to: LogIndex): number {
    return (
      (this.#endByte[to & this.#mask] as number) - (this.#endByte[after & this.#mask] as number)
    );
  }

  /** The bytes between any two indexes, without the entries whose sizes are forgotten. */
  knownBytesBetween(after: LogIndex, to: LogIndex): number {
    if (to <= this.#floor) return 0;
    return this.bytesBetween(after < this.#floor ? this.#floor : after, to);
  }

  /**
   * The last entry that fits into an append of `bytesMax` after `prevIndex`; at least one entry.
   */
  lastWithin(prevIndex: LogIndex, bytesMax: number): LogIndex {
    if (this.bytesBetween(prevIndex, this.#lastIndex) <= bytesMax) return this.#lastIndex;
    let low = prevIndex + 1;
    let high = this.#lastIndex - 1;
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if (this.bytesBetween(prevIndex, middle as LogIndex) <= bytesMax) low = middle;
      else high = middle - 1;
    }
    return low as LogIndex;
  }

  /**
   * The last entry up to `index` whose term is at most `term`. Another log that has `term` at
   * `index` cannot be equal to this one after that entry. The term is 0 if it is unknown because
   * the entry is trimmed.
   */
  lastAtMost(index: LogIndex, term: Term): { readonly index: LogIndex; readonly term: Term } {
    let end = Math.min(index, this.#lastIndex) as LogIndex;
    for (let at = this.#runAt(end); at >= 0; at--) {
      const run = this.#runs[at] as TermRun;
      if (run.term <= term) return { index: end, term: run.term };
      end = (run.firstIndex - 1) as LogIndex;
    }
    return { index: end, term: NO_TERM };
  }

  /** The position in #runs of the run with `index`; -1 if it is before all of them. */
  #runAt(index: LogIndex): number {
    let low = 0;
    let high = this.#runs.length - 1;
    if (high >= 0 && (this.#runs[high] as TermRun).firstIndex <= index) return high;
    while (low <= high) {
      const middle = (low + high) >>> 1;
      if ((this.#runs[middle] as TermRun).firstIndex <= index) low = middle + 1;
      else high = middle - 1;
    }
    return high;
  }

  /** Makes `start` the first entry whose term is known. */
  #startRuns({ index, term }: LogPoint): void {
    if (index === NO_INDEX) return;
    while (this.#runs.length > 1 && (this.#runs[1] as TermRun).firstIndex <= index) {
      this.#runs.shift();
    }
    const first = this.#runs[0];
    const agrees = first === undefined || first.firstIndex > index || first.term === term;
    assert(agrees, "the log's start is of another term than its run", index);
    if (first !== undefined && first.term === term) this.#runs[0] = { term, firstIndex: index };
    else this.#runs.unshift({ term, firstIndex: index });
  }

  /** #floor may be 0 or the last trimmed entry, whose term is not always known. */
  #termAtFloor(): Term {
    return this.termAt(this.#floor) ?? NO_TERM;
  }

  #put(index: LogIndex, endOffset: number, timestamp: number, endByte: number): void {
    const at = index & this.#mask;
    this.#endOffset[at] = endOffset;
    this.#timestamp[at] = timestamp;
    this.#endByte[at] = endByte;
  }

  #grow(): void {
    assert(this.#lastIndex - this.#floor >= this.#mask, "a ring grows only when it is full");
    const old = [this.#endOffset, this.#timestamp, this.#endByte] as const;
    const oldMask = this.#mask;
    const capacity = (oldMask + 1) * 2;
    this.#mask = capacity - 1;
    this.#endOffset = new Float64Array(capacity);
    this.#timestamp = new Float64Array(capacity);
    this.#endByte = new Float64Array(capacity);
    for (let index = this.#floor as number; index <= this.#lastIndex; index++) {
      const from = index & oldMask;
      this.#put(
        index as LogIndex,
        old[0][from] as number,
        old[1][from] as number,
        old[2][from] as number,
      );
    }
  }
}
