// What the handlers of records share: whether this member leads a partition, and how far it knows.

import { isFault } from "../../../../core/base/faults.ts";
import type { TopicPlace } from "../../../../core/entries/topics.ts";
import type { FoundPartition } from "../../../../core/state/topic-state.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import { errorOf, type KafkaFault, refused } from "../errors.ts";
import type { KafkaCall } from "../handler.ts";

/** The isolation level of consumers that stop at the stable offset. */
export const READ_COMMITTED = 1;

export const NOT_LEADER: KafkaFault = refused(ERROR.notLeaderOrFollower);

/** Returns a partition that this member may serve in the client's epoch. */
export type PartitionFinder = (
  place: TopicPlace,
  leaderEpoch: number,
) => FoundPartition | KafkaFault;

export function partitionFinder(
  { service }: KafkaCall,
  role: "leader" | "any" = "leader",
): PartitionFinder {
  return (place, leaderEpoch) => {
    // Check the role and term for each partition, because a long request yields between them.
    const status = service.node.raft();
    if (status === null || (role === "leader" && status.role !== role)) return NOT_LEADER;
    const found = service.node.partition(place);
    if (isFault(found)) return refused(errorOf("read", found));
    if (leaderEpoch < 0 || leaderEpoch === status.term) return found;
    return refused(leaderEpoch < status.term ? ERROR.fencedLeaderEpoch : ERROR.unknownLeaderEpoch);
  };
}

/** Whether this member leads and knows of all commits. A new or a deposed leader does not. */
export async function isCurrentLeader({ service, caller }: KafkaCall): Promise<boolean> {
  return !isFault(await service.node.ask(caller, { kind: "check-tail" }));
}
