// Chooses the partition of each record that `cairn produce` appends.

import type { CairnClient } from "../../client/client.ts";
import { partitionOfKey } from "../../core/base/partitioner.ts";
import type { PlacedRecord } from "../../terminal/notation/record-json.ts";
import { type PlaceFlags, placeFlagsOf } from "../hints.ts";

/** OLD DATA 0.7: its exports have tombstones as empty values. */
const OLD_TOMBSTONE =
  'has an empty value without "isNull", which in an export of 0.7 deletes its key: add --empty-as-null, or "isNull": false to the line';

const CHOICES =
  "pass --partition-by key if the export had another number of partitions, or --partition-by line if its producers choose them in another way, as librdkafka does";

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
  return ({ partition, key, value, isNull }) => {
    if (isCompacted && value.length === 0 && isNull === undefined) return OLD_TOMBSTONE;
    if (given !== undefined || flags.partitionBy === "key") return given;
    if (partition === undefined || count === 1) return undefined;
    if (partition >= count) {
      const other = mustAgree ? ", or pass --partition-by key" : "";
      return `names partition ${partition}, but ${topic} has only 0 to ${count - 1}: add partitions${other}`;
    }
    const ofKey = mustAgree && key ? partitionOfKey(Buffer.from(key), count) : partition;
    if (ofKey === partition) return partition;
    return `names partition ${partition}, but its key selects ${ofKey} in ${topic}: ${CHOICES}`;
  };
}
