// The APIs of transactions: request, then response.
// The layouts follow the message schemas of Apache Kafka (see NOTICE).

import { api, array, bool, int16, int32, int64, string } from "./schema.ts";

const producer = { producerId: int64, producerEpoch: int16 };

export const AddPartitionsToTxn = api(
  { name: "AddPartitionsToTxn", key: 24, versions: [0, 3], flexibleSince: 3 },
  {
    v3AndBelowTransactionalId: string,
    v3AndBelowProducerId: int64,
    v3AndBelowProducerEpoch: int16,
    v3AndBelowTopics: array({ name: string, partitions: array(int32) }),
  },
  {
    throttleTimeMs: int32,
    resultsByTopicV3AndBelow: array({
      name: string,
      resultsByPartition: array({ partitionIndex: int32, partitionErrorCode: int16 }),
    }),
  },
);

export const AddOffsetsToTxn = api(
  { name: "AddOffsetsToTxn", key: 25, versions: [0, 3], flexibleSince: 3 },
  { transactionalId: string, ...producer, groupId: string },
  { throttleTimeMs: int32, errorCode: int16 },
);

export const EndTxn = api(
  { name: "EndTxn", key: 26, versions: [0, 5], flexibleSince: 3 },
  { transactionalId: string, ...producer, committed: bool },
  {
    throttleTimeMs: int32,
    errorCode: int16,
    producerId: int64.since(5).or(-1),
    producerEpoch: int16.since(5).or(-1),
  },
);

export const TxnOffsetCommit = api(
  { name: "TxnOffsetCommit", key: 28, versions: [0, 5], flexibleSince: 3 },
  {
    transactionalId: string,
    groupId: string,
    ...producer,
    generationId: int32.since(3).or(-1),
    memberId: string.since(3),
    groupInstanceId: string.nullable().since(3).or(null),
    topics: array({
      name: string,
      partitions: array({
        partitionIndex: int32,
        committedOffset: int64,
        committedLeaderEpoch: int32.since(2).or(-1),
        committedMetadata: string.nullable(),
      }),
    }),
  },
  {
    throttleTimeMs: int32,
    topics: array({ name: string, partitions: array({ partitionIndex: int32, errorCode: int16 }) }),
  },
);

export const DescribeProducers = api(
  { name: "DescribeProducers", key: 61, versions: [0, 0], flexibleSince: 0 },
  { topics: array({ name: string, partitionIndexes: array(int32) }) },
  {
    throttleTimeMs: int32,
    topics: array({
      name: string,
      partitions: array({
        partitionIndex: int32,
        errorCode: int16,
        errorMessage: string.nullable().or(null),
        activeProducers: array({
          producerId: int64,
          producerEpoch: int32,
          lastSequence: int32.or(-1),
          lastTimestamp: int64.or(-1),
          coordinatorEpoch: int32,
          currentTxnStartOffset: int64.or(-1),
        }),
      }),
    }),
  },
);

export const DescribeTransactions = api(
  { name: "DescribeTransactions", key: 65, versions: [0, 0], flexibleSince: 0 },
  { transactionalIds: array(string) },
  {
    throttleTimeMs: int32,
    transactionStates: array({
      errorCode: int16,
      transactionalId: string,
      transactionState: string,
      transactionTimeoutMs: int32,
      transactionStartTimeMs: int64,
      ...producer,
      topics: array({ topic: string, partitions: array(int32) }),
    }),
  },
);

export const ListTransactions = api(
  { name: "ListTransactions", key: 66, versions: [0, 0], flexibleSince: 0 },
  { stateFilters: array(string), producerIdFilters: array(int64) },
  {
    throttleTimeMs: int32,
    errorCode: int16,
    unknownStateFilters: array(string),
    transactionStates: array({
      transactionalId: string,
      producerId: int64,
      transactionState: string,
    }),
  },
);
