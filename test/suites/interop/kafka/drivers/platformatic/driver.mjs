import { createInterface } from "node:readline";
import { Consumer, Producer } from "@platformatic/kafka";

const [mode, brokers, topic, first, second] = process.argv.slice(2);
// The default of three retries can end before an election does.
const common = { clientId: "driver", bootstrapBrokers: brokers.split(","), retries: 20 };
const bytesOf = (text) => (text === "NULL" ? undefined : Buffer.from(text));

async function produce() {
  const acks = Number(second);
  const producer = new Producer({ ...common, acks, idempotent: acks === -1, compression: first });
  const headers = new Map(["a=1", "b=2"].map((pair) => pair.split("=").map(bytesOf)));
  const waiting = [];
  let sent = Promise.resolve();
  for await (const line of createInterface(process.stdin)) {
    const [time, key, value] = line.split(",");
    waiting.push({
      topic,
      timestamp: BigInt(time),
      key: bytesOf(key),
      value: bytesOf(value),
      headers,
    });
    if (waiting.length === 1)
      sent = sent.then(() => producer.send({ messages: waiting.splice(0) }));
  }
  await sent;
  await producer.close();
}

async function startOf(consumer) {
  if (mode === "group") return { mode: "committed", fallbackMode: "earliest" };
  let offset = BigInt(second);
  if (first === "time")
    [offset] = (await consumer.listOffsets({ topics: [topic], timestamp: offset })).get(topic);
  return { mode: "manual", offsets: [{ topic, partition: 0, offset }] };
}

async function consume() {
  const instance = mode === "group" && second !== "NULL" ? { groupInstanceId: second } : {};
  const consumer = new Consumer({
    ...common,
    ...instance,
    groupId: topic,
    heartbeatInterval: 300,
    maxWaitTime: 200,
  });
  consumer.on("consumer:group:join", () => console.log("assigned"));
  const stream = await consumer.consume({ topics: [topic], ...(await startOf(consumer)) });
  process.stdin.resume().on("end", () => stream.close());
  for await (const { partition, offset, timestamp, key, value, headers } of stream) {
    const pairs = [...headers].map((pair) => pair.join("="));
    console.log([partition, offset, timestamp, key ?? "NULL", value ?? "NULL", ...pairs].join());
  }
  await consumer.close(true);
}

await (mode === "produce" ? produce() : consume());
