// Serves Produce. Whatever `acks` says, a majority has fsynced a batch before it is acknowledged.

import { EMPTY_BYTES } from "../../../../core/base/encoding/bytes.ts";
import { isCompressedBatch } from "../../../../core/entries/kafka-batch.ts";
import { andThen } from "../../../service/slices.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import { Produce } from "../../protocol/record-apis.ts";
import type { Item, RequestOf } from "../../protocol/schema.ts";
import { type KafkaFault, type Result, refused } from "../errors.ts";
import { type ApiHandler, Disconnect, type KafkaCall, type Reply, serve } from "../handler.ts";
import { both, denialOfTopic, denialOfTransaction, forEach, forRequest } from "../rights.ts";
import type { CheckedBatches } from "./batch-checks.ts";
import { type PartitionResult, ProducedBatches } from "./produced-batches.ts";

function checkAndProduce(
  request: RequestOf<typeof Produce>,
  call: KafkaCall,
): Promise<Reply<typeof Produce>> {
  const batches: Uint8Array[] = [];
  for (const { partitionData } of request.topicData)
    for (const { records } of partitionData) if (isCompressedBatch(records)) batches.push(records);
  return call.checks.inOrder(batches, (checked) => produce(request, call, checked));
}

function produce(
  { transactionalId, acks, topicData }: RequestOf<typeof Produce>,
  call: KafkaCall,
  checked: CheckedBatches,
): Promise<Reply<typeof Produce>> {
  const isSingle = topicData.length === 1 && topicData[0]?.partitionData.length === 1;
  const appends = new ProducedBatches(call, transactionalId, checked, isSingle);
  const refusal: KafkaFault | null = Math.abs(acks) > 1 ? refused(ERROR.invalidRequiredAcks) : null;
  const added = call.service.slices.mapNested(
    topicData,
    ({ partitionData }) => partitionData,
    ({ index, records }, { name }) => {
      const result = resultFor(index);
      if (refusal === null) appends.add(name, records ?? EMPTY_BYTES, result);
      else Object.assign(result, refusal);
      return result;
    },
    (partitionResponses, { name }) => ({ name, partitionResponses }),
  );
  const reply = andThen(added, (responses) =>
    appends.whenAnswered(() => (acks === 0 ? replyWithoutAcks(responses) : { responses })),
  );
  return Promise.resolve(reply);
}

function replyWithoutAcks(
  responses: readonly { readonly partitionResponses: readonly PartitionResult[] }[],
): Disconnect | null {
  // Only a closed connection makes such a client look for the leader again.
  const failed = responses
    .flatMap((topic) => topic.partitionResponses)
    .find(({ errorCode }) => errorCode !== ERROR.none);
  return failed === undefined
    ? null
    : new Disconnect(`a batch with acks=0 failed with error ${failed.errorCode}`);
}

function resultFor(index: number): PartitionResult {
  return {
    index,
    errorCode: ERROR.none,
    errorMessage: null,
    baseOffset: -1,
    logAppendTimeMs: -1,
    logStartOffset: -1,
  };
}

function refusalOfTopic(
  { name, partitionData }: Item<RequestOf<typeof Produce>["topicData"]>,
  denied: Result,
) {
  return {
    name,
    partitionResponses: partitionData.map(({ index }) => ({ ...resultFor(index), ...denied })),
  };
}

export const PRODUCE_HANDLERS: readonly ApiHandler[] = [
  serve(
    Produce,
    both(
      forRequest(
        ({ transactionalId: id }, call) => (id === null ? null : denialOfTransaction(call, id)),
        ({ acks, topicData }, denied) =>
          acks === 0
            ? new Disconnect("a request without a response was denied")
            : { responses: topicData.map((topic) => refusalOfTopic(topic, denied)) },
      ),
      forEach(
        ["topicData", "responses"],
        ({ name }, call) => denialOfTopic(call, name, "write"),
        refusalOfTopic,
      ),
    ),
    checkAndProduce,
    { isPipelined: true },
  ),
];
