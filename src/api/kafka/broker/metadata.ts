// Metadata, DescribeTopicPartitions and DescribeCluster: the brokers, and the topics that a client
// may see.

import { newSettingsIn } from "../../../core/entries/cluster-settings.ts";
import {
  CLUSTER_DEFAULT,
  type TopicInfo,
  validateTopicName,
} from "../../../core/entries/topics.ts";
import { clusterNeed, topicNeed } from "../../service/access.ts";
import { inSlices } from "../../service/requests/topics.ts";
import { DescribeCluster, DescribeTopicPartitions, Metadata } from "../protocol/cluster-apis.ts";
import { ERROR } from "../protocol/error-codes.ts";
import { encodeSlice } from "../protocol/messages.ts";
import {
  EncodedList,
  type Item,
  NO_UUID,
  type RequestOf,
  type ResponseOf,
} from "../protocol/schema.ts";
import { changeTopic, serveWithTopics } from "./admin/results.ts";
import { isInternal, isReserved } from "./built-in-topics.ts";
import { mayBeKafkajs } from "./client-kinds.ts";
import {
  brokersFor,
  type Catalogue,
  type Cluster,
  currentCluster,
  currentTopics,
  inTurns,
  numberOfTopicId,
  pauseOf,
  topicIdOf,
  topicsById,
} from "./cluster.ts";
import { type Call, Disconnect, type Handler, type Reply, serve } from "./handler.ts";
import {
  authorizedOperations,
  denialOfTopic,
  forAnyone,
  forTopicsFound,
  maySee,
} from "./rights.ts";

type TopicMetadata = Item<ResponseOf<typeof Metadata>["topics"]>;

/** A topic whose rights are checked. Its partitions are described later, one slice at a time. */
interface Visible extends Pick<TopicInfo, "partitions"> {
  readonly topic: TopicInfo;
  readonly topicAuthorizedOperations: number | undefined;
}

/** Topics that one request creates. Clients ask again for the others. */
const CREATIONS_MAX = 100;
/** In one response of DescribeTopicPartitions, as in Kafka. */
const PAGE_PARTITIONS_MAX = 2000;
const [BROKERS, CONTROLLERS] = [1, 2];

export const METADATA_HANDLERS: readonly Handler[] = [
  serve(Metadata, forTopicsFound(), metadata),
  serveWithTopics(
    DescribeTopicPartitions,
    forTopicsFound(),
    ({ topics }) => (topics.length === 0 ? null : topics.map(({ name }) => name)),
    describePage,
  ),
  serve(DescribeCluster, forAnyone(), describeCluster),
];

