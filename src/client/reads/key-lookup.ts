// Finds the latest record of a key, for `cairn topics get` and the console. A topic has no index of keys, and
// producers choose partitions in different ways, so this reads all of it.

import { partitionOfKey } from "../../core/base/partitioner.ts";
import type { CairnClient, TopicRecord } from "../client.ts";

export interface KeyLookup {
  /** A key is "missing" if it never had a value, or if its tombstone has expired. */
  readonly state: "found" | "deleted" | "missing";
  readonly record: TopicRecord | null;
  /** The partitions with a record of the key. Compaction keeps the last one in each. */
  readonly partitions: readonly number[];
  /** What may make the answer wrong. */
  readonly warnings: readonly string[];
}

export async function lookUpKey(
  client: CairnClient,
  topic: string,
  key: string,
  signal?: AbortSignal,
): Promise<KeyLookup> {
  const [wanted, until] = [Buffer.from(key), signal && { signal }];
  const { partitions: bounds } = await client.describeTopic(topic, { ...until });
  const latest = new Map<number, TopicRecord>();
  const next = bounds.map(({ startOffset }) => startOffset);
  // Compaction may replace a record during the first read by one beyond its end, which the second finds.
  for (let round = 0; round < 2; round++) {
    const options = { from: [...next], ifTrimmed: "earliest", ifHeld: "end", ...until } as const;
    for await (const record of client.topic(topic).read(options)) {
      next[record.partition] = record.offset + 1;
      if (record.key !== undefined && wanted.equals(record.key))
        latest.set(record.partition, record);
    }
  }
  const own = partitionOfKey(wanted, bounds.length);
  const rank = ({ timestampMs, partition }: TopicRecord) =>
    2 * timestampMs + Number(partition === own);
  const [record = null] = [...latest.values()].sort((a, b) => rank(b) - rank(a));
  const partitions = [...latest.keys()].sort((a, b) => a - b);
  const warnings = await findHolds(client, topic, signal);
  if (partitions.length > 1)
    warnings.push(
      `the key is in the partitions ${partitions.join(", ")}; this is its newest record by time`,
    );
  const state = record === null ? "missing" : record.isNull === true ? "deleted" : "found";
  return { state, record, partitions, warnings };
}

async function findHolds(
  client: CairnClient,
  topic: string,
  signal?: AbortSignal,
): Promise<string[]> {
  const open = await client.listTransactions({ ...(signal && { signal }) });
  const holder = open.find(({ partitions }) => partitions.some((each) => each.topic === topic));
  return holder
    ? [`the open transaction ${holder.id} hides newer records, which may have the key`]
    : [];
}
