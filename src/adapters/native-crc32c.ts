// CRC-32C with the processor's own instruction, from the optional package @node-rs/crc32. It is four
// times as fast as the tables in src/core/base/encoding/crc32c.ts, which are used without it.

import { createRequire } from "node:module";
import { type Crc32c, useForLongInputs } from "../core/base/encoding/crc32c.ts";

/** False if the package is missing or does not work on this platform. */
export function maybeUseNativeCrc32c(): boolean {
  try {
    const { crc32c } = createRequire(import.meta.url)("@node-rs/crc32") as { crc32c: Crc32c };
    useForLongInputs(crc32c);
    return true;
  } catch {
    return false;
  }
}
