// The checkpoints of a directory, and which of them are needed: the newest one, for the next
// opening; and for each segment the first one at or after its start, because the log can begin
// there once everything before it is trimmed. A few from the time of the archive stay as well, for a
// restore to that time. maintenance.ts writes and removes the files.

import { assert, assertOnlyLive } from "../base/assert.ts";
import { type LogIndex, NO_INDEX } from "../base/ids.ts";
import type { LogPoint } from "../entries/entry.ts";
import type { Flow } from "./flow.ts";
import { pointOf } from "./recovery/checkpoint-files.ts";
import { mayDrop, type Trimmed } from "./retention/trimmed.ts";

const EARLIER_MAX = 8;

export class CheckpointList {
  /** Indexes of the checkpoints that are durable under their names, ascending. */
  #indexes: LogIndex[];
  /**
   * Positions of the checkpoints written or read since the start. A log may have thousands of
   * others, few of which matter.
   */
  readonly #points = new Map<LogIndex, LogPoint>();
  #droppedCount = 0;

  constructor(indexes: readonly LogIndex[]) {
    this.#indexes = indexes.slice();
  }

  /** NO_INDEX if there is none. */
  get newestIndex(): LogIndex {
    return this.#indexes.at(-1) ?? NO_INDEX;
  }

  /** Ascending; a copy. */
  list(): readonly LogIndex[] {
    return this.#indexes.slice();
  }

  has(index: LogIndex): boolean {
    return this.#indexes.includes(index);
  }

  /** Adds a durable checkpoint; one with the newest's index replaces it. */
  add(at: LogPoint): void {
    const { index } = at;
    assert(index >= this.newestIndex, "checkpoints ascend", index);
    if (index > this.newestIndex) this.#indexes.push(index);
    this.#points.set(index, at);
  }

  /**
   * The last checkpoint after `start` at which the log could begin: everything before it is
   * trimmed, and it is before the entry `pinned`, if that is set. Null if there is none. Reads a
   * few headers, and forgets checkpoints that cannot be read, except the one at `start`, because
   * the log depends on it.
   */
  *lastBetween(start: LogPoint, trimmed: Trimmed, pinned: LogIndex | null): Flow<LogPoint | null> {
    const placeOf = (isThere: (index: LogIndex) => boolean) => {
      const place = this.#indexes.findIndex(isThere);
      return place < 0 ? this.#indexes.length : place;
    };
    let low = placeOf((index) => index > start.index);
    let high = placeOf((index) => pinned !== null && index >= pinned);
    let found: LogPoint | null = null;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const index = this.#indexes[middle] as LogIndex;
      const point = this.#points.get(index) ?? (yield* pointOf(index));
      if (point === null) {
        this.drop(index);
        high--;
      } else {
        this.#points.set(index, point);
        if (!mayDrop(trimmed, point)) high = middle;
        else {
          low = middle + 1;
          found = point;
        }
      }
    }
    return found;
  }

  /**
   * Forgets the checkpoints that are not needed while segments begin after `starts`, and returns
   * them. Those in `earlier` stay too.
   */
  takeSurplus(starts: readonly LogIndex[], earlier: readonly LogIndex[] = []): readonly LogIndex[] {
    const needed = new Set<LogIndex>([...earlier, this.newestIndex]);
    // Both lists ascend. Before the very first entry there is no state to keep.
    let at = 0;
    for (const start of starts) {
      while (at < this.#indexes.length && (this.#indexes[at] as LogIndex) < start) at++;
      const first = this.#indexes[at];
      if (start > 0 && first !== undefined) needed.add(first);
    }
    const surplus = this.#indexes.filter((index) => !needed.has(index));
    for (const index of surplus) this.#points.delete(index);
    this.#indexes = this.#indexes.filter((index) => needed.has(index));
    return surplus;
  }

  /**
   * At most `countMax` checkpoints before `end`, from the last one at or before `origin` on. The older
   * they are, the further apart:   | o       o    o  o o |
   */
  thinned(origin: LogIndex, end: LogIndex, countMax: number): readonly LogIndex[] {
    const first = this.#indexes.findLast((index) => index <= origin) ?? NO_INDEX;
    const all = this.#indexes.filter((index) => index >= first && index < end);
    // After an upgrade there is one for each segment.
    const kept = all.filter((_, nth) => nth % Math.ceil(all.length / 64) === 0);
    while (kept.length > Math.min(countMax, EARLIER_MAX)) {
      // The gap that each would leave, which matters less with age.
      const costs = kept.map(
        (index, nth) => ((kept[nth + 1] ?? end) - (kept[nth - 1] ?? 0)) / Math.sqrt(end - index),
      );
      kept.splice(costs.indexOf(Math.min(...costs)), 1);
    }
    return kept;
  }

  /** How many checkpoints could not be read since the start. */
  get droppedCount(): number {
    return this.#droppedCount;
  }

  /** Forgets a checkpoint that cannot be read. */
  drop(index: LogIndex): void {
    this.#droppedCount++;
    this.#indexes = this.#indexes.filter((known) => known !== index);
    this.#points.delete(index);
  }

  /** Forgets all others. */
  reset(index: LogIndex): void {
    this.#indexes = [index];
    this.#points.clear();
  }

  checkBounds(): void {
    assertOnlyLive("points of checkpoints", this.#points.keys(), (index) =>
      this.#indexes.includes(index),
    );
  }
}
