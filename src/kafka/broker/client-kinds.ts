// What the metadata says about a member that has stopped. Most clients keep trying a broker while it
// is listed, so it leaves the list at once, as in Kafka. Two libraries have bugs that need more.

import type { Call } from "./handler.ts";

/**
 * librdkafka caches a group's coordinator for 15 s, and a transaction hangs if that broker vanishes
 * before the client has tried it again. Its bindings often send names of their own.
 * See https://github.com/confluentinc/librdkafka/issues/5511.
 */
export function isLibrdkafka({ software, clientId }: Call): boolean {
  return /rdkafka|confluent-kafka|karafka|waterdrop/i.test(`${software} ${clientId}`);
}

/**
 * kafkajs stays with a dead follower for five minutes. It means to look for that follower among the
 * offline replicas, but looks for the leader. It sends no name, and version 6 of Metadata.
 */
export function mayBeKafkajs({ software, version }: Call): boolean {
  return software === "" && version === 6;
}
