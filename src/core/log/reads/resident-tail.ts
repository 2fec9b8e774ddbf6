// The entries in memory: all that are not durable yet, and before them as many as the cache may
// hold. They have no gaps, and end with the log.

import { assert, assertAtMost } from "../../base/assert.ts";
import type { LogIndex, Offset, WallMs } from "../../base/ids.ts";
import type { LogSizes } from "../../base/log-sizes.ts";
import type { Entry } from "../../entries/entry.ts";
import { bisect } from "./tables.ts";

/**
 * The array is shortened once its front has this many empty places and they are more than half of
 * it.
 */
const SLACK_MIN = 1024;

export class ResidentTail {
  /** The cost of all entries that were ever appended. */
  appendedBytes = 0;
  #entries: (Entry | null)[] = [];
  /** PERF: the cost of each entry, so that eviction does not have to read the entry. */
  #sizes: number[] = [];
  /** Place of the first resident entry in the array; those before it are evicted. */
  #head = 0;
  #nextIndex: LogIndex;
  #bytes = 0;
  /** Entries that set log time back, ascending; those before the first resident one are ignored. */
  #setsBack: LogIndex[] = [];
  readonly #slackMin: number;
  /** What an entry costs besides its frame. Only the host knows that. */
  readonly #overheadBytes: number;

  constructor(nextIndex: LogIndex, sizes: LogSizes = {}) {
    this.#slackMin = sizes.slackMin ?? SLACK_MIN;
    this.#overheadBytes = sizes.entryOverheadBytes ?? 0;
    this.#nextIndex = nextIndex;
  }

  /** Index of the first resident entry; the index after the log's end if there is none. */
  get firstIndex(): LogIndex {
    return (this.#nextIndex - this.count) as LogIndex;
  }

  get count(): number {
    return this.#entries.length - this.#head;
  }

  /** What the entries cost: their frames and their overhead. */
  get bytes(): number {
    return this.#bytes;
  }

  append(entry: Entry): void {
    assert(entry.index === this.#nextIndex, "resident tail has a gap", entry.index);
    this.#entries.push(entry);
    const bytes = entry.frame.length + this.#overheadBytes;
    this.#sizes.push(bytes);
    this.#nextIndex = (entry.index + 1) as LogIndex;
    this.#bytes += bytes;
    this.appendedBytes += bytes;
    if (entry.kind === "clock") this.#setsBack.push(entry.index);
  }

  /** Removes the entries from `from` on; the log ends before it. */
  truncate(from: LogIndex): void {
    while (this.count > 0 && this.#nextIndex > from) {
      const dropped = this.#entries.pop() as Entry;
      this.#bytes -= this.#sizes.pop() as number;
      this.#nextIndex = dropped.index;
    }
    if (from < this.#nextIndex) this.#nextIndex = from;
    while ((this.#setsBack.at(-1) ?? 0) >= from) this.#setsBack.pop();
  }

  /** Removes all entries; the log continues with `nextIndex`. */
  reset(nextIndex: LogIndex): void {
    this.#entries = [];
    this.#sizes = [];
    this.#setsBack = [];
    this.#head = 0;
    this.#bytes = 0;
    this.#nextIndex = nextIndex;
  }

  /** Evicts the oldest entries that are durable, while more than `bytesMax` bytes are in memory. */
  evict(durableIndex: LogIndex, bytesMax: number): void {
    while (this.#bytes > bytesMax && this.firstIndex <= durableIndex && this.count > 0) {
      this.#entries[this.#head] = null;
      this.#bytes -= this.#sizes[this.#head++] as number;
    }
    if (this.#head >= this.#slackMin && this.#head * 2 > this.#entries.length) {
      this.#entries = this.#entries.slice(this.#head);
      this.#sizes = this.#sizes.slice(this.#head);
      this.#head = 0;
      this.#setsBack = this.#setsBack.filter((index) => index >= this.firstIndex);
    }
  }

  at(index: LogIndex): Entry {
    const entry = this.#entries[this.#head + index - this.firstIndex];
    assert(entry !== undefined && entry !== null, "entry is not resident", index, this.firstIndex);
    return entry;
  }

  /** Entries from `from` to `lastIndex`: as many as fit into `bytesMax`, at least one. */
  slice(from: LogIndex, lastIndex: LogIndex, bytesMax: number): Entry[] {
    const taken: Entry[] = [];
    let bytes = 0;
    for (let index = from; index <= lastIndex; index++) {
      const entry = this.at(index);
      bytes += entry.frame.length;
      if (bytes > bytesMax && taken.length > 0) break;
      taken.push(entry);
    }
    return taken;
  }

  /** The last entry not after `last` that sets log time back to before `time`, or null. */
  lastSetBack(time: WallMs, last: LogIndex): LogIndex | null {
    const found = this.#setsBack.findLast((index) => {
      return index >= this.firstIndex && index <= last && this.at(index).timestamp < time;
    });
    return found ?? null;
  }

  /** The last entry not after `lastIndex` whose offset is at most `offset`, or null. */
  lastAtOrBefore(offset: Offset, lastIndex: LogIndex): LogIndex | null {
    const first = this.firstIndex;
    const end = Math.min(this.#nextIndex, lastIndex + 1);
    const after = bisect(first, end, (index) => this.at(index as LogIndex).offset > offset);
    return after === first ? null : ((after - 1) as LogIndex);
  }

  checkBounds(durableIndex: LogIndex, bytesMax: number): void {
    const isCached = this.firstIndex <= durableIndex;
    assert(this.#bytes <= bytesMax || !isCached, "cached entries fit their limit", this.#bytes);
    for (const places of [this.#sizes, this.#setsBack])
      assertAtMost("places of entries", places, this.#entries.length);
  }
}
