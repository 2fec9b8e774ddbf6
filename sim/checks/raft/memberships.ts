// Knows every membership that a log ever contained, and checks the steps from one to the next (Raft
// paper, section 6; thesis, 4.1 to 4.3): one change at a time, none before the leader has committed
// an entry of its own term, and overlapping majorities. A node must use the last membership in its
// log, committed or not.

import {
  type LogIndex,
  type MemberId,
  NO_INDEX,
  type NodeId,
  type Term,
} from "../../../src/core/base/ids.ts";
import { isVoterIn, type Membership, nameOf } from "../../../src/core/entries/cluster-members.ts";
import type { EntryHead } from "../../../src/core/entries/entry.ts";
import type { MembershipChange } from "../../../src/core/ports/client-requests.ts";
import type { RaftStatus } from "../../../src/core/raft/protocol.ts";
import type { ReportViolation } from "../violation.ts";
import type { CommittedLog } from "./committed-log.ts";
import type { Lineage } from "./lineage.ts";
import { findUnasked } from "./membership-details.ts";

/** A membership and the entry that contains it. */
interface Placed {
  readonly index: LogIndex;
  readonly term: Term;
  readonly membership: Membership;
}

/** The state of a node when it was last checked. */
interface Held {
  readonly raft: RaftStatus;
  /** How many memberships were known then. */
  readonly known: number;
}

export class Memberships {
  readonly #lineage: Lineage;
  readonly #committed: CommittedLog;
  readonly #report: ReportViolation;
  readonly #placed: Placed[] = [];
  readonly #held = new Map<NodeId, Held>();
  /** The state of each node when its committed membership was last checked. */
  readonly #heldCommitted = new Map<NodeId, RaftStatus>();
  readonly #asked = new Set<NodeId>();
  readonly #wishes: MembershipChange[] = [];

  constructor(lineage: Lineage, committed: CommittedLog, report: ReportViolation) {
    this.#lineage = lineage;
    this.#committed = committed;
    this.#report = report;
  }

  /** The last committed membership; null before the first. */
  get committed(): Membership | null {
    const { lastIndex } = this.#committed;
    return this.#lastIn(lastIndex, this.#committed.at(lastIndex)?.term ?? null)?.membership ?? null;
  }

  /**
   * The membership in force at `index`, in a log whose last entry is of `lastTerm`; null if there
   * is none.
   */
  at(index: LogIndex, lastTerm: Term): Membership | null {
    return this.#lastIn(index, this.#lineage.termAt(index, lastTerm))?.membership ?? null;
  }

  get haveChanged(): boolean {
    return this.#placed.length > 1;
  }

