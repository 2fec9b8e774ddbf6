// Adds up the frames and the disk space of each partition from the tables of segments and archive
// files. It reads no records. Trimmed records take disk space until their file is removed or merged.

import { DEFAULT_PARTITION, type LogIndex, type PartitionId } from "../../base/ids.ts";
import { ownerOf } from "../../entries/entry.ts";
import type { StartOf } from "../../entries/start-of.ts";
import { ifReadable } from "../archive/file-reader.ts";
import { CLOCKS } from "../archive/table.ts";
import type { Flow } from "../flow.ts";
import type { PartitionSizes } from "../protocol.ts";
import type { ReadContext } from "./context.ts";
import { bytesBetween, type Extent } from "./tables.ts";
import type { TopicLookup } from "./topic-lookup.ts";

export function* partitionSizes(
  { segments, archive, bounds }: ReadContext,
  topics: TopicLookup,
  startOf?: StartOf,
): Flow<PartitionSizes> {
  const { end } = bounds;
  const sizes = new Map<PartitionId, number>();
  const diskSizes = new Map<PartitionId, number>();
  const add = (id: PartitionId, extent: Extent, storedBytes = extent.bytes) => {
    const trimmed = Math.round(bytesBetween(extent, 0, startOf?.(id) ?? 0));
    sizes.set(id, (sizes.get(id) ?? 0) + extent.bytes - trimmed);
    diskSizes.set(id, (diskSizes.get(id) ?? 0) + storedBytes);
  };
  const list = segments.spanning(1 as LogIndex, segments.active.lastIndex);
  for (const [nth, segment] of list.entries()) {
    let rest: number = segment.end;
    for (const [id, extent] of yield* topics.extentsOf(segment)) {
      add(ownerOf(id), extent);
      rest -= extent.bytes;
    }
    // A segment has no table for `default`, so entries without records count for it, too.
    const { endOffset } = list[nth + 1]?.before ?? end;
    if (endOffset > segment.baseOffset)
      add(DEFAULT_PARTITION, { offset: segment.baseOffset, endOffset, bytes: rest });
  }
  for (const file of archive.isInstalling ? [] : archive.files) {
    const extents = yield* ifReadable(archive.reader.extents(file));
    for (const extent of extents ?? [])
      if (extent.id < CLOCKS) add(ownerOf(extent.id), extent, extent.storedBytes);
  }
  return { sizes, diskSizes };
}
