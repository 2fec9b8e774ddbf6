// The workloads that read while the faults go on.

import type { Prng } from "../../../../src/core/base/prng.ts";
import { type Acknowledged, describe, isAcknowledged, type Ledger } from "../check/ledger.ts";
import { nameOf, placesOf, TOPIC_NAMES, TOPICS } from "../check/topics.ts";
import { emptyParts, partOf, type Row, type View } from "../check/view.ts";
import { SECOND } from "../time.ts";
import type { World } from "../world.ts";
import { Consumer } from "./consumer.ts";
import type { Settings } from "./librdkafka.ts";

export const FOLLOWER_READS = "reads from a follower";

/** One member of the group that reads `keep`. */
export async function readInGroup(world: World, settings: Settings): Promise<void> {
  const consumer = new Consumer(world, "group", { settings });
  await consumer.subscribe("keep");
  while (world.phases.isReading) {
    for (const { record } of (await consumer.poll(2000, 1)).rows) {
      world.seenByGroup.add(record.id);
      world.pauses.beat("group", nameOf(record), record.sentMs);
    }
    await consumer.tryCommit();
  }
  await consumer.close();
}

/** Follows all lasting topics from their start. With a rack, it may be sent to a follower. */
export async function follow(world: World, rack: string | null): Promise<void> {
  const name = rack === null ? "reader" : "rack";
  const topics = TOPIC_NAMES.filter((topic) => topic !== "temp");
  const view: View = {
    name,
    parts: emptyParts(topics),
    beganMs: Date.now(),
    endedMs: Number.POSITIVE_INFINITY,
    dueMs: 0,
    isFinal: false,
    tempWriter: world.ledger.tempWriter,
  };
  world.views.push(view);
  const consumer = new Consumer(world, name, {
    settings: rack === null ? {} : { "client.rack": rack, "statistics.interval.ms": 5000 },
    onStatistics: (json) => world.findings.count(FOLLOWER_READS, followersIn(json)),
  });
  await consumer.assign(topics.flatMap(placesOf));
  while (world.phases.isReading) {
    for (const row of (await consumer.poll(2000, 0.4)).rows) {
      const part = partOf(view, row.record);
      const { isCompacted, retentionMs } = TOPICS[part.topic];
      part.rows.push(row);
      if (!isCompacted && retentionMs === undefined) part.end = row.offset + 1;
      if (part.topic === "keep") world.pauses.beat(name, nameOf(part), row.record.sentMs);
    }
  }
  await consumer.close();
}

interface Statistics {
  readonly topics: {
    readonly keep?: { readonly partitions: Record<string, { broker: number; leader: number }> };
  };
}

/** How many partitions of `keep` are being fetched from a follower. */
function followersIn(json: string): number {
  const { topics }: Statistics = JSON.parse(json);
  const partitions = Object.values(topics.keep?.partitions ?? {});
  return partitions.filter(({ broker, leader }) => broker >= 0 && broker !== leader).length;
}

/** Asks for old offsets of the topic that offloads, and must get exactly those. */
export async function readOldRecords(world: World, prng: Prng): Promise<void> {
  const consumer = new Consumer(world, "cold", {
    settings: {
      "fetch.min.bytes": 1,
      "max.partition.fetch.bytes": 20_000,
      "queued.min.messages": 1,
    },
  });
  while (await world.phases.nextWrite(SECOND)) {
    const wanted = drawColdRecord(world.ledger, prng);
    if (wanted === null) continue;
    const begunMs = Date.now();
    const { topic, partition, acknowledgement } = wanted;
    await consumer.assign([{ topic, partition, offset: acknowledgement.offset }]);
    let row: Row | undefined;
    while (row === undefined && world.phases.isReading) [row] = (await consumer.poll(1, 0.4)).rows;
    if (row !== undefined && row.record !== wanted) {
      world.findings.wrong("lost", `a read of ${describe(wanted)} gave ${describe(row.record)}`);
    }
    await consumer.unassign();
    world.pauses.beat("cold", "cold", begunMs);
  }
  await consumer.close();
}

function drawColdRecord({ records }: Ledger, prng: Prng): Acknowledged | null {
  for (let tries = 0; tries < 1000 && records.length > 0; tries++) {
    const record = prng.pick(records);
    if (record.topic === "cold" && isAcknowledged(record)) return record;
  }
  return null;
}
