// Follows the batches of an old log, and notes how busy each named partition was.

import type { PartitionId } from "../../core/base/ids.ts";
import { type EntryHead, isMarker } from "../../core/entries/entry.ts";

const HOUR_SECONDS = 3600;

interface Use {
  /** The hour of its last batch, and its records in that hour. */
  hour: number;
  records: number;
  recordsMax: number;
}

const newUse = (): Use => ({ hour: 0, records: 0, recordsMax: 0 });

export class PartitionUse {
  readonly #partitions = new Map<PartitionId, Use>();

  /** Takes entries in the order of the log. */
  add(heads: readonly EntryHead[]): void {
    for (const head of heads) {
      if (head.kind !== "topic-records" || head.partition === undefined || isMarker(head)) continue;
      const { id, count } = head.partition;
      const hour = Math.floor(head.timestamp / (1000 * HOUR_SECONDS));
      const use = this.#partitions.getOrInsertComputed(id, newUse);
      use.records = count + (use.hour === hour ? use.records : 0);
      use.hour = hour;
      use.recordsMax = Math.max(use.records, use.recordsMax);
    }
  }

  /** Returns the records per second of the partition's busiest hour. */
  peakRate(id: PartitionId): number {
    return (this.#partitions.get(id)?.recordsMax ?? 0) / HOUR_SECONDS;
  }
}
