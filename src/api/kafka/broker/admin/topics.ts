// CreateTopics, CreatePartitions and DeleteTopics. Every member stores every partition, so
// replication factors and assignments are accepted and have no effect.

import { isFault } from "../../../../core/base/faults.ts";
import { newSettingsIn, withStandards } from "../../../../core/entries/cluster-settings.ts";
import { offloadOf } from "../../../../core/entries/offload-settings.ts";
import {
  CLUSTER_DEFAULT,
  isPartitionCount,
  PARTITIONS_MAX,
} from "../../../../core/entries/topics.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import { type Item, NO_UUID, type RequestOf } from "../../protocol/schema.ts";
import { CreatePartitions, CreateTopics, DeleteTopics } from "../../protocol/topic-apis.ts";
import { LazyList } from "../../protocol/wire.ts";
import {
  type Cluster,
  currentTopics,
  numberOfTopicId,
  type TopicCatalogue,
  topicIdOf,
  topicsById,
} from "../cluster.ts";
import { type KafkaFault, type Result, refused } from "../errors.ts";
import { type ApiHandler, Disconnect, type KafkaCall, type Reply } from "../handler.ts";
import { denialOfTopic, forEach, forTopicsFound } from "../rights.ts";
import { defaultsOf } from "./broker-configs.ts";
import {
  changeTopic,
  refusalOfName,
  resultOfChange,
  resultsOf,
  serveWithTopics,
  topicToChange,
} from "./results.ts";
import { changeSettings } from "./topic-changes.ts";
import { settingsOf, topicConfigsOf } from "./topic-configs.ts";

type NewTopic = Item<RequestOf<typeof CreateTopics>["topics"]>;

/** In one request, as in Kafka. */
const CREATIONS_MAX = 10_000;
const WRONG_COUNT = refused(
  ERROR.invalidPartitions,
  `a topic has 1 to ${PARTITIONS_MAX} partitions`,
);
const UNKNOWN_ID = refused(ERROR.unknownTopicId, "no topic has this id");
const WRONG_ASSIGNMENT = refused(
  ERROR.invalidReplicaAssignment,
  "expected known brokers for each new partition",
);

export const TOPIC_HANDLERS: readonly ApiHandler[] = [
  serveWithTopics(
    CreateTopics,
    forEach(
      ["topics", "topics"],
      ({ name }, call) => denialOfTopic(call, name, "create"),
      refusalOf,
    ),
    namesIn,
    createTopics,
  ),
  serveWithTopics(
    CreatePartitions,
    forEach(
      ["topics", "results"],
      ({ name }, call) => denialOfTopic(call, name, "alter"),
      refusalOf,
    ),
    namesIn,
    createPartitions,
  ),
  serveWithTopics(DeleteTopics, forTopicsFound(), namesToDelete, deleteTopics),
];

function refusalOf({ name }: { readonly name: string }, denied: Result): { name: string } & Result {
  return { name, ...denied };
}

function namesIn({ topics }: { readonly topics: readonly { readonly name: string }[] }): string[] {
  return topics.map(({ name }) => name);
}

function namesToDelete({
  topics,
  topicNames,
}: RequestOf<typeof DeleteTopics>): (string | number)[] {
  return [...topics.map(({ name, topicId }) => name ?? numberOfTopicId(topicId)), ...topicNames];
}

const byName = ({ name }: { readonly name: string }): { name: string } => ({ name });

async function createTopics(
  { topics, validateOnly }: RequestOf<typeof CreateTopics>,
  known: TopicCatalogue,
  call: KafkaCall,
): Promise<Reply<typeof CreateTopics>> {
  const { cluster } = known;
  const [plain, offloading] = [defaultsOf(call), defaultsOf(call, true)];
  const clusterSettings = withStandards(call.service.settings.known);
  const standard = newSettingsIn(clusterSettings);
  const create = async (topic: NewTopic) => {
    const { name } = topic;
    if (topics.length > CREATIONS_MAX)
      return refused(ERROR.policyViolation, "too many topics in one request");
    const refusal = refusalOfName(name);
    if (refusal !== null) return refusal;
    if (known.topics.has(name) || known.unfinished.has(name))
      return resultOfChange({ code: "topic-exists", topic: name, existing: name });
    const given = topic.configs.some(({ value }) => value === null)
      ? "a value is null"
      : settingsOf(topic.configs, standard);
    if (typeof given === "string") return refused(ERROR.invalidConfig, given);
    const partitions = partitionsOf(topic, cluster);
    if (isFault(partitions)) return partitions;
    const settings = { ...standard, ...given };
    const result = await changeSettings(
      { kind: "create", name, partitions, settings, isCaseSensitive: true },
      call,
      validateOnly,
    );
    if (result.errorCode !== ERROR.none) return result;
    const defaults = offloadOf(settings, clusterSettings) ? offloading : plain;
    return {
      ...result,
      numPartitions: partitions || clusterSettings["topic-partitions"],
      replicationFactor: cluster.replicas.length,
      configs: LazyList.for(() => topicConfigsOf(settings, defaults)),
    };
  };
  const results = await resultsOf(call, topics, byName, create, ({ numPartitions, assignments }) =>
    numPartitions === -1
      ? assignments.length || clusterSettings["topic-partitions"]
      : numPartitions,
  );
  const created = results.filter(({ errorCode }) => errorCode === ERROR.none);
  const after = await currentTopics(call, namesIn({ topics: created }));
  return {
    topics: await call.service.slices.map(results, (result) => {
      const topic = after instanceof Disconnect ? undefined : after.topics.get(result.name);
      return { ...result, topicId: topic && topicIdOf(cluster, topic) };
    }),
  };
}

