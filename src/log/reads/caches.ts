// The caches of the read path. They evict what was least recently used.

export class Cache<Key, Value> {
  /** Least recently used first. */
  readonly #values = new Map<Key, Value>();
  readonly #sizeMax: number;

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax;
  }

  get(key: Key): Value | undefined {
    const value = this.#values.get(key);
    if (value !== undefined) this.set(key, value);
    return value;
  }

  set(key: Key, value: Value): void {
    this.#values.delete(key);
    this.#values.set(key, value);
    if (this.#values.size > this.#sizeMax)
      this.#values.delete(this.#values.keys().next().value as Key);
  }

  clear(): void {
    this.#values.clear();
  }
}

/** 2 MiB, enough for the indexes of three segments of 64 MiB with entries of 1 KiB. */
const BLOCKS_MAX = 512;

/** Blocks of files, by the name of the file and the number of the block. */
export class BlockCache extends Cache<string, Uint8Array> {
  constructor(blocksMax = BLOCKS_MAX) {
    super(blocksMax);
  }
}
