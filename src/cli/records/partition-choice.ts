// Chooses the partition of each record that `cairn produce` appends.

import type { CairnClient } from "../../client/client.ts";
import { partitionOfKey } from "../../core/base/partitioner.ts";
import type { PlacedRecord } from "../../terminal/notation/record-json.ts";
import { type PlaceFlags, placeFlagsOf } from "../hints.ts";

/** OLD DATA 0.7: its exports have tombstones as empty values. */
const OLD_TOMBSTONE =
  'has an empty value without "isNull", which in an export of 0.7 deletes its key: add --empty-as-null, or "isNull": false to the line';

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
  // In a compacted topic, the line's partition must match its key's. A key in two partitions would keep
  // an old value, and the line does not say which one the producers use.
  const mustAgree = isCompacted && flags.partitionBy === undefined;
  return ({ partition, key, value, isNull }) => {
    if (isCompacted && value.length === 0 && isNull === undefined) return OLD_TOMBSTONE;
    if (given !== undefined || flags.partitionBy === "key") return given;
    if (partition === undefined || count === 1) return undefined;
    if (partition >= count)
      return `names partition ${partition}, but ${topic} has only 0 to ${count - 1}: add partitions (or import all lines into an empty topic with --partition-by key, so that no key is split)`;
    const ofKey = mustAgree && key ? partitionOfKey(Buffer.from(key), count) : partition;
    if (ofKey === partition) return partition;
    const what = `names partition ${partition}, but its key selects ${ofKey} in the compacted topic ${topic}`;
    return `${what}: choose as its writers do, with --partition-by key or --partition-by line`;
  };
}
