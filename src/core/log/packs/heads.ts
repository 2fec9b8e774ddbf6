// The heads of a pack's frames, arranged so that they compress well. Each 32-bit word of a head becomes
// its difference to the same word of the head before. Most are then equal from frame to frame.
//
//   | word 0: byte 0 of each frame | byte 1 | byte 2 | byte 3 | word 1: byte 0 of each frame | ...
//
// Byte 0 is the least significant one. The head before the first counts as zeros.

import { viewOf } from "../../base/encoding/bytes.ts";
import { FRAME_HEADER_BYTES } from "../../entries/entry.ts";

const WORD_BYTES = 4;
/** The place of the body's length in a header (../format/frame.ts). */
const BODY_LENGTH = 4;

/** `frames` has `count` frames without padding. */
export function encodeHeads(frames: Uint8Array, count: number, headBytes: number): Uint8Array {
  const view = viewOf(frames);
  const heads = new Uint8Array(count * headBytes);
  for (let nth = 0, at = 0, before = -1; nth < count; nth++) {
    for (let word = 0; word < headBytes; word += WORD_BYTES) {
      const step = view.getInt32(at + word) - (before < 0 ? 0 : view.getInt32(before + word));
      for (let byte = 0; byte < WORD_BYTES; byte++)
        heads[(word + byte) * count + nth] = step >> (8 * byte);
    }
    before = at;
    at += FRAME_HEADER_BYTES + view.getUint32(at + BODY_LENGTH);
  }
  return heads;
}

/** Where each frame begins, and where the last one ends; null if one is shorter than its head. */
export function placesOf(heads: Uint8Array, count: number): Int32Array | null {
  const places = new Int32Array(count + 1);
  for (let nth = 0, bodyLength = 0, end = 0; nth < count; nth++) {
    bodyLength = (bodyLength + stepAt(heads, BODY_LENGTH * count + nth, count)) | 0;
    end += FRAME_HEADER_BYTES + bodyLength;
    if (FRAME_HEADER_BYTES + bodyLength < heads.length / count || end > 0x7fff_ffff) return null;
    places[nth + 1] = end;
  }
  return places;
}

/** Writes each head to its place in `frames`. */
export function putHeads(frames: DataView, places: Int32Array, heads: Uint8Array): void {
  const count = places.length - 1;
  for (let word = 0; word * count < heads.length; word += WORD_BYTES) {
    for (let nth = 0, value = 0; nth < count; nth++) {
      value = (value + stepAt(heads, word * count + nth, count)) | 0;
      frames.setInt32((places[nth] as number) + word, value);
    }
  }
}

function stepAt(heads: Uint8Array, at: number, count: number): number {
  return (
    (heads[at] as number) |
    ((heads[at + count] as number) << 8) |
    ((heads[at + 2 * count] as number) << 16) |
    ((heads[at + 3 * count] as number) << 24)
  );
}
