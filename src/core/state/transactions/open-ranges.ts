// The open transactions of one partition, in the order of their first batches. They form a linked list
// in a VersionedMap, so a change costs the same however many are open, and so does its history.

import { assert } from "../../base/assert.ts";
import type { LogIndex, Offset } from "../../base/ids.ts";
import { type History, LATEST, VersionedMap } from "../history.ts";

/** The first batch of an open transaction in a partition. */
export interface OpenRange {
  readonly producerId: number;
  readonly firstOffset: Offset;
  readonly index: LogIndex;
}

/** The key of the link that joins both ends of the list. No producer has this id. */
const ENDS = -1;

/** A node of the list. `older` and `newer` are the keys of its neighbours. */
interface Link {
  readonly range: OpenRange | null;
  readonly older: number;
  readonly newer: number;
}

const EMPTY: Link = { range: null, older: ENDS, newer: ENDS };

export class OpenRanges {
  /** By producer id. */
  readonly #links: VersionedMap<number, Link>;

  constructor(history: History) {
    this.#links = new VersionedMap(history);
  }

  /** The producer's range after the entry at `index`. */
  find(producerId: number, index: LogIndex = LATEST): OpenRange | null {
    return this.#link(producerId, index).range;
  }

  oldest(index: LogIndex = LATEST): OpenRange | null {
    return this.find(this.#link(ENDS, index).newer, index);
  }

  /** Oldest first. */
  all(index: LogIndex): OpenRange[] {
    const ranges = this.#links.values(index).flatMap(({ range }) => range ?? []);
    return ranges.sort((a, b) => a.firstOffset - b.firstOffset);
  }

  add(range: OpenRange): void {
    const { producerId, firstOffset } = range;
    const { older } = this.#link(ENDS);
    const newest = this.find(older)?.firstOffset ?? -1;
    assert(newest < firstOffset, "the stable offset never falls", producerId, newest);
    this.#links.set(producerId, { range, older, newer: ENDS });
    this.#change(older, { newer: producerId });
    this.#change(ENDS, { older: producerId });
  }

  /** Returns the producer's range; null if it had none. */
  remove(producerId: number): OpenRange | null {
    const { range, older, newer } = this.#link(producerId);
    if (range === null) return null;
    this.#links.delete(producerId);
    this.#change(older, { newer });
    this.#change(newer, { older });
    return range;
  }

  #link(key: number, index: LogIndex = LATEST): Link {
    return this.#links.get(key, index) ?? EMPTY;
  }

  #change(key: number, neighbour: Partial<Link>): void {
    this.#links.set(key, { ...this.#link(key), ...neighbour });
  }
}
