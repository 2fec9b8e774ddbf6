// CreateTopics, CreatePartitions and DeleteTopics. Every member stores every partition, so
// replication factors and assignments are accepted and have no effect.

import { isPartitionCount, PARTITIONS_MAX, TOPIC_SETTINGS } from "../../../base/topics.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import { type Item, NO_UUID, type RequestOf } from "../../protocol/schema.ts";
import { CreatePartitions, CreateTopics, DeleteTopics } from "../../protocol/topic-apis.ts";
import { type Cluster, currentTopics, topicIdOf, topicsById } from "../cluster.ts";
import { type Call, Disconnect, type Handler, type Reply, serve } from "../handler.ts";
import { defaultsOf, topicConfigsOf } from "./configs.ts";
import {
  changeTopic,
  OK,
  type Result,
  refusalOfAdmin,
  refusalOfName,
  refused,
  resultOf,
  resultsOf,
  unknownTopic,
} from "./results.ts";
import { settingsOf } from "./topic-configs.ts";

type NewTopic = Item<RequestOf<typeof CreateTopics>["topics"]>;

/** In one request, as in Kafka. */
const CREATIONS_MAX = 10_000;
const WRONG_COUNT = refused(
  ERROR.invalidPartitions,
  `a topic has 1 to ${PARTITIONS_MAX} partitions`,
);
const WRONG_ASSIGNMENT = refused(
  ERROR.invalidReplicaAssignment,
  "expected known brokers for each new partition",
);

export const TOPIC_HANDLERS: readonly Handler[] = [
  serve(CreateTopics, createTopics),
  serve(CreatePartitions, createPartitions),
  serve(DeleteTopics, deleteTopics),
];

const byName = ({ name }: { readonly name: string }): { name: string } => ({ name });

async function createTopics(
  { topics, validateOnly }: RequestOf<typeof CreateTopics>,
  call: Call,
): Promise<Reply<typeof CreateTopics>> {
  const names = topics.map(({ name }) => name);
  const before = await currentTopics(call, names);
  if (before instanceof Disconnect) return before;
  const { cluster } = before;
  const defaults = defaultsOf(call);
  const results = await resultsOf(topics, byName, async (topic) => {
    const { name } = topic;
    if (topics.length > CREATIONS_MAX)
      return refused(ERROR.policyViolation, "too many topics in one request");
    const refusal = refusalOfAdmin(name, call) ?? refusalOfName(name);
    if (refusal !== null) return refusal;
    if (before.topics.has(name))
      return resultOf({ code: "topic-exists", topic: name, existing: name });
    const given = topic.configs.some(({ value }) => value === null)
      ? "a value is null"
      : settingsOf(topic.configs);
    if (typeof given === "string") return refused(ERROR.invalidConfig, given);
    const partitions = partitionsOf(topic, cluster);
    if (typeof partitions !== "number") return partitions;
    const settings = { ...TOPIC_SETTINGS, ...given };
    const result = validateOnly
      ? OK
      : await changeTopic(
          { kind: "create", name, partitions, settings, isCaseSensitive: true },
          call,
        );
    if (result !== OK) return result;
    return {
      ...OK,
      numPartitions: partitions,
      replicationFactor: cluster.replicas.length,
      configs: topicConfigsOf(settings, defaults),
    };
  });
  const created = results.filter(({ errorCode }) => errorCode === ERROR.none);
  const after = await currentTopics(
    call,
    created.map(({ name }) => name),
  );
  return {
    topics: results.map((result) => {
      const topic = after instanceof Disconnect ? undefined : after.topics.get(result.name);
      return { ...result, topicId: topic && topicIdOf(cluster, topic) };
    }),
  };
}

/** -1 asks for the default. */
function partitionsOf(
  { numPartitions, replicationFactor, assignments }: NewTopic,
  cluster: Cluster,
): number | Result {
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
  const count = numPartitions === -1 ? Math.max(1, assignments.length) : numPartitions;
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
  call: Call,
): Promise<Reply<typeof CreatePartitions>> {
  const known = await currentTopics(
    call,
    topics.map(({ name }) => name),
  );
  if (known instanceof Disconnect) return known;
  const results = await resultsOf(topics, byName, ({ name, count, assignments }) => {
    const refusal = refusalOfAdmin(name, call);
    const before = known.topics.get(name)?.partitions.length;
    if (refusal !== null || before === undefined) return refusal ?? unknownTopic(name);
    if (count <= before)
      return refused(ERROR.invalidPartitions, `the topic already has ${before} partitions`);
    if (!isPartitionCount(count)) return WRONG_COUNT;
    if (
      assignments !== null &&
      (assignments.length !== count - before || !areKnown(assignments, known.cluster))
    )
      return WRONG_ASSIGNMENT;
    return validateOnly
      ? OK
      : changeTopic({ kind: "configure", name, partitions: count, settings: {} }, call);
  });
  return { results };
}

async function deleteTopics(
  { topics, topicNames }: RequestOf<typeof DeleteTopics>,
  call: Call,
): Promise<Reply<typeof DeleteTopics>> {
  const asked = [...topics, ...topicNames.map((name) => ({ name, topicId: NO_UUID }))];
  const names = asked.flatMap(({ name }) => name ?? []);
  const known = await currentTopics(call, names.length === asked.length ? names : null);
  if (known instanceof Disconnect) return known;
  const byId = topicsById(known);
  const responses = await resultsOf(
    asked,
    (topic) => topic,
    async ({ name: given, topicId }) => {
      if ((given === null) === (topicId === NO_UUID))
        return refused(ERROR.invalidRequest, "expected either a name or an id");
      const name = given ?? byId.get(topicId)?.name;
      if (name === undefined) return refused(ERROR.unknownTopicId, "no topic has this id");
      const refusal = refusalOfAdmin(name, call);
      // The message would reveal the name that belongs to an id.
      if (refusal !== null) return given === null ? { ...refusal, errorMessage: null } : refusal;
      const topic = known.topics.get(name);
      if (topic === undefined) return unknownTopic(name);
      return {
        ...(await changeTopic({ kind: "delete", name }, call)),
        name,
        topicId: topicIdOf(known.cluster, topic),
      };
    },
  );
  return { responses };
}
