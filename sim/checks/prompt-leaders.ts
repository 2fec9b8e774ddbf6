// Checks that a leader commits entries and completes membership changes as soon as it can. One that
// waits for the next record or message loses nothing, but its clients wait with it.

import { isJoint } from "../../src/base/cluster-members.ts";
import {
  type LogIndex,
  type MemberId,
  NO_INDEX,
  type NodeId,
  type Term,
} from "../../src/base/ids.ts";
import type { RaftStatus } from "../../src/raft/protocol.ts";
import type { Computer } from "../observe/observer.ts";
import { describeMembership } from "./memberships.ts";
import type { Report } from "./violation.ts";

/** The last checked state of a leader. */
interface Checked {
  readonly raft: RaftStatus;
  /**
   * Entries up to here need not be committed yet. With a new membership, the leader may already
   * have acknowledgements of a new majority; it commits once the change itself is acknowledged.
   */
  readonly excused: LogIndex;
}

type TermAt = (index: LogIndex, lastTerm: Term) => Term | null;

export class PromptLeaders {
  readonly #termAt: TermAt;
  readonly #report: Report;
  readonly #checked = new Map<NodeId, Checked>();

  /** `termAt` returns the term of an entry, in a log whose last entry has the given term. */
  constructor(termAt: TermAt, report: Report) {
    this.#termAt = termAt;
    this.#report = report;
  }

  afterTurn({ name, raft }: Computer): void {
    if (raft === null || raft.role !== "leader") return;
    const before = this.#checked.get(name);
    // PERF: the same object has the same content.
    if (before?.raft === raft) return;
    const held = heldByQuorum(raft);
    const isSame = before?.raft.membership === raft.membership;
    const excused = isSame ? before.excused : held;
    this.#checked.set(name, { raft, excused });
    if (
      held > Math.max(raft.commitIndex, excused) &&
      this.#termAt(held, raft.lastTerm) === raft.term
    ) {
      const first = `a majority has told ${name}, the leader of term ${raft.term}, that it has all entries up to ${held}`;
      const second = `${name} has committed only those up to ${raft.commitIndex}`;
      this.#report({ property: "commit-prompt", facts: [first, second], node: name });
    }
    const { membership, committedMembership, commitIndex, lastTerm } = raft;
    const isStuck = isJoint(membership) && membership === committedMembership;
    if (!isStuck || raft.transferTo !== null) return;
    // The membership may come from an earlier leader, whose entries this one has not committed yet.
    if (this.#termAt(commitIndex, lastTerm) !== raft.term) return;
    const first = `${name} leads term ${raft.term} and has committed ${describeMembership(membership)}`;
    const second = "it has not proposed the membership that follows";
    this.#report({ property: "joint-ends", facts: [first, second], node: name });
  }
}

/**
 * The last entry that a majority has on disk, according to the acknowledgements that the leader
 * has.
 */
export function heldByQuorum(raft: RaftStatus): LogIndex {
  const { voters, outgoing } = raft.membership;
  const held = heldByMajority(raft, voters);
  if (outgoing.length === 0) return held;
  return Math.min(held, heldByMajority(raft, outgoing)) as LogIndex;
}

/** PERF: counts instead of sorting, because there are few voters and a leader changes often. */
function heldByMajority(raft: RaftStatus, voters: readonly MemberId[]): LogIndex {
  const indexes = voters.map((id) => heldBy(raft, id));
  let held = NO_INDEX;
  for (const index of indexes) {
    let holders = 0;
    for (const other of indexes) if (other >= index) holders++;
    if (index > held && 2 * holders > indexes.length) held = index;
  }
  return held;
}

function heldBy({ self, durableIndex, peers }: RaftStatus, id: MemberId): LogIndex {
  if (id === self) return durableIndex;
  const peer = peers.find((each) => each.peer === id);
  return peer === undefined || peer.isMending ? NO_INDEX : peer.matchIndex;
}
