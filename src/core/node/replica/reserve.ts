// How much may wait for space when disks are full, and the reserve for it: all uncommitted entries
// fit into the space that each member keeps back, so that a trim after them can always be written.
// The log manages the reserve (src/core/log/disk-space.ts).

import { INDEX_SLOT_BYTES } from "../../log/format/index-file.ts";
import type { NodeOptions } from "../protocol.ts";

type Sizes = Pick<
  NodeOptions,
  "segmentBytesMax" | "indexEntriesMax" | "reserveEntriesBytes" | "uncommittedBytesMax"
>;

/** For a small checkpoint, with a manifest. */
const CHECKPOINT_BYTES = 4096;
/** Header and seal of a segment, one sector each. */
const SECTORS_BYTES = 1024;

export function reserveEntriesBytesOf({ reserveEntriesBytes, segmentBytesMax }: Sizes): number {
  return reserveEntriesBytes ?? Math.floor(segmentBytesMax / 16);
}

/**
 * What a full disk needs for a trim: the entries before it, the files of the segments that
 * they begin, and a checkpoint for each of those.
 */
export function reserveBytesOf(sizes: Sizes): number {
  const entriesBytes = reserveEntriesBytesOf(sizes);
  // Large and small entries in turn leave the segments half empty.
  const rolls = Math.max(1, Math.ceil((2 * entriesBytes) / sizes.segmentBytesMax));
  const filesBytes = sizes.indexEntriesMax * INDEX_SLOT_BYTES + SECTORS_BYTES;
  return rolls * CHECKPOINT_BYTES + (1 + rolls) * filesBytes + entriesBytes;
}

/**
 * The limit of uncommitted frame bytes at a leader. An eighth of the reserve is kept for markers
 * and padding, and for additional entries of leaders and operators.
 */
export function uncommittedBytesMaxOf(sizes: Sizes): number {
  const entriesBytes = reserveEntriesBytesOf(sizes);
  return Math.min(sizes.uncommittedBytesMax, entriesBytes - Math.floor(entriesBytes / 8));
}
