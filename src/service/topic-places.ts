// Translates the topic and partition of a request for the node.

import type { TopicPlace } from "../base/client-requests.ts";
import type { Fault } from "../base/faults.ts";
import { murmur2 } from "../base/partitioner.ts";
import type { NewRecord } from "../base/record-batch.ts";
import type { AppendRequest, TopicTarget } from "../base/rpc-messages.ts";
import { DEFAULT_TOPIC } from "../base/topics.ts";

/**
 * The partition that a request names; the first one of the topic if it names none. Null for the
 * default topic.
 */
export function placeOf(topic: TopicTarget | undefined): TopicPlace | Fault | null {
  if (topic === undefined) return null;
  const { name, partition } = topic;
  if (name !== DEFAULT_TOPIC) return { name, partition: partition ?? 0, ...idOf(topic) };
  if (partition === null || partition === 0) return null;
  return { code: "unknown-partition", topic: name, partition, partitions: 1 };
}

/**
 * The partition for an append. If the request names none, the key of its records selects it, or
 * `turn` if they have no key.
 */
export function appendPlaceOf(request: AppendRequest, turn: number): TopicPlace | Fault | null {
  const { topic, records, batch, gzip } = request;
  if (topic === undefined || topic.name === DEFAULT_TOPIC) return placeOf(topic);
  const { name, partition } = topic;
  if (partition !== null) return { name, partition, ...idOf(topic) };
  if (gzip !== null) return { code: "malformed", what: "partition: needed together with gzip" };
  const key = batch?.firstKey ?? records[0]?.key;
  if (!(batch?.hasOneKey ?? records.every((record) => isSameKey(record, key)))) {
    const what = "partition: needed for records with different keys";
    return { code: "malformed", what };
  }
  const hash = key === undefined ? turn : murmur2(key) & 0x7fff_ffff;
  return { name, partition: null, hash, ...idOf(topic) };
}

function idOf({ id }: TopicTarget): { readonly id?: number } {
  return id === undefined ? {} : { id };
}

function isSameKey({ key }: NewRecord, other: Uint8Array | undefined): boolean {
  if (key === undefined || other === undefined) return key === other;
  return key.length === other.length && key.every((byte, at) => byte === other[at]);
}
