// The workloads that write: idempotent producers, and producers with transactions.

import type { Prng } from "../../../../src/core/base/prng.ts";
import type { Draft } from "../check/ledger.ts";
import { TOPICS, type TopicName } from "../check/topics.ts";
import { SECOND, sleep } from "../time.ts";
import type { World } from "../world.ts";
import { Producer } from "./producer.ts";

/** A producer with so many unanswered records sends no more. */
const BACKLOG_MAX = 5000;
const SIZES: Partial<Record<TopicName, number>> = { busy: 500, cold: 6000 };

export function draw(world: World, prng: Prng, topic: TopicName, inTransaction = false): Draft {
  const { partitions, isCompacted } = TOPICS[topic];
  if (!isCompacted) {
    const size = SIZES[topic] ?? prng.between(20, 160);
    return { topic, partition: prng.below(partitions), key: null, size };
  }
  const [kind, number] = drawKey(world, prng, inTransaction);
  const size = prng.chance(35, 100) ? null : 80;
  return { topic, partition: number % partitions, key: `${kind}-${number}`, size };
}

/** Most keys are in use for a while and then never again, so that an error stays visible. */
function drawKey(world: World, prng: Prng, inTransaction: boolean): [string, number] {
  // Only transactions write these, so an aborted record is often the last one of its key.
  if (inTransaction && prng.chance(6, 10)) {
    return ["own", (world.ledger.transactions.length >> 1) + prng.below(12)];
  }
  if (prng.chance(3, 10)) return ["hot", prng.below(30)];
  return ["passing", Math.floor((Date.now() - world.beganMs) / 500) + prng.below(60)];
}

export interface PlainLoad {
  readonly codec: string;
  /** Each record goes to one of these. */
  readonly topics: readonly TopicName[];
  /** Each turn also has one record for each of these. */
  readonly always: readonly TopicName[];
}

/** Writes half of the run's rate, and retries for ever. */
export async function writePlainly(world: World, prng: Prng, load: PlainLoad): Promise<void> {
  const producer = new Producer(world, `writer-${load.codec}`, {
    "enable.idempotence": true,
    "message.timeout.ms": 0,
    "linger.ms": 200,
    "compression.type": load.codec,
  });
  let lastMs = Date.now();
  let backlog = 0;
  while (await world.phases.nextWrite(500)) {
    const seconds = Math.min((Date.now() - lastMs) / SECOND, 2);
    lastMs = Date.now();
    const length = Math.round((seconds * world.setup.rate) / 2);
    const topics = [...Array.from({ length }, () => prng.pick(load.topics)), ...load.always];
    if (backlog < BACKLOG_MAX) await producer.send(topics.map((topic) => draw(world, prng, topic)));
    backlog = await producer.flush(0.2);
  }
  await producer.finish();
}

const TRANSACTION_TOPICS: readonly TopicName[] = ["input", "keyed", "keyed", "ageing", "busy"];

/** The careless writer sometimes keeps a transaction open for long, and sometimes crashes in one. */
export async function writeTransactions(
  world: World,
  prng: Prng,
  manner: "quick" | "careless",
): Promise<void> {
  const isCareless = manner === "careless";
  let life = 0;
  while (await world.phases.nextWrite(0)) {
    const producer = Producer.transactional(world, manner, `${manner}-${life}`);
    try {
      await producer.initTransactions();
      while (await world.phases.nextWrite(600)) {
        const begunMs = Date.now();
        await producer.begin();
        await sendSome(world, prng, producer);
        // Meanwhile its records are archived.
        if (isCareless && prng.chance(3, 100)) await sleep(prng.between(3 * SECOND, 15 * SECOND));
        await sendSome(world, prng, producer);
        if (isCareless && prng.chance(3, 100)) {
          world.findings.count("transactions abandoned");
          // If the successor has another id, only the timeout ends the transaction.
          if (prng.chance(1, 6)) life += 1;
          break;
        }
        await (prng.chance(7, 10) ? producer.commit() : producer.abort());
        if (!isCareless) world.pauses.beat("transaction", manner, begunMs);
      }
    } catch (error) {
      producer.noteFailure(error);
    }
    producer.kill();
  }
}

async function sendSome(world: World, prng: Prng, producer: Producer): Promise<void> {
  const more = Array.from({ length: prng.between(1, 11) }, () => prng.pick(TRANSACTION_TOPICS));
  const topics: TopicName[] = ["input", ...more];
  await producer.send(topics.map((topic) => draw(world, prng, topic, true)));
  await producer.flush();
}
