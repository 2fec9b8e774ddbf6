// Checks what a membership has besides its voters: a step must keep the cluster's identity, the
// removals of operators and the addresses, and gives a vote only to a member that is to get one.

import type { NodeId } from "../../../src/core/base/ids.ts";
import {
  isJoint,
  isVoterIn,
  LEFT_TO_OPERATOR_MAX,
  type Member,
  type Membership,
  nameOf,
} from "../../../src/core/entries/cluster-members.ts";
import type { MembershipChange } from "../../../src/core/ports/client-requests.ts";

/** What the step changes without a reason; null if there is nothing. */
export function findUnasked(
  before: Membership,
  next: Membership,
  wishes: readonly MembershipChange[],
): string | null {
  if (before.founding !== undefined && before.founding.id !== next.founding?.id)
    return "the identity of the cluster is not kept";
  const forgotten = findForgottenRemoval(before, next);
  if (forgotten !== null) return `it forgets that an operator removed or demoted ${forgotten}`;
  // Discovery asks for changes by itself. Its wish is a set without voters.
  if (wishes.some((wish) => wish.kind === "set" && wish.voters.length === 0)) return null;
  for (const member of next.members) {
    const name = nameOf(member.id);
    const was = before.members.find(({ id }) => nameOf(id) === name);
    if (was?.address !== member.address && !wishes.some((wish) => places(wish, member)))
      return `no operator asked for ${name} at ${member.address}`;
    const getsVote = isVoterIn(next, member.id) && !isVoterIn(before, member.id);
    if (getsVote && was?.isOwedVote !== true && !wishes.some((wish) => givesVote(wish, name)))
      return `no operator asked that ${name} votes`;
  }
  return null;
}

function findForgottenRemoval(before: Membership, next: Membership): NodeId | null {
  const kept = next.leftToOperator ?? [];
  if (kept.length >= LEFT_TO_OPERATOR_MAX) return null;
  const forgotten = before.leftToOperator?.find(({ id }) => {
    if (kept.some((each) => each.id === id)) return false;
    if (before.learners.includes(id) && next.learners.includes(id)) return true;
    // The end of a joint membership is no new decision of an operator.
    return isJoint(before) || next.members.every((member) => nameOf(member.id) !== nameOf(id));
  });
  return forgotten === undefined ? null : nameOf(forgotten.id);
}

function places(wish: MembershipChange, { id, address }: Member): boolean {
  const name = nameOf(id);
  if (wish.kind === "add") return wish.name === name && wish.address === address;
  if (wish.kind === "replace") return wish.withName === name && wish.withAddress === address;
  return wish.kind === "set" && [...wish.voters, ...wish.learners].includes(name);
}

function givesVote(wish: MembershipChange, name: NodeId): boolean {
  if (wish.kind === "add") return wish.name === name && wish.asVoter;
  if (wish.kind === "replace") return wish.withName === name;
  if (wish.kind === "set") return wish.voters.includes(name);
  return wish.kind === "promote" && wish.name === name;
}
