// The terms of all entries in the log, stored as runs, so that the term of an index is known
// without a read. Raft keeps its own copy.

import { assert, assertAtMost } from "../base/assert.ts";
import type { LogIndex, Term } from "../base/ids.ts";
import type { EntryHead, TermRun } from "../entries/entry.ts";

export class TermRuns {
  readonly #runs: TermRun[] = [];

  append({ term, index: firstIndex }: EntryHead): void {
    if (this.#runs.at(-1)?.term !== term) this.#runs.push({ term, firstIndex });
  }

  /** All entries from the run's first one on have its term. */
  appendRun(run: TermRun): void {
    if (this.#runs.at(-1)?.term !== run.term) this.#runs.push(run);
  }

  /** Adds the terms of entries before those that are known. */
  prepend(runs: readonly TermRun[]): void {
    const known = this.#runs.splice(0);
    for (const run of [...runs, ...known]) this.appendRun(run);
  }

  /** Removes the entries from `from` on. */
  truncate(from: LogIndex): void {
    while ((this.#runs.at(-1)?.firstIndex ?? 0) >= from) this.#runs.pop();
  }

  /** Removes the entries up to and including `index`. */
  trim(index: LogIndex): void {
    const gone = this.#runs.filter(({ firstIndex }) => firstIndex <= index + 1).length - 1;
    if (gone > 0) this.#runs.splice(0, gone);
    const first = this.#runs[0];
    if (first === undefined || first.firstIndex > index) return;
    this.#runs[0] = { term: first.term, firstIndex: (index + 1) as LogIndex };
  }

  /** Removes all entries. */
  reset(): void {
    this.#runs.length = 0;
  }

  /** The term of `index`, which must be in the log. */
  at(index: LogIndex): Term {
    let low = 0;
    let high = this.#runs.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#runs[middle] as TermRun).firstIndex <= index) low = middle + 1;
      else high = middle;
    }
    const run = this.#runs[low - 1];
    assert(run !== undefined, "no term is known for this index", index);
    return run.term;
  }

  /** Ascending; a copy. */
  list(): TermRun[] {
    return this.#runs.slice();
  }

  checkBounds(entryCount: number): void {
    assertAtMost("terms of the log", this.#runs, entryCount + 1);
  }
}
