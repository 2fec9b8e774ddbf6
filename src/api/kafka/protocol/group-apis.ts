// The APIs of consumer groups and their offsets: request, then response.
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
  struct,
  uuid,
} from "./schema.ts";

export const FindCoordinator = api(
  { name: "FindCoordinator", key: 10, versions: [0, 6], flexibleSince: 3 },
  { key: string.until(3), keyType: int8.since(1), coordinatorKeys: array(string).since(4) },
  {
    throttleTimeMs: int32.since(1),
    errorCode: int16.until(3),
    errorMessage: string.nullable().since(1).until(3),
    nodeId: int32.until(3),
    host: string.until(3),
    port: int32.until(3),
    coordinators: array({
      key: string,
      nodeId: int32,
      host: string,
      port: int32,
      errorCode: int16,
      errorMessage: string.nullable(),
    }).since(4),
  },
);

export const JoinGroup = api(
  { name: "JoinGroup", key: 11, versions: [0, 9], flexibleSince: 6 },
  {
    groupId: string,
    sessionTimeoutMs: int32,
    rebalanceTimeoutMs: int32.since(1).or(-1),
    memberId: string,
    groupInstanceId: string.nullable().since(5).or(null),
    protocolType: string,
    protocols: array({ name: string, metadata: bytes }),
    reason: string.nullable().since(8).or(null),
  },
  {
    throttleTimeMs: int32.since(2),
    errorCode: int16,
    generationId: int32.or(-1),
    protocolType: string.nullable().since(7).or(null),
    protocolName: string.nullable(7),
    leader: string,
    skipAssignment: bool.since(9),
    memberId: string,
    members: array({
      memberId: string,
      groupInstanceId: string.nullable().since(5).or(null),
      metadata: bytes,
    }),
  },
);

export const SyncGroup = api(
  { name: "SyncGroup", key: 14, versions: [0, 5], flexibleSince: 4 },
  {
    groupId: string,
    generationId: int32,
    memberId: string,
    groupInstanceId: string.nullable().since(3).or(null),
    protocolType: string.nullable().since(5).or(null),
    protocolName: string.nullable().since(5).or(null),
    assignments: array({ memberId: string, assignment: bytes }),
  },
  {
    throttleTimeMs: int32.since(1),
    errorCode: int16,
    protocolType: string.nullable().since(5).or(null),
    protocolName: string.nullable().since(5).or(null),
    assignment: bytes,
  },
);

export const Heartbeat = api(
  { name: "Heartbeat", key: 12, versions: [0, 4], flexibleSince: 4 },
  {
    groupId: string,
    generationId: int32,
    memberId: string,
    groupInstanceId: string.nullable().since(3).or(null),
  },
  { throttleTimeMs: int32.since(1), errorCode: int16 },
);

export const LeaveGroup = api(
  { name: "LeaveGroup", key: 13, versions: [0, 5], flexibleSince: 4 },
  {
    groupId: string,
    memberId: string.until(2),
    members: array({
      memberId: string,
      groupInstanceId: string.nullable().or(null),
      reason: string.nullable().since(5).or(null),
    }).since(3),
  },
  {
    throttleTimeMs: int32.since(1),
    errorCode: int16,
    members: array({
      memberId: string,
      groupInstanceId: string.nullable(),
      errorCode: int16,
    }).since(3),
  },
);

export const OffsetCommit = api(
  { name: "OffsetCommit", key: 8, versions: [2, 9], flexibleSince: 8 },
  {
    groupId: string,
    generationIdOrMemberEpoch: int32.or(-1),
    memberId: string,
    groupInstanceId: string.nullable().since(7).or(null),
    retentionTimeMs: int64.until(4).or(-1),
    topics: array({
      name: string,
      partitions: array({
        partitionIndex: int32,
        committedOffset: int64,
        committedLeaderEpoch: int32.since(6).or(-1),
        committedMetadata: string.nullable(),
      }),
    }),
  },
  {
    throttleTimeMs: int32.since(3),
    topics: array({ name: string, partitions: array({ partitionIndex: int32, errorCode: int16 }) }),
  },
);

