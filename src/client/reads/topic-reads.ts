// Reads several partitions at once. Their records come in blocks, from each partition in turn, so
// that a busy partition does not hold up the others.

import type { LogRecord } from "./reader.ts";

type Block = readonly LogRecord[];

export class MergedBlocks {
  readonly #ready: { readonly block: Block; readonly taken: () => void }[] = [];
  #reading = 0;
  #failure: { readonly error: unknown } | null = null;
  #isClosed = false;
  #wake: () => void = () => undefined;

  /** Reads one more partition. At most one of its blocks waits here. */
  add(source: AsyncGenerator<Block, void, undefined>): void {
    this.#reading++;
    void this.#pump(source);
  }

  async #pump(source: AsyncGenerator<Block, void, undefined>): Promise<void> {
    try {
      for await (const block of source) {
        if (this.#isClosed) break;
        await new Promise<void>((taken) => {
          this.#ready.push({ block, taken });
          this.#wake();
        });
      }
    } catch (error) {
      this.#failure ??= { error };
    }
    this.#reading--;
    this.#wake();
  }

  /** Ends when all partitions have ended, and throws the first error of any. */
  async *blocks(): AsyncGenerator<Block, void, undefined> {
    for (;;) {
      const next = this.#ready.shift();
      if (next !== undefined) {
        next.taken();
        yield next.block;
      } else if (this.#failure !== null) throw this.#failure.error;
      else if (this.#reading === 0) return;
      else {
        await new Promise<void>((wake) => {
          this.#wake = wake;
        });
      }
    }
  }

  /** Lets the sources end that wait for their block to be taken. */
  close(): void {
    this.#isClosed = true;
    for (const { taken } of this.#ready.splice(0)) taken();
  }
}
