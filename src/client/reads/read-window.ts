// The read-ahead window of a read, in bytes. It begins small, because the program may want only a few
// records, and grows each time the program drains it.

import type { ReadRecord } from "./reader.ts";

/** How far a reader gets ahead of the program at most, plus one batch. */
export const AHEAD_BYTES: number = 4 * 1024 * 1024;
const FIRST_BYTES = 64 * 1024;
const GROWTH = 16;
/** The size of a record is guessed until one has arrived. */
const RECORD_BYTES_GUESS = 1024;
/** An estimate for a record's key and headers, and its share of a response. */
const RECORD_OVERHEAD_BYTES = 64;

export class ReadWindow {
  #stepBytes = FIRST_BYTES;
  #recordBytes = RECORD_BYTES_GUESS;
  #recordsLeft: number;
  #hasTaken = false;

  /** `limit` is the most records that the program takes, or Infinity. */
  constructor(limit: number) {
    this.#recordsLeft = limit;
  }

  /** The bytes to request. While the window is still growing, that is 0 until the program has drained its records. */
  get bytes(): number {
    if (this.#hasTaken && this.#stepBytes < AHEAD_BYTES) return 0;
    return Math.min(this.#stepBytes, this.#recordsLeft * this.#recordBytes);
  }

  took(records: readonly ReadRecord[]): void {
    let bytes = 0;
    for (const { value } of records) bytes += value.length + RECORD_OVERHEAD_BYTES;
    this.#recordBytes = Math.ceil(bytes / records.length);
    this.#recordsLeft -= records.length;
    this.#hasTaken = true;
  }

  /** Grows the window. Called when the program asks for a record and none is buffered. */
  ranDry(): void {
    if (this.#hasTaken) this.#stepBytes = Math.min(AHEAD_BYTES, GROWTH * this.#stepBytes);
    this.#hasTaken = false;
  }
}