async function metadata(
  request: RequestOf<typeof Metadata>,
  call: Call,
): Promise<Reply<typeof Metadata>> {
  // In version 0 an empty list means all topics.
  const asked = call.version === 0 && request.topics?.length === 0 ? null : request.topics;
  const ids = new Set(asked?.map(({ topicId }) => topicId).filter((id) => id !== NO_UUID));
  const names =
    asked === null || ids.size > 0 ? null : [...new Set(asked.map(({ name }) => name ?? ""))];
  let catalogue = await currentTopics(call, ids.size > 0 ? [...ids].map(numberOfTopicId) : names);
  if (catalogue instanceof Disconnect) return catalogue;
  const mayCreate = names !== null && call.createsTopics && request.allowAutoTopicCreation;
  const coming = mayCreate ? await createMissing(names, catalogue, call) : new Set<string>();
  if (coming.size > 0) {
    catalogue = await currentTopics(call, names);
    if (catalogue instanceof Disconnect) return catalogue;
  }
  const { cluster, topics: known, unfinished } = catalogue;
  const describe = (topic: TopicInfo): Visible => ({
    topic,
    partitions: topic.partitions,
    topicAuthorizedOperations: request.includeTopicAuthorizedOperations
      ? topicOperations(topic.name, call)
      : undefined,
  });
  const byName = (name: string): Visible | TopicMetadata => {
    if (denialOfTopic(call, name, "describe") !== null)
      return { name, errorCode: ERROR.topicAuthorizationFailed };
    if (validateTopicName(name) !== null) return { name, errorCode: ERROR.invalidTopic };
    // Clients wait for a topic without a leader, but many give up on an unknown one.
    const isComing = coming.has(name) || unfinished.has(name);
    const errorCode = isComing ? ERROR.leaderNotAvailable : ERROR.unknownTopicOrPartition;
    const topic = known.get(name);
    return topic ? describe(topic) : { name, errorCode };
  };
  const results: (Visible | TopicMetadata)[] = [];
  if (names !== null) await inTurns(call, names, (name) => results.push(byName(name)));
  else if (ids.size > 0) {
    const byId = topicsById(catalogue);
    await inTurns(call, [...ids], (topicId) => {
      const topic = byId.get(topicId);
      const errorCode = topic ? ERROR.topicAuthorizationFailed : ERROR.unknownTopicId;
      if (topic && denialOfTopic(call, topic.name, "describe") === null)
        results.push(describe(topic));
      else results.push({ name: null, topicId, errorCode });
    });
  } else {
    await inTurns(call, [...known.values()], (topic) => {
      if (maySee(call, topic.name)) results.push(describe(topic));
    });
  }
  const topics = new EncodedList();
  await inSlices(results, pauseOf(call), (slice) => {
    const described = slice.map((each): TopicMetadata => {
      if (!("topic" in each)) return each;
      const { topic, topicAuthorizedOperations } = each;
      return {
        ...topicMetadata(cluster, topic, mayBeKafkajs(call, "Metadata")),
        topicAuthorizedOperations,
      };
    });
    topics.errorCode ||= described.find(({ errorCode }) => errorCode)?.errorCode ?? ERROR.none;
    encodeSlice(Metadata, call.version, "topics", topics, described);
  });
  // Unlike GetServers this needs no right: clients ignore a response without brokers, and would
  // time out instead of reporting that they are denied.
  return {
    brokers: brokersFor(call, cluster),
    clusterId: cluster.id,
    controllerId: cluster.leader?.nodeId,
    topics,
    clusterAuthorizedOperations: request.includeClusterAuthorizedOperations
      ? clusterOperations(call)
      : undefined,
  };
}

/** Resolves with the topics that were missing and that the client may create, now or at a retry. */
async function createMissing(
  names: readonly string[],
  { topics, unfinished }: Catalogue,
  call: Call,
): Promise<Set<string>> {
  const missing: string[] = [];
  await inTurns(call, names, (name) => {
    if (topics.has(name) || unfinished.has(name)) return;
    if (isReserved(name) || validateTopicName(name) !== null) return;
    if (denialOfTopic(call, name, "create") === null) missing.push(name);
  });
  await Promise.all(
    missing.slice(0, CREATIONS_MAX).map((name) =>
      changeTopic(
        {
          kind: "create",
          name,
          partitions: CLUSTER_DEFAULT,
          settings: newSettingsIn(call.service.settings.known),
          isCaseSensitive: true,
        },
        call,
      ),
    ),
  );
  return new Set(missing);
}

