// Chooses the partition of each record that `cairn produce` appends.

import type { CairnClient } from "../../client/client.ts";
import { grouped } from "../../core/base/encoding/counts.ts";
import { partitionOfKey } from "../../core/base/partitioner.ts";
import type { PlacedRecord } from "../../terminal/notation/record-json.ts";
import { printWarning } from "../../terminal/terminal.ts";
import { type PlaceFlags, placeFlagsOf } from "../hints.ts";
import { MergedKeys } from "./merged-keys.ts";

/** OLD DATA 0.7: its exports have tombstones as empty values. */
const OLD_TOMBSTONE =
  'has an empty value without "isNull", which in an export of 0.7 deletes its key: add --empty-as-null, or "isNull": false to the line';

const CHOICES =
  "pass --partition-by key if the export had another number of partitions, or --partition-by line if it had as many, and its producers name partitions or use librdkafka";

const SORT = "sort all lines with `jq -cs 'sort_by(.time, .ts)[]'`, and import them again";

export const OUTDATED: string = `would replace a newer value of its key, which the export has in another partition: ${SORT}`;

function warnOfFullCheck(keys: number): void {
  printWarning([
    `the check for old values is full after ${grouped(keys)} keys`,
    `A later key that the export has in several partitions may get its older value. To be sure, ${SORT}.`,
  ]);
}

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
  const keys = isCompacted && isMerging ? new MergedKeys(warnOfFullCheck) : null;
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
