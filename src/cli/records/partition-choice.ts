// Chooses the partition of each record that `cairn produce` appends.

import type { CairnClient } from "../../client/client.ts";
import { partitionOfKey } from "../../core/base/partitioner.ts";
import type { PlacedRecord } from "../../terminal/notation/record-json.ts";
import { type PlaceFlags, placeFlagsOf } from "../hints.ts";

/** OLD DATA 0.7: its exports have tombstones as empty values. */
const OLD_TOMBSTONE =
  'has an empty value without "isNull", which in an export of 0.7 deletes its key: add --empty-as-null, or "isNull": false to the line';

const CHOICES =
  "pass --partition-by key if the export had another number of partitions, or --partition-by line if it had as many, and its producers name partitions or use librdkafka";

export const OUTDATED =
  "would replace a newer value of its key, which the export has in another partition: sort all lines with `jq -cs 'sort_by(.time, .ts)[]'`, and import them again";

const KEYS_BYTES_MAX = 32 * 1024 * 1024;
const KEY_OVERHEAD_BYTES = 160;

export interface ChoiceFlags extends PlaceFlags {
  readonly partitionBy?: "line" | "key";
}

/** Returns a partition, undefined if the client chooses it, or what is wrong with the line. */
export type PartitionChoice = (record: PlacedRecord) => number | undefined | string;

/** The choice for records whose lines name a partition. They keep it, unless a flag says otherwise. */
export async function loadPartitionChoice(
  client: CairnClient,
  flags: ChoiceFlags,
  signal: AbortSignal,
): Promise<PartitionChoice> {
  const { topic, partition: given } = placeFlagsOf(flags);
  if (topic === undefined) return () => given;
  const { partitions, settings } = await client.describeTopic(topic, { signal });
  const count = partitions.length;
  const isCompacted = settings.cleanup !== "delete";
  // The line's partition must match its key's, unless a flag decides. Otherwise the records that
  // producers append later may be in another partition: out of order, or not replacing an old value.
  const mustAgree = flags.partitionBy === undefined;
  const isMerging = given !== undefined || flags.partitionBy === "key" || count === 1;
  const keys = isCompacted && isMerging ? new MergedKeys() : null;
  return (record) => {
    const { partition, key, value, isNull } = record;
    if (isCompacted && value.length === 0 && isNull === undefined) return OLD_TOMBSTONE;
    if (keys?.isOutdated(record) === true) return OUTDATED;
    if (isMerging || partition === undefined) return given;
    if (partition >= count) {
      const other = mustAgree ? "pass --partition-by key, or " : "";
      return `names partition ${partition}, but ${topic} has only 0 to ${count - 1}: ${other}import all lines into a new topic with as many partitions as the export had`;
    }
    const ofKey = mustAgree && key ? partitionOfKey(Buffer.from(key), count) : partition;
    if (ofKey === partition) return partition;
    return `names partition ${partition}, but its key selects ${ofKey} in ${topic}: ${CHOICES}`;
  };
}

/**
 * Finds keys that the export has in several partitions, as after its topic got more of them. It
 * remembers only the first keys, because such a change moves a large share of all keys.
 */
class MergedKeys {
  readonly #last = new Map<string, readonly [partition: number, timeMs: number]>();
  #bytes = 0;

  /** Whether the record would replace a newer one that came from another partition. */
  isOutdated({ key, partition = 0, createdMs }: PlacedRecord): boolean {
    if (key == null || createdMs === undefined) return false;
    const name = Buffer.from(key).toString("latin1");
    const last = this.#last.get(name);
    if (last === undefined) this.#bytes += name.length + KEY_OVERHEAD_BYTES;
    else if (last[0] !== partition && last[1] > createdMs) return true;
    if (last !== undefined || this.#bytes <= KEYS_BYTES_MAX)
      this.#last.set(name, [partition, createdMs]);
    return false;
  }
}
