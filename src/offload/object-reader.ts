// Finds offloaded records by offset or by time. The state lists a topic's objects but not their
// offsets, so a search reads directories: each says whether to look before it, in it or after it.
// A search keeps no state. It starts anew from the cached directories whenever it is asked.

import type { Fault } from "../base/faults.ts";
import type { Instant, LogIndex, Offset, PartitionId } from "../base/ids.ts";
import { NO_REACH, type Reach, reaches } from "../entries/offload.ts";
import type { ObjectRow, OffloadedPartition, OffloadedTopic } from "../state/offload-checkpoint.ts";
import type { CachedDirectory, ObjectCache } from "./object-cache.ts";
import type { Block, BlockRecords, Extent } from "./object-format.ts";
import { corruptObject } from "./object-reads.ts";

/** A reader that goes through a partition has this much loaded ahead of it at most. */
const AHEAD_BYTES_MAX = 16 * 1024 * 1024;
const AHEAD_OBJECTS_MAX = 2;
/** Each request costs CPU and money, so read-ahead asks for several extents at once. */
const REQUEST_EXTENTS = 4;
const READERS_MAX = 4096;

/** The first block of a partition that has a record from `from` on, and reaches both times. */
export interface BlockQuery {
  readonly topic: OffloadedTopic;
  readonly partition: OffloadedPartition;
  readonly from: Offset;
  readonly logTime: number;
  readonly recordTime: number;
}

/** An offset: no record before it matches. Ask again from there. */
export type BlockAnswer = BlockRecords | Offset | Fault | "loading";

interface FoundObject {
  readonly nth: number;
  readonly directory: CachedDirectory;
}

/** The object is one of those from `low` to `high`, whose reaches lie between the two given. */
interface Range {
  low: number;
  high: number;
  below: Reach;
  above: Reach;
}

export class ObjectReader {
  readonly #cache: ObjectCache;
  /** The bytes that a reader has gone through, by the partition and offset of its next block. */
  readonly #streaks = new Map<string, number>();

  constructor(cache: ObjectCache) {
    this.#cache = cache;
  }

  read(now: Instant, query: BlockQuery): BlockAnswer {
    const { topic, partition, from, logTime, recordTime } = query;
    const { id } = partition;
    const wanted: Reach = { endOffset: (from + 1) as Offset, logTime, recordTime };
    if (!reaches(partition, wanted)) return Math.max(from, partition.endOffset) as Offset;
    const found = this.#search(now, query, wanted);
    if (found === "loading" || "code" in found) return found;
    const object = topic.objects[found.nth] as ObjectRow;
    const row = found.directory.partitions.get(id);
    if (row === undefined || reaches(row.before, wanted) || !reaches(row.after, wanted))
      return corruptObject(object.name, 0, `the log lists no object with offset ${from} beside it`);
    const block = row.blocks.find((each) => reaches(each, wanted));
    if (block === undefined) return row.after.endOffset;
    const extent = found.directory.extents.get(block) as Extent;
    const records = this.#cache.block(now, object, extent, block, id);
    this.#readAhead(now, topic, found, block);
    return records;
  }

