// Decodes a Zstandard frame with Node's copy of the reference library.

import { zstdDecompressSync } from "node:zlib";
import type { FrameDecoder } from "../core/entries/compression/zstd.ts";

export const decodeZstdFrame: FrameDecoder = (frame, bytesMax) => {
  // PERF: most frames fit one chunk, which is not copied again.
  const chunkSize = Math.max(1024, Math.min(bytesMax + 1, 8 * frame.length));
  try {
    const plain = zstdDecompressSync(frame, { chunkSize, maxOutputLength: bytesMax + 1 });
    return plain.length <= bytesMax ? plain : "too-large";
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    return code === "ERR_BUFFER_TOO_LARGE" ? "too-large" : "corrupt";
  }
};
