// Reads the records of one partition from objects that no log lists. Interrupted uploads overlap
// with their repetitions, so each offset is taken once, from the first intact block that has it.

import { equalBytes } from "../../core/base/encoding/bytes.ts";
import { Failure } from "../../core/base/failure.ts";
import { abortedRangeIn } from "../../core/entries/abort-list.ts";
import { type Entry, isMarker, type PartitionSpan } from "../../core/entries/entry.ts";
import { type Block, type BlockRecords, decodeBlock } from "../../core/offload/object-format.ts";
import type { FoundObject } from "./newer-objects.ts";
import { finish } from "./procedure.ts";
import { type ReadableStore, readRange } from "./stored-objects.ts";

export interface ReplayedBlock extends Block {
  readonly object: FoundObject;
}

/** By the number of the partition, and then by offset. */
export function blocksByPartition(objects: readonly FoundObject[]): Map<number, ReplayedBlock[]> {
  const partitions = new Map<number, ReplayedBlock[]>();
  for (const object of objects) {
    for (const { ordinal, blocks } of object.directory.partitions.values()) {
      if (!partitions.has(ordinal)) partitions.set(ordinal, []);
      for (const block of blocks) partitions.get(ordinal)?.push({ ...block, object });
    }
  }
  for (const blocks of partitions.values()) blocks.sort((a, b) => a.firstOffset - b.firstOffset);
  return partitions;
}

/** A cluster and its copy write into one folder. Throws if they have left different records at an offset. */
export async function refuseForks(
  store: ReadableStore,
  blocks: readonly ReplayedBlock[],
): Promise<void> {
  let furthest: ReplayedBlock | null = null;
  for (const block of blocks) {
    if (furthest !== null && block.firstOffset < furthest.endOffset && block.crc !== furthest.crc) {
      const [one, other] = [await read(store, furthest), await read(store, block)];
      const shared = one?.entries.filter((entry) => endOf(entry) > block.firstOffset) ?? [];
      if (
        shared.some(({ frame }, nth) => !equalBytes(frame, other?.entries[nth]?.frame ?? frame))
      ) {
        throw new Failure([
          `${furthest.object.name} and ${block.object.name} have different records at the same offsets`,
          "a copy of the cluster has probably written one; copy the original's objects to another folder, and import that",
        ]);
      }
    }
    if (block.endOffset > (furthest?.endOffset ?? 0)) furthest = block;
  }
}

export interface ObjectReplay {
  /** The last entry that the restored cluster has. */
  readonly after: number;
  /** No intact block has these offsets. */
  missing(startOffset: number, endOffset: number): void;
  passed(block: Block): void;
}

/**
 * Yields, for each block, the committed entries that a restore up to `after` lacks. A restore aborts
 * open transactions, so that includes their earlier records.
 */
export async function* replay(
  store: ReadableStore,
  blocks: readonly ReplayedBlock[],
  { after, missing, passed }: ObjectReplay,
): AsyncGenerator<Entry[]> {
  let next: number = blocks[0]?.firstOffset ?? 0;
  let open: Entry[] = [];
  for (const block of blocks) {
    const records = block.endOffset > next ? await read(store, block) : null;
    passed(block);
    if (records === null) continue;
    if (block.firstOffset > next) {
      if ((records.entries[0] as Entry).index > after) missing(next, block.firstOffset);
      else open = [];
    }
    const lacking: Entry[] = [];
    for (const entry of records.entries.filter((each) => endOf(each) > next)) {
      if (isMarker(entry)) {
        if (entry.index <= after)
          open = open.filter(({ producerId }) => producerId !== entry.producerId);
      } else if (abortedRangeIn(records, entry) !== null) continue;
      else if (entry.index > after) lacking.push(entry);
      else if (entry.transaction === "records") open.push(entry);
    }
    next = block.endOffset;
    if ((records.entries.at(-1) as Entry).index > after) yield [...open.splice(0), ...lacking];
  }
  const end = blocks.reduce((most, { endOffset }) => Math.max(most, endOffset), 0);
  if (next < end) missing(next, end);
}

function endOf({ partition }: Entry): number {
  const { offset, count } = partition as PartitionSpan;
  return offset + count;
}

/** Null if it is damaged. */
async function read(store: ReadableStore, block: ReplayedBlock): Promise<BlockRecords | null> {
  const bytes = await finish(readRange(store, block.object, block.position, block.bytes));
  const records = "reason" in bytes ? null : decodeBlock(bytes, block, true);
  return typeof records === "string" ? null : records;
}
