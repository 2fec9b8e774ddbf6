// Prepares the process of a command that handles a whole log, also in the container of a small node.

import { useNativeCrc32c } from "../../adapters/native-crc32c.ts";
import { hostMemory, isSmall } from "../../agent/config/memory-shares.ts";
import { keepHeapSmall } from "../../agent/heap-size.ts";

/**
 * A command plans with this share of its memory. It frees buffers of many sizes at a high rate, and
 * the C library then holds up to three times as much as is in use.
 */
const PLANNED_SHARE = 0.5;

/** Collects garbage early if the process has little memory. A command may pause for any time. */
export function prepareForWholeLog(): void {
  useNativeCrc32c();
  const { bytes } = hostMemory();
  if (isSmall(bytes)) keepHeapSmall(PLANNED_SHARE * bytes, Number.POSITIVE_INFINITY);
}
