// Remembers when entries became durable on this node's disk, for traces of appends.

import { assertAtMost } from "../../base/assert.ts";
import type { Instant, LogIndex, WriteId } from "../../base/ids.ts";

/** Older ones may be forgotten, because no trace includes an append that took so long. */
const SYNCS_KEPT = 64;

interface Sync {
  readonly lastIndex: LogIndex;
  readonly at: Instant;
}

export class SyncTimes {
  readonly #written: { readonly writeId: WriteId; readonly lastIndex: LogIndex }[] = [];
  readonly #syncs: Sync[] = [];
  /** The last entry whose time is forgotten. */
  #forgotten = 0;

  /** A write that ends with this entry was handed to the log. */
  wrote(writeId: WriteId, lastIndex: LogIndex): void {
    // Written again after a truncation: the old times do not count.
    while ((this.#syncs.at(-1)?.lastIndex ?? -1) >= lastIndex) this.#syncs.pop();
    this.#written.push({ writeId, lastIndex });
  }

  /** This write and all before it are on the disk. */
  persisted(at: Instant, writeId: WriteId): void {
    let count = 0;
    while ((this.#written[count]?.writeId ?? Infinity) <= writeId) count++;
    const last = this.#written.splice(0, count).at(-1);
    if (last === undefined) return;
    this.#syncs.push({ lastIndex: last.lastIndex, at });
    // PERF: forgetting many at once keeps the cost for each sync small.
    if (this.#syncs.length > 2 * SYNCS_KEPT)
      this.#forgotten = this.#syncs.splice(0, SYNCS_KEPT).at(-1)?.lastIndex ?? 0;
  }

  /** Null: not yet, or forgotten. */
  durableAt(index: LogIndex): Instant | null {
    if (index <= this.#forgotten) return null;
    let found: Instant | null = null;
    for (let at = this.#syncs.length - 1; at >= 0; at--) {
      const sync = this.#syncs[at];
      if (sync === undefined || sync.lastIndex < index) break;
      found = sync.at;
    }
    return found;
  }

  checkBounds(pendingWrites: number): void {
    assertAtMost("times of syncs", this.#syncs, 2 * SYNCS_KEPT);
    assertAtMost("writes without a sync", this.#written, pendingWrites);
  }
}
