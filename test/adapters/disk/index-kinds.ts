// The kinds of index to test. The mapped one needs an addon, which a machine without a C++ compiler
// lacks. In CI, the tests then fail instead of testing less.

import type { IndexKind } from "../../../src/adapters/disk/file-index.ts";
import "../../built.ts";
import { loadMmap } from "../../../src/adapters/disk/mapped-index.ts";

export const HAS_MMAP = process.env["CI"] === "true" || loadMmap().kind === "loaded";

export const INDEX_KINDS: readonly IndexKind[] = HAS_MMAP ? ["mmap", "file"] : ["file"];
