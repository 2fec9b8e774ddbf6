// How far a table has read each partition, and where offsets were missing. Such a *gap* is a marker, an
// aborted record, or a record that compaction has removed. A reader cannot tell which.

/** The end is exclusive. */
export interface PartitionRange {
  readonly partition: number;
  readonly from: number;
  readonly end: number;
}

interface Position {
  readonly first: number;
  next: number;
  /** The offset ranges that contain a gap, ascending. */
  readonly gaps: { readonly from: number; readonly end: number }[];
}

/** Beyond this many, the oldest ranges are joined. */
const GAPS_MAX = 64;

export class ReadProgress {
  readonly #positions: Position[] = [];

  get partitions(): number {
    return this.#positions.length;
  }

  addPartition(first: number): void {
    this.#positions.push({ first, next: first, gaps: [] });
  }

  /** Whether anything of the partition has been read. */
  hasBegun(partition: number): boolean {
    const { first, next } = this.#positions[partition] as Position;
    return next > first;
  }

  /** Whether a block with this many records, which ends before `end`, leaves out an offset. */
  skips(partition: number, end: number, records: number): boolean {
    return end - (this.#positions[partition] as Position).next > records;
  }

  advance(partition: number, end: number, records: number): void {
    const position = this.#positions[partition] as Position;
    const { gaps, next } = position;
    if (this.skips(partition, end, records)) gaps.push({ from: next, end });
    const [oldest, second] = gaps;
    if (oldest && second && gaps.length > GAPS_MAX)
      gaps.splice(0, 2, { from: oldest.from, end: second.end });
    position.next = Math.max(next, end);
  }

  hasRead({ partition, end }: PartitionRange): boolean {
    return (this.#positions[partition]?.next ?? -1) >= end;
  }

  mayHaveGap({ partition, from, end }: PartitionRange): boolean {
    const gaps = this.#positions[partition]?.gaps ?? [];
    return from < end && gaps.some((gap) => gap.from < end && gap.end > from);
  }
}
