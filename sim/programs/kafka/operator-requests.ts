// The requests of Kafka's tools for operators. None changes anything, so each has one right result
// whatever the log holds.

import { ApiVersions, Metadata } from "../../../src/api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { DescribeGroups, ListGroups } from "../../../src/api/kafka/protocol/group-apis.ts";
import * as apis from "../../../src/api/kafka/protocol/operator-apis.ts";
import type { Api, DecodedOf, GivenOf } from "../../../src/api/kafka/protocol/schema.ts";
import * as topics from "../../../src/api/kafka/protocol/topic-apis.ts";
import { ListTransactions } from "../../../src/api/kafka/protocol/transaction-apis.ts";
import { DEFAULT_TOPIC as name } from "../../../src/core/entries/topics.ts";
import { ANY_VERSION, since, type VersionRange } from "./kafka-socket.ts";

export interface KafkaQuestion<Of extends Api = Api> {
  readonly api: Of;
  readonly request: GivenOf<Of["request"]>;
  /** The errors in the response, in their order. */
  readonly errors?: readonly number[];
  readonly versions?: VersionRange;
  /** A client without rights may ask it. */
  readonly isOpen?: true;
  /** Judges a response without errors. `commitIndex` is the highest when the request was sent. */
  isTrue?(response: DecodedOf<Of["response"]>, commitIndex: number): boolean;
}

function ask<Of extends Api>(
  api: Of,
  request: KafkaQuestion<Of>["request"],
  expected: Omit<KafkaQuestion<Of>, "api" | "request"> = {},
): KafkaQuestion {
  return { api, request, versions: ANY_VERSION, ...expected } as KafkaQuestion;
}

const [TOPIC, BROKER, GROUP] = [2, 4, 32];
const [APPEND, NO_BROKER] = [2, 99_999];
const NO_TOKENS = { errors: [ERROR.delegationTokenAuthDisabled], isOpen: true } as const;
const BY_COMMAND = { errors: [ERROR.policyViolation] };
const UNKNOWN = ERROR.unknownTopicOrPartition;
/** A broker reserves memory for a request above 16 KiB. */
const LARGE_ENTITY = [{ entityType: "user", entityName: "x".repeat(20_000) }];
const SETTINGS = Object.entries({
  "cleanup.policy": "delete",
  "retention.ms": "60000",
  "min.compaction.lag.ms": "1000",
  "max.compaction.lag.ms": "86400000",
  "max.message.bytes": "1000",
  "message.timestamp.type": "CreateTime",
  "compression.type": "producer",
  "remote.storage.enable": "false",
}).map(([name, value]) => ({ name, value }));

