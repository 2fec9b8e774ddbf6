// The console's questions about one key of a compacted topic.

import type { CairnClient } from "../client/client.ts";
import { lookUpKey } from "../client/reads/key-lookup.ts";
import { partitionOfKey } from "../core/base/partitioner.ts";
import { detailsOf, rowOf } from "./record-text.ts";
import type { EnteredRecord, KeyValue } from "./view/model.ts";

const LOOKUP_MS = 120_000;
/** An append waits this long for the search for its key. */
const CHECK_MS = 5000;

export async function findKeyValue(
  client: CairnClient,
  topic: string,
  key: string,
): Promise<KeyValue> {
  const signal = AbortSignal.timeout(LOOKUP_MS);
  const { state, record, warnings } = await lookUpKey(client, topic, key, signal).catch((error) => {
    throw signal.aborted
      ? new Error("This takes too long for the console. Use `cairn topics get`.")
      : error;
  });
  return {
    state,
    warnings,
    record: record && { ...rowOf(record), value: detailsOf(record).value },
  };
}

/** Warns if the record would not replace the values that its key has, because they are in another partition. */
export async function predictAppend(
  client: CairnClient,
  { topic, key, partition }: Pick<EnteredRecord, "topic" | "key" | "partition">,
): Promise<string[]> {
  const { partitions, settings } = await client.describeTopic(topic);
  if (settings.cleanup === "delete" || partitions.length === 1 || key === "") return [];
  const usual = partitionOfKey(Buffer.from(key), partitions.length);
  const target = partition ?? usual;
  // A user who may only write, or a topic that is too large, still gets the second warning.
  const found = await lookUpKey(client, topic, key, AbortSignal.timeout(CHECK_MS)).catch(
    () => null,
  );
  const others = found?.partitions.filter((each) => each !== target) ?? [];
  if (others.length > 0)
    return [
      `this key is in partition ${others.join(", ")}, and a record in partition ${target} does not replace it there`,
    ];
  if (target === usual || found?.partitions.includes(target)) return [];
  return [
    `this key usually goes to partition ${usual}, and records there do not replace one in partition ${target}`,
  ];
}
