// Prints, for each kind of row, the estimate of src/core/state/row-bytes.ts divided by what the rows
// take in the heap with a checkpoint. The size of an object depends on what its process has run before.

import { ownHeap } from "../../src/agent/garbage-limit.ts";
import type { Offset } from "../../src/core/base/ids.ts";
import { NEW_TOPIC_SETTINGS } from "../../src/core/entries/topics.ts";
import { weighTables } from "../../src/core/state/table-bytes.ts";
import { KAFKA_IDS, Leader } from "../ageing/leader.ts";
import { storeObject } from "./state-only.ts";

const ROWS = 8000;
const heap = ownHeap();
/** As a decoder makes it, and not a rope. */
const name = (nth: number) => Buffer.from(`some-name-${nth}`).toString();

function create(leader: Leader, nth: number, partitions: number): void {
  const topic = { name: name(nth), partitions, settings: { ...NEW_TOPIC_SETTINGS } };
  leader.change({ kind: "topic", change: { kind: "create", ...topic } });
}

const ADD: Record<string, (leader: Leader, nth: number) => void> = {
  producers(leader, nth) {
    for (let sequence = 0; sequence < 8; sequence++)
      leader.produce(1, { producerId: KAFKA_IDS + nth, sequence });
  },
  "transactional ids": (leader, nth) => leader.transact(name(nth), KAFKA_IDS + nth, 0),
  "open transactions"(leader, nth) {
    leader.transact(name(nth), KAFKA_IDS + nth, 0);
    for (let sequence = 0; sequence < 8; sequence++)
      leader.produce(1, { producerId: KAFKA_IDS + nth, sequence }, name(nth));
  },
  groups: (leader, nth) => leader.commit(name(nth), 1),
  offsets: (leader, nth) => leader.commit(name(nth), 20),
  cursors: (leader, nth) =>
    leader.change({ kind: "cursor", name: name(nth), offset: 0 as Offset, ttlMs: 0 }),
  topics: (leader, nth) => create(leader, nth, 1),
  partitions(leader, nth) {
    if (nth % 100 === 0) create(leader, nth, 1000);
    for (let each = 1; each <= 10; each++) leader.produce(20 + 10 * nth + each, {});
  },
  "idempotency keys"(leader, nth) {
    const keyHash = Buffer.from(nth.toString(16).padStart(24, "0")).toString();
    leader.produce(1, { idempotency: { keyHash, digest: 2 ** 47 + nth, partitions: 1 } });
  },
  objects(leader, nth) {
    if (nth % 100 === 0) create(leader, nth, 1);
    storeObject(leader, name(nth - (nth % 100)), nth + 1);
  },
};

function liveBytes(): number {
  heap.collect("major");
  heap.collect("major");
  const { heapBytes, bufferBytes } = heap.usage();
  return heapBytes + bufferBytes;
}

/** Nothing may be freed during a later measurement. */
const kept: unknown[] = [];

function compare(add: (leader: Leader, nth: number) => void): number {
  const leader = new Leader(20);
  const [before, weighed] = [liveBytes(), weighTables(leader.state)];
  for (let nth = 0; nth < ROWS; nth++) add(leader, nth);
  const checkpoint = leader.state.encodeCommitted();
  kept.push(leader, checkpoint);
  const bytes = liveBytes() - before;
  if (leader.refusals > 0) throw new Error("rows were refused");
  return (weighTables(leader.state) - weighed) / bytes;
}

const ratios = Object.entries(ADD).map(([rows, add]) => [rows, compare(add)]);
process.stdout.write(`${JSON.stringify(Object.fromEntries(ratios))}\n`);
