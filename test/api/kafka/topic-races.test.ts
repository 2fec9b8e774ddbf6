// Another client changes a topic between the moment a handler has read it and the handler's entry.

import { expect, test, vi } from "vitest";
import { Metadata } from "../../../src/api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import {
  CreatePartitions,
  CreateTopics,
  DeleteTopics,
} from "../../../src/api/kafka/protocol/topic-apis.ts";
import { loneService } from "../service/lone-service.ts";
import { directClient } from "./direct-client.ts";
import { errorsIn } from "./raw-client.ts";

const name = "orders";
const NEW_TOPIC = { topics: [{ name, numPartitions: 1, replicationFactor: -1 }] };

async function start() {
  const { service, run } = loneService();
  const ask = directClient(service, run);
  const topicId = (await ask(CreateTopics, NEW_TOPIC)).topics[0]?.topicId;
  const beforeNextChange = (overtake: () => Promise<unknown>) =>
    vi.spyOn(service.topics, "change").mockImplementationOnce(async (...request) => {
      await overtake();
      return service.topics.change(...request);
    });
  return { ask, topicId, beforeNextChange };
}

test("a deletion by id spares a new topic of the same name", async () => {
  const { ask, topicId, beforeNextChange } = await start();
  beforeNextChange(async () => {
    await ask(DeleteTopics, { topics: [{ name }] });
    await ask(CreateTopics, NEW_TOPIC);
  });
  const response = await ask(DeleteTopics, { topics: [{ topicId }] });
  expect(response.responses).toMatchObject([{ topicId, errorCode: ERROR.unknownTopicId }]);
  const metadata = await ask(Metadata, { topics: [{ name }], allowAutoTopicCreation: false });
  expect(errorsIn(metadata)).toEqual([]);
});

test("a number of partitions that has just been exceeded is invalid", async () => {
  const { ask, beforeNextChange } = await start();
  const grow = (count: number) =>
    ask(CreatePartitions, { topics: [{ name, count, assignments: null }] });
  beforeNextChange(() => grow(3));
  expect(errorsIn(await grow(2))).toEqual([ERROR.invalidPartitions]);
});
