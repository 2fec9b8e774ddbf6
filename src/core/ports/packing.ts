// Compression of entry bodies. It is needed where clients append, where single records are sent,
// and where compaction removes some. Everything in between passes compressed bodies on as they are.

import type { FrameDecoder } from "../entries/compression/zstd.ts";

export interface Packing {
  /** Decompresses gzip. Null if the bytes are invalid or would exceed `bytesMax`. */
  unpack(packed: Uint8Array, bytesMax: number): Uint8Array | null;
  /** Compresses with gzip. */
  pack(plain: Uint8Array): Uint8Array;
  /** Absent: batches in Zstandard cannot be read. */
  readonly decodeZstdFrame?: FrameDecoder;
}