/** A page begins at the request's cursor, and ends in the middle of a topic if that is too long. */
async function describePage(
  { topics: asked, responsePartitionLimit, cursor }: RequestOf<typeof DescribeTopicPartitions>,
  { cluster, topics: known }: Catalogue,
  call: Call,
): Promise<Reply<typeof DescribeTopicPartitions>> {
  const names =
    asked.length === 0 ? [...known.keys()] : [...new Set(asked.map(({ name }) => name))].sort();
  if (
    cursor !== null &&
    (cursor.partitionIndex < 0 || (asked.length > 0 && !names.includes(cursor.topicName)))
  )
    return { topics: asked.map(({ name }) => ({ name, errorCode: ERROR.invalidRequest })) };
  const topics: Item<ResponseOf<typeof DescribeTopicPartitions>["topics"]>[] = [];
  let room = Math.max(1, Math.min(responsePartitionLimit, PAGE_PARTITIONS_MAX));
  let nextCursor: { topicName: string; partitionIndex?: number } | null = null;
  await inTurns(call, names, (name) => {
    if (nextCursor !== null || name < (cursor?.topicName ?? "")) return;
    if (asked.length === 0 && !maySee(call, name)) return;
    const topic = denialOfTopic(call, name, "describe") ??
      known.get(name) ?? {
        errorCode:
          validateTopicName(name) === null ? ERROR.unknownTopicOrPartition : ERROR.invalidTopic,
      };
    if ("errorCode" in topic) {
      const { errorCode } = topic;
      const isDenied = errorCode === ERROR.topicAuthorizationFailed;
      topics.push({
        name,
        errorCode,
        topicAuthorizedOperations: isDenied ? undefined : topicOperations(name, call),
      });
      return;
    }
    if (room === 0) {
      nextCursor = { topicName: name };
      return;
    }
    const from = name === cursor?.topicName ? cursor.partitionIndex : 0;
    const whole = topicMetadata(cluster, topic);
    const partitions = whole.partitions
      .slice(from, from + room)
      .map((each) => ({ ...each, eligibleLeaderReplicas: [], lastKnownElr: [] }));
    topics.push({ ...whole, partitions, topicAuthorizedOperations: topicOperations(name, call) });
    if (from + room < whole.partitions.length)
      nextCursor = { topicName: name, partitionIndex: from + room };
    room -= partitions.length;
  });
  return { topics, nextCursor };
}

/** The leader comes first. Tools take the first replica for the one that should lead. */
export function replicasOf({ leader, replicas }: Cluster): readonly number[] {
  return leader === null ? replicas : [...new Set([leader.nodeId, ...replicas])];
}

function topicMetadata(cluster: Cluster, topic: TopicInfo, isForKafkajs = false) {
  const { leader, leaderEpoch, liveReplicas } = cluster;
  const replicas = replicasOf(cluster);
  const offlineReplicas = replicas.filter((id) => !liveReplicas.includes(id));
  if (isForKafkajs && leader !== null && offlineReplicas.length > 0)
    offlineReplicas.push(leader.nodeId);
  const partitions = topic.partitions.map((_, partitionIndex) => ({
    errorCode: leader === null ? ERROR.leaderNotAvailable : ERROR.none,
    partitionIndex,
    leaderId: leader?.nodeId ?? -1,
    leaderEpoch,
    replicaNodes: replicas,
    isrNodes: liveReplicas,
    offlineReplicas,
  }));
  return {
    name: topic.name,
    topicId: topicIdOf(cluster, topic),
    isInternal: isInternal(topic.name),
    partitions,
  };
}

function topicOperations(name: string, call: Call): number {
  return authorizedOperations(call, "topic", (operation) => topicNeed(name, operation));
}

function clusterOperations(call: Call): number {
  return authorizedOperations(call, "cluster", clusterNeed);
}

async function describeCluster(
  { endpointType, includeClusterAuthorizedOperations }: RequestOf<typeof DescribeCluster>,
  call: Call,
): Promise<Reply<typeof DescribeCluster>> {
  if (endpointType !== BROKERS) {
    const errorCode =
      endpointType === CONTROLLERS ? ERROR.mismatchedEndpointType : ERROR.unsupportedEndpointType;
    return { errorCode, errorMessage: "this endpoint is a broker" };
  }
  const cluster = await currentCluster(call);
  if (cluster instanceof Disconnect) return cluster;
  return {
    clusterId: cluster.id,
    controllerId: cluster.leader?.nodeId,
    brokers: brokersFor(call, cluster).map(({ nodeId, ...broker }) => ({
      brokerId: nodeId,
      ...broker,
    })),
    clusterAuthorizedOperations: includeClusterAuthorizedOperations
      ? clusterOperations(call)
      : undefined,
  };
}
