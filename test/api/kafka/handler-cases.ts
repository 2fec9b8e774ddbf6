// One request that succeeds for each API, with the rights that it needs. The matrices of rights and
// of passing faults run all of them, and fail if a handler has none.

import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import {
  ConsumerGroupHeartbeat,
  JoinGroup,
  OffsetCommit,
  SyncGroup,
} from "../../../src/api/kafka/protocol/group-apis.ts";
import { InitProducerId, Produce } from "../../../src/api/kafka/protocol/record-apis.ts";
import { CreateTopics } from "../../../src/api/kafka/protocol/topic-apis.ts";
import { AddPartitionsToTxn } from "../../../src/api/kafka/protocol/transaction-apis.ts";
import { encodeTopicLists } from "../../../src/core/entries/consumer-protocol.ts";
import { encodeKafkaBody } from "../../../src/core/entries/kafka-batch.ts";
import { loneService } from "../service/lone-service.ts";
import { directClient } from "./direct-client.ts";
import { batchOf } from "./samples.ts";

/** A client without the right gets this code, or a list that lacks the object. */
type Needs = Readonly<Record<string, number | "hidden">>;

interface Case {
  /** By "object action". */
  readonly needs: Needs;
  request(world: World): object;
  /** The code of a client that has the rights, if the API offers nothing. */
  readonly errorCode?: number;
}

type World = Awaited<ReturnType<typeof startWorld>>;

const TOPIC = (action: string, name = "wages"): Needs => ({
  [`topic/${name} ${action}`]: ERROR.topicAuthorizationFailed,
});
const GROUP = (name: string): Needs => ({
  [`group/${name} consume`]: ERROR.groupAuthorizationFailed,
});
const TRANSACTION: Needs = {
  "transaction/payroll produce": ERROR.transactionalIdAuthorizationFailed,
};

const name = "wages";
const record = { offsetDelta: 0, timestampDelta: 0, key: null, value: null, headers: [] };
const topicData = [{ name, partitionData: [{ records: batchOf(encodeKafkaBody([record], 5)) }] }];
const topics = [{ name, partitions: [{}], partitionIndexes: [0] }];
const resources = [{ resourceType: 2, resourceName: name }];
const metadata = encodeTopicLists("subscription", new Map([[name, []]]));
const joining = {
  sessionTimeoutMs: 60_000,
  groupInstanceId: "one",
  protocolType: "consumer",
  protocols: [{ name: "range", metadata }],
};
const beating = {
  memberId: "m",
  rebalanceTimeoutMs: 9000,
  subscribedTopicNames: [name],
  topicPartitions: [],
};
const newTopic = (topic: string) => ({
  topics: [{ name: topic, numPartitions: 1, replicationFactor: 1 }],
});
const adding = (producer: { producerId: number; producerEpoch: number }) => ({
  transactions: [{ ...producer, topics: [{ name, partitions: [0] }] }],
  v3AndBelowTransactionalId: "payroll",
  v3AndBelowProducerId: producer.producerId,
  v3AndBelowProducerEpoch: producer.producerEpoch,
  v3AndBelowTopics: [{ name, partitions: [0] }],
});

/** A node with a topic, a group of each protocol, an idle group and an open transaction. */
export async function startWorld(sliceItemsMax?: number) {
  /** What the subject "guest" may do. */
  const rights = new Set<string>();
  const lone = loneService([], [], rights, sliceItemsMax);
  const ask = directClient(lone.service, lone.run);
  const topicId = (await ask(CreateTopics, newTopic(name))).topics[0]?.topicId;
  await ask(Produce, { acks: 1, topicData }, { version: 9 });
  await ask(OffsetCommit, { groupId: "idle", topics }, { version: 9 });
  const joined = await ask(JoinGroup, { ...joining, groupId: "classic" });
  const member = { ...joined, groupId: "classic", groupInstanceId: "one" };
  await ask(SyncGroup, member);
  await ask(ConsumerGroupHeartbeat, { ...beating, groupId: "modern" });
  const init = { transactionalId: "payroll", transactionTimeoutMs: 60_000 };
  const producer = { ...init, ...(await ask(InitProducerId, init)) };
  await ask(AddPartitionsToTxn, adding(producer), { version: 3 });
  return { ...lone, ask, rights, topicId, member, producer };
}

const of = (needs: Needs, request: object): Case => ({ needs, request: () => request });
const CLUSTER = (action: string): Needs => ({ [`* ${action}`]: ERROR.clusterAuthorizationFailed });
const refused = (errorCode: number, request: object): Case => ({
  ...of(CLUSTER("admin"), request),
  errorCode,
});
const NO_TOKENS = { ...of({}, {}), errorCode: ERROR.delegationTokenAuthDisabled };
const DISABLED = { needs: {}, errorCode: ERROR.securityDisabled };

