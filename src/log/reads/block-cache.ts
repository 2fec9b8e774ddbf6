// Blocks of index files in memory, the least recently used evicted first.

/** 2 MiB, enough for three segments of 64 MiB with entries of 1 KiB. */
const BLOCKS_MAX = 512;

export class BlockCache {
  /** Least recently used first. */
  readonly #blocks = new Map<string, Uint8Array>();
  readonly #blocksMax: number;

  constructor(blocksMax = BLOCKS_MAX) {
    this.#blocksMax = blocksMax;
  }

  get(key: string): Uint8Array | undefined {
    const known = this.#blocks.get(key);
    if (known === undefined) return undefined;
    this.#blocks.delete(key);
    this.#blocks.set(key, known);
    return known;
  }

  set(key: string, block: Uint8Array): void {
    this.#blocks.set(key, block);
    if (this.#blocks.size <= this.#blocksMax) return;
    for (const oldest of this.#blocks.keys()) {
      this.#blocks.delete(oldest);
      return;
    }
  }

  clear(): void {
    this.#blocks.clear();
  }
}
