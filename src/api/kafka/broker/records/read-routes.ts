// Which member serves a Fetch (KIP-392). The leader sends a consumer that names a rack to a follower
// there. A follower serves it while it can prove that it is current. It never refuses an offset or a
// topic, because consumers then give up their position: it sends them back, and the leader decides.

import { crc32c } from "../../../../core/base/encoding/crc32c.ts";
import { encodeUtf8 } from "../../../../core/base/encoding/utf8.ts";
import { millis, type PartitionId } from "../../../../core/base/ids.ts";
import { ANY_RACK } from "../../../../core/base/kafka-addresses.ts";
import type { NodeStatus } from "../../../../core/ports/client-requests.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import { followersOfFranz, noteFollowers } from "../client-kinds.ts";
import { brokerIdsOf, clusterOf } from "../cluster.ts";
import type { KafkaCall } from "../handler.ts";
import { addressOn } from "../listener.ts";
import {
  isCurrentLeader,
  NOT_LEADER,
  type PartitionFinder,
  partitionFinder,
} from "./partitions.ts";

/** A follower serves for this long after it had everything that was committed. */
const PROOF_LASTS = millis(2000);
/** A follower that is cut off notices it only at the next Fetch. */
const FOLLOWER_WAIT_MS_MAX = 5000;
/** The leader sends nobody to a member that lacks more than this many committed entries. */
const BEHIND_MAX = 1000;
/** These errors mean the same from any member, and no consumer moves its position after them. */
const TOLD_BY_FOLLOWERS: readonly number[] = [
  ERROR.topicAuthorizationFailed,
  ERROR.fencedLeaderEpoch,
  ERROR.unknownLeaderEpoch,
];

/** The id of the broker to read a partition from. If it is unknown, the consumer asks for metadata. */
export type Redirect = number | "unknown";

/** How this member treats one Fetch. */
export interface ReadRoute {
  readonly waitMsMax: number;
  /** For the partitions as they are now. */
  finder(): PartitionFinder;
  /** True once this member has everything that was committed before the call. */
  catchUp(): Promise<boolean>;
  /** For a partition that this member could read. */
  beforeRead?(id: PartitionId): Redirect | null;
  /** For one that it cannot. */
  afterError?(errorCode: number): Redirect | null;
}

export function leaderRoute(call: KafkaCall): ReadRoute {
  return {
    waitMsMax: Number.POSITIVE_INFINITY,
    finder: () => partitionFinder(call),
    catchUp: () => isCurrentLeader(call),
  };
}

export async function rackRoute(call: KafkaCall, rack: string): Promise<ReadRoute> {
  const status = call.service.status();
  if (status === null) return leaderRoute(call);
  return status.role === "leader" ? sendingRoute(call, status, rack) : followerRoute(call, status);
}

function sendingRoute(call: KafkaCall, status: NodeStatus, rack: string): ReadRoute {
  const followers = followersIn(rack, status, call);
  if (followers.length > 0) noteFollowers(call, followers);
  else if (followersOfFranz(call).length > 0) {
    // It may have come under the id of a dead follower, which other members do not list.
    const own = clusterOf(status, call.listener).leader;
    if (own !== null) followers.push(own.nodeId);
  }
  if (followers.length === 0) return leaderRoute(call);
  // Partitions take turns, and consumers of the same ones begin with different followers.
  const first = crc32c(encodeUtf8(`${call.clientHost} ${call.clientId}`));
  return {
    ...leaderRoute(call),
    beforeRead: (id) =>
      call.rackReads.maybeSend(id, call.clock.now())
        ? (followers[(first + id) % followers.length] as number)
        : null,
  };
}

async function followerRoute(call: KafkaCall, status: NodeStatus): Promise<ReadRoute> {
  const { clock, rackReads } = call;
  const now = clock.now();
  // A consumer that has just come may know of a topic that has replaced one of the same name.
  rackReads.firstAt ??= now;
  rackReads.lastLeader = leaderIn(status, call) ?? rackReads.lastLeader;
  const since = Math.max(now - PROOF_LASTS, rackReads.firstAt);
  // With a hung disk a follower may know of all commits, but its reads would never end.
  const isCurrent = status.isDiskHung !== true && (await rackReads.catchUps.covers(since));
  // PERF: the next proof arrives before this one ends.
  if (isCurrent) void rackReads.catchUps.covers(now - PROOF_LASTS / 2);
  let leader: number | null | undefined;
  return {
    waitMsMax: FOLLOWER_WAIT_MS_MAX,
    finder: () => (isCurrent ? partitionFinder(call, "any") : () => NOT_LEADER),
    catchUp: () => rackReads.catchUps.covers(clock.now()),
    afterError: (errorCode) => {
      if (TOLD_BY_FOLLOWERS.includes(errorCode)) return null;
      if (leader === undefined) leader = wayBack(call);
      return leader ?? "unknown";
    },
  };
}

/**
 * After an error, kafkajs would ask the same follower for minutes, so a redirect replaces it. A former
 * leader is named only once, because two members that are cut off might name each other.
 */
function wayBack(call: KafkaCall): number | null {
  const { lastLeader } = call.rackReads;
  call.rackReads.lastLeader = null;
  return leaderIn(call.service.status(), call) ?? lastLeader;
}

/** The broker id of the leader, if that is another member. */
function leaderIn(status: NodeStatus | null, { listener }: KafkaCall): number | null {
  if (status === null || status.leader === status.name) return null;
  return clusterOf(status, listener).leader?.nodeId ?? null;
}

/** The broker ids of the members in this rack that keep up with the leader and the client can reach. */
function followersIn(wanted: string, status: NodeStatus, { listener }: KafkaCall): number[] {
  const { members, lastIndex, commitIndex } = status;
  const followers = members.filter(
    ({ rack, isUp, isSilent, replication, lag, kafkaAddress }) =>
      (rack === wanted || wanted === ANY_RACK) &&
      isUp &&
      isSilent !== true &&
      replication === "pipeline" &&
      (lag ?? 0) <= lastIndex - commitIndex + BEHIND_MAX &&
      addressOn(listener, kafkaAddress) !== null,
  );
  if (followers.length === 0) return [];
  const ids = brokerIdsOf(members.map(({ id }) => id));
  return followers.map(({ id }) => ids.get(id) as number);
}