/** By the name of the API. A request has the fields of all its versions. */
export const CASES: Readonly<Record<string, Case>> = {
  Produce: of(
    { ...TRANSACTION, ...TOPIC("produce") },
    { transactionalId: "payroll", acks: 1, topicData },
  ),
  Fetch: {
    needs: TOPIC("consume"),
    request: ({ topicId }) => ({ topics: [{ topic: name, topicId, partitions: [{}] }] }),
  },
  ListOffsets: of(TOPIC("consume"), { topics }),
  OffsetForLeaderEpoch: of(TOPIC("consume"), { topics: [{ topic: name, partitions: [{}] }] }),
  DeleteRecords: of(TOPIC("admin"), { topics: [{ name, partitions: [{ offset: 1 }] }] }),
  Metadata: of(TOPIC("consume"), { topics }),
  DescribeTopicPartitions: of(TOPIC("consume"), { topics }),
  DescribeCluster: of({}, {}),

  FindCoordinator: of(GROUP("idle"), { key: "idle", coordinatorKeys: ["idle"] }),
  JoinGroup: of(GROUP("new"), { ...joining, groupId: "new" }),
  SyncGroup: { needs: GROUP("classic"), request: ({ member }) => member },
  Heartbeat: { needs: GROUP("classic"), request: ({ member }) => member },
  LeaveGroup: {
    needs: GROUP("classic"),
    request: ({ member }) => ({ ...member, members: [member] }),
  },
  ConsumerGroupHeartbeat: of(
    { ...GROUP("new"), ...TOPIC("consume") },
    { ...beating, groupId: "new" },
  ),
  ConsumerGroupDescribe: of(GROUP("modern"), { groupIds: ["modern"] }),
  OffsetCommit: of({ ...GROUP("idle"), ...TOPIC("consume") }, { groupId: "idle", topics }),
  OffsetFetch: of(
    { ...GROUP("idle"), ...TOPIC("consume") },
    { groupId: "idle", topics, groups: [{ groupId: "idle", topics }], requireStable: true },
  ),
  OffsetDelete: of({ ...GROUP("idle"), ...TOPIC("consume") }, { groupId: "idle", topics }),
  DescribeGroups: of(GROUP("classic"), { groups: ["classic"] }),
  ListGroups: of({ "group/idle consume": "hidden" }, {}),
  DeleteGroups: of(
    { ...GROUP("idle"), "topic/wages consume": ERROR.groupAuthorizationFailed },
    { groupsNames: ["idle"] },
  ),

  InitProducerId: of(TRANSACTION, { transactionalId: "payroll", transactionTimeoutMs: 60_000 }),
  AddPartitionsToTxn: {
    needs: { ...TRANSACTION, ...TOPIC("produce") },
    request: ({ producer }) => adding(producer),
  },
  AddOffsetsToTxn: {
    needs: { ...TRANSACTION, ...GROUP("idle") },
    request: ({ producer }) => ({ ...producer, groupId: "idle" }),
  },
  TxnOffsetCommit: {
    needs: { ...TRANSACTION, ...GROUP("idle"), ...TOPIC("consume") },
    request: ({ producer }) => ({ ...producer, groupId: "idle", topics }),
  },
  EndTxn: { needs: TRANSACTION, request: ({ producer }) => producer },
  ListTransactions: of({ "transaction/payroll produce": "hidden" }, {}),
  DescribeTransactions: of(TRANSACTION, { transactionalIds: ["payroll"] }),
  WriteTxnMarkers: {
    needs: CLUSTER("admin"),
    request: ({ producer }) => ({ markers: [{ ...producer, topics }] }),
  },
  DescribeProducers: of(TOPIC("consume"), { topics }),

  CreateTopics: of(TOPIC("admin", "new"), newTopic("new")),
  CreatePartitions: of(TOPIC("admin"), { topics: [{ name, count: 2, assignments: null }] }),
  DeleteTopics: {
    needs: TOPIC("admin"),
    request: ({ topicId }) => ({ topicNames: [name], topics: [{ topicId }] }),
  },
  DescribeConfigs: of(TOPIC("consume"), { resources }),
  AlterConfigs: of(TOPIC("admin"), { resources }),
  IncrementalAlterConfigs: of(TOPIC("admin"), { resources }),
  DescribeAcls: { ...DISABLED, request: () => ({}) },
  CreateAcls: { ...DISABLED, request: () => ({ creations: [{}] }) },
  DeleteAcls: { ...DISABLED, request: () => ({ filters: [{}] }) },

  DescribeLogDirs: of(
    { ...CLUSTER("describe"), "topic/wages consume": "hidden" },
    { topics: null },
  ),
  AlterReplicaLogDirs: refused(ERROR.logDirNotFound, {
    dirs: [{ path: "/other", topics: [{ name, partitions: [0] }] }],
  }),
  ElectLeaders: refused(ERROR.electionNotNeeded, {
    topicPartitions: [{ topic: name, partitions: [0] }],
  }),
  AlterPartitionReassignments: refused(ERROR.noReassignmentInProgress, { topics }),
  ListPartitionReassignments: of(CLUSTER("describe"), {}),
  DescribeQuorum: of(CLUSTER("describe"), {
    topics: [{ topicName: "__cluster_metadata", partitions: [{}] }],
  }),
  AddRaftVoter: refused(ERROR.policyViolation, {}),
  RemoveRaftVoter: refused(ERROR.policyViolation, {}),
  UnregisterBroker: refused(ERROR.policyViolation, {}),
  UpdateFeatures: refused(ERROR.invalidUpdateVersion, {
    featureUpdates: [{ feature: "metadata.version", maxVersionLevel: 26 }],
  }),
  DescribeClientQuotas: of(CLUSTER("describe"), {}),
  AlterClientQuotas: refused(ERROR.policyViolation, {
    entries: [{ ops: [{ key: "producer_byte_rate", value: 1 }] }],
  }),
  ListConfigResources: of(CLUSTER("describe"), {}),
  DescribeUserScramCredentials: of(CLUSTER("admin"), {}),
  AlterUserScramCredentials: refused(ERROR.policyViolation, { deletions: [{ name: "ann" }] }),
  CreateDelegationToken: NO_TOKENS,
  RenewDelegationToken: NO_TOKENS,
  ExpireDelegationToken: NO_TOKENS,
  DescribeDelegationToken: NO_TOKENS,
};
