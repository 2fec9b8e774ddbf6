// What the state knows of offloaded records, and its section of a checkpoint. offload.ts changes it.

import {
  count,
  decode,
  type Layout,
  list,
  nullable,
  record,
  text,
} from "../base/encoding/layout.ts";
import { FieldWriter } from "../base/encoding/varint.ts";
import type { LogIndex, Offset, WallMs } from "../base/ids.ts";
import {
  OBJECT_FIELDS,
  type PartitionReach,
  REACH_FIELDS,
  type StoredObject,
} from "../entries/offload.ts";
import { inSlices, type Steps } from "./steps.ts";

export interface ObjectRow extends StoredObject {
  /** The entry that stored it. */
  readonly index: LogIndex;
}

export interface OffloadedTopic {
  /** The index of the entry that created the topic. */
  readonly id: number;
  /** The sum over its objects. */
  readonly bytes: number;
  /** At least one, in the order of their entries, which is that of each partition's offsets. */
  readonly objects: readonly ObjectRow[];
}

/** Objects have the records of this partition from `startOffset` to `endOffset`, if there are any. */
export interface OffloadedPartition extends PartitionReach {
  readonly startOffset: Offset;
}

/** Objects that no reader needs since one entry. Backups may still name them. */
export interface DeadObjects {
  /** In log time. */
  readonly diedAt: WallMs;
  /** The first round of deletion that began after that. */
  readonly round: number;
  /** The store's time in that round or a later one; null until one has ended. */
  readonly storeMs: number | null;
  readonly objects: readonly ObjectRow[];
}

export interface StoreUse {
  /** Where the last object was written. Only backups use it: members have a setting of their own. */
  readonly address: string;
  /** The number of rounds of deletion so far, and the nonces of the last ones. */
  readonly round: number;
  readonly claims: readonly string[];
  /** The last entry of the kind "adopting". */
  readonly adoption: { readonly founding: string; readonly writer: string } | null;
}

export interface OffloadCheckpoint {
  readonly use: StoreUse;
  /** The ids of topics that are no longer compacted, and so may have gaps. Ascending, as the next two. */
  readonly onceCompacted: readonly number[];
  readonly partitions: readonly OffloadedPartition[];
  readonly topics: readonly OffloadedTopic[];
  /** Oldest first. */
  readonly dead: readonly DeadObjects[];
}

export const UNUSED_STORE: StoreUse = { address: "", round: 0, claims: [], adoption: null };

const ROW = record<ObjectRow>({ ...OBJECT_FIELDS, index: count() });
const PARTITION = record<OffloadedPartition>({
  id: count(),
  startOffset: count(),
  ...REACH_FIELDS,
});
const TOPIC_HEAD = { id: count(), bytes: count() };
const DEAD_HEAD = { diedAt: count<WallMs>(), round: count(), storeMs: nullable(count()) };
const HEAD = {
  use: record<StoreUse>({
    address: text,
    round: count(),
    claims: list(text),
    adoption: nullable(record({ founding: text, writer: text })),
  }),
  onceCompacted: list(count()),
};
const CHECKPOINT = record<OffloadCheckpoint>({
  ...HEAD,
  partitions: list(PARTITION),
  topics: list(record<OffloadedTopic>({ ...TOPIC_HEAD, objects: list(ROW) })),
  dead: list(record<DeadObjects>({ ...DEAD_HEAD, objects: list(ROW) })),
});

/** The work of encoding one row, in the unit of `Steps`. */
const ROW_COST = 100;

/** Writes the layout CHECKPOINT, with pauses in its long lists. */
export function* encodeOffload(checkpoint: OffloadCheckpoint): Steps<Uint8Array> {
  const writer = new FieldWriter();
  record(HEAD).write(writer, checkpoint);
  yield* writeList(writer, PARTITION, checkpoint.partitions);
  yield* writeGroups(writer, record(TOPIC_HEAD), checkpoint.topics);
  yield* writeGroups(writer, record(DEAD_HEAD), checkpoint.dead);
  return writer.written();
}

function* writeGroups<Head>(
  writer: FieldWriter,
  head: Layout<Head>,
  groups: readonly (Head & { readonly objects: readonly ObjectRow[] })[],
): Steps<void> {
  writer.varint(groups.length);
  for (const group of groups) {
    head.write(writer, group);
    yield* writeList(writer, ROW, group.objects);
    yield ROW_COST * group.objects.length;
  }
}

function* writeList<Item>(
  writer: FieldWriter,
  layout: Layout<Item>,
  items: readonly Item[],
): Steps<void> {
  writer.varint(items.length);
  yield* inSlices(items, ROW_COST, (slice) => {
    for (const item of slice) layout.write(writer, item);
  });
}

/** Null if the bytes are invalid. */
export function decodeOffload(bytes: Uint8Array): OffloadCheckpoint | null {
  return decode(CHECKPOINT, bytes);
}
