// OffsetFetch reads transactions and offsets one after the other, and the log goes on in between.

import { expect, test, vi } from "vitest";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { OffsetCommit, OffsetFetch } from "../../../src/api/kafka/protocol/group-apis.ts";
import { InitProducerId } from "../../../src/api/kafka/protocol/record-apis.ts";
import { CreateTopics } from "../../../src/api/kafka/protocol/topic-apis.ts";
import { TxnOffsetCommit } from "../../../src/api/kafka/protocol/transaction-apis.ts";
import { loneService } from "../service/lone-service.ts";
import { directClient } from "./direct-client.ts";

test("an offset stays unstable if its topic is deleted just before the response", async () => {
  const { service, run } = loneService([]);
  const ask = directClient(service, run);
  const at = (committedOffset: number) => ({
    groupId: "g",
    topics: [{ name: "t", partitions: [{ committedOffset }] }],
  });
  await ask(CreateTopics, { topics: [{ name: "t", numPartitions: 1, replicationFactor: -1 }] });
  await ask(OffsetCommit, at(3));
  const transactionalId = "p";
  const producer = await ask(InitProducerId, { transactionalId, transactionTimeoutMs: 600_000 });
  await ask(TxnOffsetCommit, { ...producer, transactionalId, ...at(7) });

  vi.spyOn(service.node, "partition").mockReturnValue({ code: "unknown-topic", topic: "t" });
  const asked = { groupId: "g", topics: [{ name: "t", partitionIndexes: [0] }] };
  const fetched = async (requireStable: boolean) =>
    (await ask(OffsetFetch, { ...asked, requireStable }, { version: 7 })).topics?.[0]?.partitions;
  expect(await fetched(false)).toMatchObject([{ committedOffset: 3 }]);
  expect(await fetched(true)).toMatchObject([{ errorCode: ERROR.unstableOffsetCommit }]);
});
