// A table that was cut short must be rebuilt, even if its rest has a valid checksum.

import { expect, test } from "vitest";
import { crc32c } from "../../../../src/core/base/encoding/crc32c.ts";
import type { ArchiveFile } from "../../../../src/core/log/archive/manifest.ts";
import { blockBytesOf, isBlockOf } from "../../../../src/core/log/archive/table.ts";

test("a block with fewer slots than expected is not intact", () => {
  const file = { id: 0, digest: 7, extents: 2, rows: 2, runs: 1 } as ArchiveFile;
  const block = Buffer.alloc(blockBytesOf(1), 1);
  block.writeUInt32BE(crc32c(block, file.digest, 4));
  expect([isBlockOf(block, file, 0, 1), isBlockOf(block, file, 0, 4)]).toEqual([true, false]);
});
