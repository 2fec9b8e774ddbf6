// CRC-32C (Castagnoli), the checksum of all formats. It looks up 16 bytes at once in long inputs
// and 8 in short ones ("slicing"). Measured: the same tables in WebAssembly are no faster.

import { viewOf } from "./bytes.ts";

const POLYNOMIAL = 0x82f63b78;
const SLICES = 16;
/** Creating a DataView costs as much as 100 bytes of checksum. It pays off from this length on. */
const LONG_BYTES = 512;
/** A call of native code pays off from this length on. */
const NATIVE_BYTES = 1024;

export type Crc32c = (bytes: Uint8Array, before: number) => number;

let native: Crc32c | null = null;

/** A host may bring a faster implementation. Its results must be the same. */
export function useForLongInputs(faster: Crc32c | null): void {
  native = faster;
}

/** Slice n has the effect of each byte value on the checksum if n more bytes follow. */
function makeTable(): Int32Array {
  const table = new Int32Array(SLICES * 256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1;
    table[byte] = crc;
  }
  for (let at = 256; at < table.length; at++) {
    const crc = table[at - 256] as number;
    table[at] = (crc >>> 8) ^ (table[crc & 0xff] as number);
  }
  return table;
}

const TABLE = makeTable();
const slice = (n: number): Int32Array => TABLE.slice(256 * n, 256 * (n + 1));
// PERF: in arrays of 256 elements V8 needs no bounds check for a byte.
const [T0, T1, T2, T3] = [slice(0), slice(1), slice(2), slice(3)];
const [T4, T5, T6, T7] = [slice(4), slice(5), slice(6), slice(7)];

/**
 * The checksum of a concatenation, from the checksums of its two parts and the length of the
 * second. Takes time logarithmic in the length.
 */
export function crc32cJoined(first: number, second: number, secondLength: number): number {
  // Each byte after the first part multiplies its polynomial by x^8 (as zlib's crc32_combine).
  let shift = 0x8000_0000;
  let power = 0x0080_0000;
  for (let left = secondLength; left > 0; left = Math.floor(left / 2)) {
    if (left % 2 === 1) shift = product(power, shift);
    power = product(power, power);
  }
  return (product(shift, first) ^ second) >>> 0;
}

/** The product of two polynomials over GF(2) modulo POLYNOMIAL; the top bit is the lowest power. */
function product(factor: number, other: number): number {
  let sum = 0;
  let shifted = other;
  for (let mask = 0x8000_0000; mask !== 0; mask >>>= 1) {
    if ((factor & mask) !== 0) sum ^= shifted;
    shifted = shifted & 1 ? (shifted >>> 1) ^ POLYNOMIAL : shifted >>> 1;
  }
  return sum >>> 0;
}

/**
 * The checksum of bytes[start, end). To continue from an earlier part, pass its checksum as
 * `before`.
 */
export function crc32c(bytes: Uint8Array, before = 0, start = 0, end = bytes.length): number {
  if (end - start >= NATIVE_BYTES && native !== null)
    return native(bytes.subarray(start, end), before);
  let crc = ~before;
  let at = start;
  if (end - start >= LONG_BYTES) {
    at = end - ((end - start) % SLICES);
    crc = longRemainder(crc, viewOf(bytes), start, at);
  }
  const last8 = end - 8;
  while (at <= last8) {
    const low =
      crc ^
      ((bytes[at] as number) |
        ((bytes[at + 1] as number) << 8) |
        ((bytes[at + 2] as number) << 16) |
        ((bytes[at + 3] as number) << 24));
    crc =
      (T7[low & 0xff] as number) ^
      (T6[(low >>> 8) & 0xff] as number) ^
      (T5[(low >>> 16) & 0xff] as number) ^
      (T4[low >>> 24] as number) ^
      (T3[bytes[at + 4] as number] as number) ^
      (T2[bytes[at + 5] as number] as number) ^
      (T1[bytes[at + 6] as number] as number) ^
      (T0[bytes[at + 7] as number] as number);
    at += 8;
  }
  while (at < end) {
    crc = (crc >>> 8) ^ (T0[(crc ^ (bytes[at] as number)) & 0xff] as number);
    at++;
  }
  return ~crc >>> 0;
}

/** As crc32c, for a caller that has a view of `bytes` already. */
export function crc32cOfView(
  bytes: Uint8Array,
  view: DataView,
  before: number,
  start: number,
  end: number,
): number {
  if (end - start >= NATIVE_BYTES) return crc32c(bytes, before, start, end);
  let at = end - ((end - start) % SLICES);
  let crc = longRemainder(~before, view, start, at);
  for (; at + 4 <= end; at += 4) {
    const word = crc ^ view.getInt32(at, true);
    crc =
      (T3[word & 0xff] as number) ^
      (T2[(word >>> 8) & 0xff] as number) ^
      (T1[(word >>> 16) & 0xff] as number) ^
      (T0[word >>> 24] as number);
  }
  for (; at < end; at++) crc = (crc >>> 8) ^ (T0[(crc ^ view.getUint8(at)) & 0xff] as number);
  return ~crc >>> 0;
}

/** The state of the checksum after the bytes from `start` to `end`, a multiple of 16. */
function longRemainder(before: number, view: DataView, start: number, end: number): number {
  const t = TABLE;
  let crc = before;
  for (let at = start; at < end; at += SLICES) {
    const a = crc ^ view.getInt32(at, true);
    const b = view.getInt32(at + 4, true);
    const c = view.getInt32(at + 8, true);
    const d = view.getInt32(at + 12, true);
    crc =
      (t[(a & 0xff) + 3840] as number) ^
      (t[((a >>> 8) & 0xff) + 3584] as number) ^
      (t[((a >>> 16) & 0xff) + 3328] as number) ^
      (t[(a >>> 24) + 3072] as number) ^
      (t[(b & 0xff) + 2816] as number) ^
      (t[((b >>> 8) & 0xff) + 2560] as number) ^
      (t[((b >>> 16) & 0xff) + 2304] as number) ^
      (t[(b >>> 24) + 2048] as number) ^
      (t[(c & 0xff) + 1792] as number) ^
      (t[((c >>> 8) & 0xff) + 1536] as number) ^
      (t[((c >>> 16) & 0xff) + 1280] as number) ^
      (t[(c >>> 24) + 1024] as number) ^
      (t[(d & 0xff) + 768] as number) ^
      (t[((d >>> 8) & 0xff) + 512] as number) ^
      (t[((d >>> 16) & 0xff) + 256] as number) ^
      (t[d >>> 24] as number);
  }
  return crc;
}
