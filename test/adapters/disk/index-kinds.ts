// The kinds of index to test: both, unless CAIRN_INDEX=file says that this machine has no mmap-io.
// If the addon is only missing, the tests fail instead of testing less.

import type { IndexKind } from "../../../src/adapters/disk/file-index.ts";

export const INDEX_KINDS: readonly IndexKind[] =
  process.env["CAIRN_INDEX"] === "file" ? ["file"] : ["mmap", "file"];

export const HAS_MMAP = INDEX_KINDS.includes("mmap");
