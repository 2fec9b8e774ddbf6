// The caches of the read path. They evict the oldest value that was not used since it last came up
// for eviction ("second chance"). Unlike an exact order of use, this leaves the map alone on a hit.

import { viewOf } from "../../base/encoding/bytes.ts";

export class Cache<Key, Value> {
  /** Oldest first. */
  readonly #slots = new Map<Key, { value: Value; isUsed: boolean }>();
  readonly #sizeMax: number;

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax;
  }

  get(key: Key): Value | undefined {
    const slot = this.#slots.get(key);
    if (slot !== undefined) slot.isUsed = true;
    return slot?.value;
  }

  set(key: Key, value: Value): void {
    if (this.#slots.size >= this.#sizeMax && !this.#slots.has(key)) this.#evict();
    this.#slots.set(key, { value, isUsed: this.#slots.has(key) });
  }

  clear(): void {
    this.#slots.clear();
  }

  #evict(): void {
    for (const [key, slot] of this.#slots) {
      this.#slots.delete(key);
      if (!slot.isUsed) return;
      slot.isUsed = false;
      this.#slots.set(key, slot);
    }
  }
}

/** 2 MiB, enough for the indexes of three segments of 64 MiB with entries of 1 KiB. */
const BLOCKS_MAX = 512;

/** Blocks of files, by the name of the file and the number of the block. */
export class BlockCache extends Cache<string, DataView> {
  constructor(blocksMax = BLOCKS_MAX) {
    super(blocksMax);
  }

  add(key: string, block: Uint8Array): DataView {
    const view = viewOf(block);
    this.set(key, view);
    return view;
  }
}
