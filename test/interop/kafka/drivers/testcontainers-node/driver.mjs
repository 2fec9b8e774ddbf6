// Starts the image through Testcontainers' Kafka module, prints the broker's address, and stops it when
// the input ends. The argument chooses one of the module's ways to start.

import { text } from "node:stream/consumers";

const WAYS = {
  zookeeper: ({ KafkaContainer }) => new KafkaContainer("cairn:1.0.0"),
  kraft: ({ KafkaContainer }) => new KafkaContainer("cairn:8.0.0"),
};
// Version 11 waits for all ports, also for ZooKeeper's. Version 12 waits for the health check.
const [way, version] = process.argv[2].split("-");
const library = await import(version === "11" ? "kafka-11" : "@testcontainers/kafka");
const container = await WAYS[way](library).withStartupTimeout(900_000).start();
console.log(`broker ${container.getHost()}:${container.getMappedPort(9093)}`);
await text(process.stdin);
await container.stop();
