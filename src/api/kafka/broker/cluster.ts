// The cluster as Kafka clients see it. Members are brokers, and Raft's leader is the controller, the
// leader of every partition and the coordinator of every group.

import { splitHostPort } from "../../../core/base/address.ts";
import { crc32c } from "../../../core/base/encoding/crc32c.ts";
import { encodeUtf8 } from "../../../core/base/encoding/utf8.ts";
import { isFault } from "../../../core/base/faults.ts";
import { type Micros, millis } from "../../../core/base/ids.ts";
import { type Founding, inheritedDigits } from "../../../core/entries/founding.ts";
import { isUnfinished, type TopicInfo } from "../../../core/entries/topics.ts";
import type { NodeStatus } from "../../../core/ports/client-requests.ts";
import { followersOfFranz, isLibrdkafka } from "./client-kinds.ts";
import { Disconnect, type KafkaCall } from "./handler.ts";
import { addressOn, type Listener, SOLE_LISTENER } from "./listener.ts";

/** Longer than an election, and shorter than the timeouts of clients. */
export const CATCH_UP: Micros = millis(4000);
/** A member that has known no leader for that long may be cut off, and another one may know more. */
const CATCH_UP_ALONE = millis(500);
const RETRY_MS = 50;
export const NO_TOPICS: Disconnect = new Disconnect("this member cannot list its topics");
const NO_LEADER = "this member cannot reach a leader";

export interface BrokerAddress {
  readonly nodeId: number;
  readonly host: string;
  readonly port: number;
  readonly rack: string | null;
}

export interface Cluster {
  readonly id: string;
  readonly founding: Founding | null;
  /**
   * OLD DATA 0.1a: the cluster id from before the cluster got its identity. Clients may still have
   * topic ids from then.
   */
  readonly formerId?: string;
  /** Members that have the client's listener, and are up or were a moment ago. See `brokersFor`. */
  readonly brokers: readonly BrokerAddress[];
  /** Null if there is none, or if it lacks that listener. */
  readonly leader: BrokerAddress | null;
  /** Raft's term. */
  readonly leaderEpoch: number;
  /** The ids of all members. */
  readonly replicas: readonly number[];
  readonly liveReplicas: readonly number[];
}

/**
 * The cluster, once this member has everything that was committed. Stale metadata would make
 * producers choose wrong partitions and groups rebalance. A member that cannot catch up disconnects,
 * because nothing else makes a client ask another one.
 */
export async function currentCluster({
  service,
  caller,
  clock,
  after,
  listener,
  history,
}: KafkaCall): Promise<Cluster | Disconnect> {
  const deadline = deadlineForLeader({ clock, history });
  for (
    let within = (deadline - clock.now()) as Micros;
    within > 0 && !caller.isGone;
    within = (deadline - clock.now()) as Micros
  ) {
    const answer = await service.node.ask(caller, { kind: "check-tail", within }, within);
    const status = service.status();
    if (!isFault(answer) && status !== null) return clusterOf(status, listener);
    // A node that is starting or overloaded refuses at once.
    await new Promise<void>((resolve) => after(RETRY_MS, resolve));
  }
  return new Disconnect(NO_LEADER);
}

/** Null once this member knows a leader. It sends the node no request, so it needs no login. */
export async function awaitLeader(call: KafkaCall): Promise<Disconnect | null> {
  const deadline = deadlineForLeader(call);
  while (call.history.leaderlessSince() !== null) {
    if (call.clock.now() >= deadline || call.caller.isGone) return new Disconnect(NO_LEADER);
    await new Promise<void>((resolve) => call.after(RETRY_MS, resolve));
  }
  return null;
}

function deadlineForLeader({ clock, history }: Pick<KafkaCall, "clock" | "history">): number {
  const now = clock.now();
  return Math.max((history.leaderlessSince() ?? now) + CATCH_UP, now + CATCH_UP_ALONE);
}

/** The brokers that this client should know. client-kinds.ts says why that differs. */
export function brokersFor(
  call: KafkaCall,
  { brokers, leader, liveReplicas }: Cluster,
): readonly BrokerAddress[] {
  if (!isLibrdkafka(call)) {
    const live = brokers.filter((each) => each === leader || liveReplicas.includes(each.nodeId));
    const gone = followersOfFranz(call).filter((id) => !live.some(({ nodeId }) => nodeId === id));
    return leader === null ? live : [...live, ...gone.map((nodeId) => ({ ...leader, nodeId }))];
  }
  const earlier = call.history
    .beforeChanges()
    .flatMap((status) => clusterOf(status, call.listener).brokers);
  return [...new Map([...earlier, ...brokers].map((each) => [each.nodeId, each])).values()];
}

