// Decides which nodes are a quorum, with knowledge of all nodes. Every membership counts that is in
// force or committed on any node, or that an operator is about to request.

import type { NodeId } from "../../src/core/base/ids.ts";
import { type Membership, nameOf } from "../../src/core/entries/cluster-members.ts";
import type { RaftStatus } from "../../src/core/raft/protocol.ts";
import type { SimComputer } from "./computer.ts";

/** Selects computers. */
export type Which = (computer: SimComputer) => boolean;

export class Quorums {
  readonly #computers: readonly SimComputer[];
  /** The voters of the first membership. They decide until a node knows a membership. */
  #founders: readonly NodeId[];
  /** Nodes of other clusters do not count. */
  readonly #counts: Which;
  /** Voters of memberships that operators are asking for. */
  readonly #wanted = new Set<readonly NodeId[]>();

  constructor(
    computers: readonly SimComputer[],
    founders: readonly NodeId[],
    counts: Which = () => true,
  ) {
    this.#computers = computers;
    this.#counts = counts;
    this.#founders = founders;
  }

  /** A restored cluster begins with one voter. */
  restored(voter: NodeId): void {
    this.#founders = [voter];
  }

  /** Whether the selected nodes are a majority in each of these memberships. */
  hasQuorum(isLeft: Which): boolean {
    for (const { members, isWanted } of this.#all())
      if (!this.#isMajority(members, isLeft, isWanted)) return false;
    return true;
  }

  /** Whether the selected nodes could be a majority of these voters. */
  couldHaveQuorum(voters: readonly NodeId[], isLeft: Which): boolean {
    return this.#isMajority(voters, isLeft, true);
  }

  /** Counts these voters as a membership until the returned function is called. */
  want(voters: readonly NodeId[]): () => void {
    this.#wanted.add(voters);
    return () => void this.#wanted.delete(voters);
  }

  /** The membership of the leader in the highest term; null if there is no leader. */
  get led(): Membership | null {
    let leader: RaftStatus | null = null;
    for (const { raft } of this.#computers.filter(this.#counts))
      if (raft?.role === "leader" && raft.term > (leader?.term ?? 0)) leader = raft;
    return leader?.membership ?? null;
  }

  /** Without a leader, the membership of the most up-to-date log. */
  get latest(): Membership | null {
    let best: RaftStatus | null = null;
    for (const { known } of this.#computers.filter(this.#counts))
      if (known !== null && (best === null || isAhead(known, best))) best = known;
    return this.led ?? best?.membership ?? null;
  }

  #all(): { readonly members: readonly string[]; readonly isWanted: boolean }[] {
    const found = new Set<readonly string[]>();
    for (const { known } of this.#computers.filter(this.#counts))
      for (const membership of [known?.membership, known?.committedMembership])
        if (membership !== undefined)
          for (const half of [membership.voters, membership.outgoing])
            if (half.length > 0) found.add(half);
    const quorums = [...found].map((members) => ({ members, isWanted: false }));
    const wanted = [...this.#wanted].map((members) => ({ members, isWanted: true }));
    if (quorums.length === 0) quorums.push({ members: this.#founders, isWanted: true });
    return [...quorums, ...wanted];
  }

  /**
   * Compares names if it is not known yet which instance is meant. Operators may even name a node
   * of another cluster.
   */
  #isMajority(members: readonly string[], isLeft: Which, byName: boolean): boolean {
    const left = members.filter((id) => {
      return this.#computers.some((computer) => {
        const own = byName ? computer.member : computer.known?.self;
        return own === id && isLeft(computer);
      });
    });
    return left.length * 2 > members.length;
  }
}

function isAhead(one: RaftStatus, other: RaftStatus): boolean {
  if (one.lastTerm !== other.lastTerm) return one.lastTerm > other.lastTerm;
  return one.lastIndex > other.lastIndex;
}

/** Whether the node, or an earlier instance of it, is a member. */
export function takesPart({ member }: SimComputer, { members }: Membership): boolean {
  return members.some(({ id }) => nameOf(id) === member);
}

/** The names of the voters once a change of members is complete. */
export function voterNames({ voters }: Membership): NodeId[] {
  return voters.map(nameOf);
}
