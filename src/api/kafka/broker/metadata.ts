// Metadata, DescribeTopicPartitions and DescribeCluster: the brokers, and the topics that a client
// may see.

import { type Fault, isFault } from "../../../core/base/faults.ts";
import { compareNames } from "../../../core/base/names.ts";
import { sorted } from "../../../core/base/steps.ts";
import { newSettingsIn } from "../../../core/entries/cluster-settings.ts";
import {
  CLUSTER_DEFAULT,
  type TopicInfo,
  validateTopicName,
} from "../../../core/entries/topics.ts";
import { clusterNeed, topicNeed } from "../../service/access.ts";
import type { TopicListing } from "../../service/requests/topics.ts";
import { DescribeCluster, DescribeTopicPartitions, Metadata } from "../protocol/cluster-apis.ts";
import { ERROR } from "../protocol/error-codes.ts";
import { type Item, NO_UUID, type RequestOf, type ResponseOf } from "../protocol/schema.ts";
import { LazyList } from "../protocol/wire.ts";
import { changeTopic } from "./admin/results.ts";
import { isInternal, isReserved } from "./built-in-topics.ts";
import { mayBeKafkajs } from "./client-kinds.ts";
import {
  brokersFor,
  buildCatalogue,
  type Cluster,
  currentCluster,
  currentTopics,
  NO_TOPICS,
  numberOfTopicId,
  type TopicCatalogue,
  topicIdOf,
  topicsById,
} from "./cluster.ts";
import { type ApiHandler, Disconnect, type KafkaCall, type Reply, serve } from "./handler.ts";
import {
  authorizedOperations,
  denialOfTopic,
  forAnyone,
  forTopicsFound,
  maySee,
} from "./rights.ts";

type TopicMetadata = Item<ResponseOf<typeof Metadata>["topics"]>;

/** Topics that one request creates. Clients ask again for the others. */
const CREATIONS_MAX = 100;
/** In one response of DescribeTopicPartitions, as in Kafka. */
const PAGE_PARTITIONS_MAX = 2000;
const [BROKERS, CONTROLLERS] = [1, 2];

export const METADATA_HANDLERS: readonly ApiHandler[] = [
  serve(Metadata, forTopicsFound(), metadata),
  serve(DescribeTopicPartitions, forTopicsFound(), describePartitions),
  serve(DescribeCluster, forAnyone(), describeCluster),
];

