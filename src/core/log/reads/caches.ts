// The caches of the read path. They evict the oldest value that was not used since it last came up
// for eviction ("second chance"). Unlike an exact order of use, this leaves the map alone on a hit.

import { assert } from "../../base/assert.ts";
import { viewOf } from "../../base/encoding/bytes.ts";
import type { Flow } from "../flow.ts";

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
    assert(this.#slots.size <= Math.max(1, this.#sizeMax), "a cache keeps to its size");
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

/** How to read several blocks of a file at once. */
export interface BlockFile {
  readonly blockBytes: number;
  keyOf(number: number): string;
  /** May return fewer bytes. */
  read(position: number, length: number): Flow<Uint8Array>;
  isIntact(block: Uint8Array, number: number): boolean;
}

/** Blocks of files, by the name of the file and the number of the block. */
export class BlockCache extends Cache<string, DataView> {
  readonly #aheadMax: number;

  constructor(blocksMax = BLOCKS_MAX) {
    super(blocksMax);
    this.#aheadMax = blocksMax >>> 1;
  }

  /**
   * Caches block `first` and up to `ahead` more with one read. It ends before a block that is not
   * intact, and leaves that to the read that needs it.
   */
  *readAhead(file: BlockFile, first: number, ahead: number): Flow<void> {
    const { blockBytes } = file;
    const count = 1 + Math.min(ahead, this.#aheadMax);
    const bytes = yield* file.read(first * blockBytes, count * blockBytes);
    for (let nth = 0; nth < count; nth++) {
      // A view would keep all of them in memory.
      const block = bytes.slice(nth * blockBytes, (nth + 1) * blockBytes);
      if (!file.isIntact(block, first + nth)) return;
      this.add(file.keyOf(first + nth), block);
    }
  }

  add(key: string, block: Uint8Array): DataView {
    const view = viewOf(block);
    this.set(key, view);
    return view;
  }
}
