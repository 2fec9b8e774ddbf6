// The log of a leader as its models know it from its writes: terms, and the sizes that it still keeps.

import { type EntryHead, FRAME_HEADER_BYTES } from "../../../../src/core/entries/entry.ts";

export class KnownLog {
  startIndex = 0;
  commitIndex = 0;
  readonly #recentMax: number;
  /** By index. */
  readonly #terms = [0];
  readonly #endBytes = [0];

  constructor(recentMax: number) {
    this.#recentMax = recentMax;
  }

  get lastIndex(): number {
    return this.#terms.length - 1;
  }

  /** The sizes of the entries up to here are forgotten. */
  get floor(): number {
    return Math.max(this.startIndex, this.commitIndex - this.#recentMax);
  }

  append(entries: readonly EntryHead[]): void {
    for (const { term, bodyLength } of entries) {
      this.#terms.push(term);
      this.#endBytes.push((this.#endBytes.at(-1) ?? 0) + FRAME_HEADER_BYTES + bodyLength);
    }
  }

  /** 0 if the entry is trimmed, or does not exist. */
  termAt(index: number): number {
    return index < this.startIndex ? 0 : (this.#terms[index] ?? 0);
  }

  /** Of the entries (after, last] whose sizes are kept. */
  countBytes(after: number, last: number): number {
    const endAt = (index: number): number => this.#endBytes[Math.max(index, this.floor)] ?? 0;
    return endAt(last) - endAt(after);
  }
}
