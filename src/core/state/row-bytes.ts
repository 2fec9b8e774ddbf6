// What a row of each table takes in memory, with its share of a checkpoint that is being written.
// test/core/state/row-bytes.slow.test.ts compares these figures with the heap.

import type { Generation, GroupOffset } from "../entries/groups.ts";
import type { TopicEntry } from "./topic.ts";

export const ROW_BYTES = {
  /** Includes all the batches that it may come to remember, because those are never refused. */
  producer: 1400,
  transactionalId: 600,
  openTransaction: 200,
  /** A partition of an open transaction. */
  openRange: 300,
  abortedRange: 350,
  /** A partition that has had a transaction. */
  transactionalPartition: 1400,
  group: 1600,
  /** Includes the coordinator's state, because any voter may become the coordinator. */
  member: 3000,
  offset: 200,
  cursor: 300,
  topic: 700,
  partition: 400,
  object: 500,
  /** Includes the credentials of both SCRAM mechanisms. */
  user: 2000,
  rule: 400,
  idempotencyKey: 400,
} as const;

/** How many times a text's length counts: it is held as a string, and in a checkpoint's encoded parts and whole. */
const COPIES = 4;
/** A number or a name in a list. */
const ITEM_BYTES = 32;

export function weighText({ length }: { readonly length: number }): number {
  return COPIES * length;
}

export function weighOffset({ metadata }: GroupOffset): number {
  return ROW_BYTES.offset + weighText(metadata);
}

export function weighGeneration({ members, former }: Generation): number {
  let bytes = weighNames(former?.topics ?? []);
  for (const { topics, partitions, classic } of members) {
    bytes += ROW_BYTES.member + weighNames(topics) + partitions.length * ITEM_BYTES;
    for (const { metadata } of classic?.protocols ?? []) bytes += weighText(metadata);
    bytes += weighText(classic?.assignment ?? "");
  }
  return bytes;
}

export function weighTopic({ name, partitions, settings }: TopicEntry): number {
  const texts = Object.values(settings).filter((value) => typeof value === "string");
  const rows = ROW_BYTES.topic + partitions.length * ROW_BYTES.partition;
  return rows + weighText(name) + weighNames(texts);
}

function weighNames(names: readonly string[]): number {
  return names.reduce((sum, name) => sum + ITEM_BYTES + weighText(name), 0);
}
