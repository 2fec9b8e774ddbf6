// Reads of whole topics, tables, and look-ups of one record.

import assert from "node:assert/strict";
import {
  type Bed,
  type Client,
  type Filling,
  perCall,
  perRecord,
  type Use,
  type Uses,
} from "./bed.ts";
import { GZIP } from "./commands.ts";
import { type Cost, measure } from "./costs.ts";
import { ORDER } from "./orders.ts";

/** Goes once through a topic that has `count` records. */
export type Pass = (bed: Bed, client: Client, topic: string, count: number) => Promise<unknown>;

const COMPACTED: Filling = { settings: { cleanup: "compact" } };

export function passing(pass: Pass, fill: (bed: Bed) => Filling = () => ({})): Use["measure"] {
  return async (bed) => {
    const filling = fill(bed);
    const [agent, topic] = [await bed.agent(), await bed.filled(filling)];
    const records = filling.count ?? bed.count;
    return measure([agent], { calls: 2, records }, () => pass(bed, agent.client, topic, records));
  };
}

async function expectCount(records: AsyncIterable<unknown>, count: number): Promise<void> {
  let found = 0;
  for await (const _ of records) found++;
  assert.equal(found, count);
}

const readAll: Pass = (_, client, topic, count) => expectCount(client.topic(topic).read(), count);

const readByHand: Pass = async (_, client, topic) => {
  for await (const record of client.topic(topic).read()) ORDER.parse(JSON.parse(record.text()));
};

const readTyped: Pass = (_, client, topic, count) =>
  expectCount(client.topic(topic, { codec: "json", schema: ORDER }).read(), count);

const readIntoMap: Pass = async (_, client, topic, count) => {
  const map = new Map<unknown, unknown>();
  for await (const { key, value } of client.topic(topic, { codec: "json" }).read())
    map.set(key, value);
  assert.equal(map.size, count);
};

const loadTable: Pass = async (_, client, topic, count) => {
  const table = await client.table(client.topic(topic, { codec: "json" }));
  assert.equal(table.size, count);
  table.close();
};

/** A topic with a bulk load, and a time at which some record of it was appended. */
function fillTimed(bed: Bed): Promise<readonly [string, (nth: number) => number]> {
  return bed.once("timed", async () => {
    const { client } = await bed.agent();
    const topic = await bed.filled();
    const readTime = async (from: number): Promise<number> =>
      (await Array.fromAsync(client.topic(topic).read({ from, limit: 1 })))[0]?.timestampMs ?? 0;
    const [first, last] = [await readTime(0), await readTime(bed.count - 1)];
    return [topic, (nth) => first + Math.floor(((last - first) * bed.scatter(nth)) / bed.count)];
  });
}

function lookingUp(isByTime: boolean): Use["measure"] {
  return async (bed) => {
    const [agent, [name, pickTime]] = [await bed.agent(), await fillTimed(bed)];
    const topic = agent.client.topic(name);
    return measure([agent], { calls: bed.scaled(1200) }, (nth) => {
      const place = isByTime ? { fromTime: new Date(pickTime(nth)) } : { from: bed.scatter(nth) };
      return expectCount(topic.read({ ...place, limit: 1 }), 1);
    });
  };
}

async function findTimesWithKafkajs(bed: Bed): Promise<Cost> {
  const [[topic, pickTime], admin] = [await fillTimed(bed), (await bed.kafka()).admin()];
  bed.atEnd(() => admin.disconnect());
  return measure([await bed.agent()], { calls: bed.scaled(600) }, (nth) =>
    admin.fetchTopicOffsetsByTimestamp(topic, pickTime(nth)),
  );
}

export const READ_USES: Uses = {
  read: perRecord("kcat-consume", passing(readAll)),
  "read-gzip": perRecord(
    "kcat-consume-gzip",
    passing(readAll, () => GZIP),
  ),
  "read-by-hand": perRecord(null, passing(readByHand)),
  "read-typed": perRecord("read-by-hand", passing(readTyped)),
  "read-into-map": perRecord(
    null,
    passing(readIntoMap, () => COMPACTED),
  ),
  table: perRecord(
    "read-into-map",
    passing(loadTable, () => COMPACTED),
  ),
  "read-one": perCall("echo-v1-consume", lookingUp(false)),
  "read-one-by-time": perCall("echo-v1-consume", lookingUp(true)),
  "kafkajs-offset-by-time": perCall("echo-v1-consume", findTimesWithKafkajs),
};
