// Reads from a checkpoint which records are still kept, for the archive.

import { assert } from "../base/assert.ts";
import type { FrozenBytes } from "../base/encoding/bytes.ts";
import { DEFAULT_PARTITION, type Offset, type PartitionId } from "../base/ids.ts";
import type { StartOf } from "../base/topics.ts";
import { decodeCheckpoint, startOffsetIn } from "./checkpoint.ts";
import { decodePages } from "./topics-checkpoint.ts";

export function startsIn(bytes: FrozenBytes): StartOf {
  const checkpoint = decodeCheckpoint(bytes);
  const pages = checkpoint?.topics ? decodePages(checkpoint.topics) : [];
  assert(checkpoint !== null && pages !== null, "a verified checkpoint can be decoded");
  const starts = new Map<PartitionId, Offset>();
  const names = new Set<string>();
  for (const { topics, partitions } of pages) {
    for (const { name } of topics) names.add(name);
    for (const [id, { startOffset }] of partitions) starts.set(id, startOffset);
  }
  starts.set(DEFAULT_PARTITION, startOffsetIn(bytes));
  return Object.assign((id: PartitionId) => starts.get(id) ?? null, { topics: names });
}
