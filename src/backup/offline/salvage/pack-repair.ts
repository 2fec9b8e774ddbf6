// Corrects one wrong bit in a pack by its checksum. Otherwise that bit would cost all its records. A
// wrong correction cannot pass, because each frame in the pack has checksums of its own.

import { readU32 } from "../../../core/base/encoding/bytes.ts";
import {
  PACK_CHECKED_FROM,
  PACK_MAGIC,
  packAt,
  packLengthAt,
  syndromeOf,
} from "../../../core/log/packs/pack.ts";

/** The polynomial of CRC-32C, reflected. */
const POLYNOMIAL = 0x82f6_3b78;

/** Whether the word at `at` differs from the start of a pack in at most one bit. */
export function resemblesPack(bytes: Uint8Array, at: number): boolean {
  const wrong = at + 4 <= bytes.length ? readU32(bytes, at) ^ PACK_MAGIC : -1;
  return (wrong & (wrong - 1)) === 0 || wrong === -0x8000_0000;
}

/** The intact pack that differs from the start of `damaged` in one bit; null if there is none. */
export function correctedPack(damaged: Uint8Array, salt: number): Uint8Array | null {
  const bytes = new Uint8Array(damaged);
  const withFlipped = (bit: number): Uint8Array | null => {
    const [at, mask] = [bit >>> 3, 1 << (bit & 7)];
    bytes[at] = (damaged[at] as number) ^ mask;
    const pack = packAt(bytes, 0, salt);
    if (pack === null) bytes[at] = damaged[at] as number;
    return pack;
  };
  // A wrong length changes which bytes the checksum covers, so the first bits are tried one by one.
  for (let bit = 0; bit < 8 * PACK_CHECKED_FROM; bit++) {
    const pack = withFlipped(bit);
    if (pack !== null) return pack;
  }
  const length = packLengthAt(bytes, 0);
  if (length === 0 || length > bytes.length) return null;
  // A wrong last bit changes the checksum by the polynomial. Each earlier bit is one shift further.
  const syndrome = syndromeOf(bytes.subarray(0, length), salt);
  for (let bit = 8 * length - 1, change = POLYNOMIAL; bit >= 8 * PACK_CHECKED_FROM; bit--) {
    if (change === syndrome) return withFlipped(bit);
    change = ((change >>> 1) ^ (change & 1 ? POLYNOMIAL : 0)) >>> 0;
  }
  return null;
}
