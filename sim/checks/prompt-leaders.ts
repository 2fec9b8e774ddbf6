// Checks that a leader commits entries and completes membership changes as soon as it can. One that
// waits for the next record or message loses nothing, but its clients wait with it.

import { isJoint } from "../../src/base/cluster-members.ts";
import type { LogIndex, MemberId, NodeId, Term } from "../../src/base/ids.ts";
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
export function heldByQuorum({ self, durableIndex, membership, peers }: RaftStatus): LogIndex {
  const heldBy = (id: MemberId) => {
    if (id === self) return durableIndex;
    const peer = peers.find((each) => each.peer === id);
    return peer === undefined || peer.isMending ? 0 : peer.matchIndex;
  };
  const { voters, outgoing } = membership;
  const halves = outgoing.length === 0 ? [voters] : [voters, outgoing];
  return Math.min(
    ...halves.map((half) => {
      const ascending = half.map(heldBy).sort((a, b) => a - b);
      return ascending[Math.floor((half.length - 1) / 2)] ?? 0;
    }),
  ) as LogIndex;
}
