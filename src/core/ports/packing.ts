// Compression of entry bodies. It is needed where clients append, where single records are sent,
// where compaction removes some, and for packs. Everything in between passes compressed bodies on as they are.

import type { FrameDecoder } from "../entries/compression/zstd.ts";

export interface Packing {
  /** Decompresses gzip. Null if the bytes are invalid or would exceed `bytesMax`. */
  unpack(packed: Uint8Array, bytesMax: number): Uint8Array | null;
  /** Compresses with gzip. `isThorough` is for bytes that are kept long, and read often. */
  pack(plain: Uint8Array, isThorough?: boolean): Uint8Array;
  /** Absent: batches in Zstandard cannot be read. */
  readonly decodeZstdFrame?: FrameDecoder;
}
