// CRC-32C with the processor's own instruction. On long inputs it is several times as fast as the tables
// in src/core/base/encoding/crc32c.ts, which the pure core and browsers use.

import { crc32c } from "node:zlib";
import { useForLongInputs } from "../core/base/encoding/crc32c.ts";

// @types/node does not declare it yet.
declare module "node:zlib" {
  function crc32c(bytes: Uint8Array, before: number): number;
}

export function useNativeCrc32c(): void {
  useForLongInputs(crc32c);
}
