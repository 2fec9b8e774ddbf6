// Cuts a connection's bytes into frames, each preceded by its size. A frame within one chunk is a
// view of it. For others, memory grows with the bytes that arrive, not with the declared size.

import { EMPTY_BYTES } from "../../base/encoding/bytes.ts";

/** A partial frame takes at most this multiple of what has arrived. */
const GROWTH = 16;

export class Frames {
  readonly #chunks: Uint8Array[] = [];
  /** The position in the first chunk. */
  #at = 0;
  #size = 0;
  #sizeBytes = 0;
  #partial: Uint8Array = EMPTY_BYTES;
  #filled = 0;

  /** Whether there are bytes that neither `size` nor `take` has consumed. */
  get hasBacklog(): boolean {
    return this.#chunks.length > 0;
  }

  /** The chunk must not change afterwards. */
  push(chunk: Uint8Array): void {
    // PERF: views of a Buffer are slower to create.
    if (chunk.length > 0)
      this.#chunks.push(new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.length));
  }

  /** The size of the next frame; null until it has arrived. */
  size(): number | null {
    while (this.#sizeBytes < 4) {
      if (!this.hasBacklog) return null;
      const bytes = this.#consume(4 - this.#sizeBytes);
      for (const byte of bytes) this.#size = 256 * this.#size + byte;
      this.#sizeBytes += bytes.length;
    }
    return this.#size;
  }

  /** The next frame; null until it is complete. */
  take(): Uint8Array | null {
    const size = this.size();
    if (size === null) return null;
    while (this.#filled < size) {
      if (!this.hasBacklog) return null;
      const piece = this.#consume(size - this.#filled);
      const filled = this.#filled + piece.length;
      if (piece.length === size) this.#partial = piece;
      else {
        if (filled > this.#partial.length) {
          const larger = new Uint8Array(Math.min(size, GROWTH * filled));
          larger.set(this.#partial);
          this.#partial = larger;
        }
        this.#partial.set(piece, this.#filled);
      }
      this.#filled = filled;
    }
    const frame = this.#partial;
    this.#partial = EMPTY_BYTES;
    this.#size = this.#sizeBytes = this.#filled = 0;
    return frame;
  }

  #consume(bytesMax: number): Uint8Array {
    const chunk = this.#chunks[0] as Uint8Array;
    const piece = chunk.subarray(this.#at, this.#at + bytesMax);
    this.#at += piece.length;
    if (this.#at === chunk.length) {
      this.#chunks.shift();
      this.#at = 0;
    }
    return piece;
  }
}
