// Segments as a source of rows (rows.ts). A segment's topic table is in memory, or else in its
// topic file. If that file cannot be used, an IndexMismatch is thrown as for a wrong index, and the
// reader has both rebuilt from the store.

import { assert } from "../../base/assert.ts";
import { EMPTY_BYTES } from "../../base/encoding/bytes.ts";
import {
  DEFAULT_PARTITION,
  type LogIndex,
  type PartitionId,
  type Position,
} from "../../base/ids.ts";
import type { Entry } from "../../entries/entry.ts";
import type { FetchedBatch } from "../../entries/joining/joined-batch.ts";
import { attempt, type Flow, type FlowOperation, perform } from "../flow.ts";
import { decodeFrame, type FrameLimits } from "../format/frame.ts";
import {
  decodeTopicHeader,
  type FiledPartition,
  isTopicBlock,
  PARTITION_SLOTS,
  partitionSlot,
  rowSlot,
  rowSlots,
  saltOf,
  TOPIC_BLOCK_BYTES,
  type TopicFileHeader,
} from "../format/topic-file.ts";
import type { Segment } from "../segment.ts";
import { BlockCache, type BlockFile } from "./caches.ts";
import { frameLimitsOf, type ReadContext } from "./context.ts";
import type { RowBatch } from "./row-batch.ts";
import type { RowSource } from "./rows.ts";
import { IndexMismatch, type SealedIndexes } from "./sealed-index.ts";
import {
  type BlockSource,
  type Extent,
  FileTable,
  findById,
  itemsOf,
  type PartitionPart,
} from "./tables.ts";

interface TopicFile {
  readonly header: TopicFileHeader;
  readonly partitions: FileTable<FiledPartition>;
  readonly blockOf: BlockSource;
}

export class TopicLookup implements RowSource<Segment> {
  readonly #resident: ReadContext["resident"];
  readonly #indexes: SealedIndexes;
  readonly #limits: FrameLimits;
  readonly #blocks: BlockCache;
  #files = new WeakMap<Segment, TopicFile>();

  constructor({ options, resident }: ReadContext, indexes: SealedIndexes) {
    this.#resident = resident;
    this.#indexes = indexes;
    this.#limits = frameLimitsOf(options);
    this.#blocks = new BlockCache(options.sizes?.blocksMax);
  }

  /** Segments were removed or added, or their files were written again. */
  forget(): void {
    this.#blocks.clear();
    this.#files = new WeakMap();
  }

  isTableInMemory(segment: Segment): boolean {
    return !segment.isReleased;
  }

  cached(index: LogIndex): Entry | null {
    return index >= this.#resident.firstIndex ? this.#resident.at(index) : null;
  }

  *partOf(segment: Segment, id: PartitionId): Flow<PartitionPart | null> {
    // The records of `default` are in the segment's index, not in its topic table.
    if (!segment.hasTopics || id === DEFAULT_PARTITION) return null;
    if (segment.topics !== null) {
      const rows = segment.topics.of(id);
      return rows && { extent: rows, rows };
    }
    const { header, partitions, blockOf } = yield* this.#open(segment);
    const found = yield* findById(partitions, id);
    if (found === null) return null;
    const first = rowSlot(header, found.firstRow);
    const rows = new FileTable(rowSlots(segment.baseIndex), first, found.count, blockOf);
    return { extent: found, rows };
  }

  /** What `segment` has of each partition, by id. */
  *extentsOf(segment: Segment): Flow<readonly (readonly [PartitionId, Extent])[]> {
    if (!segment.hasTopics) return [];
    if (segment.topics !== null) return segment.topics.list();
    const { partitions } = yield* this.#open(segment);
    return (yield* itemsOf(partitions)).map((extent) => [extent.id, extent]);
  }

  /** Reads all batches at once. */
  *read(batches: readonly RowBatch<Segment>[]): Flow<FetchedBatch[]> {
    for (const { file } of batches) yield* this.#indexes.checkStore(file);
    const results = yield* perform(
      ...batches.map(({ file, ranges: [first, ...more] }): FlowOperation => {
        return { kind: "read-at", file: file.store, ...first, ...(more.length > 0 && { more }) };
      }),
    );
    let all: FetchedBatch[] = [];
    for (const [nth, batch] of batches.entries()) {
      const result = results[nth];
      assert(result?.kind === "read", "a read is answered with bytes", result?.kind ?? null);
      const entries = batch.decode(result.bytes, this.#limits);
      if (batch.intactCount < batch.count) {
        const wrong = batch.rowOf(batch.intactCount);
        const found = decodeFrame(result.bytes, batch.placeOf(batch.intactCount), this.#limits);
        const what = found.kind === "malformed" ? found.what : `entry ${wrong.index} is not here`;
        throw new IndexMismatch(batch.file, wrong.position, what);
      }
      all = nth === 0 ? entries : all.concat(entries);
    }
    return all;
  }

  *#open(segment: Segment): Flow<TopicFile> {
    const known = this.#files.get(segment);
    if (known !== undefined) return known;
    const blocks = blocksOf(segment);
    const header = decodeTopicHeader(yield* readBlock(blocks, segment, 0));
    if (header === null) throw unusable(segment, "is of another version");
    const blockOf: BlockSource = (number, ahead) => this.#block(blocks, segment, number, ahead);
    const partitions = new FileTable(PARTITION_SLOTS, partitionSlot(0), header.partitions, blockOf);
    const file = { header, partitions, blockOf };
    this.#files.set(segment, file);
    return file;
  }

  *#block(file: BlockFile, segment: Segment, number: number, ahead: number): Flow<DataView> {
    const key = file.keyOf(number);
    if (ahead > 0 && this.#blocks.get(key) === undefined)
      yield* this.#blocks.readAhead(file, number, ahead);
    return this.#blocks.get(key) ?? this.#blocks.add(key, yield* readBlock(file, segment, number));
  }
}

function blocksOf(segment: Segment): BlockFile {
  const salt = saltOf(segment);
  const file = segment.topicName;
  return {
    blockBytes: TOPIC_BLOCK_BYTES,
    keyOf: (number) => `${file} ${number}`,
    *read(position, length) {
      if (!segment.hasTopicFile) throw unusable(segment, "is missing");
      const result = yield* attempt({
        kind: "read-at",
        file,
        position: position as Position,
        length,
      });
      return result.kind === "read" ? result.bytes : EMPTY_BYTES;
    },
    isIntact: (block, number) => isTopicBlock(block, number, salt),
  };
}

function* readBlock(file: BlockFile, segment: Segment, number: number): Flow<Uint8Array> {
  const block = yield* file.read(number * TOPIC_BLOCK_BYTES, TOPIC_BLOCK_BYTES);
  if (file.isIntact(block, number)) return block;
  throw unusable(segment, "cannot be read, or describes something else");
}

function unusable(segment: Segment, what: string): IndexMismatch {
  return new IndexMismatch(segment, 0 as Position, `the file ${segment.topicName} ${what}`);
}
