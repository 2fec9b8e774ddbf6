// The APIs that write and read records: request, then response.
// The layouts follow the message schemas of Apache Kafka (see NOTICE).

import { api, array, int8, int16, int32, int64, records, string, uuid } from "./schema.ts";

export const Produce = api(
  { name: "Produce", key: 0, versions: [3, 12], flexibleSince: 9, announcedSince: 0 },
  {
    transactionalId: string.nullable().or(null),
    acks: int16,
    timeoutMs: int32,
    topicData: array({
      name: string,
      partitionData: array({ index: int32, records: records.nullable() }),
    }),
  },
  {
    responses: array({
      name: string,
      partitionResponses: array({
        index: int32,
        errorCode: int16,
        baseOffset: int64,
        logAppendTimeMs: int64.or(-1),
        logStartOffset: int64.since(5).or(-1),
        recordErrors: array({
          batchIndex: int32,
          batchIndexErrorMessage: string.nullable().or(null),
        }).since(8),
        errorMessage: string.nullable().since(8).or(null),
      }),
    }),
    throttleTimeMs: int32,
  },
);

const fetchedTopic = { topic: string.until(12), topicId: uuid.since(13) };

export const Fetch = api(
  { name: "Fetch", key: 1, versions: [4, 17], flexibleSince: 12 },
  {
    replicaId: int32.until(14).or(-1),
    maxWaitMs: int32,
    minBytes: int32,
    maxBytes: int32.or(0x7fffffff),
    isolationLevel: int8,
    sessionId: int32.since(7),
    sessionEpoch: int32.since(7).or(-1),
    topics: array({
      ...fetchedTopic,
      partitions: array({
        partition: int32,
        currentLeaderEpoch: int32.since(9).or(-1),
        fetchOffset: int64,
        lastFetchedEpoch: int32.since(12).or(-1),
        logStartOffset: int64.since(5).or(-1),
        partitionMaxBytes: int32,
      }),
    }),
    forgottenTopicsData: array({ ...fetchedTopic, partitions: array(int32) }).since(7),
    rackId: string.since(11),
  },
  {
    throttleTimeMs: int32,
    errorCode: int16.since(7),
    sessionId: int32.since(7),
    responses: array({
      ...fetchedTopic,
      partitions: array({
        partitionIndex: int32,
        errorCode: int16,
        highWatermark: int64,
        lastStableOffset: int64.or(-1),
        logStartOffset: int64.since(5).or(-1),
        abortedTransactions: array({ producerId: int64, firstOffset: int64 }).nullable(),
        preferredReadReplica: int32.since(11).or(-1),
        records: records.nullable(),
      }),
    }),
  },
);

export const ListOffsets = api(
  { name: "ListOffsets", key: 2, versions: [1, 10], flexibleSince: 6 },
  {
    replicaId: int32,
    isolationLevel: int8.since(2),
    topics: array({
      name: string,
      partitions: array({
        partitionIndex: int32,
        currentLeaderEpoch: int32.since(4).or(-1),
        timestamp: int64,
      }),
    }),
    timeoutMs: int32.since(10),
  },
  {
    throttleTimeMs: int32.since(2),
    topics: array({
      name: string,
      partitions: array({
        partitionIndex: int32,
        errorCode: int16,
        timestamp: int64.or(-1),
        offset: int64.or(-1),
        leaderEpoch: int32.since(4).or(-1),
      }),
    }),
  },
);

export const OffsetForLeaderEpoch = api(
  { name: "OffsetForLeaderEpoch", key: 23, versions: [2, 4], flexibleSince: 4 },
  {
    replicaId: int32.since(3).or(-2),
    topics: array({
      topic: string,
      partitions: array({ partition: int32, currentLeaderEpoch: int32.or(-1), leaderEpoch: int32 }),
    }),
  },
  {
    throttleTimeMs: int32,
    topics: array({
      topic: string,
      partitions: array({
        errorCode: int16,
        partition: int32,
        leaderEpoch: int32.or(-1),
        endOffset: int64.or(-1),
      }),
    }),
  },
);

export const InitProducerId = api(
  { name: "InitProducerId", key: 22, versions: [0, 5], flexibleSince: 2 },
  {
    transactionalId: string.nullable(),
    transactionTimeoutMs: int32,
    producerId: int64.since(3).or(-1),
    producerEpoch: int16.since(3).or(-1),
  },
  { throttleTimeMs: int32, errorCode: int16, producerId: int64.or(-1), producerEpoch: int16 },
);

export const DeleteRecords = api(
  { name: "DeleteRecords", key: 21, versions: [0, 2], flexibleSince: 2 },
  {
    topics: array({ name: string, partitions: array({ partitionIndex: int32, offset: int64 }) }),
    timeoutMs: int32,
  },
  {
    throttleTimeMs: int32,
    topics: array({
      name: string,
      partitions: array({ partitionIndex: int32, lowWatermark: int64, errorCode: int16 }),
    }),
  },
);
