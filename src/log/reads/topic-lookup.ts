// Finds the entries of a partition in a segment: in the segment's table if that is in memory,
// otherwise in its file, of which only a few blocks are read. A file that cannot be used is
// reported like a wrong index, and the caller has both rebuilt from the store.

import {
  DEFAULT_PARTITION,
  type LogIndex,
  type Offset,
  type PartitionId,
  type Position,
} from "../../base/ids.ts";
import type { LogSizes } from "../../base/log-sizes.ts";
import { attempt, type Flow } from "../flow.ts";
import {
  decodeTopicHeader,
  type FiledPartition,
  isTopicBlock,
  partitionIn,
  partitionPlace,
  rowIn,
  rowPlace,
  saltOf,
  TOPIC_BLOCK_BYTES,
  type TopicFileHeader,
} from "../format/topic-file.ts";
import type { Segment } from "../segment.ts";
import { type PartitionExtent, PartitionRows, type TopicRow } from "../topic-table.ts";
import { BlockCache } from "./block-cache.ts";
import { IndexMismatch } from "./sealed-index.ts";

/** Rows taken at once from a table in memory. */
const ROWS_AT_ONCE = 256;

/** The entries that a segment has of one partition; at least one. */
export interface PartitionPart {
  readonly segment: Segment;
  readonly extent: PartitionRows | FiledPartition;
}

interface KnownFile {
  readonly salt: number;
  readonly header: TopicFileHeader;
}

export class TopicLookup {
  readonly #blocks: BlockCache;
  readonly #files = new Map<Segment, KnownFile>();
  readonly #rowsAtOnce: number;

  constructor(sizes: LogSizes = {}) {
    this.#blocks = new BlockCache(sizes.blocksMax);
    this.#rowsAtOnce = sizes.rowsAtOnce ?? ROWS_AT_ONCE;
  }

  /** Segments were removed or added, or their files were written again. */
  forget(): void {
    this.#blocks.clear();
    this.#files.clear();
  }

  /** What `segment` has of a partition; null if nothing. */
  *partOf(segment: Segment, id: PartitionId): Flow<PartitionPart | null> {
    // The records of partition 0 are in the segment's index, not in its topic table.
    if (!segment.hasTopics || id === DEFAULT_PARTITION) return null;
    const extent =
      segment.topics === null ? yield* this.#filed(segment, id) : segment.topics.of(id);
    return extent === null ? null : { segment, extent };
  }

  /** What `segment` has of each partition, by id. */
  *extentsOf(segment: Segment): Flow<readonly (readonly [PartitionId, PartitionExtent])[]> {
    if (segment.topics !== null) return segment.topics.list();
    const { header } = yield* this.#file(segment);
    const extents: [PartitionId, PartitionExtent][] = [];
    for (let nth = 0; nth < header.partitions; nth++) {
      const { block, at } = partitionPlace(nth);
      const extent = partitionIn(yield* this.#block(segment, block), at);
      extents.push([extent.id, extent]);
    }
    return extents;
  }

  /** The entries of `part` from the nth on: some of them, at least one. */
  *rowsFrom({ segment, extent }: PartitionPart, nth: number): Flow<readonly TopicRow[]> {
    const rows: TopicRow[] = [];
    if (extent instanceof PartitionRows) {
      const end = Math.min(extent.count, nth + this.#rowsAtOnce);
      for (let row = nth; row < end; row++) rows.push(extent.at(row));
      return rows;
    }
    const { header } = yield* this.#file(segment);
    const first = rowPlace(header, extent.firstRow + nth);
    const block = yield* this.#block(segment, first.block);
    for (let row = nth; row < extent.count; row++) {
      const place = rowPlace(header, extent.firstRow + row);
      if (place.block !== first.block) break;
      rows.push(rowIn(block, place.at, segment.baseIndex));
    }
    return rows;
  }

  /**
   * The entry of `part` with the record at `offset`; if that is gone, the next one. The number of
   * entries if there is none.
   */
  holding(part: PartitionPart, offset: Offset): Flow<number> {
    return this.#firstWhere(part, (row) => row.offset + row.count > offset);
  }

  /** The first entry of `part` from `index` on; the number of entries if there is none. */
  firstFrom(part: PartitionPart, index: LogIndex): Flow<number> {
    return this.#firstWhere(part, (row) => row.index >= index);
  }

  /** The first entry for which `holds` is true; it stays true after that. */
  *#firstWhere(part: PartitionPart, holds: (row: TopicRow) => boolean): Flow<number> {
    let low = 0;
    let high = part.extent.count;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (holds(yield* this.#rowAt(part, middle))) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  *#rowAt({ segment, extent }: PartitionPart, nth: number): Flow<TopicRow> {
    if (extent instanceof PartitionRows) return extent.at(nth);
    const { header } = yield* this.#file(segment);
    const { block, at } = rowPlace(header, extent.firstRow + nth);
    return rowIn(yield* this.#block(segment, block), at, segment.baseIndex);
  }

  /** Looks a partition up by its id, first where it would be if all ids were there. */
  *#filed(segment: Segment, id: PartitionId): Flow<FiledPartition | null> {
    const { header } = yield* this.#file(segment);
    let low = 0;
    let high = header.partitions;
    let middle = Math.min(id - 1, high - 1);
    while (low < high) {
      const { block, at } = partitionPlace(middle);
      const found = partitionIn(yield* this.#block(segment, block), at);
      if (found.id === id) return found;
      if (found.id < id) low = middle + 1;
      else high = middle;
      middle = (low + high) >>> 1;
    }
    return null;
  }

  *#file(segment: Segment): Flow<KnownFile> {
    const known = this.#files.get(segment);
    if (known !== undefined) return known;
    const salt = saltOf(segment);
    const header = decodeTopicHeader(yield* this.#readBlock(segment, 0, salt));
    if (header === null) throw unusable(segment, "is of another version");
    const file = { salt, header };
    this.#files.set(segment, file);
    return file;
  }

  *#block(segment: Segment, number: number): Flow<Uint8Array> {
    const key = `${segment.topicName} ${number}`;
    const known = this.#blocks.get(key);
    if (known !== undefined) return known;
    const { salt } = yield* this.#file(segment);
    const block = yield* this.#readBlock(segment, number, salt);
    this.#blocks.set(key, block);
    return block;
  }

  *#readBlock(segment: Segment, number: number, salt: number): Flow<Uint8Array> {
    if (!segment.hasTopicFile) throw unusable(segment, "is missing");
    const position = (number * TOPIC_BLOCK_BYTES) as Position;
    const file = segment.topicName;
    const result = yield* attempt({ kind: "read-at", file, position, length: TOPIC_BLOCK_BYTES });
    if (result.kind === "read" && isTopicBlock(result.bytes, number, salt)) return result.bytes;
    throw unusable(segment, "cannot be read, or describes something else");
  }
}

function unusable(segment: Segment, what: string): IndexMismatch {
  return new IndexMismatch(segment, 0 as Position, `the file ${segment.topicName} ${what}`);
}
