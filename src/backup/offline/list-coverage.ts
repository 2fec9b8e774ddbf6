// Follows the frames of one partition in log order, and tells whether each batch of a transaction
// has its abort list. A list may be gone while its records are not: a file was lost, or a trim that
// a restore leaves out has freed the list's file first.

import { listOffsetOf } from "../../core/entries/abort-list.ts";
import type { PartitionSpan } from "../../core/entries/entry.ts";

export class ListCoverage {
  /** No batch that waits for its list is before this offset. */
  #first = Infinity;
  #last = -1;

  addBatch(span: PartitionSpan): void {
    this.#last = listOffsetOf(span);
    this.#first = Math.min(this.#first, this.#last);
  }

  /** Whether a batch before `offset` may still lack its list. */
  lacksBefore(offset: number): boolean {
    return this.#first < offset;
  }

  addList({ offset, count }: PartitionSpan): void {
    const end = offset + count;
    this.#first = this.#last >= end ? Math.max(this.#first, end) : Infinity;
  }
}
