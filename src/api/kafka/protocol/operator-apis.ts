// The APIs with which tools inspect and change a cluster: request, then response.
// The layouts follow the message schemas of Apache Kafka (see NOTICE).

import {
  api,
  array,
  bool,
  bytes,
  float64,
  int8,
  int16,
  int32,
  int64,
  string,
  uint16,
  uuid,
} from "./schema.ts";

const result = { errorCode: int16, errorMessage: string.nullable() };
const throttled = { throttleTimeMs: int32, ...result };
const partitionsByTopic = array({ topic: string, partitions: array(int32) });

export const DescribeLogDirs = api(
  { name: "DescribeLogDirs", key: 35, versions: [1, 4], flexibleSince: 2 },
  { topics: partitionsByTopic.nullable() },
  {
    throttleTimeMs: int32,
    errorCode: int16.since(3),
    results: array({
      errorCode: int16,
      logDir: string,
      topics: array({
        name: string,
        partitions: array({
          partitionIndex: int32,
          partitionSize: int64,
          offsetLag: int64,
          isFutureKey: bool,
        }),
      }),
      totalBytes: int64.since(4).or(-1),
      usableBytes: int64.since(4).or(-1),
    }),
  },
);

export const AlterReplicaLogDirs = api(
  { name: "AlterReplicaLogDirs", key: 34, versions: [1, 2], flexibleSince: 2 },
  { dirs: array({ path: string, topics: array({ name: string, partitions: array(int32) }) }) },
  {
    throttleTimeMs: int32,
    results: array({
      topicName: string,
      partitions: array({ partitionIndex: int32, errorCode: int16 }),
    }),
  },
);

export const ElectLeaders = api(
  { name: "ElectLeaders", key: 43, versions: [0, 2], flexibleSince: 2 },
  {
    electionType: int8.since(1),
    topicPartitions: partitionsByTopic.nullable(),
    timeoutMs: int32.or(60000),
  },
  {
    throttleTimeMs: int32,
    errorCode: int16.since(1),
    replicaElectionResults: array({
      topic: string,
      partitionResult: array({ partitionId: int32, ...result }),
    }),
  },
);

export const AlterPartitionReassignments = api(
  { name: "AlterPartitionReassignments", key: 45, versions: [0, 0], flexibleSince: 0 },
  {
    timeoutMs: int32.or(60000),
    topics: array({
      name: string,
      partitions: array({ partitionIndex: int32, replicas: array(int32).nullable().or(null) }),
    }),
  },
  {
    ...throttled,
    responses: array({ name: string, partitions: array({ partitionIndex: int32, ...result }) }),
  },
);

export const ListPartitionReassignments = api(
  { name: "ListPartitionReassignments", key: 46, versions: [0, 0], flexibleSince: 0 },
  {
    timeoutMs: int32.or(60000),
    topics: array({ name: string, partitionIndexes: array(int32) })
      .nullable()
      .or(null),
  },
  {
    ...throttled,
    topics: array({
      name: string,
      partitions: array({
        partitionIndex: int32,
        replicas: array(int32),
        addingReplicas: array(int32),
        removingReplicas: array(int32),
      }),
    }),
  },
);

const replicaStates = array({
  replicaId: int32,
  replicaDirectoryId: uuid.since(2),
  logEndOffset: int64,
  lastFetchTimestamp: int64.since(1).or(-1),
  lastCaughtUpTimestamp: int64.since(1).or(-1),
});
const listeners = array({ name: string, host: string, port: uint16 });

export const DescribeQuorum = api(
  { name: "DescribeQuorum", key: 55, versions: [0, 2], flexibleSince: 0 },
  { topics: array({ topicName: string, partitions: array({ partitionIndex: int32 }) }) },
  {
    errorCode: int16,
    errorMessage: string.nullable().since(2),
    topics: array({
      topicName: string,
      partitions: array({
        partitionIndex: int32,
        errorCode: int16,
        errorMessage: string.nullable().since(2),
        leaderId: int32,
        leaderEpoch: int32,
        highWatermark: int64,
        currentVoters: replicaStates,
        observers: replicaStates,
      }),
    }),
    nodes: array({ nodeId: int32, listeners }).since(2),
  },
);

export const AddRaftVoter = api(
  { name: "AddRaftVoter", key: 80, versions: [0, 0], flexibleSince: 0 },
  {
    clusterId: string.nullable(),
    timeoutMs: int32,
    voterId: int32,
    voterDirectoryId: uuid,
    listeners,
  },
  throttled,
);

