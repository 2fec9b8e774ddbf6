// The APIs for discovery, authentication and access rules: request, then response.
// The layouts follow the message schemas of Apache Kafka (see NOTICE).

import {
  api,
  array,
  bool,
  bytes,
  int8,
  int16,
  int32,
  int64,
  optional,
  string,
  uuid,
} from "./schema.ts";

export const ApiVersions = api(
  { name: "ApiVersions", key: 18, versions: [0, 4], flexibleSince: 3 },
  { clientSoftwareName: string.since(3), clientSoftwareVersion: string.since(3) },
  {
    errorCode: int16,
    apiKeys: array({ apiKey: int16, minVersion: int16, maxVersion: int16 }),
    throttleTimeMs: int32.since(1),
    supportedFeatures: array({ name: string, minVersion: int16, maxVersion: int16 }).tagged(0),
    finalizedFeaturesEpoch: int64.or(-1).tagged(1),
    finalizedFeatures: array({
      name: string,
      maxVersionLevel: int16,
      minVersionLevel: int16,
    }).tagged(2),
  },
);

export const Metadata = api(
  { name: "Metadata", key: 3, versions: [0, 13], flexibleSince: 9 },
  {
    topics: array({ topicId: uuid.since(10), name: string.nullable(10) }).nullable(1),
    allowAutoTopicCreation: bool.since(4).or(true),
    includeClusterAuthorizedOperations: bool.since(8).until(10),
    includeTopicAuthorizedOperations: bool.since(8),
  },
  {
    throttleTimeMs: int32.since(3),
    brokers: array({
      nodeId: int32,
      host: string,
      port: int32,
      rack: string.nullable().since(1).or(null),
    }),
    clusterId: string.nullable().since(2).or(null),
    controllerId: int32.since(1).or(-1),
    topics: array({
      errorCode: int16,
      name: string.nullable(12),
      topicId: uuid.since(10),
      isInternal: bool.since(1),
      partitions: array({
        errorCode: int16,
        partitionIndex: int32,
        leaderId: int32,
        leaderEpoch: int32.since(7).or(-1),
        replicaNodes: array(int32),
        isrNodes: array(int32),
        offlineReplicas: array(int32).since(5),
      }),
      topicAuthorizedOperations: int32.since(8).or(-2147483648),
    }),
    clusterAuthorizedOperations: int32.since(8).until(10).or(-2147483648),
    errorCode: int16.since(13),
  },
);

const cursor = optional({ topicName: string, partitionIndex: int32 });

export const DescribeTopicPartitions = api(
  { name: "DescribeTopicPartitions", key: 75, versions: [0, 0], flexibleSince: 0 },
  { topics: array({ name: string }), responsePartitionLimit: int32.or(2000), cursor },
  {
    throttleTimeMs: int32,
    topics: array({
      errorCode: int16,
      name: string.nullable(),
      topicId: uuid,
      isInternal: bool,
      partitions: array({
        errorCode: int16,
        partitionIndex: int32,
        leaderId: int32,
        leaderEpoch: int32.or(-1),
        replicaNodes: array(int32),
        isrNodes: array(int32),
        eligibleLeaderReplicas: array(int32).nullable().or(null),
        lastKnownElr: array(int32).nullable().or(null),
        offlineReplicas: array(int32),
      }),
      topicAuthorizedOperations: int32.or(-2147483648),
    }),
    nextCursor: cursor,
  },
);

export const DescribeCluster = api(
  { name: "DescribeCluster", key: 60, versions: [0, 2], flexibleSince: 0 },
  {
    includeClusterAuthorizedOperations: bool,
    endpointType: int8.since(1).or(1),
    includeFencedBrokers: bool.since(2),
  },
  {
    throttleTimeMs: int32,
    errorCode: int16,
    errorMessage: string.nullable().or(null),
    endpointType: int8.since(1).or(1),
    clusterId: string,
    controllerId: int32.or(-1),
    brokers: array({
      brokerId: int32,
      host: string,
      port: int32,
      rack: string.nullable().or(null),
      isFenced: bool.since(2),
    }),
    clusterAuthorizedOperations: int32.or(-2147483648),
  },
);

export const SaslHandshake = api(
  { name: "SaslHandshake", key: 17, versions: [0, 1], flexibleSince: null },
  { mechanism: string },
  { errorCode: int16, mechanisms: array(string) },
);

export const SaslAuthenticate = api(
  { name: "SaslAuthenticate", key: 36, versions: [0, 2], flexibleSince: 2 },
  { authBytes: bytes },
  {
    errorCode: int16,
    errorMessage: string.nullable(),
    authBytes: bytes,
    sessionLifetimeMs: int64.since(1),
  },
);

export const DescribeAcls = api(
  { name: "DescribeAcls", key: 29, versions: [1, 3], flexibleSince: 2 },
  {
    resourceTypeFilter: int8,
    resourceNameFilter: string.nullable(),
    patternTypeFilter: int8.or(3),
    principalFilter: string.nullable(),
    hostFilter: string.nullable(),
    operation: int8,
    permissionType: int8,
  },
  {
    throttleTimeMs: int32,
    errorCode: int16,
    errorMessage: string.nullable(),
    resources: array({
      resourceType: int8,
      resourceName: string,
      patternType: int8.or(3),
      acls: array({ principal: string, host: string, operation: int8, permissionType: int8 }),
    }),
  },
);

export const CreateAcls = api(
  { name: "CreateAcls", key: 30, versions: [1, 3], flexibleSince: 2 },
  {
    creations: array({
      resourceType: int8,
      resourceName: string,
      resourcePatternType: int8.or(3),
      principal: string,
      host: string,
      operation: int8,
      permissionType: int8,
    }),
  },
  { throttleTimeMs: int32, results: array({ errorCode: int16, errorMessage: string.nullable() }) },
);

export const DeleteAcls = api(
  { name: "DeleteAcls", key: 31, versions: [1, 3], flexibleSince: 2 },
  {
    filters: array({
      resourceTypeFilter: int8,
      resourceNameFilter: string.nullable(),
      patternTypeFilter: int8.or(3),
      principalFilter: string.nullable(),
      hostFilter: string.nullable(),
      operation: int8,
      permissionType: int8,
    }),
  },
  {
    throttleTimeMs: int32,
    filterResults: array({
      errorCode: int16,
      errorMessage: string.nullable(),
      matchingAcls: array({
        errorCode: int16,
        errorMessage: string.nullable(),
        resourceType: int8,
        resourceName: string,
        patternType: int8.or(3),
        principal: string,
        host: string,
        operation: int8,
        permissionType: int8,
      }),
    }),
  },
);
