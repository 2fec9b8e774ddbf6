// Where the copy of a partition stands, so that another process can continue it, also while this one
// still runs.
//
// To the target the mirror is a producer, and the target counts a producer's records atomically
// with appending them. A new process asks for that count, and continues at the source offset
//
//   base + skipped + sequence
//
// Transactions leave offsets without records. `skipped` rises after the append that passed them, so
// the mirror notes before the append where it will lead.
//
// In a compacted topic, the same number of records can end elsewhere later. There the mirror notes an
// append's end afterwards, and a new process notes where it begins. The first note for a count binds
// all. So a process that begins between an append and its note repeats that batch, and loses nothing.

import type { Positions } from "./positions.ts";
import { isOvertaken, overtakenError } from "./side.ts";

export class Bookmark {
  readonly base: number;
  /** How many records the target has counted. */
  sequence: number;
  /** The next source offset to copy. */
  next: number;
  /** Whether the target has more records than it has counted. */
  readonly isForgotten: boolean;
  readonly #positions: Positions;
  readonly #isCompacted: boolean;
  /** Whether records were trimmed since the last append. Another process may have read them before. */
  #isAfterTrim = false;

  /** `positions` must have been read while the target's count was `sequence`. */
  constructor(positions: Positions, base: number, sequence: number, isCompacted: boolean) {
    this.#positions = positions;
    this.#isCompacted = isCompacted;
    this.base = base;
    this.sequence = sequence;
    const ends = positions.under("/last/").map(([, offset]) => offset + 1);
    this.next = Math.max(this.#counted, positions.get("/done") ?? 0, ...ends);
    this.isForgotten = !isCompacted && Math.max(0, ...ends) > this.#counted;
  }

  /** The source offset that the notes give for `sequence`. */
  get #counted(): number {
    const [positions, { sequence }] = [this.#positions, this];
    const notes = positions.under("/at/").map(([count, offset]) => ({ count: +count, offset }));
    const [latest] = notes
      .filter(({ count }) => count <= sequence)
      .sort((a, b) => b.count - a.count);
    return Math.max(
      this.base + (positions.get("/skipped") ?? 0) + sequence,
      positions.get(`/after/${sequence}`) ?? 0,
      latest === undefined ? 0 : latest.offset + sequence - latest.count,
    );
  }

  /** Stores where this process begins. */
  async begin(): Promise<void> {
    if ((await this.#positions.setOnce("", this.base)) !== this.base) throw overtakenError();
    if (this.#isCompacted && this.sequence > 0) await this.#noteOnce(this.#counted);
  }

  /** Runs `append`, which adds `count` records that end before the source offset `end`. */
  async advance(count: number, end: number, append: () => Promise<void>): Promise<void> {
    const positions = this.#positions;
    const sequence = this.sequence + count;
    const skipped = end - this.base - sequence;
    const hasGap = !this.#isCompacted && skipped > (positions.get("/skipped") ?? 0);
    if (hasGap) await positions.set(`/after/${sequence}`, end);
    try {
      await append();
    } catch (error) {
      // Withdraws the note, because the other process may reach this count with the trimmed records.
      if (this.#isAfterTrim && isOvertaken(error)) await positions.delete(`/after/${sequence}`);
      throw error;
    }
    this.sequence = sequence;
    this.next = end;
    this.#isAfterTrim = false;
    if (hasGap) await positions.raise("/skipped", skipped);
    if (this.#isCompacted && end !== this.#counted) await this.#noteOnce(end);
    for (const [key, offset] of positions.under("/after/"))
      if (offset <= end) await positions.delete(`/after/${key}`);
  }

  /** Passes offsets that have no records, or none any more. */
  async skipTo(next: number, why: "empty" | "trimmed"): Promise<void> {
    await this.#positions.raise("/done", next);
    this.next = next;
    this.#isAfterTrim ||= why === "trimmed";
  }

  /** The target forgets idle producers but never a cursor, so this is also a fallback position. */
  async storeLast(hash: string, offset: number): Promise<void> {
    const positions = this.#positions;
    await positions.set(`/last/${hash}`, offset);
    if ((positions.get("/done") ?? 0) <= offset + 1) await positions.delete("/done");
    await this.#keepOnly("/last/", hash);
  }

  async #noteOnce(offset: number): Promise<void> {
    const noted = await this.#positions.setOnce(`/at/${this.sequence}`, offset);
    if (noted !== offset) throw overtakenError();
    await this.#keepOnly("/at/", `${this.sequence}`);
  }

  async #keepOnly(start: string, kept: string): Promise<void> {
    for (const [key] of this.#positions.under(start))
      if (key !== kept) await this.#positions.delete(start + key);
  }
}