  /**
   * An entry was seen for the first time. `leader` is the last state of the node if it leads the
   * entry's term.
   */
  saw(head: EntryHead, node: NodeId, leader: RaftStatus | null): void {
    const { control, index, term } = head;
    if (control?.kind !== "membership") return;
    const { membership } = control;
    const last = (index - 1) as LogIndex;
    // A restored or recovered log continues as that of a new cluster, whose first membership has no
    // relation to the one before.
    const isFirst = index === 1 || this.#lineage.find(last, head.prevTerm)?.kind === "recovered";
    const before = isFirst ? null : this.#lastIn(last, head.prevTerm);
    this.#placed.push({ index, term, membership });
    if (before === null) return;
    const [was, is] = [placeOf(before), `${index}@${term} with ${describeMembership(membership)}`];
    const broken = brokenStep(before.membership, membership);
    if (broken !== null) {
      const first = `the log of term ${term} has the membership ${was}`;
      const facts = [first, `${node} continues with ${is}: ${broken}`] as const;
      this.#report({ property: "majorities-overlap", facts, node });
    }
    this.#checkLeft(node, before, { index, term, membership });
    // A restored log has steps that operators asked of an earlier cluster.
    const unasked =
      leader === null ? null : findUnasked(before.membership, membership, this.#wishes);
    if (broken === null && unasked !== null) {
      const facts = [`the log has ${was}`, `${node} continues with ${is}: ${unasked}`] as const;
      this.#report({ property: "membership-kept", facts, node });
    }
    const known = before.membership.members.map(({ id }) => id);
    const untried = membership.voters.find((id) => !known.includes(id));
    if (broken === null && untried !== undefined) {
      const first = `${shortOf(untried)} is not a member in ${was}`;
      const second = `it is a voter in ${is}, without having been a learner`;
      this.#report({ property: "one-change", facts: [first, second], node });
    }
    if (leader === null) return;
    const { commitIndex } = leader;
    if (before.index > commitIndex) {
      const first = `${node} has committed all up to index ${commitIndex}, and not ${was}`;
      this.#report({ property: "one-change", facts: [first, `it appends ${is}`], node });
    } else if (this.#lineage.termAt(commitIndex, term) !== term) {
      const first = `${node} has committed all up to index ${commitIndex}, nothing of term ${term}`;
      this.#report({ property: "one-change", facts: [first, `it appends ${is}`], node });
    }
  }

  /** An operator asks for this change, perhaps not for the first time. */
  wished(change: MembershipChange): void {
    this.#wishes.push(change);
  }

  /** A restored log has changes that were requested from the former cluster. */
  inherit(former: this): void {
    this.#wishes.push(...former.#wishes);
  }

  /** A member loses its vote only if an operator has asked for that. */
  #checkLeft(node: NodeId, before: Placed, now: Placed): void {
    const { voters, members } = now.membership;
    for (const voter of before.membership.voters) {
      const name = nameOf(voter);
      // A member that returns with an empty disk votes again once it has the log.
      const isOther = members.some(({ id }) => id !== voter && nameOf(id) === name);
      if (isOther || voters.includes(voter)) continue;
      if (this.#wishes.some((change) => takesVote(change, name))) continue;
      const first = `${name} is a voter in ${placeOf(before)}, which no operator asked to change`;
      const facts = [first, `${node} continues with ${placeOf(now)}`] as const;
      this.#report({ property: "votes-kept", facts, node });
      return;
    }
  }

  /** Checks the membership that a node uses. */
  observe(node: NodeId, raft: RaftStatus): void {
    this.#checkInForce(node, raft);
    this.#checkCommitted(node, raft);
  }

  #checkInForce(node: NodeId, raft: RaftStatus): void {
    const held = this.#held.get(node);
    const known = this.#placed.length;
    // PERF: if nothing has changed that the membership depends on, it was checked before.
    if (held?.known === known && held.raft.membership === raft.membership) {
      if (held.raft.lastTerm === raft.lastTerm && held.raft.lastIndex <= raft.lastIndex) return;
    }
    // The membership may be from an entry that the node has just appended and that no checker has
    // seen.
    const { lastIndex, lastTerm } = raft;
    if (lastIndex > 0 && this.#lineage.find(lastIndex, lastTerm) === null) return;
    this.#held.set(node, { raft, known });
    const last = this.#lastIn(lastIndex, lastTerm);
    if (last === null || isSame(last.membership, raft.membership)) return;
    // An earlier entry may also be unseen, if only later ones were sent.
    if (!this.#isSeen(last.index, lastIndex, lastTerm)) return;
    const first = `the log of ${node} up to ${lastIndex}@${lastTerm} says ${placeOf(last)}`;
    const facts = [first, `it uses ${describeMembership(raft.membership)}`] as const;
    this.#report({ property: "membership-in-force", facts, node });
  }

  /** Whether all entries after `from` of a log with this end have been seen. */
  #isSeen(from: LogIndex, lastIndex: LogIndex, lastTerm: Term): boolean {
    for (let index = lastIndex; index > from; index--) {
      const term = this.#lineage.termAt(index, lastTerm);
      if (term === null || this.#lineage.find(index, term) === null) return false;
    }
    return true;
  }

  /** Checks the committed membership. A removed leader steps down because of it. */
  #checkCommitted(node: NodeId, raft: RaftStatus): void {
    const { commitIndex, committedMembership, lastTerm } = raft;
    const held = this.#heldCommitted.get(node);
    this.#heldCommitted.set(node, raft);
    // PERF: it only changes when the node commits one.
    const isSameObject = held?.committedMembership === committedMembership;
    const from = held?.commitIndex ?? NO_INDEX;
    const isNew = ({ index }: Placed): boolean => index > from && index <= commitIndex;
    if (isSameObject && !this.#placed.some(isNew)) return;
    const last = this.#lastIn(commitIndex, this.#lineage.termAt(commitIndex, lastTerm));
    if (last === null || isSame(last.membership, committedMembership)) return;
    const first = `${node} has committed all up to index ${commitIndex}, and ${placeOf(last)}`;
    const second = `it regards ${describeMembership(committedMembership)} as committed`;
    this.#report({ property: "membership-in-force", facts: [first, second], node });
  }

  /** Another node has asked this one for its vote or pre-vote. */
  asked(node: NodeId): void {
    this.#asked.add(node);
  }

  /**
   * A node became leader. Even one that is no voter in its own log may do so (thesis, 4.2.2), but
   * only after a candidate asked for its vote.
   */
  elected(node: NodeId, raft: RaftStatus): void {
    const { self, membership, committedMembership } = raft;
    if (isVoterIn(membership, self) || isVoterIn(committedMembership, self)) return;
    if (this.#asked.has(node)) return;
    const inForce = describeMembership(membership);
    const second = `it is no voter, since it uses ${inForce}, and no candidate has asked for its vote`;
    this.#report({
      property: "leader-votes",
      facts: [`${node} leads term ${raft.term}`, second],
      node,
    });
  }

  wentDown(node: NodeId): void {
    this.#held.delete(node);
    this.#heldCommitted.delete(node);
  }

  /** The last membership of a log with this end; null if none is known. */
  #lastIn(lastIndex: LogIndex, lastTerm: Term | null): Placed | null {
    if (lastTerm === null || lastIndex === NO_INDEX) return null;
    let found: Placed | null = null;
    for (const placed of this.#placed) {
      if (placed.index > lastIndex || placed.index <= (found?.index ?? 0)) continue;
      if (this.#lineage.termAt(placed.index, lastTerm) === placed.term) found = placed;
    }
    return found;
  }
}

function isSame(one: Membership, other: Membership): boolean {
  return one === other || keyOf(one) === keyOf(other);
}

/** Whether the member with this name has no vote after the change, or not at once. */
function takesVote(change: MembershipChange, name: NodeId): boolean {
  switch (change.kind) {
    case "remove":
    case "demote":
    case "replace":
      return change.name === name;
    case "set":
      return !change.voters.includes(name);
    default:
      return false;
  }
}

/** Why the step from one membership to the next is wrong; null if their majorities overlap. */
function brokenStep(before: Membership, next: Membership): string | null {
  const isJoint = next.outgoing.length > 0;
  if (before.outgoing.length > 0) {
    if (isJoint) return "a joint membership must end before another one begins";
    // Voters that are demoted learn from here on.
    const learners = [...before.learners, ...before.learnersNext];
    const isTarget = isEqual(next.voters, before.voters) && haveSame(next.learners, learners);
    return isTarget ? null : "it is not the target of the joint membership";
  }
  if (isJoint)
    return isEqual(next.outgoing, before.voters)
      ? null
      : "its outgoing voters are not the former voters";
  const entered = next.voters.filter((id) => !before.voters.includes(id));
  const left = before.voters.filter((id) => !next.voters.includes(id));
  return entered.length + left.length > 1 ? "they differ by more than one voter" : null;
}

function isEqual(one: readonly MemberId[], other: readonly MemberId[]): boolean {
  return one.length === other.length && one.every((id, at) => id === other[at]);
}

/** In any order. */
function haveSame(one: readonly MemberId[], other: readonly MemberId[]): boolean {
  return one.length === other.length && one.every((id) => other.includes(id));
}

function placeOf({ index, term, membership }: Placed): string {
  return `${index}@${term} with ${describeMembership(membership)}`;
}

/**
 * For example `{n0 n1 n2}` or `{n0 n1}&{n0 n2} n3 learns`, with the first digits of each instance.
 */
export function describeMembership(membership: Membership): string {
  const { voters, outgoing, learners, learnersNext, members } = membership;
  const nameIn = (id: MemberId) => {
    const hasTwin = members.some((other) => other.id !== id && nameOf(other.id) === nameOf(id));
    return hasTwin ? shortOf(id) : nameOf(id);
  };
  const group = (role: string, ids: readonly MemberId[]) =>
    `the ${role}${ids.length === 1 ? "" : "s"} ${ids.map(nameIn).join(", ")}`;
  const learning = [...learners, ...learnersNext];
  return [
    voters.length === 0 ? "no voters" : group("voter", voters),
    ...(outgoing.length === 0 ? [] : [`jointly with ${group("former voter", outgoing)}`]),
    ...(learning.length === 0 ? [] : [`and ${group("learner", learning)}`]),
  ].join(" ");
}

/** Equal for equal memberships. Unlike their description, it tells the instances of a name apart. */
export function keyOf({ voters, outgoing, learners, learnersNext }: Membership): string {
  return [voters, outgoing, [...learners, ...learnersNext]].join(";");
}

/** A name with the first digits of its instance. */
function shortOf(id: MemberId): string {
  return id.slice(0, nameOf(id).length + 5);
}
