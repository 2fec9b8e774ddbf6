// Lets the commands that handle a whole log run in the container of a small node.

import { hostMemory, isSmall } from "../../agent/config/memory-shares.ts";
import { sizeHeap } from "../../agent/heap-size.ts";

/** Collects garbage early if the process has little memory. A command may pause for any time. */
export function fitIntoMemory(): void {
  const { bytes } = hostMemory();
  if (isSmall(bytes)) sizeHeap(bytes, Number.POSITIVE_INFINITY);
}
