// The free space of a file system, for commands that write a copy of a log.

import { statfs } from "node:fs/promises";
import { blockBytesOf } from "./block-size.ts";

/** Infinite if the file system does not say. */
export async function freeBytesAt(directory: string): Promise<number> {
  const found = await statfs(directory);
  if (found.blocks === 0) return Number.POSITIVE_INFINITY;
  return found.bavail * (await blockBytesOf(directory, found));
}
