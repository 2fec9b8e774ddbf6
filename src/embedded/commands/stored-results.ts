// The results of the commands that had an id. Every member has the same table, so these limits are part
// of the format: members with other limits would apply different commands.

import type { StoredOutcome } from "./command-codecs.ts";

const KEPT_MS = 24 * 3_600_000;
/** A full table forgets ids of this age. While it has only younger ones, it takes no more. */
export const KEPT_MS_MIN = 120_000;
export const TABLE_BYTES_MAX: number = 64 * 1024 * 1024;
/** About what a row takes in memory besides its texts. */
const ROW_BYTES = 200;
/** One piece of a snapshot ends after rows of this size. */
const PIECE_BYTES = 1024 * 1024;
/** A batch forgets this many rows at most, so that the first after a long silence is quick too. */
const EXPIRED_MAX = 8192;

export type StoredResult = readonly [
  id: string,
  commandCrc: number,
  storedAtMs: number,
  outcome: StoredOutcome,
];

export class StoredResults {
  /** It advances with log time, but never goes back. */
  clockMs = 0;
  readonly #byId = new Map<string, StoredResult>();
  /** The rows from `#first` on, the oldest first. A Map is slow to find its first row after many deletions. */
  #queue: StoredResult[] = [];
  #first = 0;
  #bytes = 0;

  get isFull(): boolean {
    return this.#bytes >= TABLE_BYTES_MAX;
  }

  get(id: string): StoredResult | undefined {
    return this.#byId.get(id);
  }

  add(row: StoredResult): void {
    this.#byId.set(row[0], row);
    this.#queue.push(row);
    this.#bytes += sizeOf(row);
  }

  /** Forgets the ids of a day ago. */
  advance(ms: number): void {
    this.clockMs += Math.max(0, ms);
    for (let left = EXPIRED_MAX; left > 0 && this.#forgetOldest(KEPT_MS); left--);
  }

  /** False if the table stays full. */
  makeSpace(): boolean {
    while (this.isFull && this.#forgetOldest(KEPT_MS_MIN));
    return !this.isFull;
  }

  #forgetOldest(ageMs: number): boolean {
    const row = this.#queue[this.#first];
    if (row === undefined || this.clockMs - row[2] < ageMs) return false;
    this.#byId.delete(row[0]);
    this.#bytes -= sizeOf(row);
    if (2 * ++this.#first > this.#queue.length) {
      this.#queue = this.#queue.slice(this.#first);
      this.#first = 0;
    }
    return true;
  }

  /** The present rows, in groups for the pieces of a snapshot. Later changes do not affect them. */
  freeze(): StoredResult[][] {
    const groups: StoredResult[][] = [];
    let bytes = PIECE_BYTES;
    for (const row of this.#queue.slice(this.#first)) {
      if (bytes >= PIECE_BYTES) {
        groups.push([]);
        bytes = 0;
      }
      groups.at(-1)?.push(row);
      bytes += sizeOf(row);
    }
    return groups;
  }
}

function sizeOf([id, , , outcome]: StoredResult): number {
  return ROW_BYTES + id.length + outcome.length;
}