export const QUESTIONS: readonly KafkaQuestion[] = [
  ...["kgo", "librdkafka"].map((clientSoftwareName) =>
    ask(
      ApiVersions,
      { clientSoftwareName, clientSoftwareVersion: "1.0" },
      {
        isOpen: true,
        isTrue: ({ apiKeys }) => apiKeys.some(({ apiKey }) => apiKey === Metadata.key),
      },
    ),
  ),
  ask(
    apis.DescribeQuorum,
    { topics: [{ topicName: "__cluster_metadata", partitions: [{ partitionIndex: 0 }] }] },
    { isTrue: ({ topics }, index) => (topics[0]?.partitions[0]?.highWatermark ?? -1) >= index },
  ),
  ask(
    apis.DescribeLogDirs,
    { topics: [{ topic: name, partitions: [0] }] },
    {
      // Earlier versions have no code for a denial.
      versions: since(3),
      isTrue: ({ results }) => `${results[0]?.topics.map((topic) => topic.name)}` === name,
    },
  ),
  ask(
    apis.AlterReplicaLogDirs,
    { dirs: [{ path: "/elsewhere", topics: [{ name, partitions: [0, 1] }] }] },
    { errors: [ERROR.logDirNotFound, UNKNOWN] },
  ),
  ask(
    apis.ElectLeaders,
    { topicPartitions: [{ topic: name, partitions: [0, 1] }] },
    { errors: [ERROR.electionNotNeeded, UNKNOWN] },
  ),
  ask(
    apis.AlterPartitionReassignments,
    { topics: [{ name, partitions: [{ replicas: null }, { replicas: [NO_BROKER] }] }] },
    { errors: [ERROR.noReassignmentInProgress, ERROR.invalidReplicaAssignment] },
  ),
  ask(apis.ListPartitionReassignments, {}),
  ask(apis.AddRaftVoter, { listeners: [{ name: "CAIRN", host: "new", port: 8400 }] }, BY_COMMAND),
  ask(apis.RemoveRaftVoter, {}, BY_COMMAND),
  ask(apis.UnregisterBroker, {}, BY_COMMAND),
  ask(apis.UpdateFeatures, { featureUpdates: [{ feature: "group.version", maxVersionLevel: 1 }] }),
  ask(apis.DescribeClientQuotas, {}),
  ask(
    apis.AlterClientQuotas,
    { entries: [{ entity: LARGE_ENTITY, ops: [{ key: "producer_byte_rate", value: 1024 }] }] },
    BY_COMMAND,
  ),
  ask(apis.ListConfigResources, {}),
  ask(apis.CreateDelegationToken, {}, NO_TOKENS),
  ask(apis.RenewDelegationToken, {}, NO_TOKENS),
  ask(apis.ExpireDelegationToken, {}, NO_TOKENS),
  ask(apis.DescribeDelegationToken, {}, NO_TOKENS),
  ask(
    topics.DescribeConfigs,
    {
      resources: [
        { resourceType: BROKER, resourceName: "", configurationKeys: null },
        { resourceType: BROKER, resourceName: `${NO_BROKER}`, configurationKeys: null },
        { resourceType: GROUP, resourceName: "operators", configurationKeys: null },
      ],
    },
    { errors: [ERROR.invalidRequest] },
  ),
  ask(
    topics.IncrementalAlterConfigs,
    {
      resources: [
        { resourceType: BROKER, resourceName: "", configs: [{ name: "broker.id", value: "1" }] },
        {
          resourceType: TOPIC,
          resourceName: "never-created",
          configs: [{ name: "cleanup.policy", configOperation: APPEND, value: "compact" }],
        },
      ],
      validateOnly: true,
    },
    { errors: [ERROR.invalidRequest, UNKNOWN] },
  ),
  ask(
    topics.CreateTopics,
    {
      topics: [
        {
          ...{ name: "never-created", numPartitions: -1, replicationFactor: -1, configs: SETTINGS },
          assignments: [{ partitionIndex: 0, brokerIds: [NO_BROKER] }],
        },
      ],
      validateOnly: true,
    },
    { errors: [ERROR.invalidReplicaAssignment] },
  ),
  ask(
    Metadata,
    { topics: null, includeClusterAuthorizedOperations: true },
    {
      versions: [8, 10],
      isOpen: true,
      isTrue: (cluster) => cluster.clusterAuthorizedOperations > 0,
    },
  ),
  ask(
    DescribeGroups,
    { groups: ["operators"], includeAuthorizedOperations: true },
    { versions: [3, 5] },
  ),
  ask(
    ListGroups,
    { statesFilter: ["Dead"] },
    { versions: since(4), isOpen: true, isTrue: ({ groups }) => groups.length === 0 },
  ),
  ask(
    ListTransactions,
    { stateFilters: ["Asleep"] },
    { isOpen: true, isTrue: ({ transactionStates }) => transactionStates.length === 0 },
  ),
];

/** The errors anywhere in a response. */
export function errorsIn(value: unknown): number[] {
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return [];
  return Object.entries(value).flatMap(([key, part]) =>
    /errorCode$/i.test(key) ? (part as number) || [] : errorsIn(part),
  );
}
