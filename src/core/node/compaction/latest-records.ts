// The latest record of each key in some partitions, up to one entry of the log. From this the log
// knows which records are replaced, and removes them (src/core/log/archive/merger.ts).
//
// A tombstone deletes its key. Such a record is removed, too, once no node or reader
// needs it (compaction.ts). The last record of a partition always stays, so that a reader finds
// where the partition ends.
//
// An aborted record replaces nothing, and is removed at once. A transaction's marker is removed like
// a tombstone, so it outlasts the aborted records before it on every member.

import type { LogIndex, Offset, PartitionId } from "../../base/ids.ts";
import { type Entry, type EntryHead, isMarker, type PartitionSpan } from "../../entries/entry.ts";
import { bodyWith, recordsIn, recordsOfBody } from "../../entries/entry-records.ts";
import { isTombstone } from "../../entries/record-batch.ts";
import type { Compaction, Remains } from "../../log/protocol.ts";
import type { Packing } from "../../ports/packing.ts";
import { KeyOffsets } from "./key-offsets.ts";

/** Replaced records are remembered by the block of this many offsets that they are in. */
const BLOCK_RECORDS = 1024;
/** About how much memory a block takes. */
const BLOCK_BYTES = 64;
/** About how much memory a run of aborted batches takes. */
const RUN_BYTES = 16;

/** What is known of one partition. */
interface Latest {
  /** Records that delete a key may be removed if their entries are before this one. */
  readonly deletionsBefore: LogIndex;
  /** Records before this offset were not read: any of them may be replaced. */
  readonly from: Offset;
  /** Blocks with replaced records. */
  readonly replaced: Set<number>;
  /** Where runs of aborted batches begin and end, alternately and ascending. */
  readonly aborted: number[];
  /** The end of the scan. Records from this offset on were not read, and are kept. */
  end: Offset;
  /** Whether records follow `end`. If none does, the one before it is the partition's last, and is kept too. */
  hasLater: boolean;
  keys: number;
  /** The number of tombstones and markers. */
  deletions: number;
}

export class LatestRecords implements Compaction {
  readonly #partitions = new Map<PartitionId, Latest>();
  readonly #packing: Packing | null;
  readonly #blockOf: (offset: Offset) => number;
  readonly #isAborted: (head: EntryHead) => boolean;
  readonly #offsets = new KeyOffsets();
  #blocks = 0;
  #runs = 0;

  /** `isAborted` is asked only during `add`. */
  constructor(
    packing: Packing | null,
    isAborted: (head: EntryHead) => boolean = () => false,
    blockRecords: number = BLOCK_RECORDS,
  ) {
    this.#isAborted = isAborted;
    this.#blockOf = (offset) => Math.floor(offset / blockRecords);
    this.#packing = packing;
  }

  /** About how much memory this takes. */
  get bytes(): number {
    return this.#offsets.bytes + this.#blocks * BLOCK_BYTES + this.#runs * RUN_BYTES;
  }

  /** The number of keys in a partition. */
  keysOf(id: PartitionId): number {
    return this.#partitions.get(id)?.keys ?? 0;
  }

  /** The number of tombstones and markers in a partition. */
  deletionsOf(id: PartitionId): number {
    return this.#partitions.get(id)?.deletions ?? 0;
  }

  /** Notes that records follow those that were added, so the last of these need not stay. */
  noteLaterRecords(id: PartitionId): void {
    const latest = this.#partitions.get(id);
    if (latest !== undefined) latest.hasLater = true;
  }

