// The APIs of transactions: request, then response.
// The layouts follow the message schemas of Apache Kafka (see NOTICE).

import { api, array, bool, int16, int32, int64, string } from "./schema.ts";

const producer = { producerId: int64, producerEpoch: int16 };

const addedTopics = array({ name: string, partitions: array(int32) });
const addedResults = array({
  name: string,
  resultsByPartition: array({ partitionIndex: int32, partitionErrorCode: int16 }),
});

export const AddPartitionsToTxn = api(
  { name: "AddPartitionsToTxn", key: 24, versions: [0, 5], flexibleSince: 3 },
  {
    transactions: array({
      transactionalId: string,
      ...producer,
      verifyOnly: bool,
      topics: addedTopics,
    }).since(4),
    v3AndBelowTransactionalId: string.until(3),
    v3AndBelowProducerId: int64.until(3),
    v3AndBelowProducerEpoch: int16.until(3),
    v3AndBelowTopics: addedTopics.until(3),
  },
  {
    throttleTimeMs: int32,
    errorCode: int16.since(4),
    resultsByTransaction: array({ transactionalId: string, topicResults: addedResults }).since(4),
    resultsByTopicV3AndBelow: addedResults.until(3),
  },
);

export const AddOffsetsToTxn = api(
  { name: "AddOffsetsToTxn", key: 25, versions: [0, 4], flexibleSince: 3 },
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

export const WriteTxnMarkers = api(
  { name: "WriteTxnMarkers", key: 27, versions: [1, 1], flexibleSince: 1 },
  {
    markers: array({
      ...producer,
      transactionResult: bool,
      topics: array({ name: string, partitionIndexes: array(int32) }),
      coordinatorEpoch: int32,
    }),
  },
  {
    markers: array({
      producerId: int64,
      topics: array({
        name: string,
        partitions: array({ partitionIndex: int32, errorCode: int16 }),
      }),
    }),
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
  { name: "ListTransactions", key: 66, versions: [0, 1], flexibleSince: 0 },
  {
    stateFilters: array(string),
    producerIdFilters: array(int64),
    durationFilter: int64.since(1).or(-1),
  },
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
