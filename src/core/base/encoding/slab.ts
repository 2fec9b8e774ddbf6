// Memory for many small arrays. They are cut from larger slabs, because a view costs a tenth of an
// array with its own buffer. A slab lives as long as any array cut from it, so arrays that share
// slabs must live about equally long.

const SLAB_BYTES = 64 * 1024;
/** Longer arrays get their own buffer. */
const SLICE_BYTES_MAX = 4 * 1024;

export class Slabs {
  #slab = new ArrayBuffer(0);
  #left = 0;

  /** Returns zeros. No part of a slab is handed out twice. */
  allocate(length: number): Uint8Array {
    if (length > SLICE_BYTES_MAX) return new Uint8Array(length);
    if (length >= this.#left) {
      this.#slab = new ArrayBuffer(SLAB_BYTES);
      this.#left = SLAB_BYTES;
    }
    this.#left -= length;
    return new Uint8Array(this.#slab, SLAB_BYTES - this.#left - length, length);
  }

  /** Moves bytes that may be in another slab to these. */
  adopt(bytes: Uint8Array): Uint8Array {
    if (bytes.length > SLICE_BYTES_MAX) return bytes;
    const copy = this.allocate(bytes.length);
    copy.set(bytes);
    return copy;
  }
}

const shortLived = new Slabs();

/** As `concat` of bytes.ts, for short-lived results. */
export function concatInSlab(parts: readonly Uint8Array[]): Uint8Array {
  let length = 0;
  for (const part of parts) length += part.length;
  const bytes = allocateInSlab(length);
  let at = 0;
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
}

/** Zeros for an array that lives no longer than a request. */
export function allocateInSlab(length: number): Uint8Array {
  return shortLived.allocate(length);
}
