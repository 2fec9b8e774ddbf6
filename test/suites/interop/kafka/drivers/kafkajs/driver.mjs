import { once } from "node:events";
import { createInterface } from "node:readline";
import { Kafka } from "./codecs.mjs";

const [mode, brokers, topic, first, second] = process.argv.slice(2);
const CODECS = ["none", "gzip", "snappy", "lz4", "zstd"];

const logCreator = () => (entry) => console.error(JSON.stringify(entry.log));
const kafka = new Kafka({ brokers: brokers.split(","), logCreator });

async function produce() {
  const acks = Number(second);
  const producer = kafka.producer({ idempotent: acks === -1 });
  await producer.connect();
  const waiting = [];
  let sent = Promise.resolve();
  const send = () =>
    producer.send({ topic, acks, compression: CODECS.indexOf(first), messages: waiting.splice(0) });
  for await (const line of createInterface(process.stdin)) {
    const [timestamp, key, value] = line.split(",").map((text) => (text === "NULL" ? null : text));
    if (waiting.push({ timestamp, key, value, headers: { a: "1", b: "2" } }) === 1)
      sent = sent.then(send);
  }
  await sent;
  await producer.disconnect();
}

async function offsetAt(time) {
  const admin = kafka.admin();
  await admin.connect();
  const [{ offset }] = await admin.fetchTopicOffsetsByTimestamp(topic, Number(time));
  await admin.disconnect();
  return offset;
}

function print({ partition, message: { offset, timestamp, key, value, headers } }) {
  const pairs = Object.entries(headers).map((pair) => pair.join("="));
  console.log([partition, offset, timestamp, key ?? "NULL", value ?? "NULL", ...pairs].join());
}

async function consume() {
  const offset = first === "time" ? await offsetAt(second) : second;
  const consumer = kafka.consumer({
    groupId: topic,
    sessionTimeout: 6000,
    heartbeatInterval: 300,
    retry: { retries: 2 },
    maxWaitTimeInMs: 200,
    rackId: process.env.RACK,
  });
  consumer.on(consumer.events.GROUP_JOIN, () => console.log("assigned"));
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  const running = consumer.run({ eachMessage: print });
  if (mode === "read") consumer.seek({ topic, partition: 0, offset });
  await running;
  await once(process.stdin.resume(), "end");
  await consumer.disconnect();
}

await (mode === "produce" ? produce() : consume());
