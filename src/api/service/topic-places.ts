// Translates the topic and partition of a request for the node.

import { setBounded } from "../../core/base/bounded-map.ts";
import type { Fault } from "../../core/base/faults.ts";
import { murmur2 } from "../../core/base/partitioner.ts";
import type { NewRecord } from "../../core/entries/record-batch.ts";
import { DEFAULT_TOPIC, type TopicPlace } from "../../core/entries/topics.ts";
import { DEFAULT_PLACE } from "../../core/ports/client-requests.ts";
import type { AppendRpcRequest, TopicTarget } from "../proto/rpc-messages.ts";

/** The partition that a request names; the first one of the topic if it names none. */
export function placeOf(topic: TopicTarget | undefined): TopicPlace {
  if (topic === undefined) return DEFAULT_PLACE;
  return topic.partition === null ? { ...topic, partition: 0 } : topic;
}

/** Beyond this, the topic that came first loses its turn. Requests can name any topic. */
const TURNS_MAX = 100_000;
/** No topic has a longer name. */
export const NAME_LENGTH_MAX = 255;

/** Chooses the partition of appends that name none. */
export class AppendPlaces {
  /** Counts the appends without a key, by topic. */
  readonly #turns = new Map<string, number>();

  of(request: AppendRpcRequest): TopicPlace | Fault {
    const { topic, records, batch, gzip } = request;
    if (topic === undefined || topic.name === DEFAULT_TOPIC || topic.partition !== null)
      return placeOf(topic);
    if (gzip !== null) return { code: "malformed", what: "partition: needed together with gzip" };
    const key = batch?.firstKey ?? records[0]?.key;
    if (!(batch?.hasOneKey ?? records.every((record) => isSameKey(record, key)))) {
      return { code: "malformed", what: "partition: needed for records with different keys" };
    }
    if (key !== undefined) return { ...topic, hash: murmur2(key) & 0x7fff_ffff };
    // Sequences, end offsets and fences belong to one partition. A repeated request must reach the
    // same one, also on another leader and after partitions were added.
    const { producerId, expectedEndOffset, fencingToken } = request;
    const isPinned = producerId !== 0 || expectedEndOffset !== null || fencingToken !== null;
    return { ...topic, hash: isPinned ? 0 : this.#nextTurn(topic.name) };
  }

  #nextTurn(name: string): number {
    const turns = this.#turns;
    const turn = turns.get(name) ?? 0;
    if (name.length <= NAME_LENGTH_MAX) setBounded(turns, name, turn + 1, TURNS_MAX);
    return turn;
  }
}

function isSameKey({ key }: NewRecord, other: Uint8Array | undefined): boolean {
  if (key === undefined || other === undefined) return key === other;
  return key.length === other.length && key.every((byte, at) => byte === other[at]);
}