export function clusterOf(
  { founding, clusterId, members, leader, term }: NodeStatus,
  listener: Listener = SOLE_LISTENER,
): Cluster {
  const ids = brokerIdsOf(members.map(({ id }) => id));
  const brokers = new Map<string | null, BrokerAddress>();
  const live = new Set<number>();
  for (const { id, isUp, isSilent, kafkaAddress, rack } of members) {
    const nodeId = ids.get(id) as number;
    const address = splitHostPort(addressOn(listener, kafkaAddress) ?? "", 0);
    if (address !== null) brokers.set(id, { nodeId, ...address, rack: rack || null });
    if (isUp && isSilent !== true) live.add(nodeId);
  }
  return {
    id: founding?.id ?? clusterId,
    founding,
    ...(founding?.isNamedLater && { formerId: clusterId }),
    brokers: [...brokers.values()],
    leader: brokers.get(leader) ?? null,
    leaderEpoch: term,
    replicas: [...ids.values()],
    liveReplicas: [...live],
  };
}

/** The number that ends a member's name. Without one, or if two share it, a hash of the name. */
export function brokerIdsOf(names: readonly string[]): ReadonlyMap<string, number> {
  const unique = [...new Set(names)];
  const numbers = unique.map((name) => Number(/\d{1,6}$/.exec(name)?.[0] ?? -1));
  return new Map(
    unique.map((name, at) => {
      const number = numbers[at] as number;
      const isOwn = number >= 0 && numbers.indexOf(number) === numbers.lastIndexOf(number);
      return [name, isOwn ? number : 1_000_000 + (crc32c(encodeUtf8(name)) >>> 3)];
    }),
  );
}

/**
 * It differs between unrelated clusters, and between topics that had the same name. A restore keeps
 * it, because franz-go never accepts another. Later topics cannot get the id of one that was lost.
 */
export function topicIdOf(
  { id, founding }: Pick<Cluster, "id" | "founding">,
  topic: { readonly id: number; readonly createdAt: number },
): string {
  // The time of a restore is rounded down to a second.
  const isRestored = founding !== null && topic.createdAt < founding.at + 1000;
  const prefix = (isRestored ? inheritedDigits(founding) : null) ?? id.slice(0, 18);
  return prefix + topic.id.toString(16).padStart(14, "0");
}

/** Cairn's id of the topic, if `topicId` is of this cluster. */
export function numberOfTopicId(topicId: string): number {
  return Number.parseInt(topicId.slice(18), 16);
}

export interface TopicCatalogue {
  readonly cluster: Cluster;
  /** By name, whatever the client's rights. */
  readonly topics: ReadonlyMap<string, TopicInfo>;
  /** Topics that a restore is still filling. They are not in `topics`. */
  readonly unfinished: ReadonlyMap<string, TopicInfo>;
}

/** The current cluster with the topics that have these names or ids; with all for null. */
export async function currentTopics(
  call: KafkaCall,
  keys: Iterable<string | number> | null,
): Promise<TopicCatalogue | Disconnect> {
  const cluster = await currentCluster(call);
  if (cluster instanceof Disconnect) return cluster;
  const found = await call.service.topics.read(call.caller, keys);
  return isFault(found) ? NO_TOPICS : buildCatalogue(call, cluster, found);
}

export async function buildCatalogue(
  { service }: KafkaCall,
  cluster: Cluster,
  found: readonly TopicInfo[],
): Promise<TopicCatalogue> {
  const topics = new Map<string, TopicInfo>();
  const unfinished = new Map<string, TopicInfo>();
  await service.slices.each(found, (topic) =>
    (isUnfinished(topic) ? unfinished : topics).set(topic.name, topic),
  );
  return { cluster, topics, unfinished };
}

export async function topicsById(
  { service }: KafkaCall,
  { cluster, topics }: TopicCatalogue,
): Promise<ReadonlyMap<string, TopicInfo>> {
  const { formerId } = cluster;
  const byId = new Map<string, TopicInfo>();
  await service.slices.each(topics.values(), (topic) => {
    byId.set(topicIdOf(cluster, topic), topic);
    if (formerId !== undefined) byId.set(topicIdOf({ id: formerId, founding: null }, topic), topic);
  });
  return byId;
}