export const OffsetFetch = api(
  { name: "OffsetFetch", key: 9, versions: [1, 9], flexibleSince: 6 },
  {
    groupId: string.until(7),
    topics: array({ name: string, partitionIndexes: array(int32) })
      .nullable(2)
      .until(7),
    groups: array({
      groupId: string,
      memberId: string.nullable().since(9).or(null),
      memberEpoch: int32.since(9).or(-1),
      topics: array({ name: string, partitionIndexes: array(int32) }).nullable(),
    }).since(8),
    requireStable: bool.since(7),
  },
  {
    throttleTimeMs: int32.since(3),
    topics: array({
      name: string,
      partitions: array({
        partitionIndex: int32,
        committedOffset: int64,
        committedLeaderEpoch: int32.since(5).or(-1),
        metadata: string.nullable(),
        errorCode: int16,
      }),
    }).until(7),
    errorCode: int16.since(2).until(7),
    groups: array({
      groupId: string,
      topics: array({
        name: string,
        partitions: array({
          partitionIndex: int32,
          committedOffset: int64,
          committedLeaderEpoch: int32.or(-1),
          metadata: string.nullable(),
          errorCode: int16,
        }),
      }),
      errorCode: int16,
    }).since(8),
  },
);

export const OffsetDelete = api(
  { name: "OffsetDelete", key: 47, versions: [0, 0], flexibleSince: null },
  {
    groupId: string,
    topics: array({ name: string, partitions: array({ partitionIndex: int32 }) }),
  },
  {
    errorCode: int16,
    throttleTimeMs: int32,
    topics: array({ name: string, partitions: array({ partitionIndex: int32, errorCode: int16 }) }),
  },
);

export const DescribeGroups = api(
  { name: "DescribeGroups", key: 15, versions: [0, 6], flexibleSince: 5 },
  { groups: array(string), includeAuthorizedOperations: bool.since(3) },
  {
    throttleTimeMs: int32.since(1),
    groups: array({
      errorCode: int16,
      errorMessage: string.nullable().since(6).or(null),
      groupId: string,
      groupState: string,
      protocolType: string,
      protocolData: string,
      members: array({
        memberId: string,
        groupInstanceId: string.nullable().since(4).or(null),
        clientId: string,
        clientHost: string,
        memberMetadata: bytes,
        memberAssignment: bytes,
      }),
      authorizedOperations: int32.since(3).or(-2147483648),
    }),
  },
);

export const ListGroups = api(
  { name: "ListGroups", key: 16, versions: [0, 5], flexibleSince: 3 },
  { statesFilter: array(string).since(4), typesFilter: array(string).since(5) },
  {
    throttleTimeMs: int32.since(1),
    errorCode: int16,
    groups: array({
      groupId: string,
      protocolType: string,
      groupState: string.since(4),
      groupType: string.since(5),
    }),
  },
);

export const DeleteGroups = api(
  { name: "DeleteGroups", key: 42, versions: [0, 2], flexibleSince: 2 },
  { groupsNames: array(string) },
  { throttleTimeMs: int32, results: array({ groupId: string, errorCode: int16 }) },
);

const partitionsById = array({ topicId: uuid, partitions: array(int32) });

export const ConsumerGroupHeartbeat = api(
  { name: "ConsumerGroupHeartbeat", key: 68, versions: [0, 1], flexibleSince: 0 },
  {
    groupId: string,
    memberId: string,
    memberEpoch: int32,
    instanceId: string.nullable().or(null),
    rackId: string.nullable().or(null),
    rebalanceTimeoutMs: int32.or(-1),
    subscribedTopicNames: array(string).nullable().or(null),
    subscribedTopicRegex: string.nullable().since(1).or(null),
    serverAssignor: string.nullable().or(null),
    topicPartitions: partitionsById.nullable().or(null),
  },
  {
    throttleTimeMs: int32,
    errorCode: int16,
    errorMessage: string.nullable().or(null),
    memberId: string.nullable().or(null),
    memberEpoch: int32,
    heartbeatIntervalMs: int32,
    assignment: optional({ topicPartitions: partitionsById }),
  },
);

const namedAssignment = struct({
  topicPartitions: array({ topicId: uuid, topicName: string, partitions: array(int32) }),
});

export const ConsumerGroupDescribe = api(
  { name: "ConsumerGroupDescribe", key: 69, versions: [0, 1], flexibleSince: 0 },
  { groupIds: array(string), includeAuthorizedOperations: bool },
  {
    throttleTimeMs: int32,
    groups: array({
      errorCode: int16,
      errorMessage: string.nullable().or(null),
      groupId: string,
      groupState: string,
      groupEpoch: int32,
      assignmentEpoch: int32,
      assignorName: string,
      members: array({
        memberId: string,
        instanceId: string.nullable().or(null),
        rackId: string.nullable().or(null),
        memberEpoch: int32,
        clientId: string,
        clientHost: string,
        subscribedTopicNames: array(string),
        subscribedTopicRegex: string.nullable().or(null),
        assignment: namedAssignment,
        targetAssignment: namedAssignment,
        memberType: int8.since(1).or(-1),
      }),
      authorizedOperations: int32.or(-2147483648),
    }),
  },
);
