// `cluster.proxy()`, with kafkajs.

import { once } from "node:events";
import { connect } from "node:net";
import { Kafka } from "kafkajs";
import { expect, test } from "vitest";
import { startCluster } from "../../src/exports/testing.ts";
import { portOf } from "../../src/testing/proxy/proxy-server.ts";
import { ORDER, testHolds } from "./hold-cases.ts";

const kafka = (brokers: string[], retries = 10) =>
  new Kafka({ brokers, logLevel: 0, retry: { initialRetryTime: 10, retries } });

testHolds(
  {
    producer: (brokers, idempotent) => kafka(brokers).producer({ idempotent }),
    async consume(brokers, handle) {
      const consumer = kafka(brokers).consumer({ groupId: "shop", maxWaitTimeInMs: 20 });
      await consumer.subscribe({ topic: "orders", fromBeginning: true });
      await consumer.run({ eachMessage: async () => handle() });
      return consumer;
    },
  },
  1,
);

test("a hold counts only its own topic, and can wait for a transaction", async () => {
  await using cluster = await startCluster({ topics: { orders: 1, audit: 1 } });
  const proxy = await cluster.proxy();
  const producer = kafka(proxy.kafkaBrokers).producer({
    transactionalId: "shop",
    idempotent: true,
  });
  await producer.connect();
  const transaction = await producer.transaction();
  const second = proxy.hold({ at: "before-append", topic: "orders", nth: 2 });
  const commit = proxy.hold({ at: "before-commit", topic: "transaction" });
  await transaction.send({ ...ORDER, topic: "audit" });
  await transaction.send(ORDER);
  const done = transaction.send(ORDER).then(() => transaction.commit());
  (await second).release();
  const held = await commit;
  expect(await cluster.client.listTransactions()).toHaveLength(1);
  held.release();
  await done;
  expect(await cluster.client.listTransactions()).toEqual([]);
  await producer.disconnect();
});

test("it ends a connection that is not Kafka's, and refuses all until `heal`", async () => {
  await using cluster = await startCluster({ topics: { orders: 1 } });
  const proxy = await cluster.proxy();
  for (const bytes of ["GET / HTTP/1.1\r\n\r\n", "\0\0\0\x01?"]) {
    const socket = connect(portOf(proxy.kafkaBrokers[0] ?? ""), "127.0.0.1");
    socket.write(bytes);
    await once(socket.resume(), "close");
  }
  proxy.disconnect();
  await expect(kafka(proxy.kafkaBrokers, 0).admin().connect()).rejects.toThrow(/onnection/);
  proxy.heal();
  const admin = kafka(proxy.kafkaBrokers).admin();
  const { brokers } = await admin.describeCluster();
  expect(brokers.map(({ host, port }) => `${host}:${port}`)).toEqual(proxy.kafkaBrokers);
  await admin.disconnect();
});

test("wrong options are refused, and a hold that was never reached rejects at the end", async () => {
  await using cluster = await startCluster();
  const proxy = await cluster.proxy();
  expect(() => proxy.hold({ at: "mark" } as never)).toThrow("expected one of before-append");
  expect(() => proxy.hold({ at: "after-fetch", nth: 0 })).toThrow("nth");
  expect(() => proxy.hold({ at: "after-fetch", topics: [] } as never)).toThrow("topics is none of");
  const holding = proxy.hold({ at: "after-commit" });
  await cluster.stop();
  await expect(holding).rejects.toThrow("closed before its client reached after-commit");
  await expect(cluster.proxy()).rejects.toThrow("stopped");
});
