// Where the records of topics are in one segment: for each partition the entries with its records,
// by offset. A segment has this table in memory while its index is there; afterwards it is in a
// file (topic-file.ts). Segments without such records have neither.

import { assert, assertAtMost } from "../base/assert.ts";
import type { LogIndex, Offset, PartitionId, Position } from "../base/ids.ts";
import type { EntryHead, PartitionSpan } from "../entries/entry.ts";
import { FRAME_HEADER_BYTES, isEmptied } from "../entries/entry.ts";
import type { Extent, Row, TablePage } from "./reads/tables.ts";

export interface TopicRow extends Row {
  /** The offset of the entry's first record. Compaction does not change it. */
  readonly offset: Offset;
}

/** The numbers of a row lie side by side: offset, end offset, index, position, length. */
const FIELDS = 5;

/**
 * The entries of one partition, ascending. There may be gaps between them, where compaction has
 * removed all records of an entry.
 */
export class PartitionRows implements Extent, TablePage<TopicRow> {
  readonly #numbers: number[] = [];
  readonly first = 0;
  bytes = 0;

  get count(): number {
    return this.#numbers.length / FIELDS;
  }

  get offset(): Offset {
    return this.#numbers[0] as Offset;
  }

  get endOffset(): Offset {
    return this.#numbers[this.#numbers.length - FIELDS + 1] as Offset;
  }

  add({ offset, count }: PartitionSpan, index: LogIndex, position: Position, length: number): void {
    this.#numbers.push(offset, offset + count, index, position, length);
    this.bytes += length;
  }

  /** Removes the entries from `from` on; false if none are left. */
  truncate(from: LogIndex): boolean {
    const numbers = this.#numbers;
    while (numbers.length > 0 && (numbers[numbers.length - FIELDS + 2] as number) >= from) {
      this.bytes -= numbers.at(-1) as number;
      numbers.length -= FIELDS;
    }
    return numbers.length > 0;
  }

  at(row: number): TopicRow {
    const at = row * FIELDS;
    const numbers = this.#numbers;
    assert(at >= 0 && at < numbers.length, "a partition has no such row", row, this.count);
    return {
      offset: numbers[at] as Offset,
      endOffset: numbers[at + 1] as Offset,
      index: numbers[at + 2] as LogIndex,
      position: numbers[at + 3] as Position,
      length: numbers[at + 4] as number,
    };
  }
}

export class TopicTable {
  readonly #partitions = new Map<PartitionId, PartitionRows>();

  get isEmpty(): boolean {
    return this.#partitions.size === 0;
  }

  /** Ascending by id. */
  list(): readonly (readonly [PartitionId, PartitionRows])[] {
    return [...this.#partitions].sort(([a], [b]) => a - b);
  }

  of(id: PartitionId): PartitionRows | null {
    return this.#partitions.get(id) ?? null;
  }

  /** Entries without any record left are not in the table. */
  append(partition: PartitionSpan, entry: EntryHead, position: Position): void {
    const { index, bodyLength } = entry;
    if (isEmptied(entry)) return;
    let rows = this.#partitions.get(partition.id);
    if (rows === undefined) {
      rows = new PartitionRows();
      this.#partitions.set(partition.id, rows);
    }
    rows.add(partition, index, position, FRAME_HEADER_BYTES + bodyLength);
  }

  truncate(from: LogIndex): void {
    for (const [id, rows] of this.#partitions) {
      if (!rows.truncate(from)) this.#partitions.delete(id);
    }
  }

  checkBounds(entryCount: number): void {
    const rows = [...this.#partitions.values()].reduce((sum, { count }) => sum + count, 0);
    assertAtMost("partitions of a segment", this.#partitions, rows);
    assert(rows <= entryCount, "a segment has one row for each entry at most", rows);
  }
}
