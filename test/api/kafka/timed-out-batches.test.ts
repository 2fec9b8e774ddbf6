// A batch times out while it waits for its commit, and the next one on the connection does not.

import { expect, test, vi } from "vitest";
import { UnstoredBatches } from "../../../src/api/kafka/broker/records/unstored-batches.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { InitProducerId, Produce } from "../../../src/api/kafka/protocol/record-apis.ts";
import { CreateTopics } from "../../../src/api/kafka/protocol/topic-apis.ts";
import { encodeKafkaBody } from "../../../src/core/entries/kafka-batch.ts";
import { loneService } from "../service/lone-service.ts";
import { directClient } from "./direct-client.ts";
import { batchOf } from "./samples.ts";

test("later batches time out too until the producer retries, and each then gets its offset", async () => {
  const { service, run } = loneService();
  const ask = directClient(service, run);
  await ask(CreateTopics, { topics: [{ name: "t", numPartitions: 2, replicationFactor: -1 }] });
  const { producerId } = await ask(InitProducerId, {
    transactionalId: null,
    transactionTimeoutMs: -1,
  });
  const unstored = new UnstoredBatches();
  const send = async (sequence: number, index = 0) => {
    const record = { offsetDelta: 0, timestampDelta: 0, key: null, value: null, headers: [] };
    const records = batchOf(encodeKafkaBody([record], 1, { producerId, epoch: 0, sequence }));
    const topicData = [{ name: "t", partitionData: [{ index, records }] }];
    const { responses } = await ask(Produce, { acks: -1, topicData }, { unstored });
    const result = responses[0]?.partitionResponses[0];
    return result?.errorCode === ERROR.requestTimedOut ? "timed out" : result?.baseOffset;
  };
  const append = service.node.append.bind(service.node);
  vi.spyOn(service.node, "append").mockImplementationOnce((caller, draft, conditions, respond) =>
    append(caller, draft, conditions, () => respond({ code: "outcome-unknown" })),
  );
  expect([await send(0), await send(1), await send(2), await send(0, 1)]).toEqual([
    "timed out",
    "timed out",
    "timed out",
    0,
  ]);
  // The first batch may have been retried through another connection.
  expect([await send(1), await send(2), await send(3)]).toEqual([1, 2, 3]);
});

test("an unknown producer's sequence 0 does not overtake a refused batch from before the wrap", async () => {
  const { service, run } = loneService();
  const ask = directClient(service, run);
  await ask(CreateTopics, { topics: [{ name: "t", numPartitions: 1, replicationFactor: -1 }] });
  const { producerId } = await ask(InitProducerId, { transactionalId: null });
  const unstored = new UnstoredBatches();
  const send = async (sequence: number) => {
    const record = { offsetDelta: 0, timestampDelta: 0, key: null, value: null, headers: [] };
    const records = batchOf(encodeKafkaBody([record], 1, { producerId, epoch: 0, sequence }));
    const topicData = [{ name: "t", partitionData: [{ index: 0, records }] }];
    const { responses } = await ask(Produce, { acks: -1, topicData }, { unstored });
    return responses[0]?.partitionResponses[0]?.baseOffset;
  };
  vi.spyOn(service.node, "append").mockImplementationOnce((_caller, _draft, _conditions, respond) =>
    respond({ code: "not-leader", leader: null } as never),
  );
  const last = 2 ** 31 - 1;
  expect([await send(last), await send(0), await send(last), await send(0)]).toEqual([
    -1, -1, 0, 1,
  ]);
});
