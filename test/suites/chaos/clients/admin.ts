// Creates and deletes topics through librdkafka.

import { configOf, TOPICS, type TopicName } from "../check/topics.ts";
import { Stuck } from "../findings.ts";
import { SECOND, sleep } from "../time.ts";
import type { World } from "../world.ts";
import { asKafkaError, Client } from "./librdkafka.ts";

const ATTEMPTS = 10;

export function createTopic(world: World, topic: TopicName): Promise<void> {
  const values = [topic, TOPICS[topic].partitions, configOf(topic)];
  return change(world, "create", values, "TOPIC_ALREADY_EXISTS");
}

export function deleteTopic(world: World, topic: TopicName): Promise<void> {
  return change(world, "delete", [topic], "UNKNOWN_TOPIC_OR_PART");
}

/** The error `done` means that an earlier attempt has succeeded. */
async function change(world: World, method: string, values: unknown[], done: string) {
  const nodes = [await world.cluster.leader()];
  const client = new Client(world.setup, { role: "admin", name: "admin", nodes });
  try {
    for (let attempt = 1; ; attempt++) {
      const error = await client.call(method, ...values).then(() => null, asKafkaError);
      if (error === null || error.facts.name === done) return;
      if (attempt === ATTEMPTS) throw new Stuck(`cannot ${method} a topic: ${error.message}`);
      await sleep(SECOND);
    }
  } finally {
    client.kill();
  }
}