export const RemoveRaftVoter = api(
  { name: "RemoveRaftVoter", key: 81, versions: [0, 0], flexibleSince: 0 },
  { clusterId: string.nullable(), voterId: int32, voterDirectoryId: uuid },
  throttled,
);

export const UnregisterBroker = api(
  { name: "UnregisterBroker", key: 64, versions: [0, 0], flexibleSince: 0 },
  { brokerId: int32 },
  throttled,
);

export const UpdateFeatures = api(
  { name: "UpdateFeatures", key: 57, versions: [0, 2], flexibleSince: 0 },
  {
    timeoutMs: int32.or(60000),
    featureUpdates: array({
      feature: string,
      maxVersionLevel: int16,
      allowDowngrade: bool.until(0),
      upgradeType: int8.since(1).or(1),
    }),
    validateOnly: bool.since(1),
  },
  { ...throttled, results: array({ feature: string, ...result }).until(1) },
);

const entity = array({ entityType: string, entityName: string.nullable() });

export const DescribeClientQuotas = api(
  { name: "DescribeClientQuotas", key: 48, versions: [0, 1], flexibleSince: 1 },
  {
    components: array({ entityType: string, matchType: int8, match: string.nullable() }),
    strict: bool,
  },
  {
    ...throttled,
    entries: array({ entity, values: array({ key: string, value: float64 }) }).nullable(),
  },
);

export const AlterClientQuotas = api(
  { name: "AlterClientQuotas", key: 49, versions: [0, 1], flexibleSince: 1 },
  {
    entries: array({ entity, ops: array({ key: string, value: float64, remove: bool }) }),
    validateOnly: bool,
  },
  { throttleTimeMs: int32, entries: array({ ...result, entity }) },
);

/** Kafka 4.0 calls it ListClientMetricsResources. */
export const ListConfigResources = api(
  { name: "ListConfigResources", key: 74, versions: [0, 0], flexibleSince: 0 },
  {},
  { throttleTimeMs: int32, errorCode: int16, configResources: array({ resourceName: string }) },
);

export const DescribeUserScramCredentials = api(
  { name: "DescribeUserScramCredentials", key: 50, versions: [0, 0], flexibleSince: 0 },
  { users: array({ name: string }).nullable() },
  {
    ...throttled,
    results: array({
      user: string,
      ...result,
      credentialInfos: array({ mechanism: int8, iterations: int32 }),
    }),
  },
);

export const AlterUserScramCredentials = api(
  { name: "AlterUserScramCredentials", key: 51, versions: [0, 0], flexibleSince: 0 },
  {
    deletions: array({ name: string, mechanism: int8 }),
    upsertions: array({
      name: string,
      mechanism: int8,
      iterations: int32,
      salt: bytes,
      saltedPassword: bytes,
    }),
  },
  { throttleTimeMs: int32, results: array({ user: string, ...result }) },
);

const principal = { principalType: string, principalName: string };
const requester = {
  tokenRequesterPrincipalType: string.since(3),
  tokenRequesterPrincipalName: string.since(3),
};
const expiry = { errorCode: int16, expiryTimestampMs: int64, throttleTimeMs: int32 };

export const CreateDelegationToken = api(
  { name: "CreateDelegationToken", key: 38, versions: [1, 3], flexibleSince: 2 },
  {
    ownerPrincipalType: string.nullable().since(3),
    ownerPrincipalName: string.nullable().since(3),
    renewers: array(principal),
    maxLifetimeMs: int64,
  },
  {
    errorCode: int16,
    ...principal,
    ...requester,
    issueTimestampMs: int64,
    expiryTimestampMs: int64,
    maxTimestampMs: int64,
    tokenId: string,
    hmac: bytes,
    throttleTimeMs: int32,
  },
);

export const RenewDelegationToken = api(
  { name: "RenewDelegationToken", key: 39, versions: [1, 2], flexibleSince: 2 },
  { hmac: bytes, renewPeriodMs: int64 },
  expiry,
);

export const ExpireDelegationToken = api(
  { name: "ExpireDelegationToken", key: 40, versions: [1, 2], flexibleSince: 2 },
  { hmac: bytes, expiryTimePeriodMs: int64 },
  expiry,
);

export const DescribeDelegationToken = api(
  { name: "DescribeDelegationToken", key: 41, versions: [1, 3], flexibleSince: 2 },
  { owners: array(principal).nullable() },
  {
    errorCode: int16,
    tokens: array({
      ...principal,
      ...requester,
      issueTimestamp: int64,
      expiryTimestamp: int64,
      maxTimestamp: int64,
      tokenId: string,
      hmac: bytes,
      renewers: array(principal),
    }),
    throttleTimeMs: int32,
  },
);
