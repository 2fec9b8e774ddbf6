// Checks that a node enters a term as candidate only with the pre-votes of a quorum, or because its
// leader asks it to. Pre-votes are counted like votes, but far more often without a quorum.

import type { NodeId, Term } from "../../src/base/ids.ts";
import type { RaftMessage, RaftStatus } from "../../src/raft/protocol.ts";
import type { Computer, Observer, Stage } from "../observe/observer.ts";
import { isQuorumOf } from "./majorities.ts";
import { describeMembership } from "./memberships.ts";

interface Life {
  /** The nodes that have granted a pre-vote, by term. */
  readonly granted: Map<Term, Set<NodeId>>;
  /** Terms for which the node need not ask, or was checked already. */
  readonly allowed: Set<number>;
}

export class Candidacies implements Observer {
  #stage: Stage | null = null;
  /** By place. */
  readonly #lives: Life[] = [];

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  nodeStarted({ place }: Computer): void {
    this.#lives[place] = { granted: new Map(), allowed: new Set() };
  }

  frameTaken({ place }: Computer, from: NodeId, message: RaftMessage | null): void {
    if (message?.kind === "timeout-now") this.#lives[place]?.allowed.add(message.term + 1);
    if (message?.kind !== "vote-reply" || !message.preVote || !message.granted) return;
    const granted = this.#lives[place]?.granted;
    granted?.set(message.term, (granted.get(message.term) ?? new Set<NodeId>()).add(from));
  }

  raftChanged({ name, member, place }: Computer, { role, term, membership }: RaftStatus): void {
    const life = this.#lives[place];
    if (role !== "candidate" || life === undefined || life.allowed.has(term)) return;
    life.allowed.add(term);
    const granted = [member, ...(life.granted.get(term) ?? [])];
    if (isQuorumOf(membership, (voter) => granted.includes(voter))) return;
    const facts = [
      `${name} has the pre-votes of ${granted.join(" ")} among ${describeMembership(membership)}`,
      `it stands for election in term ${term}`,
    ];
    this.#stage?.report({ property: "stands-with-quorum", facts, at: this.#stage.now, node: name });
  }
}
