// Decides when a write or a read is made on the event loop's own thread, which then waits for the
// disk. file-disk.ts makes the calls.
//
// A write through the thread pool wakes two sleeping threads. That takes longer than the write
// itself on a good disk. But a thread that waits for a
// hanging disk does nothing else, and under load the event loop has other work. So a write is made
// directly only after many writes in a row were small and quick; the first large or slow one sends
// the next ones to the pool again. See docs/internals/design.md#the-log.
//
// A small read mostly finds its bytes in the system's memory and takes a few microseconds; through
// the pool it takes a hundred. If such a read has to wait for the disk after all, the event loop
// waits with it, and the next reads go to the pool.
//
// By default only a single voter does either. Any other must stay able to hand over if its disk hangs.

/** One append of a kilobyte with its marker. Several appends together soon exceed this. */
const BYTES_MAX = 2048;
/** A longer wait is noticeable for clients, and may be the beginning of a hang. */
const QUICK_MS_MAX = 50;
/** Small and quick writes in a row before one is made directly. */
export const DIRECT_AFTER = 32;

/** A header, a block of an index, or a batch. Copying it costs less than waking another thread. */
const READ_BYTES_MAX = 128 * 1024;
/** More than any read from memory takes. */
const READ_MS_MAX = 1;
/** After so many quick reads, a slow one has probably waited for a core and not for the disk. */
const QUICK_READS_MIN = 32;

export class DirectReads {
  readonly #after: number;
  /** Small reads that still go to the pool before one is made directly. */
  #left: number;
  #quickInARow = 0;
  readonly #mayBlock: () => boolean;

  /** `after`: DIRECT_AFTER or another number; Infinity for never. */
  constructor(after: number, mayBlock: () => boolean = () => true) {
    this.#mayBlock = mayBlock;
    this.#after = after;
    this.#left = after;
  }

  get isAllowed(): boolean {
    return Number.isFinite(this.#after) && this.#mayBlock();
  }

  mayWaitFor(bytes: number): boolean {
    if (bytes > READ_BYTES_MAX || !this.#mayBlock()) return false;
    if (this.#left === 0) return true;
    this.#left--;
    return false;
  }

  /** Reports how long a direct read took. */
  took(ms: number): void {
    const isSlow = ms > READ_MS_MAX;
    if (isSlow && this.#quickInARow < QUICK_READS_MIN) this.#left = this.#after;
    this.#quickInARow = isSlow ? 0 : this.#quickInARow + 1;
  }
}

export class DirectWrites {
  readonly #after: number;
  #inARow = 0;
  readonly #mayBlock: () => boolean;

  /** `after`: DIRECT_AFTER or another number; Infinity for never. */
  constructor(after: number, mayBlock: () => boolean = () => true) {
    this.#mayBlock = mayBlock;
    this.#after = after;
  }

  mayWaitFor(parts: readonly Uint8Array[]): boolean {
    let bytes = 0;
    for (const part of parts) bytes += part.length;
    if (bytes > BYTES_MAX) this.#inARow = 0;
    return bytes <= BYTES_MAX && this.#inARow >= this.#after && this.#mayBlock();
  }

  /** Reports how long a durable write took, in whichever way it was made. */
  took(ms: number): void {
    this.#inARow = ms <= QUICK_MS_MAX ? this.#inARow + 1 : 0;
  }
}
