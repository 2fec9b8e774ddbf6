// `cluster.proxy()` with Confluent's JavaScript client, which is built on librdkafka.

import { createRequire } from "node:module";
import { beforeEach } from "vitest";
import { testHolds } from "../../../testing/hold-cases.ts";
import { requireDriver } from "../kafka/cluster.ts";

let driver = "";
beforeEach(({ skip }) => {
  driver = requireDriver("confluent-js", skip);
}, 900_000);

function kafka(brokers: string[]) {
  const { Kafka } = createRequire(driver)("@confluentinc/kafka-javascript").KafkaJS;
  return new Kafka({ kafkaJS: { brokers, logLevel: 0 } });
}

testHolds(
  {
    producer: (brokers, idempotent) => kafka(brokers).producer({ kafkaJS: { idempotent } }),
    async consume(brokers, handle) {
      const consumer = kafka(brokers).consumer({
        kafkaJS: { groupId: "shop", fromBeginning: true },
      });
      await consumer.connect();
      await consumer.subscribe({ topic: "orders" });
      await consumer.run({ eachMessage: async () => handle() });
      return consumer;
    },
  },
  3,
);
