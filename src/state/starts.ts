// Reads from a checkpoint which records are still kept, for the archive.

import { assert } from "../base/assert.ts";
import type { FrozenBytes } from "../base/encoding/bytes.ts";
import { type EntryHead, partitionOf } from "../base/entry.ts";
import { DEFAULT_PARTITION, type LogIndex, type Offset, type PartitionId } from "../base/ids.ts";
import type { StartOf } from "../base/start-of.ts";
import { decodeCheckpoint, startOffsetIn } from "./checkpoint.ts";
import { decodePages } from "./topics-checkpoint.ts";

export function startsIn(bytes: FrozenBytes): StartOf {
  const checkpoint = decodeCheckpoint(bytes);
  const pages = checkpoint?.topics ? decodePages(checkpoint.topics) : [];
  assert(checkpoint !== null && pages !== null, "a verified checkpoint can be decoded");
  const starts = new Map<PartitionId, Offset>();
  const created = new Map<string, LogIndex>();
  const fenced = new Map<PartitionId, LogIndex>();
  for (const { topics, partitions } of pages) {
    for (const { name, createdIndex } of topics) created.set(name, createdIndex);
    for (const [id, { startOffset, fenceIndex }] of partitions) {
      starts.set(id, startOffset);
      if (fenceIndex > 0) fenced.set(id, fenceIndex);
    }
  }
  starts.set(DEFAULT_PARTITION, startOffsetIn(bytes));
  const { fence } = checkpoint;
  const isObsolete = (head: EntryHead) => {
    const { control, index } = head;
    if (control?.kind === "topic") return index < (created.get(control.change.name) ?? Infinity);
    if (control?.kind !== "fence") return false;
    // A checkpoint has only the token of partition 0.
    const id = partitionOf(head);
    return id === DEFAULT_PARTITION ? control.token !== fence : index < (fenced.get(id) ?? 0);
  };
  return Object.assign((id: PartitionId) => starts.get(id) ?? null, { isObsolete });
}
