// The one excuse for a cluster that does not recover: the disks that are left cannot form a quorum.
// It is computed from those disks and the plan. No node is asked, except how far it has committed.

import type { MemberId } from "../../src/core/base/ids.ts";
import { isVoterIn, type Membership, nameOf } from "../../src/core/entries/cluster-members.ts";
import type { DiskLog } from "./node-files.ts";

/** The disk of a computer that has not failed for good. */
export interface LeftDisk extends DiskLog {
  /** Injected damage is still on it, so its node may vote but need not lead. */
  readonly isDamaged: boolean;
  /** The plan has replaced it by an older copy. Without a leader it waits for all other voters. */
  readonly isRolledBack: boolean;
  /** Only after unbounded losses: its entries are committed up to here, and a majority may lack them. */
  readonly committedIndex?: number | undefined;
  /** Whether it can take so many more bytes, if need be with its reserve. */
  hasRoomFor(bytes: number): boolean;
}

/** Why none of these disks can give the cluster a leader that commits; null if one can. */
export function proveNoQuorum(disks: readonly LeftDisk[]): string | null {
  if (disks.some((candidate) => canLead(candidate, disks))) return null;
  const views = disks.map(({ self, end, membership, isDamaged, hasLostEnd }) => {
    const state = hasLostEnd ? " (lost its end)" : isDamaged ? " (damaged)" : "";
    const voters = membership.voters.map(nameOf).join(" ") || "no cluster";
    return `${nameOf(self)}${state} at ${end.index}@${end.term} of ${voters}`;
  });
  return `the disks that are left form no quorum: ${views.join(", ") || "there are none"}`;
}

function canLead(candidate: LeftDisk, disks: readonly LeftDisk[]): boolean {
  // A removed node still stands for election if another node takes it for a voter.
  const isVoter = disks.some(({ membership }) => isVoterIn(membership, candidate.self));
  const counted = disks.filter((disk) => mayVote(disk, disks));
  if (!isVoter || candidate.isDamaged || !counted.includes(candidate)) return false;
  // An election would drop those entries, so it waits for an operator.
  if (disks.some(({ committedIndex = 0 }) => committedIndex > candidate.end.index)) return false;
  const voting = counted.filter((voter) => !isAhead(voter, candidate));
  const following = counted.filter((voter) => canCatchUp(voter, candidate));
  return isQuorum(voting, candidate.membership) && isQuorum(following, candidate.membership);
}

function mayVote(
  { hasLostEnd, isRolledBack, membership }: LeftDisk,
  disks: readonly DiskLog[],
): boolean {
  // A log that has lost its end cannot tell a copy what was committed.
  const isLeft = (id: MemberId) => disks.some((disk) => disk.self === id && !disk.hasLostEnd);
  const areAllLeft = [...membership.voters, ...membership.outgoing].every(isLeft);
  return !hasLostEnd && (!isRolledBack || areAllLeft);
}

/** The election restriction, section 5.4.1 of the Raft paper. */
function isAhead({ end }: DiskLog, other: DiskLog): boolean {
  return (end.term - other.end.term || end.index - other.end.index) > 0;
}

/** A trim makes room, but a full disk must first take all entries before it. */
function canCatchUp(follower: LeftDisk, leader: DiskLog): boolean {
  const lacking = leader.entries.filter(({ index }) => index > follower.end.index);
  return follower.hasRoomFor(lacking.reduce((bytes, { frame }) => bytes + frame.length, 0));
}

function isQuorum(disks: readonly DiskLog[], { voters, outgoing }: Membership): boolean {
  const isMajority = (half: readonly MemberId[]) =>
    2 * half.filter((id) => disks.some(({ self }) => self === id)).length > half.length;
  return isMajority(voters) && (outgoing.length === 0 || isMajority(outgoing));
}
