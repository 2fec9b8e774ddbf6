// What Kafka's clients get from a topic that a restore has not filled yet.

import { expect, test } from "vitest";
import { Metadata } from "../../../src/api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { CreateTopics, DeleteTopics } from "../../../src/api/kafka/protocol/topic-apis.ts";
import { Caller } from "../../../src/api/service/caller.ts";
import { RESTORE_MARK } from "../../../src/core/entries/topics.ts";
import { CASES, startWorld } from "./handler-cases.ts";
import { errorsIn } from "./raw-client.ts";
import { APIS } from "./samples.ts";

const name = "wages";

async function start() {
  const world = await startWorld();
  const { ask, run, service } = world;
  await ask(DeleteTopics, { topics: [{ name }] });
  const request = { name, partitions: 1, settings: { [RESTORE_MARK]: name } };
  expect(await run(service.topics.create(new Caller("root"), request))).toMatchObject({
    kind: "done",
  });
  return world;
}

test.each([
  ["Produce", 9],
  ["Fetch", 12],
  ["ListOffsets", 7],
  ["OffsetForLeaderEpoch", 4],
  ["OffsetCommit", 9],
  ["DeleteRecords", 2],
  ["DescribeTopicPartitions", 0],
  ["DescribeConfigs", 4],
  ["AlterConfigs", 2],
  ["IncrementalAlterConfigs", 1],
  ["CreatePartitions", 3],
])("%s does not know it", async (title, version) => {
  const world = await start();
  const api = APIS.find((each) => each.name === title) ?? expect.unreachable();
  const response = await world.ask(api, CASES[title]?.request(world) as never, { version });
  expect(errorsIn(response)).toEqual([ERROR.unknownTopicOrPartition]);
});

test("clients wait for its leader and cannot create it, and an operator can delete it", async () => {
  const { ask } = await start();
  const lookUp = async (allowAutoTopicCreation: boolean) =>
    (await ask(Metadata, { topics: [{ name }], allowAutoTopicCreation })).topics;
  for (const creates of [true, false])
    expect(await lookUp(creates)).toMatchObject([
      { errorCode: ERROR.leaderNotAvailable, partitions: [] },
    ]);
  const { topics } = await ask(Metadata, { topics: null });
  expect(topics.map((topic) => topic.name)).not.toContain(name);
  const creation = { topics: [{ name, numPartitions: 1, replicationFactor: -1 }] };
  expect(errorsIn(await ask(CreateTopics, creation))).toEqual([ERROR.topicAlreadyExists]);
  expect(errorsIn(await ask(DeleteTopics, { topics: [{ name }] }))).toEqual([]);
  expect(await lookUp(false)).toMatchObject([{ errorCode: ERROR.unknownTopicOrPartition }]);
});
