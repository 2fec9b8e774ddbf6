// Memory for many small, short-lived arrays. They are cut from larger slabs, because a view costs a
// tenth of an array with its own buffer. A slab lives as long as any array cut from it, so nothing
// that is kept for long, such as an entry, may come from here.

const SLAB_BYTES = 64 * 1024;
/** Longer arrays get their own buffer. */
const SLICE_BYTES_MAX = 4 * 1024;

let slab = new Uint8Array(SLAB_BYTES);
let used = 0;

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

/** Returns zeros. No part of a slab is handed out twice. */
export function allocateInSlab(length: number): Uint8Array {
  if (length > SLICE_BYTES_MAX) return new Uint8Array(length);
  if (used + length > SLAB_BYTES) {
    slab = new Uint8Array(SLAB_BYTES);
    used = 0;
  }
  const room = slab.subarray(used, used + length);
  used += length;
  return room;
}
