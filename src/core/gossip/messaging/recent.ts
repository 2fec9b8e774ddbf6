// Remembers recent events or queries by Lamport time, to recognize duplicates. Like in stock
// agents, a ring holds the latest times; the number of items per time and the total size are
// limited, too.

import { assert, assertAtMost } from "../../base/assert.ts";
import type { LamportTime } from "../messages.ts";

/** How many times behind the clock are kept; older items are refused. */
export const RECENT_TIMES = 512;
/** Items of one Lamport time; further ones are refused. */
export const RECENT_PER_TIME_MAX = 64;
/** Limit of the total size; beyond it, the oldest times are dropped. */
export const RECENT_BYTES_MAX = 1 << 20;

export interface RecentSlot<Item> {
  readonly time: LamportTime;
  readonly items: readonly Item[];
}

interface Slot<Item> {
  readonly time: LamportTime;
  readonly items: Item[];
}

export class Recent<Item> {
  readonly #isSame: (one: Item, other: Item) => boolean;
  readonly #bytesOf: (item: Item) => number;
  readonly #slots: (Slot<Item> | undefined)[] = [];
  #bytes = 0;
  /** Items before this time count as seen. */
  #begins = 0;

  constructor(isSame: (one: Item, other: Item) => boolean, bytesOf: (item: Item) => number) {
    this.#isSame = isSame;
    this.#bytesOf = bytesOf;
  }

  /** All items, the oldest time first. */
  get slots(): readonly RecentSlot<Item>[] {
    const kept = this.#slots.filter((slot) => slot !== undefined);
    return kept.sort((one, other) => one.time - other.time);
  }

  /** `clock` is the current time, after `time` was witnessed. */
  add(clock: number, time: LamportTime, item: Item): "new" | "seen" | "too-old" | "queue-full" {
    if (time < this.#begins) return "seen";
    if (time + RECENT_TIMES < clock) return "too-old";
    const place = time % RECENT_TIMES;
    let slot = this.#slots[place];
    if (slot === undefined || slot.time !== time) {
      this.#forget(place);
      slot = { time, items: [] };
      this.#slots[place] = slot;
    }
    if (slot.items.some((other) => this.#isSame(item, other))) return "seen";
    if (slot.items.length >= RECENT_PER_TIME_MAX) return "queue-full";
    slot.items.push(item);
    this.#bytes += this.#bytesOf(item);
    while (this.#bytes > RECENT_BYTES_MAX) this.#forgetOldest();
    return "new";
  }

  #forgetOldest(): void {
    const oldest = this.slots[0];
    if (oldest === undefined) return;
    this.#forget(oldest.time % RECENT_TIMES);
    this.#begins = oldest.time + 1;
  }

  #forget(place: number): void {
    for (const item of this.#slots[place]?.items ?? []) this.#bytes -= this.#bytesOf(item);
    this.#slots[place] = undefined;
  }

  checkBounds(): void {
    assertAtMost("recent times", this.#slots, RECENT_TIMES);
    const items = this.slots.flatMap((slot) => slot.items);
    const bytes = items.reduce((sum, item) => sum + this.#bytesOf(item), 0);
    assert(
      bytes === this.#bytes && bytes <= RECENT_BYTES_MAX,
      "recent items fit their limit",
      bytes,
    );
  }
}
