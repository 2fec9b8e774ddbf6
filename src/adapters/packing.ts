// The compression of real nodes: gzip from zlib, and a decoder for zstd. Both refuse data that would
// exceed the limit before they use the memory.

import { constants, gunzipSync, gzipSync } from "node:zlib";
import { chunkSizeOf } from "../core/base/encoding/gzip-chunk.ts";
import type { Packing } from "../core/ports/packing.ts";
import { decodeZstdFrame } from "./zstd.ts";

export const REAL_PACKING: Packing = {
  unpack(packed, bytesMax) {
    try {
      return gunzipSync(packed, {
        chunkSize: chunkSizeOf(packed, bytesMax),
        maxOutputLength: Math.max(1, bytesMax),
      });
    } catch {
      return null;
    }
  },
  // PERF: the default level takes up to three times as long. Its result is smaller, and quicker to read.
  pack: (plain, isThorough) =>
    gzipSync(plain, {
      level: isThorough ? constants.Z_DEFAULT_COMPRESSION : constants.Z_BEST_SPEED,
    }),
  decodeZstdFrame,
};
