// The members as Kafka's tools see a quorum of controllers. Cairn's one log stands for Kafka's
// metadata log, and its indexes for the offsets.

import { splitHostPort } from "../../../../core/base/address.ts";
import type { MemberInfo, NodeStatus } from "../../../../core/ports/client-requests.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import {
  AddRaftVoter,
  DescribeQuorum,
  RemoveRaftVoter,
  UnregisterBroker,
} from "../../protocol/operator-apis.ts";
import { NO_UUID, type RequestOf } from "../../protocol/schema.ts";
import { brokerIdsOf, currentCluster } from "../cluster.ts";
import { refused } from "../errors.ts";
import { type ApiHandler, Disconnect, type KafkaCall, type Reply, serve } from "../handler.ts";
import { asIs, forCluster } from "../rights.ts";

const METADATA_LOG = "__cluster_metadata";
const UNKNOWN = -1;
const BY_COMMAND = refused(
  ERROR.policyViolation,
  "change the members with `cairn admin add` and `cairn admin remove`",
);

export const QUORUM_HANDLERS: readonly ApiHandler[] = [
  serve(DescribeQuorum, forCluster("describe", asIs), describeQuorum),
  serve(AddRaftVoter, forCluster("alter", asIs), () => BY_COMMAND),
  serve(RemoveRaftVoter, forCluster("alter", asIs), () => BY_COMMAND),
  serve(UnregisterBroker, forCluster("alter", asIs), () => BY_COMMAND),
];

async function describeQuorum(
  { topics }: RequestOf<typeof DescribeQuorum>,
  call: KafkaCall,
): Promise<Reply<typeof DescribeQuorum>> {
  const cluster = await currentCluster(call);
  if (cluster instanceof Disconnect) return cluster;
  const status = call.service.status() as NodeStatus;
  const { members, leader, term, commitIndex } = status;
  const ids = brokerIdsOf(members.map(({ id }) => id));
  const statesOf = (standings: readonly MemberInfo["standing"][]) =>
    members
      .filter(({ standing }) => standings.includes(standing))
      .map((member) => ({
        replicaId: ids.get(member.id),
        ...progressOf(member, status, call.clock.wall()),
      }));
  const quorum = {
    leaderId: ids.get(leader ?? "") ?? UNKNOWN,
    leaderEpoch: term,
    highWatermark: commitIndex,
    currentVoters: statesOf(["voter", "outgoing"]),
    observers: statesOf(["learner"]),
  };
  // As in Kafka, a request names the metadata log and nothing else.
  const isKnown =
    topics.length === 1 &&
    topics[0]?.topicName === METADATA_LOG &&
    topics[0].partitions.length === 1;
  return {
    topics: topics.map(({ topicName, partitions }) => ({
      topicName,
      partitions: partitions.map(({ partitionIndex }) =>
        isKnown && partitionIndex === 0
          ? quorum
          : { partitionIndex, errorCode: ERROR.unknownTopicOrPartition },
      ),
    })),
    nodes: (isKnown ? members : []).map(({ id, address }) => ({
      nodeId: ids.get(id),
      listeners: [{ name: "CAIRN", ...splitHostPort(address, 0) }],
    })),
  };
}

/** Only the leader knows how far all members are. A follower that has caught up knows it of two. */
function progressOf(
  { id, instance, isLeader, isUp, lag }: MemberInfo,
  { name, lastIndex }: NodeStatus,
  now: number,
) {
  const behind = lag ?? (isLeader || id === name ? 0 : null);
  const isInTouch = isUp && behind !== null;
  return {
    replicaDirectoryId: instance || NO_UUID,
    logEndOffset: behind === null ? UNKNOWN : lastIndex - behind,
    lastFetchTimestamp: isInTouch ? now : UNKNOWN,
    lastCaughtUpTimestamp: isInTouch && behind === 0 ? now : UNKNOWN,
  };
}