  begin(id: PartitionId, from: Offset, deletionsBefore: LogIndex): void {
    this.#partitions.set(id, {
      deletionsBefore,
      from,
      replaced: new Set(),
      aborted: [],
      end: from,
      hasLater: false,
      keys: 0,
      deletions: 0,
    });
  }

  /** Takes the next entry of a partition; false if its records cannot be read. */
  add(entry: Entry): boolean {
    const { partition } = entry;
    const latest = partition === undefined ? undefined : this.#partitions.get(partition.id);
    if (partition === undefined || latest === undefined) return false;
    const blockOf = this.#blockOf;
    const isAborted = this.#isAborted(entry);
    if (isAborted || isMarker(entry)) {
      const last = (partition.offset + partition.count - 1) as Offset;
      this.#reach(latest, last);
      if (isAborted) this.#addAborted(latest, partition);
      else latest.deletions++;
      if (isAborted || entry.index < latest.deletionsBefore) latest.replaced.add(blockOf(last));
      return true;
    }
    const records = recordsIn(entry, this.#packing);
    if (records === null) return false;
    for (const record of records) {
      const { offsetDelta, key } = record;
      const offset = (partition.offset + offsetDelta) as Offset;
      // The first batch may begin with trimmed records.
      if (offset < latest.from) continue;
      this.#reach(latest, offset);
      if (key === null) continue;
      if (isTombstone(record)) latest.deletions++;
      const before = this.#offsets.swap(partition.id, key, offset);
      if (before === null) latest.keys++;
      else latest.replaced.add(blockOf(before));
      const isDue = isTombstone(record) && entry.index < latest.deletionsBefore;
      if (isDue) latest.replaced.add(blockOf(offset));
    }
    return true;
  }

  #addAborted({ aborted }: Latest, { offset, count }: PartitionSpan): void {
    if (aborted.at(-1) === offset) aborted[aborted.length - 1] = offset + count;
    else {
      aborted.push(offset, offset + count);
      this.#runs++;
    }
  }

  #reach(latest: Latest, offset: Offset): void {
    if (this.#blockOf(offset) !== this.#blockOf((latest.end - 1) as Offset)) this.#blocks++;
    latest.end = (offset + 1) as Offset;
  }

  has(id: PartitionId): boolean {
    return this.#partitions.has(id);
  }

  mayShorten(id: PartitionId, offset: Offset, endOffset: Offset): boolean {
    const latest = this.#partitions.get(id);
    if (latest === undefined) return false;
    if (offset < latest.from) return true;
    const { replaced } = latest;
    const blockOf = this.#blockOf;
    const [first, last] = [blockOf(offset), blockOf((endOffset - 1) as Offset)];
    if (last - first > replaced.size) {
      for (const block of replaced) if (block >= first && block <= last) return true;
      return false;
    }
    for (let block = first; block <= last; block++) if (replaced.has(block)) return true;
    return false;
  }

  remainsOf(head: EntryHead, body: Uint8Array): Remains {
    const { partition, index } = head;
    const latest = partition === undefined ? undefined : this.#partitions.get(partition.id);
    if (partition === undefined || latest === undefined) return "all";
    if (partition.offset >= latest.end) return "all";
    const isLast = !latest.hasLater && partition.offset + partition.count >= latest.end;
    if (isMarker(head)) return isLast || index >= latest.deletionsBefore ? "all" : "none";
    if (isInRuns(latest.aborted, partition.offset)) return isLast ? "all" : "none";
    const records = recordsOfBody(head, body, this.#packing);
    if (records === null) return "all";
    const kept = records.filter((record) => {
      const { offsetDelta, key } = record;
      const offset = partition.offset + offsetDelta;
      const last = key === null ? null : this.#offsets.get(partition.id, key);
      if (last === null || offset > last) return true;
      if (offset < last) return false;
      const endsPartition = isLast && offset + 1 === latest.end;
      return !isTombstone(record) || index >= latest.deletionsBefore || endsPartition;
    });
    if (kept.length === records.length) return "all";
    if (kept.length === 0) return "none";
    return bodyWith(head, body, kept, this.#packing) ?? "all";
  }
}

/** An offset is in a run if an odd number of `bounds` is not above it. */
function isInRuns(bounds: readonly number[], offset: Offset): boolean {
  let [low, high] = [0, bounds.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((bounds[middle] as number) <= offset) low = middle + 1;
    else high = middle;
  }
  return low % 2 === 1;
}
