// The index of one segment: 12 bytes per entry, big-endian: 4 for the relative offset, 8 for the
// position in the store. Slot n belongs to the segment's n-th entry, so an index is found by
// arithmetic and an offset by binary search. The file is a cache of the store, and can always be
// rebuilt from it. The table is either in memory of its own or in a mapped view of the file; a slot
// of zeros is empty.

import { assert } from "../../base/assert.ts";
import { getU64, putU64, viewOf } from "../../base/encoding/bytes.ts";
import type { Position } from "../../base/ids.ts";

export const INDEX_SLOT_BYTES = 12;
/** The largest relative offset; a segment never spans more records. */
export const RELATIVE_OFFSET_MAX = 0xffff_ffff;

const FIRST_CAPACITY = 64;
/** Shared by empty tables, of which a large log has thousands. */
const NOTHING = new Uint8Array(0);
const NOTHING_VIEW = viewOf(NOTHING);

export class IndexTable {
  #bytes: Uint8Array;
  #view: DataView;
  #mapped = false;
  #count = 0;

  /** An empty table in memory of its own, which grows as needed. */
  constructor() {
    this.#bytes = NOTHING;
    this.#view = NOTHING_VIEW;
  }

  /** Slots in use. */
  get count(): number {
    return this.#count;
  }

  get mapped(): boolean {
    return this.#mapped;
  }

  /** Number of slots that fit; fixed while mapped. */
  get capacity(): number {
    return Math.floor(this.#bytes.length / INDEX_SLOT_BYTES);
  }

  /** Whether the next entry needs another segment. */
  get isFull(): boolean {
    return this.#mapped && this.#count === this.capacity;
  }

  /** The slots in use, as they are on disk; valid until the table changes. */
  get used(): Uint8Array {
    return this.#bytes.subarray(0, this.#count * INDEX_SLOT_BYTES);
  }

  append(relativeOffset: number, position: Position): void {
    assert(
      relativeOffset <= RELATIVE_OFFSET_MAX,
      "relative offset exceeds 32 bits",
      relativeOffset,
    );
    if (this.#count === this.capacity) this.#grow();
    const at = this.#count * INDEX_SLOT_BYTES;
    this.#view.setUint32(at, relativeOffset);
    putU64(this.#view, at + 4, position);
    this.#count++;
  }

  #grow(): void {
    assert(!this.#mapped, "a mapped index is full", this.#count);
    const larger = new Uint8Array(Math.max(2 * this.#count, FIRST_CAPACITY) * INDEX_SLOT_BYTES);
    larger.set(this.#bytes);
    this.#bytes = larger;
    this.#view = viewOf(larger);
  }

  /** Clears the slots from `count` on. */
  truncate(count: number): void {
    assert(count <= this.#count, "an index is never truncated forwards", count, this.#count);
    this.#bytes.fill(0, count * INDEX_SLOT_BYTES, this.#count * INDEX_SLOT_BYTES);
    this.#count = count;
  }

  relativeOffset(slot: number): number {
    assert(slot >= 0 && slot < this.#count, "index slot is empty", slot, this.#count);
    return this.#view.getUint32(slot * INDEX_SLOT_BYTES);
  }

  position(slot: number): Position {
    assert(slot >= 0 && slot < this.#count, "index slot is empty", slot, this.#count);
    return getU64(this.#view, slot * INDEX_SLOT_BYTES + 4) as Position;
  }

  /**
   * The last slot below `end` whose relative offset is at most the given one; -1 if there is none.
   */
  lastAtOrBefore(relativeOffset: number, end: number): number {
    let low = 0;
    let high = Math.min(end, this.#count);
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.relativeOffset(middle) <= relativeOffset) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  /** Continues in a mapped view, in which writeIndex has left zeros after the slots in use. */
  moveInto(view: Uint8Array): void {
    const used = this.used;
    assert(view.length >= used.length, "mapped index is too short", view.length, used.length);
    view.set(used);
    this.#bytes = view;
    this.#view = viewOf(view);
    this.#mapped = true;
  }

  /** Continues in memory of its own; the mapped view is not used again. */
  moveOut(): void {
    this.#bytes = this.used.slice();
    this.#view = viewOf(this.#bytes);
    this.#mapped = false;
  }
}
