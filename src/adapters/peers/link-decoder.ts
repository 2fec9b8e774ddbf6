// Splits a stream of bytes into frames: a big-endian u32 with the length, then that many bytes.
// src/core/node/wire/wire.ts decodes the frames.
//
// Each frame gets memory of its own. The socket reads most of a long frame straight into it, and
// all other bytes into one buffer that is used again, so receiving leaves no garbage.

import { type FrozenBytes, freeze } from "../../core/base/encoding/bytes.ts";

export const LENGTH_BYTES = 4;
/** The most that TLS delivers at once. */
const CHUNK_BYTES = 16 * 1024;
/** Shared by all links: its bytes are copied before the next read. */
const CHUNK = new Uint8Array(CHUNK_BYTES);

/** The peer announced a frame over the limit. The rest of the stream cannot be read. */
export interface Oversized {
  readonly kind: "oversized";
  readonly length: number;
}

export class LinkDecoder {
  readonly #frameBytesMax: number;
  /** Complete frames that `next` has not returned yet. */
  readonly #frames: FrozenBytes[] = [];
  #lengthBytes = 0;
  #length = 0;
  /** The frame that is arriving. Null until its first byte is there. */
  #body: Uint8Array | null = null;
  #bodyBytes = 0;

  constructor(frameBytesMax: number) {
    this.#frameBytesMax = frameBytesMax;
  }

  /** Where the next bytes should be read to. Pass it to `filled` afterwards. */
  space(): Uint8Array {
    if (this.#body === null || this.#length - this.#bodyBytes < CHUNK_BYTES) return CHUNK;
    return this.#body.subarray(this.#bodyBytes);
  }

  /** The first `count` bytes of the last `space` were read. */
  filled(space: Uint8Array, count: number): void {
    if (space === CHUNK) this.push(CHUNK, count);
    else this.#grew(count);
  }

  /** Copies bytes that were read elsewhere. */
  push(chunk: Uint8Array, end = chunk.length): void {
    for (let at = 0; at < end && !this.#isOversized();) {
      if (this.#lengthBytes < LENGTH_BYTES) {
        this.#length = this.#length * 256 + (chunk[at++] as number);
        if (++this.#lengthBytes === LENGTH_BYTES) this.#grew(0);
        continue;
      }
      const part = Math.min(end - at, this.#length - this.#bodyBytes);
      this.#body ??= allocate(this.#length);
      this.#body.set(chunk.subarray(at, at + part), this.#bodyBytes);
      at += part;
      this.#grew(part);
    }
  }

  /** The next frame, or null if more bytes are needed. */
  next(): FrozenBytes | Oversized | null {
    const frame = this.#frames.shift();
    if (frame !== undefined) return frame;
    return this.#isOversized() ? { kind: "oversized", length: this.#length } : null;
  }

  #isOversized(): boolean {
    return this.#lengthBytes === LENGTH_BYTES && this.#length > this.#frameBytesMax;
  }

  #grew(count: number): void {
    this.#bodyBytes += count;
    if (this.#bodyBytes < this.#length) return;
    this.#frames.push(freeze(this.#body ?? new Uint8Array(0)));
    this.#lengthBytes = 0;
    this.#length = 0;
    this.#body = null;
    this.#bodyBytes = 0;
  }
}

/** Not pooled. A long one is not zeroed: it is returned only after every byte has been written. */
function allocate(length: number): Uint8Array {
  if (length < CHUNK_BYTES) return new Uint8Array(length);
  return new Uint8Array(Buffer.allocUnsafeSlow(length).buffer);
}
