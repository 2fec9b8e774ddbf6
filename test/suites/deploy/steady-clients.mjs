// A Kafka producer and a consumer that know only n1, and run until SIGTERM. Then the consumer must
// have every record that was acknowledged. Arguments: the CA's file and the password of `shop`.

import { readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Kafka, logLevel } from "kafkajs";

const [caFile, password] = process.argv.slice(2);
const kafka = new Kafka({
  brokers: ["10.0.0.1:9092"],
  ssl: { ca: readFileSync(caFile) },
  sasl: { mechanism: "scram-sha-512", username: "shop", password },
  connectionTimeout: 30_000,
  retry: { retries: 10 },
  logLevel: logLevel.NOTHING,
});
const unread = new Set();
const consumer = kafka.consumer({ groupId: "billing" });
await consumer.subscribe({ topic: "orders", fromBeginning: true });
await consumer.run({ eachMessage: async ({ message }) => void unread.delete(`${message.value}`) });
const producer = kafka.producer();
await producer.connect();

writeFileSync("clients.pid", String(process.pid));
let isStopping = false;
process.on("SIGTERM", () => {
  isStopping = true;
});
// Some more follow the signal, so that they go to the leader of that time.
for (let [nth, left] = [0, 10]; left > 0; nth++) {
  unread.add(`steady-${nth}`);
  await producer.send({ topic: "orders", messages: [{ value: `steady-${nth}` }] });
  if (nth === 0) console.log("running");
  if (isStopping) left--;
  await sleep(100);
}
while (unread.size > 0) await sleep(100);
console.log("all were consumed");
process.exit();
