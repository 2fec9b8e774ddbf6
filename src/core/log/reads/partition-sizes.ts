// Adds up the frames and the disk space of each partition from the tables of segments and archive
// files. It reads no records. Trimmed records count until their file is removed or merged.

import { DEFAULT_PARTITION, type LogIndex, type PartitionId } from "../../base/ids.ts";
import { ownerOf } from "../../entries/entry.ts";
import { ifReadable } from "../archive/file-reader.ts";
import { CLOCKS } from "../archive/table.ts";
import type { Flow } from "../flow.ts";
import type { PartitionSizes } from "../protocol.ts";
import type { ReadContext } from "./context.ts";
import type { TopicLookup } from "./topic-lookup.ts";

export function* partitionSizes(
  { segments, archive, bounds }: ReadContext,
  topics: TopicLookup,
): Flow<PartitionSizes> {
  const { end } = bounds;
  const sizes = new Map<PartitionId, number>();
  const diskSizes = new Map<PartitionId, number>();
  const add = (id: PartitionId, bytes: number, storedBytes = bytes) => {
    sizes.set(id, (sizes.get(id) ?? 0) + bytes);
    diskSizes.set(id, (diskSizes.get(id) ?? 0) + storedBytes);
  };
  const list = segments.spanning(1 as LogIndex, segments.active.lastIndex);
  for (const [nth, segment] of list.entries()) {
    let rest: number = segment.end;
    for (const [id, { bytes }] of yield* topics.extentsOf(segment)) {
      add(ownerOf(id), bytes);
      rest -= bytes;
    }
    // A segment has no table for `default`, so entries without records count for it, too.
    const { endOffset } = list[nth + 1]?.before ?? end;
    if (endOffset > segment.baseOffset) add(DEFAULT_PARTITION, rest);
  }
  for (const file of archive.isInstalling ? [] : archive.files) {
    const extents = yield* ifReadable(archive.reader.extents(file));
    for (const { id, bytes, storedBytes } of extents ?? [])
      if (id < CLOCKS) add(ownerOf(id), bytes, storedBytes);
  }
  return { sizes, diskSizes };
}
