// What a worker stores in the metadata of a partition's offset, for the next owner: the crashes at
// that offset, and the records beyond it that are finished. A healthy worker's note is empty.

import { isCount } from "../../core/base/ids.ts";
import type { LentBatch } from "../groups/group-member.ts";
import type { OffsetRange } from "./job-window.ts";

/**
 * The state of the search for a record that crashes the process. A process counts its own crash in
 * advance, and undoes that if it survives.
 */
export interface Crashes {
  /** How many processes in a row have begun here and died. */
  readonly starts?: number;
  /** The offset after the highest record that they began during the search. */
  readonly begun?: number;
  /** The offset of a record that ran alone, and how many processes died meanwhile. */
  readonly suspect?: number;
  readonly deaths?: number;
  /** The last of them died within this time after it began the partition. */
  readonly withinMs?: number;
  /** The worker that has counted in advance. */
  readonly by?: number;
}

/** Metadata has at most 4,096 bytes. Ranges that do not fit are delivered again. */
const RANGES_BYTES_MAX = 3800;

export class OffsetNote {
  readonly #annotate: LentBatch<unknown>["annotate"];
  #crashes: Crashes = {};
  #finished: OffsetRange[] = [];

  constructor({ note, annotate }: Pick<LentBatch<unknown>, "note" | "annotate">) {
    this.#annotate = annotate;
    const { finished = [], ...crashes } = parsed(note);
    if (!Array.isArray(finished) || ![...finished, ...Object.values(crashes)].every(isCount))
      return;
    this.#crashes = crashes;
    for (let at = 0, end = 0; at + 1 < finished.length; at += 2) {
      const from = end + finished[at];
      end = from + finished[at + 1];
      this.#finished.push([from, end]);
    }
  }

  get crashes(): Crashes {
    return this.#crashes;
  }

  /** Resolves when the cluster has the note, or the partition is lost. */
  setCrashes(crashes: Crashes): Promise<void> {
    this.#crashes = crashes;
    return this.store();
  }

  isFinished(offset: number): boolean {
    for (const [from, end] of this.#finished) if (offset < end) return offset >= from;
    return false;
  }

  /** `ranges` replace what is known up to their end. The next `store` has them. */
  addFinished(ranges: readonly OffsetRange[]): void {
    const last = ranges.at(-1)?.[1];
    if (last === undefined) return;
    const later = this.#finished.filter(([, end]) => end > last);
    this.#finished = [
      ...ranges,
      ...later.map(([from, end]): OffsetRange => [Math.max(from, last), end]),
    ];
  }

  /** All records before `next` are finished. */
  passed(next: number): void {
    if (next < (this.#finished.at(-1)?.[1] ?? Infinity)) return;
    this.#finished = [];
    void this.store();
  }

  store(): Promise<void> {
    // Each range is its distance from the one before, and its length.
    const finished: number[] = [];
    let [last, bytes] = [0, 0];
    for (const [from, end] of this.#finished) {
      bytes += `${from - last},${end - from},`.length;
      if (bytes > RANGES_BYTES_MAX) break;
      finished.push(from - last, end - from);
      last = end;
    }
    const note = JSON.stringify({ ...this.#crashes, ...(finished.length > 0 && { finished }) });
    return this.#annotate(note === "{}" ? "" : note);
  }
}

/** Any client of the group may have written the metadata. */
function parsed(note: string): Crashes & { readonly finished?: unknown } {
  try {
    return { ...JSON.parse(note || "{}") };
  } catch {
    return {};
  }
}
