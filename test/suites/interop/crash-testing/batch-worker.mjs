// Copies each batch of orders in one transaction, with kafkajs. That client commits offsets without
// a generation, so only a transactional id that the instances share fences an old one.

import kafkajs from "kafkajs";

const { KAFKA_BOOTSTRAP_SERVERS, CAIRN_INSTANCE } = process.env;
const kafka = new kafkajs.Kafka({ brokers: KAFKA_BOOTSTRAP_SERVERS.split(","), logLevel: 0 });
const transactionalId = process.argv.includes("--fixed") ? "shop" : `shop-${CAIRN_INSTANCE}`;
const producer = kafka.producer({ transactionalId, idempotent: true, maxInFlightRequests: 1 });
const consumer = kafka.consumer({ groupId: "shop", heartbeatInterval: 300, maxWaitTimeInMs: 200 });

async function copy({ topic, partition, messages }) {
  const transaction = await producer.transaction();
  for (const { value } of messages)
    await transaction.send({ topic: "events", messages: [{ value }] });
  const partitions = [{ partition, offset: `${Number(messages.at(-1).offset) + 1}` }];
  await transaction.sendOffsets({ consumerGroupId: "shop", topics: [{ topic, partitions }] });
  await transaction.commit();
}

await producer.connect();
// This fences the earlier producer before the offsets are read.
await (await producer.transaction()).abort();
await consumer.subscribe({ topic: "orders" });
await consumer.run({
  autoCommit: false,
  eachBatch: ({ batch }) => copy(batch).catch(() => process.exit(1)),
});