/** -1 asks for the default. */
function partitionsOf(
  { numPartitions, replicationFactor, assignments }: NewTopic,
  cluster: Cluster,
): number | KafkaFault {
  if (assignments.length > 0) {
    if (numPartitions !== -1 || replicationFactor !== -1) {
      return refused(
        ERROR.invalidRequest,
        "with assignments, partitions and replication factor must be -1",
      );
    }
    const indexes = new Set(assignments.map(({ partitionIndex }) => partitionIndex));
    if (!assignments.every((_, at) => indexes.has(at)) || !areKnown(assignments, cluster))
      return WRONG_ASSIGNMENT;
  } else if (replicationFactor < 1 && replicationFactor !== -1) {
    return refused(ERROR.invalidReplicationFactor, "the replication factor must be positive or -1");
  }
  if (numPartitions === -1 && assignments.length === 0) return CLUSTER_DEFAULT;
  const count = numPartitions === -1 ? assignments.length : numPartitions;
  return isPartitionCount(count) ? count : WRONG_COUNT;
}

function areKnown(
  assignments: readonly { readonly brokerIds: readonly number[] }[],
  { replicas }: Cluster,
): boolean {
  return assignments.every(
    ({ brokerIds }) => brokerIds.length > 0 && brokerIds.every((id) => replicas.includes(id)),
  );
}

async function createPartitions(
  { topics, validateOnly }: RequestOf<typeof CreatePartitions>,
  known: TopicCatalogue,
  call: KafkaCall,
): Promise<Reply<typeof CreatePartitions>> {
  const grow = async ({ name, count, assignments }: (typeof topics)[number]): Promise<Result> => {
    const topic = topicToChange(name, known);
    if (isFault(topic)) return topic;
    const before = topic.partitions.length;
    if (count <= before)
      return refused(ERROR.invalidPartitions, `the topic already has ${before} partitions`);
    if (!isPartitionCount(count)) return WRONG_COUNT;
    if (
      assignments !== null &&
      (assignments.length !== count - before || !areKnown(assignments, known.cluster))
    )
      return WRONG_ASSIGNMENT;
    const change = { kind: "configure", name, partitions: count, settings: {} } as const;
    const result = await changeTopic(change, call, validateOnly);
    // Another client has just added more partitions.
    const isOvertaken = result.errorCode === ERROR.invalidConfig;
    return isOvertaken ? { ...result, errorCode: ERROR.invalidPartitions } : result;
  };
  return { results: await resultsOf(call, topics, byName, grow, ({ count }) => count) };
}

async function deleteTopics(
  { topics, topicNames }: RequestOf<typeof DeleteTopics>,
  known: TopicCatalogue,
  call: KafkaCall,
): Promise<Reply<typeof DeleteTopics>> {
  const asked = [...topics, ...topicNames.map((name) => ({ name, topicId: NO_UUID }))];
  const byId = await topicsById(call, known);
  const responses = await resultsOf(
    call,
    asked,
    (topic) => topic,
    async ({ name: given, topicId }) => {
      if ((given === null) === (topicId === NO_UUID))
        return refused(ERROR.invalidRequest, "expected either a name or an id");
      const name = given ?? byId.get(topicId)?.name;
      if (name === undefined) return UNKNOWN_ID;
      const topic =
        denialOfTopic(call, name, "delete") ??
        known.unfinished.get(name) ??
        topicToChange(name, known);
      // The message would reveal the name that belongs to an id.
      if (isFault(topic)) return given === null ? { ...topic, errorMessage: null } : topic;
      const only = given === null && { id: topic.id };
      const result = await changeTopic({ kind: "delete", name, ...only }, call);
      if (only && result.errorCode === ERROR.unknownTopicOrPartition) return UNKNOWN_ID;
      return { ...result, name, topicId: topicIdOf(known.cluster, topic) };
    },
    ({ name, topicId }) =>
      (known.topics.get(name ?? "") ?? byId.get(topicId))?.partitions.length ?? 0,
  );
  return { responses };
}
