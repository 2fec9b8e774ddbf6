// The clients of a small team, in a process with the shifted clock. Each line of the input names a job.
// A job connects, does its work as a new producer or group, disconnects, and prints the result.

import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import kafkajs from "kafkajs";
import { connect } from "../../../../dist/bundle/library/client.js";

const [broker, password] = process.argv.slice(2);
const profile = ".cairn/profile.yaml";
process.env.KAFKAJS_NO_PARTITIONER_WARNING = "1";

const order = () => JSON.stringify({ id: crypto.randomUUID(), note: "2 apples ".repeat(30) });

async function withClient(work) {
  const client = connect({ profile, timeoutMs: 20_000 });
  return work(client).finally(() => client.close());
}

const JOBS = {
  append: (nth) =>
    withClient(async (client) => {
      await client.topic("orders").append(Array.from({ length: 20 }, () => ({ value: order() })));
      const price = { key: `item ${nth % 40}`, value: nth % 7 === 0 ? null : order() };
      await client.transaction((tx) => tx.topic("prices").append([price]));
    }),

  async kafka() {
    const producer = new kafkajs.Kafka({
      brokers: [broker],
      ssl: { ca: readFileSync("certs/ca.pem") },
      sasl: { mechanism: "scram-sha-512", username: "shop", password },
      connectionTimeout: 20_000,
      logLevel: 0,
    }).producer({ idempotent: true });
    await producer.connect();
    const sent = producer.send({ topic: "orders", messages: [{ value: order() }] });
    await sent.finally(() => producer.disconnect());
  },

  /** The group never returns. */
  report: (nth) =>
    withClient(async (client) => {
      const stop = new AbortController();
      await client
        .group(`report-${nth}`)
        .work("orders", () => stop.abort(), { signal: stop.signal });
    }),

  /** The number of records in each topic, and the age of the oldest order in days. */
  count: () =>
    withClient(async (client) => {
      const found = { orders: 0, prices: 0, oldestDays: 0 };
      for await (const { timestampMs } of client.topic("orders").read()) {
        found.orders++;
        found.oldestDays = Math.max(found.oldestDays, (Date.now() - timestampMs) / 86_400_000);
      }
      for await (const _ of client.topic("prices").read()) found.prices++;
      return found;
    }),

  /** Only tries to connect. */
  status: () => {
    const client = connect({ profile, timeoutMs: 2000 });
    return client
      .status()
      .then(({ role }) => role)
      .finally(() => client.close());
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const [job, nth] = line.split(" ");
  const outcome = await JOBS[job](Number(nth)).then(
    (result = null) => ({ result }),
    (error) => ({ error: `${job}: ${error.message}` }),
  );
  console.log(JSON.stringify(outcome));
}
