// Compression in a run. Nodes never look into a compressed body themselves, so any reversible code
// will do. Real gzip would differ between versions of zlib, and the page has none.

import { crc32c } from "../../src/base/crc32c.ts";
import { type Draft, FRAME_HEADER_BYTES, GZIP_CODEC } from "../../src/base/entry.ts";
import { decodeBatch, type RecordView } from "../../src/base/record-batch.ts";
import type { Packing } from "../../src/ports/packing.ts";

/** The first bytes of a gzip stream. No plain batch of a run begins with them. */
const MAGIC = [0x1f, 0x8b] as const;

export const SIM_PACKING: Packing = {
  pack(plain) {
    const packed = new Uint8Array(MAGIC.length + plain.length);
    packed.set(MAGIC);
    packed.set(plain.map(inverted), MAGIC.length);
    return packed;
  },
  unpack(packed, bytesMax) {
    const isValid = packed[0] === MAGIC[0] && packed[1] === MAGIC[1];
    if (!isValid || packed.length - MAGIC.length > bytesMax) return null;
    return packed.subarray(MAGIC.length).map(inverted);
  },
};

function inverted(byte: number): number {
  return ~byte;
}

/** The same records, compressed. */
export function packedDraft(draft: Draft): Draft {
  const body = SIM_PACKING.pack(draft.bytes.subarray(FRAME_HEADER_BYTES));
  const bytes = new Uint8Array(FRAME_HEADER_BYTES + body.length);
  bytes.set(body, FRAME_HEADER_BYTES);
  return { ...draft, codec: GZIP_CODEC, bodyCrc: crc32c(body), bytes };
}

/** The records of a frame or a draft; none if they cannot be read. */
export function recordsIn(frame: Uint8Array, codec: number): RecordView[] {
  const body = frame.subarray(FRAME_HEADER_BYTES);
  const plain = codec === 0 ? body : SIM_PACKING.unpack(body, body.length);
  return plain === null ? [] : (decodeBatch(plain) ?? []);
}
