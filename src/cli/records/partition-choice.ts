// Chooses the partition of each record that `cairn produce` appends.

import type { CairnClient } from "../../client/client.ts";
import { partitionOfKey } from "../../core/base/partitioner.ts";
import type { PlacedRecord } from "../../terminal/notation/record-json.ts";
import { type PlaceFlags, placeFlagsOf } from "../hints.ts";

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
  if (topic === undefined || given !== undefined || flags.partitionBy === "key") return () => given;
  const { partitions, settings } = await client.describeTopic(topic, { signal });
  const count = partitions.length;
  if (count === 1) return () => undefined;
  // A key that is in two partitions keeps an old value, and the line does not say where writers go on.
  const mustAgree = settings.cleanup !== "delete" && flags.partitionBy === undefined;
  return ({ partition, key }) => {
    if (partition === undefined) return undefined;
    if (partition >= count)
      return `names partition ${partition}, but ${topic} has ${count}: add partitions, or --partition-by key`;
    const ofKey = mustAgree && key ? partitionOfKey(Buffer.from(key), count) : partition;
    if (ofKey === partition) return partition;
    const what = `names partition ${partition}, but its key selects ${ofKey} in the compacted topic ${topic}`;
    return `${what}: choose as its writers do, with --partition-by key or --partition-by line`;
  };
}
