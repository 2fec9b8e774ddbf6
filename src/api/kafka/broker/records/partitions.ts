// What the handlers of records share: whether this member leads a partition, and how far it knows.

import type { TopicPlace } from "../../../../core/entries/topics.ts";
import type { FoundPartition } from "../../../../core/state/topic-state.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import { errorOf } from "../errors.ts";
import type { Call } from "../handler.ts";

/** The isolation level of consumers that stop at the stable offset. */
export const READ_COMMITTED = 1;

/** Returns a partition that this member may serve in the client's epoch, or an error code. */
export type PartitionFinder = (place: TopicPlace, leaderEpoch: number) => FoundPartition | number;

export function partitionFinder(
  { service }: Call,
  role: "leader" | "any" = "leader",
): PartitionFinder {
  return (place, leaderEpoch) => {
    // Check the role and term for each partition, because a long request yields between them.
    const status = service.node.raft();
    if (status === null || (role === "leader" && status.role !== role))
      return ERROR.notLeaderOrFollower;
    const found = service.node.partition(place);
    if ("code" in found) return errorOf("read", found);
    if (leaderEpoch < 0 || leaderEpoch === status.term) return found;
    return leaderEpoch < status.term ? ERROR.fencedLeaderEpoch : ERROR.unknownLeaderEpoch;
  };
}

/** Whether this member leads and knows of all commits. A new or a deposed leader does not. */
export async function isCurrentLeader({ service, caller }: Call): Promise<boolean> {
  return (await service.node.ask(caller, { kind: "check-tail" })).kind === "tail";
}
