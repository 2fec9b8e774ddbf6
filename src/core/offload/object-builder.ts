// Collects committed frames into an object, one partition after the other.

import { assert } from "../base/assert.ts";
import { crc32c } from "../base/encoding/crc32c.ts";
import type { Offset, PartitionId, WallMs } from "../base/ids.ts";
import type { Entry, PartitionSpan } from "../entries/entry.ts";
import {
  joined,
  NO_REACH,
  type PartitionReach,
  type Reach,
  type StoredObject,
} from "../entries/offload.ts";
import type { AbortedRange } from "../entries/transactions.ts";
import {
  type BlockRow,
  directoryCrcOf,
  encodeBlock,
  encodeDirectory,
  type PartitionRow,
} from "./object-format.ts";

/** A block is encoded and decoded in one step. */
const BLOCK_ENTRIES_MAX = 4096;

export interface BuiltObject {
  readonly parts: readonly Uint8Array[];
  /** The store adds the name and the key. */
  readonly object: Omit<StoredObject, "name" | "keyId">;
  /** Only those that it has records of. */
  readonly partitions: readonly PartitionReach[];
}

export interface BuiltTopic {
  readonly name: string;
  readonly id: number;
  readonly partitions: readonly PartitionId[];
  /** The reach of the topic's earlier objects; null if they have no record of this partition. */
  reachOf(id: PartitionId): Reach | null;
}

export class ObjectBuilder {
  readonly #blockBytesMax: number;
  readonly #blockEntriesMax: number;
  readonly #parts: Uint8Array[] = [];
  /** In the order of `#parts`. */
  readonly #blocks = new Map<PartitionId, BlockRow[]>();
  #bytes = 0;
  /** The block that is being filled. */
  #entries: Entry[] = [];
  #aborted = new Map<string, AbortedRange>();
  #reach = NO_REACH;
  #blockBytes = 0;

  constructor(blockBytesMax: number, blockEntriesMax: number = BLOCK_ENTRIES_MAX) {
    this.#blockEntriesMax = blockEntriesMax;
    this.#blockBytesMax = blockBytesMax;
  }

  /** Of the frames so far. */
  get bytes(): number {
    return this.#bytes;
  }

  /** `recordTime` is the highest of the entry's records. `aborted` is the range that it is in. */
  add(entry: Entry, recordTime: number, aborted: AbortedRange | null): void {
    const { id, offset, count } = entry.partition as PartitionSpan;
    const last = this.#entries.at(-1)?.partition;
    if (last?.id === id) assert(offset >= this.#reach.endOffset, "offsets ascend", id, offset);
    else assert(!this.#blocks.has(id), "the blocks of a partition are together", id);
    const { length } = entry.frame;
    const isFull =
      this.#blockBytes + length > this.#blockBytesMax ||
      this.#entries.length >= this.#blockEntriesMax;
    // A block has consecutive offsets.
    if (last?.id !== id || isFull || offset > this.#reach.endOffset) this.#closeBlock();
    this.#entries.push(entry);
    if (aborted !== null)
      this.#aborted.set(`${aborted.producerId}:${aborted.firstOffset}`, aborted);
    // Kafka's clients can give any 64 bits as a time.
    const time = Math.max(0, Math.min(recordTime, Number.MAX_SAFE_INTEGER));
    const endOffset = (offset + count) as Offset;
    this.#reach = joined(this.#reach, { endOffset, logTime: entry.timestamp, recordTime: time });
    this.#blockBytes += length;
    this.#bytes += length;
  }

  #closeBlock(): void {
    const first = this.#entries[0]?.partition;
    if (first === undefined) return;
    const bytes = encodeBlock({ entries: this.#entries, aborted: [...this.#aborted.values()] });
    const blocks = this.#blocks.get(first.id) ?? [];
    blocks.push({
      firstOffset: first.offset,
      bytes: bytes.length,
      crc: crc32c(bytes),
      ...this.#reach,
    });
    this.#blocks.set(first.id, blocks);
    this.#parts.push(bytes);
    this.#entries = [];
    this.#aborted = new Map();
    this.#reach = NO_REACH;
    this.#blockBytes = 0;
  }

  finish(topic: BuiltTopic): BuiltObject {
    this.#closeBlock();
    assert(this.#parts.length > 0, "an object has records");
    const ordinals = new Map(topic.partitions.map((id, ordinal) => [id, ordinal]));
    const earlier = topic.partitions.filter((id) => topic.reachOf(id) !== null);
    const rows = [...new Set([...this.#blocks.keys(), ...earlier])].map(
      (id): PartitionRow => ({
        id,
        ordinal: ordinals.get(id) as number,
        before: topic.reachOf(id) ?? NO_REACH,
        blocks: this.#blocks.get(id) ?? [],
      }),
    );
    const directory = encodeDirectory({ topic: topic.name, topicId: topic.id, partitions: rows });
    const parts = [directory, ...this.#parts];
    const object = {
      bytes: parts.reduce((sum, { length }) => sum + length, 0),
      directoryBytes: directory.length,
      directoryCrc: directoryCrcOf(directory),
      newestAt: rows.flatMap(({ blocks }) => blocks).reduce<Reach>(joined, NO_REACH)
        .logTime as WallMs,
    };
    const partitions = rows
      .filter(({ blocks }) => blocks.length > 0)
      .map(({ id, before, blocks }) => ({ id, ...blocks.reduce<Reach>(joined, before) }));
    return { parts, object, partitions };
  }
}