async function metadata(
  request: RequestOf<typeof Metadata>,
  call: KafkaCall,
): Promise<Reply<typeof Metadata>> {
  // In version 0 an empty list means all topics.
  const asked = call.version === 0 && request.topics?.length === 0 ? null : request.topics;
  const { slices } = call.service;
  const [ids, named] = [new Set<string>(), new Set<string>()];
  await slices.each(asked ?? [], ({ name, topicId }) =>
    topicId === NO_UUID ? named.add(name ?? "") : ids.add(topicId),
  );
  const names = asked === null || ids.size > 0 ? null : named;
  let catalogue = await currentTopics(
    call,
    ids.size > 0 ? ids.values().map(numberOfTopicId) : names,
  );
  if (catalogue instanceof Disconnect) return catalogue;
  const mayCreate = names !== null && call.createsTopics && request.allowAutoTopicCreation;
  const coming = mayCreate ? await createMissing(names, catalogue, call) : new Set<string>();
  if (coming.size > 0) {
    catalogue = await currentTopics(call, names);
    if (catalogue instanceof Disconnect) return catalogue;
  }
  const { cluster, topics: known, unfinished } = catalogue;
  const isForKafkajs = mayBeKafkajs(call, "Metadata");
  const describe = (topic: TopicInfo): TopicMetadata => ({
    ...nameTopic(cluster, topic),
    partitions: LazyList.for(() => describeReplicas(cluster, topic, isForKafkajs)),
    topicAuthorizedOperations: request.includeTopicAuthorizedOperations
      ? topicOperations(topic.name, call)
      : undefined,
  });
  const byName = (name: string): TopicMetadata => {
    if (denialOfTopic(call, name, "describe") !== null)
      return { name, errorCode: ERROR.topicAuthorizationFailed };
    if (validateTopicName(name) !== null) return { name, errorCode: ERROR.invalidTopic };
    // Report a topic that is being created or restored as leaderless. Clients wait for that, but
    // many give up on an unknown topic.
    const isComing = coming.has(name) || unfinished.has(name);
    const errorCode = isComing ? ERROR.leaderNotAvailable : ERROR.unknownTopicOrPartition;
    const topic = known.get(name);
    return topic ? describe(topic) : { name, errorCode };
  };
  let topics: TopicMetadata[];
  if (names !== null) topics = await slices.map(names, byName);
  else if (ids.size > 0) {
    const byId = await topicsById(call, catalogue);
    topics = await slices.map(ids, (topicId) => {
      const topic = byId.get(topicId);
      if (topic && denialOfTopic(call, topic.name, "describe") === null) return describe(topic);
      const errorCode = topic ? ERROR.topicAuthorizationFailed : ERROR.unknownTopicId;
      return { name: null, topicId, errorCode };
    });
  } else {
    const visible = await slices.filter(known.values(), ({ name }) => maySee(call, name));
    topics = await slices.map(visible, describe);
  }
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
  names: Iterable<string>,
  { topics, unfinished }: TopicCatalogue,
  call: KafkaCall,
): Promise<Set<string>> {
  const missing = new Set<string>();
  await call.service.slices.each(names, (name) => {
    if (topics.has(name) || unfinished.has(name)) return;
    if (isReserved(name) || validateTopicName(name) !== null) return;
    if (denialOfTopic(call, name, "create") === null) missing.add(name);
  });
  await Promise.all(
    missing
      .values()
      .take(CREATIONS_MAX)
      .map((name) =>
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
  return missing;
}

type PageRequest = RequestOf<typeof DescribeTopicPartitions>;

/** A page begins at the request's cursor, and ends in the middle of a topic if that is too long. */
async function describePartitions(
  request: PageRequest,
  call: KafkaCall,
): Promise<Reply<typeof DescribeTopicPartitions>> {
  const { topics: asked, cursor } = request;
  const { slices, topics: service } = call.service;
  const names = await slices.unique(asked.values().map(({ name }) => name));
  if (
    cursor !== null &&
    (cursor.partitionIndex < 0 || (names.size > 0 && !names.has(cursor.topicName)))
  )
    return { topics: asked.map(({ name }) => ({ name, errorCode: ERROR.invalidRequest })) };
  const first = cursor?.topicName ?? "";
  const page = new PartitionPage(request, call);
  if (names.size > 0) {
    const rest = await slices.filter(names, (name) => name >= first);
    const known = await currentTopics(call, rest);
    if (known instanceof Disconnect) return known;
    const ordered = await slices.run(sorted(rest, compareNames));
    await slices.each(ordered, (name) => page.add(name, known));
    return page.response;
  }
  const cluster = await currentCluster(call);
  if (cluster instanceof Disconnect) return cluster;
  for (let from: string | null = first; from !== null && !page.isFull;) {
    const read: TopicListing | Fault = await service.readPage(call.caller, from);
    if (isFault(read)) return NO_TOPICS;
    const known = await buildCatalogue(call, cluster, read.topics);
    await slices.each(
      known.topics.keys(),
      (name) => !page.isFull && maySee(call, name) && page.add(name, known),
    );
    from = read.next;
  }
  return page.response;
}

/**
 * Collects one page of a DescribeTopicPartitions response. Topics must be added in the order of
 * their names.
 */
class PartitionPage {
  readonly #call: KafkaCall;
  readonly #cursor: PageRequest["cursor"];
  readonly #topics: Item<ResponseOf<typeof DescribeTopicPartitions>["topics"]>[] = [];
  #room: number;
  #nextCursor: { topicName: string; partitionIndex?: number } | null = null;

  constructor({ responsePartitionLimit, cursor }: PageRequest, call: KafkaCall) {
    this.#call = call;
    this.#cursor = cursor;
    this.#room = Math.max(1, Math.min(responsePartitionLimit, PAGE_PARTITIONS_MAX));
  }

  get isFull(): boolean {
    return this.#nextCursor !== null;
  }

  get response(): ResponseOf<typeof DescribeTopicPartitions> {
    return { topics: this.#topics, nextCursor: this.#nextCursor };
  }

  add(name: string, { cluster, topics: known }: TopicCatalogue): void {
    if (this.isFull) return;
    const call = this.#call;
    const topic = known.get(name);
    if (denialOfTopic(call, name, "describe") !== null)
      this.#topics.push({ name, errorCode: ERROR.topicAuthorizationFailed });
    else if (topic === undefined) {
      const errorCode =
        validateTopicName(name) === null ? ERROR.unknownTopicOrPartition : ERROR.invalidTopic;
      this.#topics.push({
        name,
        errorCode,
        topicAuthorizedOperations: topicOperations(name, call),
      });
    } else if (this.#room === 0) this.#nextCursor = { topicName: name };
    else this.#addPartitions(cluster, topic);
  }

  #addPartitions(cluster: Cluster, topic: TopicInfo): void {
    const { name } = topic;
    const from = name === this.#cursor?.topicName ? this.#cursor.partitionIndex : 0;
    const end = from + this.#room;
    const partitions = describeReplicas(cluster, topic)
      .slice(from, end)
      .map((each) => ({ ...each, eligibleLeaderReplicas: [], lastKnownElr: [] }));
    const topicAuthorizedOperations = topicOperations(name, this.#call);
    this.#topics.push({ ...nameTopic(cluster, topic), partitions, topicAuthorizedOperations });
    if (end < topic.partitions.length) this.#nextCursor = { topicName: name, partitionIndex: end };
    this.#room -= partitions.length;
  }
}

/** The leader comes first. Tools take the first replica for the one that should lead. */
export function replicasOf({ leader, replicas }: Cluster): readonly number[] {
  return leader === null ? replicas : [...new Set([leader.nodeId, ...replicas])];
}

function describeReplicas(cluster: Cluster, topic: TopicInfo, isForKafkajs = false) {
  const { leader, leaderEpoch, liveReplicas } = cluster;
  const replicas = replicasOf(cluster);
  const offlineReplicas = replicas.filter((id) => !liveReplicas.includes(id));
  if (isForKafkajs && leader !== null && offlineReplicas.length > 0)
    offlineReplicas.push(leader.nodeId);
  return topic.partitions.map((_, partitionIndex) => ({
    errorCode: leader === null ? ERROR.leaderNotAvailable : ERROR.none,
    partitionIndex,
    leaderId: leader?.nodeId ?? -1,
    leaderEpoch,
    replicaNodes: replicas,
    isrNodes: liveReplicas,
    offlineReplicas,
  }));
}

function nameTopic(cluster: Cluster, topic: TopicInfo) {
  const { name } = topic;
  return { name, topicId: topicIdOf(cluster, topic), isInternal: isInternal(name) };
}

function topicOperations(name: string, call: KafkaCall): number {
  return authorizedOperations(call, "topic", (operation) => topicNeed(name, operation));
}

function clusterOperations(call: KafkaCall): number {
  return authorizedOperations(call, "cluster", clusterNeed);
}

async function describeCluster(
  { endpointType, includeClusterAuthorizedOperations }: RequestOf<typeof DescribeCluster>,
  call: KafkaCall,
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
