// Groups and workers beside kafkajs, and dead letters.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { WorkOptions } from "../../src/exports/client.ts";
import { type Bed, type Client, type Filling, perRecord, type Uses } from "./bed.ts";
import { GZIP } from "./commands.ts";
import { type Cost, measure } from "./costs.ts";
import { type Pass, passing } from "./reads.ts";

type Handler = Parameters<ReturnType<Client["group"]>["work"]>[1];

const many = (bed: Bed): Filling => ({ partitions: 12, count: Math.ceil(bed.count / 3) });
export const few = (bed: Bed): Filling => ({ partitions: 12, count: bed.scaled(1500) });
const nothing = (): undefined => undefined;
/** Nearly all handlers wait for something. */
export const waitBriefly = (): Promise<void> => sleep(1);

function working(options: WorkOptions, handle: (...given: never[]) => unknown = nothing): Pass {
  return (bed, client, topic, count) => {
    const stop = new AbortController();
    let left = count;
    const handler = async (...given: never[]): Promise<void> => {
      try {
        await handle(...given);
      } finally {
        if (--left === 0) stop.abort();
      }
    };
    return client
      .group(bed.newName())
      .work(topic, handler as never, { ...options, signal: stop.signal });
  };
}

export function consumingWithKafkajs(handle: () => unknown = nothing): Pass {
  return async (bed, _, topic, count) => {
    const consumer = (await bed.kafka()).consumer({ groupId: bed.newName(), maxWaitTimeInMs: 20 });
    await consumer.subscribe({ topic, fromBeginning: true });
    const { promise, resolve } = Promise.withResolvers<void>();
    let left = count;
    const eachMessage = async (): Promise<void> => {
      await handle();
      if (--left === 0) resolve();
    };
    await consumer.run({ eachMessage });
    await promise;
    await consumer.disconnect();
  };
}

const consumeInGroup: Pass = async (bed, client, topic, count) => {
  let left = count;
  for await (const { records } of client.group(bed.newName()).consume([topic])) {
    left -= records.length;
    if (left === 0) break;
  }
};

const workInTransactions: Pass = async (bed, client, topic, count) => {
  const results = await bed.once("results", () => bed.createTopic());
  const handle = (_: unknown, consumes: Parameters<Handler>[1]) =>
    client.transaction((tx) => tx.topic(results).append(bed.messages(1, 0)), { consumes });
  await working({}, handle)(bed, client, topic, count);
};

/** Every second record fails: a run of failures would look like an outage. */
function makeLetters(bed: Bed): Promise<{ letters: string; count: number; cost: Cost }> {
  return bed.once("letters", async () => {
    const count = bed.scaled(2000);
    const [agent, topic] = [await bed.agent(), await bed.filled({ count: 2 * count })];
    const letters = `${topic}-dead`;
    const handle = ({ offset }: { offset: number }): void => assert(offset % 2 === 1);
    const work = working({ retries: 0, deadLetter: letters, onError: nothing }, handle);
    const load = { calls: 1, records: count, isCold: true };
    const cost = await measure([agent], load, () => work(bed, agent.client, topic, 2 * count));
    assert.equal(await agent.client.topic(letters).checkTail(), count);
    return { letters, count, cost };
  });
}

/** Copies a topic with a read and appends. */
export async function copyTopic(
  from: readonly [Client, string],
  to: readonly [Client, string],
  batch: number,
): Promise<void> {
  const target = to[0].topic(to[1]);
  const records: Parameters<typeof target.append>[0][number][] = [];
  for await (const { key, value, headers = [] } of from[0].topic(from[1]).read())
    if (records.push({ key, value, headers }) === batch) await target.append(records.splice(0));
  if (records.length > 0) await target.append(records);
}

async function replayLetters(bed: Bed, isByHand: boolean): Promise<Cost> {
  const [agent, { letters, count }] = [await bed.agent(), await makeLetters(bed)];
  const [{ client }, target] = [agent, await bed.createTopic()];
  return measure([agent], { calls: 1, records: count, isCold: true }, async () => {
    if (isByHand) return copyTopic([client, letters], [client, target], bed.batch);
    const { replayed } = await client.replayDeadLetters(letters);
    assert.deepEqual(Object.values(replayed), [count]);
  });
}

export const WORKER_USES: Uses = {
  "group-consume": perRecord("kcat-consume", passing(consumeInGroup, many)),
  "kafkajs-consume": perRecord("kcat-consume", passing(consumingWithKafkajs(), many)),
  "kafkajs-consume-gzip": perRecord(
    "kcat-consume-gzip",
    passing(consumingWithKafkajs(), (bed) => ({ ...many(bed), ...GZIP })),
  ),
  work: perRecord("kafkajs-consume", passing(working({}), many)),
  "work-by-key": perRecord(
    "kafkajs-consume",
    passing(working({ concurrency: 50, order: "key" }), many),
  ),
  "work-rate-limit": perRecord(
    "kafkajs-consume",
    passing(working({ rateLimit: { calls: 100_000, perMs: 10 } }), many),
  ),
  "kafkajs-1ms": perRecord(null, passing(consumingWithKafkajs(waitBriefly), few)),
  "work-1ms": perRecord("kafkajs-1ms", passing(working({}, waitBriefly), few)),
  "work-1ms-interval": perRecord(
    "kafkajs-1ms",
    passing(working({ commitIntervalMs: 100 }, waitBriefly), few),
  ),
  "work-transaction": perRecord(
    "transaction",
    passing(workInTransactions, (bed) => ({ partitions: 12, count: bed.scaled(400) })),
  ),
  "dead-letter": perRecord("append-one", async (bed) => (await makeLetters(bed)).cost),
  "copy-letters": perRecord(null, (bed) => replayLetters(bed, true)),
  "replay-letters": perRecord("copy-letters", (bed) => replayLetters(bed, false)),
};
