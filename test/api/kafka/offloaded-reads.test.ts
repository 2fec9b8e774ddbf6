// Kafka's requests for partitions whose records are in a slow or broken object store.

import { setImmediate as nextRound } from "node:timers/promises";
import { expect, test, vi } from "vitest";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { Fetch, ListOffsets } from "../../../src/api/kafka/protocol/record-apis.ts";
import { CreateTopics } from "../../../src/api/kafka/protocol/topic-apis.ts";
import { loneService } from "../service/lone-service.ts";
import { directClient } from "./direct-client.ts";

const AWAY = { code: "store-unavailable", object: "o", what: "away" } as const;
const DAMAGED = { code: "damaged", file: "o", position: 0, what: "a bit" } as const;

/** Each partition seems to have nine records, which are offloaded before `localStart`. */
async function setUp(localStart = 9) {
  const { service, run } = loneService([]);
  const ask = directClient(service, run);
  await ask(CreateTopics, { topics: [{ name: "t", numPartitions: 40, replicationFactor: -1 }] });
  const { node } = service;
  const partition = node.partition.bind(node);
  const ends = { localStart, stableOffset: 9, endOffset: 9, offloaded: { localStart } };
  vi.spyOn(node, "partition").mockImplementation(
    (place) => ({ ...partition(place), ...ends }) as never,
  );
  return { service, ask };
}

test("searches by time run side by side, and are answered in order", async () => {
  const { service, ask } = await setUp();
  let [open, most] = [0, 0];
  vi.spyOn(service.node, "read").mockImplementation(async () => {
    most = Math.max(most, ++open);
    await nextRound();
    open--;
    return AWAY;
  });
  const partitions = Array.from({ length: 40 }, (_, partitionIndex) => ({ partitionIndex }));
  const asked = partitions.map((each) => ({ ...each, timestamp: 5 }));
  expect(await ask(ListOffsets, { topics: [{ name: "t", partitions: asked }] })).toMatchObject({
    topics: [{ partitions }],
  });
  expect(most).toBe(16);
});

test.each([
  ["a store that is away", AWAY, 1, 9, ERROR.kafkaStorageError],
  ["damage that another broker may not have", DAMAGED, 3, 9, ERROR.kafkaStorageError],
  ["a single node's object that may come back", DAMAGED, 1, 9, ERROR.kafkaStorageError],
  ["damage to the only copy", DAMAGED, 1, 0, ERROR.corruptMessage],
])(
  "a Fetch reports %s only at the end of its wait",
  async (_, result, count, localStart, errorCode) => {
    const { service, ask } = await setUp(localStart);
    const status = service.status();
    const members = Array.from({ length: count }, () => status?.members[0]);
    vi.spyOn(service, "status").mockReturnValue({ ...status, members } as never);
    const answer = { kind: "fetched-partitions", requestId: 1, parts: [{ nth: 0, result }] };
    const asked = vi.spyOn(service.node, "ask").mockResolvedValue(answer as never);
    const topics = [
      { topic: "t", partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 99 }] },
    ];
    const { responses } = await ask(
      Fetch,
      { topics, maxWaitMs: 500, minBytes: 1 },
      { version: 12 },
    );
    expect(responses).toMatchObject([{ partitions: [{ errorCode }] }]);
    // The timer of the wait sends away a caller that waits for the store.
    expect(asked.mock.calls.map(([waiter]) => waiter?.isGone)).toEqual([localStart > 0]);
  },
);
