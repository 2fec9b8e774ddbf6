// Whether some nodes are a quorum, for checkers that know nodes by their names.

import type { MemberId, NodeId } from "../../../src/core/base/ids.ts";
import { type Membership, nameOf } from "../../../src/core/entries/cluster-members.ts";

/** A joint membership needs a majority of each half. */
export function isQuorumOf(
  { voters, outgoing }: Membership,
  counts: (name: NodeId) => boolean,
): boolean {
  const isMajority = (half: readonly MemberId[]) =>
    2 * half.filter((id) => counts(nameOf(id))).length > half.length;
  return isMajority(voters) && (outgoing.length === 0 || isMajority(outgoing));
}