  #search(now: Instant, query: BlockQuery, wanted: Reach): FoundObject | Fault | "loading" {
    const { objects } = query.topic;
    const range = this.#narrow(query, wanted);
    const probe = probeIn(range, objects, wanted);
    // A damaged object hides only its own records, so its neighbours are asked instead.
    let damage: Fault | null = null;
    for (let step = 0; probe - step >= range.low || probe + step <= range.high; step++) {
      for (const nth of step === 0 ? [probe] : [probe + step, probe - step]) {
        if (nth < range.low || nth > range.high) continue;
        const directory = this.#cache.directory(now, objects[nth] as ObjectRow, query.partition.id);
        if (directory === "loading") return directory;
        if (!("code" in directory)) return { nth, directory };
        if (directory.code !== "damaged") return directory;
        damage ??= directory;
      }
    }
    return damage as Fault;
  }

  /** What the cached directories leave open. One of them is in the range only if it is the answer. */
  #narrow({ topic, partition }: BlockQuery, wanted: Reach): Range {
    // The directories of dropped objects may still be cached, and have the offsets of later ones.
    const oldest: number = (topic.objects[0] as ObjectRow).index;
    let low = { name: "", index: oldest, reach: { ...NO_REACH, endOffset: partition.startOffset } };
    let high = { name: "", index: Number.MAX_SAFE_INTEGER, reach: partition as Reach };
    for (const [name, { topicId, index, partitions }] of this.#cache.directories) {
      if (topicId !== topic.id || index < low.index || index > high.index) continue;
      const { before = NO_REACH, after = NO_REACH } = partitions.get(partition.id) ?? {};
      if (!reaches(after, wanted)) low = { name, index: index + 1, reach: after };
      else if (reaches(before, wanted)) high = { name, index: index - 1, reach: before };
      else low = high = { name, index, reach: after };
    }
    this.#cache.touch(low.name);
    this.#cache.touch(high.name);
    const first = Math.min(countBefore(topic.objects, low.index), topic.objects.length - 1);
    const last = Math.max(first, countBefore(topic.objects, high.index + 1) - 1);
    return { low: first, high: last, below: low.reach, above: high.reach };
  }

  /** The window begins at nothing, so that a seek costs no more than it needs, and then doubles. */
  #readAhead(now: Instant, topic: OffloadedTopic, found: FoundObject, block: Block): void {
    const id = block.partition;
    const streak = this.#streaks.get(`${id}:${block.firstOffset}`) ?? 0;
    const next = `${id}:${block.endOffset}`;
    this.#streaks.delete(next);
    this.#streaks.set(next, Math.min(streak + block.bytes, AHEAD_BYTES_MAX));
    if (this.#streaks.size > READERS_MAX)
      this.#streaks.delete(this.#streaks.keys().next().value as string);
    let left = Math.min(2 * streak, AHEAD_BYTES_MAX);
    for (const object of topic.objects.slice(found.nth, found.nth + 1 + AHEAD_OBJECTS_MAX)) {
      const directory = left > 0 ? this.#cache.directory(now, object, null) : "loading";
      if (directory === "loading" || "code" in directory) return;
      const later = blocksOf(directory, id).filter((each) => each.firstOffset >= block.endOffset);
      const extents = [...new Set(later.map((each) => directory.extents.get(each) as Extent))];
      for (let nth = 0; nth < extents.length && left > 0; nth++) {
        this.#cache.readAhead(now, object, extents.slice(nth, nth + REQUEST_EXTENTS));
        left -= (extents[nth] as Extent).bytes;
      }
    }
  }
}

function blocksOf(directory: CachedDirectory, id: PartitionId): readonly Block[] {
  return directory.partitions.get(id)?.blocks ?? [];
}

/**
 * Guesses as if records arrived at an even rate, which mostly hits within three probes. One range in
 * three is halved instead, so that uneven rates cost a logarithm at worst.
 */
function probeIn(range: Range, objects: readonly ObjectRow[], wanted: Reach): number {
  const { low, high, below, above } = range;
  const isFirst = high - low + 1 === objects.length;
  if (!isFirst && (low + 2 * high) % 3 === 0) return Math.floor((low + high) / 2);
  const by = wanted.logTime > 0 ? "logTime" : wanted.recordTime > 0 ? "recordTime" : "endOffset";
  const from = by === "endOffset" ? below[by] : below[by] || (objects[low] as ObjectRow).newestAt;
  const part = (wanted[by] - 1 - from) / Math.max(1, above[by] - from);
  return Math.max(low, Math.min(high, low + Math.floor(part * (high - low + 1))));
}

/** The number of objects that entries before `index` stored. */
function countBefore(objects: readonly { readonly index: LogIndex }[], index: number): number {
  let [low, high] = [0, objects.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((objects[middle]?.index ?? 0) < index) low = middle + 1;
    else high = middle;
  }
  return low;
}
