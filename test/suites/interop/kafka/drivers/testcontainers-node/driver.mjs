// Starts the image through Testcontainers' Kafka module, prints the broker's address, and stops it when
// the input ends. The argument chooses one of the module's ways to start.

import { text } from "node:stream/consumers";

const [way, version] = process.argv[2].split("-");
const { KafkaContainer } = await import(version === "11" ? "kafka-11" : "@testcontainers/kafka");
const TIMEOUT_MS = 900_000;

// The tag decides between KRaft and ZooKeeper.
const container = new KafkaContainer(way === "kraft" ? "cairn:8.0.0" : "cairn:1.0.0");
// Version 11 waits for all ports, also for ZooKeeper's. That wait has a timeout of its own.
container.waitStrategy?.withStartupTimeout(TIMEOUT_MS);
const started = await container.withStartupTimeout(TIMEOUT_MS).start();
console.log(`broker ${started.getHost()}:${started.getMappedPort(9093)}`);
await text(process.stdin);
await started.stop();
