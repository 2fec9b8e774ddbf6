// What Kafka's consumers put into the metadata and assignments of a classic group. The server needs
// it only to describe groups. All versions begin alike, in big-endian numbers:
//
//   subscription:  version (2), count (4), { topic }, user data
//   assignment:    version (2), count (4), { topic, count (4), { partition (4) } }, user data
//   topic:         length (2), UTF-8

import { concat } from "../base/encoding/bytes.ts";
import { decodeUtf8, encodeUtf8 } from "../base/encoding/utf8.ts";
import { validateTopicName } from "./topics.ts";

/** The numbers of partitions by topic; none in a subscription. */
export type TopicLists = ReadonlyMap<string, readonly number[]>;
type Kind = "subscription" | "assignment";

/** Null if the bytes have another format: an assignor may send anything. */
export function decodeTopicLists(kind: Kind, bytes: Uint8Array): TopicLists | null {
  let at = 2;
  const take = (length: number): Uint8Array => {
    at += length;
    return bytes.subarray(at - length, at);
  };
  const number = (length: number): number =>
    take(length).reduce((sum, byte) => sum * 256 + byte, 0);
  const lists = new Map<string, number[]>();
  for (let left = number(4); left > 0; left--) {
    const topic = decodeUtf8(take(number(2))) ?? "";
    const count = kind === "assignment" ? number(4) : 0;
    if (validateTopicName(topic) !== null || at + 4 * count > bytes.length) return null;
    lists.set(
      topic,
      Array.from({ length: count }, () => number(4)),
    );
  }
  return at <= bytes.length ? lists : null;
}

/** In version 0, with empty user data. */
export function encodeTopicLists(kind: Kind, lists: TopicLists): Uint8Array {
  const int32 = (value: number): Uint8Array =>
    Uint8Array.of(value >> 24, value >> 16, value >> 8, value);
  const parts = [...lists].flatMap(([topic, partitions]) => {
    const name = encodeUtf8(topic);
    const numbers = kind === "assignment" ? [partitions.length, ...partitions] : [];
    return [int32(name.length).subarray(2), name, ...numbers.map(int32)];
  });
  return concat([new Uint8Array(2), int32(lists.size), ...parts, int32(0)]);
}
