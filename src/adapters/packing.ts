// The compression of real nodes: gzip from zlib, and a decoder for zstd. Both refuse data that would
// exceed the limit before they use the memory.

import { constants, gunzipSync, gzipSync } from "node:zlib";
import type { Packing } from "../ports/packing.ts";
import { decodeZstdFrame } from "./zstd.ts";

export const REAL_PACKING: Packing = {
  unpack(packed, bytesMax) {
    try {
      return gunzipSync(packed, { maxOutputLength: Math.max(1, bytesMax) });
    } catch {
      return null;
    }
  },
  // PERF: the default level takes three times as long.
  pack: (plain) => gzipSync(plain, { level: constants.Z_BEST_SPEED }),
  decodeZstdFrame,
};
