// A small shop on kafkajs, for the tests of `cairn test`. Its first argument is one of:
//   seed     appends three orders
//   careless charges an order again when it gets it again
//   careful  charges each order once
//   brittle  exits when it gets an order again
//   remote   also reports each charge to $STORE, only logs a failure, and sends a receipt with acks=1
//   referred asks $STORE for its address at the first order, and reports each charge there
//   greets   also asks, but reports to $STORE
//   both     reports each charge to $STORE and to that address
//   old      sends a request that is too old
// A charge is a file in $CAIRN_RUN_DIR/charges.

import { mkdirSync, writeFileSync } from "node:fs";
import { get } from "node:http";
import { connect } from "node:net";
import kafkajs from "kafkajs";

const { KAFKA_BOOTSTRAP_SERVERS, CAIRN_RUN_DIR, CAIRN_MARK_URL, STORE } = process.env;
const mode = process.argv[2];
const kafka = new kafkajs.Kafka({ brokers: KAFKA_BOOTSTRAP_SERVERS.split(","), logLevel: 0 });

const producer = kafka.producer();

let address;

async function charge({ message: { value } }) {
  if (["referred", "greets", "both"].includes(mode)) {
    address ??= await (await fetch(`${STORE}/address`)).text();
    if (mode !== "greets") await (await fetch(address)).text();
    if (mode !== "referred") await (await fetch(STORE)).text();
  }
  if (mode === "remote") {
    if (!(await fetch(STORE).catch(console.error))) return;
    await producer.connect();
    await producer.send({ topic: "receipts", acks: 1, messages: [{ value }] });
  }
  const file = `${CAIRN_RUN_DIR}/charges/${value}${mode === "careless" ? process.pid : ""}`;
  try {
    writeFileSync(file, "", { flag: mode === "brittle" ? "wx" : "w" });
  } catch {
    console.error(`duplicate key ${value}`);
    process.exit(3);
  }
  console.log(`charged ${value}`);
  await new Promise((resolve) => get(`${CAIRN_MARK_URL}charged`, resolve));
}

if (mode === "seed") {
  mkdirSync(`${CAIRN_RUN_DIR}/charges`, { recursive: true });
  await producer.connect();
  await producer.send({ topic: "orders", messages: ["a", "b", "c"].map((value) => ({ value })) });
  await producer.disconnect();
} else if (mode === "old") {
  const [host, port] = KAFKA_BOOTSTRAP_SERVERS.split(":");
  // The size and the header of OffsetCommit 1
  connect(Number(port), host).write(Buffer.from("0000000a00080001000000010000", "hex"));
} else {
  const consumer = kafka.consumer({
    groupId: "shop",
    maxWaitTimeInMs: 100,
    heartbeatInterval: 200,
  });
  await consumer.subscribe({ topic: "orders" });
  await consumer.run({ eachMessage: charge, autoCommitThreshold: 1 });
}
