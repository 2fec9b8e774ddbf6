// Fetch where compaction has removed records. Consumers of several libraries get stuck there unless
// each response lets them advance.

import { expect, test } from "vitest";
import { REAL_PACKING } from "../../../src/adapters/packing.ts";
import type { ApiHandler, KafkaCall } from "../../../src/api/kafka/broker/handler.ts";
import {
  ConnectionReads,
  readRoom,
} from "../../../src/api/kafka/broker/records/connection-reads.ts";
import { FETCH_HANDLERS } from "../../../src/api/kafka/broker/records/fetch.ts";
import type { Fetch } from "../../../src/api/kafka/protocol/record-apis.ts";
import type { ResponseOf } from "../../../src/api/kafka/protocol/schema.ts";
import { Caller } from "../../../src/api/service/caller.ts";
import { Responses } from "../../../src/api/service/memory/responses.ts";
import type { Instant } from "../../../src/core/base/ids.ts";
import type { Entry, PartitionSpan } from "../../../src/core/entries/entry.ts";
import { KAFKA_PREFIX_BYTES, readKafkaHead } from "../../../src/core/entries/kafka-batch.ts";
import { Servers } from "../../client/servers.ts";

const servers = new Servers();

test.each([
  [
    "behind the last record of a batch gets the next batch",
    1,
    { offset: 2, count: 1, lastOffsetDelta: 0 },
  ],
  [
    "behind all records gets an empty batch up to the end",
    3,
    { offset: 3, count: 0, lastOffsetDelta: 1 },
  ],
])("a fetch from %s", async (_, fetchOffset, expected) => {
  const batch = await fetchBatch(fetchOffset, 12);
  expect({
    offset: batch.readUInt32BE(4),
    ...readKafkaHead(batch.subarray(KAFKA_PREFIX_BYTES)),
  }).toMatchObject(expected);
});

// kafka-go would go back to offset 1. kafka-python needs it to reach the end.
test.each([
  [10, false],
  [4, true],
])("a fetch of version %i gets an empty batch at the end: %s", async (version, isSent) => {
  expect((await fetchBatch(3, version)).length > 0).toBe(isSent);
});

async function fetchBatch(fetchOffset: number, version: number): Promise<Buffer> {
  const { service } = await servers.start("n1");
  const client = servers.client();
  await client.createTopic("keys", { settings: { cleanup: "compact" } });
  for (const key of "abcde") await client.topic("keys").append([{ key, value: key }]);
  // What is left: record 0 of a batch of two, and record 2.
  const { entries } = servers.cluster;
  const [first, , third] = entries.splice(-5) as [Entry, Entry, Entry];
  entries.push(
    { ...first, isCompacted: true, partition: { ...(first.partition as PartitionSpan), count: 2 } },
    third,
  );
  const partitions = [{ partition: 0, currentLeaderEpoch: -1, fetchOffset, partitionMaxBytes: 1 }];
  const request = {
    sessionEpoch: -1,
    maxBytes: 1,
    minBytes: 0,
    topics: [{ topic: "keys", partitions }],
  };
  const clock = { now: () => 0 as Instant };
  const reads = new ConnectionReads({ service, clock }, readRoom());
  const call = {
    service,
    clock,
    reads,
    responses: new Responses(service.node.memory, "kafka", () => undefined),
    version,
    caller: new Caller("root"),
    packing: REAL_PACKING,
  } as KafkaCall;
  const { responses } = (await (FETCH_HANDLERS[0] as ApiHandler).handle(
    request as never,
    call,
  )) as ResponseOf<typeof Fetch>;
  return Buffer.concat(responses?.[0]?.partitions?.[0]?.records as Uint8Array[]);
}
