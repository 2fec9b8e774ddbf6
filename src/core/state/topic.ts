// A topic and a partition, as the replicated state has them.

import type { LogIndex, Offset, PartitionId, WallMs } from "../base/ids.ts";
import type { TopicSettings } from "../entries/topics.ts";

export interface TopicEntry {
  readonly name: string;
  /** Sorted by their number in the topic. */
  readonly partitions: readonly PartitionId[];
  readonly settings: TopicSettings;
  /** The index of the entry that created it. */
  readonly createdIndex: LogIndex;
  readonly createdAt: WallMs;
  /** The index of the last entry that changed it. */
  readonly changedIndex: LogIndex;
}

/** A partition that has had records or a fence; others need no such object. */
export interface Partition {
  /** The local start: the disks have no earlier record. Objects may have some (offload.ts). */
  readonly startOffset: Offset;
  readonly endOffset: Offset;
  /** No entry before this one has a record that is not trimmed. */
  readonly keptFrom: LogIndex;
  /** The fencing token; empty if there is none. */
  readonly fence: string;
  readonly fenceIndex: LogIndex;
  /** The index of the last entry that changed it. */
  readonly changedIndex: LogIndex;
}

export const NEW_PARTITION: Partition = {
  startOffset: 0 as Offset,
  endOffset: 0 as Offset,
  keptFrom: 0 as LogIndex,
  fence: "",
  fenceIndex: 0 as LogIndex,
  changedIndex: 0 as LogIndex,
};

/** No record of a topic is kept, so every entry may be removed. */
export const NOTHING_KEPT = Number.MAX_SAFE_INTEGER as LogIndex;

/** The first entry that a partition needs; NOTHING_KEPT if it has no records. */
export function firstKept({
  startOffset,
  endOffset,
  keptFrom,
}: Partition = NEW_PARTITION): LogIndex {
  return startOffset < endOffset ? keptFrom : NOTHING_KEPT;
}
