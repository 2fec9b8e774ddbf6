// CRC-32C with the processor's own instruction, from the optional package @node-rs/crc32. It is four
// times as fast as the tables in src/core/base/encoding/crc32c.ts, which are used without it.

import { createRequire } from "node:module";
import { type Crc32c, useForLongInputs } from "../core/base/encoding/crc32c.ts";

/** The checksum of "123456789", by which catalogues tell the CRC variants apart. */
const CHECK_VALUE = 0xe306_9283;

/** False if the package is missing or does not work on this platform. */
export function maybeUseNativeCrc32c(): boolean {
  try {
    const { crc32c } = createRequire(import.meta.url)("@node-rs/crc32") as { crc32c: Crc32c };
    if (crc32c(Buffer.from("6789"), crc32c(Buffer.from("12345"), 0)) !== CHECK_VALUE) return false;
    useForLongInputs(crc32c);
    return true;
  } catch {
    return false;
  }
}
