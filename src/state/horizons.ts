// Which tombstones may be removed. The leader raises a partition's horizon by an entry, after all
// members have removed the records that its tombstones delete. Because the log says it, every node
// can tell whether an old copy of the log may lack a tombstone that no member has any more.

import { decodeHorizons, encodeHorizons } from "../base/control.ts";
import { concat, getU64, viewOf, writeU64 } from "../base/encoding/bytes.ts";
import type { Horizon } from "../base/entry.ts";
import { isCount, type LogIndex, NO_INDEX, type PartitionId } from "../base/ids.ts";

const HEAD_BYTES = 16;

/** Immutable. */
export class Horizons {
  /** Before the archive's feature level, when members agree without entries. */
  static readonly NONE: Horizons = Horizons.since(NO_INDEX);

  /** The entry that began the archive's level. Any tombstone before it may be gone. */
  readonly firstIndex: LogIndex;
  /** The last entry that raised a horizon, or `firstIndex`. */
  readonly changedIndex: LogIndex;
  /** Every member has all tombstones after this entry. */
  readonly last: LogIndex;
  readonly byPartition: ReadonlyMap<PartitionId, LogIndex>;

  private constructor(firstIndex: LogIndex, changedIndex: LogIndex, all: readonly Horizon[]) {
    this.firstIndex = firstIndex;
    this.changedIndex = changedIndex;
    this.last = all.reduce((last, [, index]) => (index > last ? index : last), firstIndex);
    this.byPartition = new Map(all);
  }

  static since(index: LogIndex): Horizons {
    return new Horizons(index, index, []);
  }

  /** Null if the bytes are invalid. */
  static decode(bytes: Uint8Array): Horizons | null {
    const all = decodeHorizons(bytes.subarray(HEAD_BYTES));
    if (all === null || bytes.length < HEAD_BYTES) return null;
    const [first, changed] = [getU64(viewOf(bytes), 0), getU64(viewOf(bytes), 8)];
    if (!isCount(first) || !isCount(changed)) return null;
    return new Horizons(first as LogIndex, changed as LogIndex, all);
  }

  /** Tombstones in entries up to this one may be removed. */
  of(partition: PartitionId): LogIndex {
    return this.byPartition.get(partition) ?? NO_INDEX;
  }

  /** The horizons after the entry at `index`. A horizon of 0 forgets a deleted partition. */
  with(index: LogIndex, changes: readonly Horizon[]): Horizons {
    const all = new Map(this.byPartition);
    for (const [partition, horizon] of changes) {
      if (horizon === NO_INDEX) all.delete(partition);
      else if (horizon > this.of(partition)) all.set(partition, horizon);
    }
    return new Horizons(this.firstIndex, index, [...all]);
  }

  encode(): Uint8Array {
    const head = new Uint8Array(HEAD_BYTES);
    writeU64(head, 0, this.firstIndex);
    writeU64(head, 8, this.changedIndex);
    return concat([head, encodeHorizons([...this.byPartition])]);
  }
}
