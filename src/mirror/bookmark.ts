// Where the copy of a partition stands, so that another process can continue it, also while this one
// still runs. A note says which source offset a count of the producer leads to, and each later record
// adds one. An instance writes a note before its first append, and before each that passes offsets
// without records. Nobody else writes notes of its epoch, so they cannot disagree.

import type { RecordToAppend } from "../client/client.ts";
import type { OldBookmark } from "./old-cursors.ts";
import type { Positions, Sample } from "./positions.ts";
import type { Count, MirrorProducer } from "./producer.ts";

export class Bookmark {
  /** The next source offset to copy. Set by `load` or `begin`. */
  next = 0;
  readonly producer: MirrorProducer;
  readonly #positions: Positions;
  readonly #old: OldBookmark;

  constructor(producer: MirrorProducer, positions: Positions, old: OldBookmark) {
    this.producer = producer;
    this.#positions = positions;
    this.#old = old;
  }

  /** Reads the position. "lost": the producer has records, and no cursor says which. */
  async load(): Promise<"new" | "known" | "lost"> {
    const { producer } = this;
    await producer.lookUp();
    const { epoch, sequence } = producer.count;
    await Promise.all([this.#positions.reload(), this.#old.reload()]);
    // The notes of an earlier count may have been deleted.
    await producer.assertUnmoved();
    const counted = epoch === 0 ? this.#old.findNext(sequence) : this.#findNext(producer.count);
    const done = this.#positions.get("/done");
    this.next = Math.max(counted ?? 0, done ?? 0);
    if (counted === undefined && sequence > 0) return "lost";
    return (counted ?? done) === undefined ? "new" : "known";
  }

  /** Stores where the copy begins, unless it has a position. */
  async begin(offset: number): Promise<void> {
    this.next = await this.#positions.setOnce("/done", offset);
  }

  /** The first record that was copied, and a recent one. */
  get samples(): Sample[] {
    const stored = this.#positions.under("/seen/").map(([hash, offset]) => ({ hash, offset }));
    return [...stored, ...this.#old.samples].sort((a, b) => a.offset - b.offset);
  }

  /** Whether the target has no records of this partition. */
  get isEmpty(): boolean {
    return this.producer.count.sequence === 0 && !this.isForgotten;
  }

  /** Whether the target has records of the producer, but no longer its count. */
  get isForgotten(): boolean {
    const hasCopied = this.#positions.under("/seen/").length > 0 || this.#old.hasCopied;
    return this.producer.count.sequence === 0 && hasCopied;
  }

  /** Appends records that end before the source offset `end`. */
  async advance(records: readonly RecordToAppend[], end: number): Promise<void> {
    const positions = this.#positions;
    await this.producer.append(records, {
      write: async (count) => {
        if (this.#findNext(count) !== end) await positions.set(nameNote(count), end);
      },
      withdraw: (count) => positions.delete(nameNote(count)),
    });
    this.next = end;
    const { epoch } = this.producer.count;
    const earlier = this.#notes.filter((note) => note.epoch <= epoch).slice(0, -1);
    for (const note of earlier) await positions.delete(nameNote(note));
  }

  /** Passes offsets that have no records, or none any more. */
  async skipTo(next: number): Promise<void> {
    await this.#positions.raise("/done", next);
    this.next = next;
  }

  /**
   * Stores a record that this process has appended, and the position. The target forgets idle
   * producers if it must, but never a cursor.
   */
  async save(last: Sample): Promise<void> {
    const positions = this.#positions;
    await positions.raise("/done", this.next);
    const [first = last] = this.samples;
    for (const { hash, offset } of [first, last]) await positions.set(`/seen/${hash}`, offset);
    for (const [hash, offset] of positions.under("/seen/"))
      if (offset > first.offset && offset < last.offset) await positions.delete(`/seen/${hash}`);
    await this.#old.delete();
  }

  /** Ascending. */
  get #notes(): (Count & { readonly offset: number })[] {
    const notes = this.#positions.under("/at/").map(([key, offset]) => {
      const [epoch = 0, sequence = 0] = key.split("/").map(Number);
      return { epoch, sequence, offset };
    });
    return notes.sort((a, b) => a.epoch - b.epoch || a.sequence - b.sequence);
  }

  #findNext({ epoch, sequence }: Count): number | undefined {
    const note = this.#notes.findLast((each) => each.epoch === epoch && each.sequence <= sequence);
    return note && note.offset + sequence - note.sequence;
  }
}

function nameNote({ epoch, sequence }: Count): string {
  return `/at/${epoch}/${sequence}`;
}
