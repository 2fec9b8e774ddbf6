// How one membership becomes another (paper, section 6; thesis, 4.1 and 4.3): in a single step, or
// through a joint configuration. leader.ts decides when a step may be appended.

import { assert } from "../../base/assert.ts";
import type { MemberId } from "../../base/ids.ts";
import {
  brokenMembership,
  compareIds,
  isJoint,
  type Member,
  type Membership,
  membershipOf,
  nameOf,
} from "../../entries/cluster-members.ts";
import type { MembershipTarget } from "../protocol.ts";

export type Change =
  /** The membership to append next: the final one, or a joint one that leads to it. */
  | { readonly kind: "change"; readonly membership: Membership }
  | { readonly kind: "invalid"; readonly what: string };

/**
 * The first step from `current`, which is not joint, to `target`. If one entry is not enough, a
 * joint configuration comes between, in which the old and the new voters have to agree.
 */
export function changeTo(current: Membership, target: MembershipTarget): Change {
  assert(!isJoint(current), "a change begins in a simple configuration");
  const what = invalidTarget(target);
  if (what !== null) return { kind: "invalid", what };
  const founding = current.founding ?? target.founding;
  const leftToOperator = target.leftToOperator ?? current.leftToOperator;
  const final = membershipOf(target.voters, target.learners, founding, leftToOperator);
  const membership = isSingleStep(current.voters, final.voters)
    ? final
    : enterJoint(current, final);
  const broken = brokenMembership(membership);
  return broken === null ? { kind: "change", membership } : { kind: "invalid", what: broken };
}

/** The final membership of a joint one. */
export function leaveJoint(joint: Membership): Membership {
  assert(isJoint(joint), "only a joint configuration is left");
  const { voters, learners, learnersNext, members, founding, leftToOperator } = joint;
  const kept = (ids: readonly MemberId[]): Member[] => members.filter(({ id }) => ids.includes(id));
  const allLearners = kept([...learners, ...learnersNext]);
  return membershipOf(kept(voters), allLearners, founding, leftToOperator);
}

function enterJoint(current: Membership, final: Membership): Membership {
  const isOutgoing = (id: MemberId): boolean => current.voters.includes(id);
  const leaving = current.members.filter(
    ({ id }) => isOutgoing(id) && !final.members.some((member) => member.id === id),
  );
  return {
    ...final,
    outgoing: current.voters,
    learners: final.learners.filter((id) => !isOutgoing(id)),
    learnersNext: final.learners.filter(isOutgoing),
    members: [...final.members, ...leaving].sort((a, b) => compareIds(a.id, b.id)),
  };
}

/**
 * If the voters differ by one, any majorities of the old and the new ones overlap (thesis, 4.1). But
 * between two and three voters, or four and five, a majority of the larger set may have only half of
 * the smaller. A copy that asks the smaller set could then miss a commit (copied-disk.ts).
 */
function isSingleStep(before: readonly MemberId[], after: readonly MemberId[]): boolean {
  const kept = before.filter((id) => after.includes(id)).length;
  const apart = before.length + after.length - 2 * kept;
  return apart === 0 || (apart === 1 && kept % 2 === 1);
}

/** A name may occur once: two instances of one node cannot both be alive. */
function invalidTarget({ voters, learners }: MembershipTarget): string | null {
  if (voters.length === 0) return "it leaves no voter";
  const names = [...voters, ...learners].map(({ id }) => nameOf(id)).sort();
  const twice = names.find((name, at) => name === names[at + 1]);
  return twice === undefined ? null : `it names ${twice} twice`;
}
