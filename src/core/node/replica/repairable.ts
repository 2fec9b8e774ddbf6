// Whether peers can repair this node's log, as far as the rest of it tells. If its end is lost, the
// other voters must be able to decide without this node. If only some bodies or the start are lost,
// another voter must exist, which can lead meanwhile. Otherwise the directory stays as it is, for
// `cairn recover`.

import type { MemberId } from "../../base/ids.ts";
import { type Membership, memberId } from "../../entries/cluster-members.ts";
import type { IncompleteLog } from "../../log/protocol.ts";
import { majorityOf } from "../../raft/quorum.ts";
import { replay } from "../../state/replay.ts";

export function mayRepair(producersMax: number, left: IncompleteLog): boolean {
  const { identity, lacks } = left;
  const state = replay(producersMax, left);
  if (state === null) return false;
  const self = memberId(identity.nodeName, identity.instanceId);
  return (lacks === "end" ? isDispensable : hasOtherVoters)(state.membership, self);
}

/** Whether the other voters are a majority. */
export function isDispensable({ voters, outgoing }: Membership, self: MemberId | null): boolean {
  const isMajority = (half: readonly MemberId[]) =>
    half.filter((voter) => voter !== self).length >= majorityOf(half.length);
  return isMajority(voters) && (outgoing.length === 0 || isMajority(outgoing));
}

/** Whether another member can lead while this node's log is incomplete. */
export function hasOtherVoters({ voters, outgoing }: Membership, self: MemberId | null): boolean {
  const hasOther = (half: readonly MemberId[]) => half.some((voter) => voter !== self);
  return hasOther(voters) && (outgoing.length === 0 || hasOther(outgoing));
}
