// Cuts a connection's bytes into frames, each preceded by its size. The memory of a frame grows with
// the bytes that arrive, not with the declared size.

import { EMPTY_BYTES } from "../../../core/base/encoding/bytes.ts";
import { allocateInSlab, concatInSlab } from "../../../core/base/encoding/slab.ts";
import { FRAME_HEADER_BYTES } from "../../../core/entries/entry.ts";

/** A partial frame takes at most this multiple of what has arrived. */
const GROWTH = 16;

/** From this size on a frame that arrives in pieces has room for an entry's header before it. */
const ROOMY_BYTES_MIN = 16 * 1024;
const roomy = new WeakSet<ArrayBufferLike>();

/** Whether these bytes are most of a frame with that room, so that an entry may keep all of it. */
export function fillsRoomyFrame({ buffer, length }: Uint8Array): boolean {
  return 8 * length > 7 * buffer.byteLength && roomy.has(buffer);
}

function allocateRoomy(length: number): Uint8Array {
  const buffer = new ArrayBuffer(FRAME_HEADER_BYTES + length);
  roomy.add(buffer);
  return new Uint8Array(buffer, FRAME_HEADER_BYTES);
}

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

  /** Copies the chunk. False if it only continues a frame that `take` has begun. */
  push(chunk: Uint8Array): boolean {
    if (this.#filled === 0 || this.hasBacklog) {
      if (chunk.length > 0) this.#chunks.push(concatInSlab([chunk]));
      return true;
    }
    const missing = this.#partial.length - this.#filled;
    if (chunk.length <= missing) this.#fill(chunk);
    else {
      this.#fill(chunk.subarray(0, missing));
      this.#chunks.push(concatInSlab([chunk.subarray(missing)]));
    }
    return chunk.length >= missing;
  }

  /** The size of the next frame; null until it has arrived. */
  size(): number | null {
    for (; this.#sizeBytes < 4; this.#sizeBytes++) {
      if (!this.hasBacklog) return null;
      this.#size = 256 * this.#size + (this.#chunks[0]?.[this.#at] as number);
      this.#skip(1);
    }
    return this.#size;
  }

  /** The next frame; null until it is complete. `mayGrow` is asked before it takes more memory. */
  take(mayGrow?: (bytes: number) => boolean): Uint8Array | null {
    const size = this.size();
    if (size === null) return null;
    while (this.#filled < size) {
      if (!this.hasBacklog) return null;
      if (this.#filled === this.#partial.length) {
        const arrived = this.#filled + (this.#chunks[0] as Uint8Array).length - this.#at;
        const room = Math.min(size, GROWTH * arrived);
        if (mayGrow?.(room) === false) return null;
        if (this.#filled === 0 && arrived >= size) {
          this.#partial = this.#consume(size);
          break;
        }
        const isRoomy = room === size && size >= ROOMY_BYTES_MIN;
        const larger = isRoomy ? allocateRoomy(size) : allocateInSlab(room);
        larger.set(this.#partial);
        this.#partial = larger;
      }
      this.#fill(this.#consume(this.#partial.length - this.#filled));
    }
    const frame = this.#partial;
    this.#partial = EMPTY_BYTES;
    this.#size = this.#sizeBytes = this.#filled = 0;
    return frame;
  }

  #fill(piece: Uint8Array): void {
    this.#partial.set(piece, this.#filled);
    this.#filled += piece.length;
  }

  #consume(bytesMax: number): Uint8Array {
    const chunk = this.#chunks[0] as Uint8Array;
    const piece = chunk.subarray(this.#at, this.#at + bytesMax);
    this.#skip(piece.length);
    return piece;
  }

  #skip(count: number): void {
    this.#at += count;
    if (this.#at < (this.#chunks[0] as Uint8Array).length) return;
    this.#chunks.shift();
    this.#at = 0;
  }
}
