// Reads from a checkpoint which records are still kept, for the archive.

import { assert } from "../base/assert.ts";
import type { FrozenBytes } from "../base/encoding/bytes.ts";
import { DEFAULT_PARTITION, type LogIndex, type Offset, type PartitionId } from "../base/ids.ts";
import { type EntryHead, ownerOf, partitionOf } from "../entries/entry.ts";
import type { StartOf } from "../entries/start-of.ts";
import { partitionsIn, startOffsetIn } from "./checkpoint.ts";
import type { Partition } from "./topic.ts";
import { type DecodedPage, decodePage, PAGE_PARTITIONS } from "./topic-pages.ts";

/** PERF: a page is decoded when it is first needed. All of them can take half a second. */
export function startsIn(bytes: FrozenBytes): StartOf {
  const checkpoint = partitionsIn(bytes);
  assert(checkpoint !== null, "a verified checkpoint can be decoded");
  const unread = new Map(checkpoint.pages.map((page) => [page.number, page.bytes]));
  const partitions = new Map<PartitionId, Partition>();
  const created = new Map<string, LogIndex>();
  const read = (number: number): void => {
    const encoded = unread.get(number);
    if (encoded === undefined) return;
    unread.delete(number);
    const page: DecodedPage | null = decodePage(encoded);
    assert(page !== null, "a verified checkpoint can be decoded");
    for (const { name, createdIndex } of page.topics) created.set(name, createdIndex);
    for (const [id, partition] of page.partitions) partitions.set(id, partition);
  };
  const find = (id: PartitionId): Partition | undefined => {
    read(Math.floor(id / PAGE_PARTITIONS));
    return partitions.get(id);
  };
  const createdIndexOf = (name: string): number => {
    for (const number of unread.keys()) if (!created.has(name)) read(number);
    return created.get(name) ?? Infinity;
  };
  const isObsolete = (head: EntryHead) => {
    const { control, index } = head;
    if (control?.kind === "topic") return index < createdIndexOf(control.change.name);
    if (control?.kind !== "fence") return false;
    // A checkpoint has only the token of partition 0.
    const id = partitionOf(head);
    return id === DEFAULT_PARTITION
      ? control.token !== checkpoint.fence
      : index < (find(id)?.fenceIndex ?? 0);
  };
  const first = startOffsetIn(bytes);
  const startOf = (id: PartitionId): Offset | null =>
    id === DEFAULT_PARTITION ? first : (find(ownerOf(id))?.startOffset ?? null);
  return Object.assign(startOf, { isObsolete });
}
