// The workload that copies `input` to `output` exactly once, in transactions.

import type { Prng } from "../../../../src/core/base/prng.ts";
import type { Draft } from "../check/ledger.ts";
import type { Row } from "../check/view.ts";
import { say } from "../findings.ts";
import { endsWithin, SECOND } from "../time.ts";
import type { World } from "../world.ts";
import { Consumer, type Position } from "./consumer.ts";
import { Producer } from "./producer.ts";

/** librdkafka can ignore its timeout when it sends offsets. Only a new producer helps then. */
export const HANG_MS = 60 * SECOND;

/** After an abort or an error it starts again, at the offsets that the cluster calls committed. */
export async function runPipeline(world: World, prng: Prng): Promise<void> {
  while (world.phases.isReading) {
    const settings = { "session.timeout.ms": 10_000 };
    const consumer = new Consumer(world, "pipeline", { settings });
    const producer = Producer.transactional(world, "pipeline", "pipeline");
    try {
      await producer.initTransactions();
      await consumer.subscribe("input");
      await copyUntilAbort(world, prng, consumer, producer);
    } catch (error) {
      producer.noteFailure(error);
    }
    producer.kill();
    await consumer.close();
  }
}

async function copyUntilAbort(
  world: World,
  prng: Prng,
  consumer: Consumer,
  producer: Producer,
): Promise<void> {
  while (world.phases.isReading) {
    const rows = await gather(consumer);
    if (rows.length === 0) continue;
    const begunMs = Date.now();
    await producer.begin();
    await producer.send(rows.map(copyOf));
    const sending = producer.sendOffsets(offsetsAfter(rows), await consumer.group());
    if (!(await endsWithin(HANG_MS, sending))) {
      world.findings.count("hangs of librdkafka");
      return say("   pipeline starts again: send_offsets_to_transaction does not return");
    }
    if (prng.chance(3, 100)) return producer.abort();
    await producer.commit();
    world.pauses.beat("pipeline", "pipeline", begunMs);
  }
}

/** A rebalance meanwhile can deliver a record again, so this keeps one for each position. */
async function gather(consumer: Consumer): Promise<Row[]> {
  const rows = new Map<string, Row>();
  const deadline = Date.now() + 1500;
  while (Date.now() < deadline && rows.size < 500) {
    for (const row of (await consumer.poll(1, 0.2)).rows) {
      rows.set(`${row.record.partition}@${row.offset}`, row);
    }
  }
  return [...rows.values()].sort((a, b) => a.offset - b.offset);
}

function copyOf({ record }: Row): Draft {
  return { topic: "output", partition: record.partition, key: null, size: 20, source: record };
}

function offsetsAfter(rows: readonly Row[]): Position[] {
  const offsets = new Map(rows.map(({ record, offset }) => [record.partition, offset + 1]));
  return [...offsets].map(([partition, offset]) => ({ topic: "input", partition, offset }));
}
