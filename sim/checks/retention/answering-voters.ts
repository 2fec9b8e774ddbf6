// Finds the voters whose clocks a leader must know. A clock comes with each reply that accepts
// entries, so a voter that runs may still have sent none.

import type { NodeId, Term } from "../../../src/core/base/ids.ts";
import { nameOf } from "../../../src/core/entries/cluster-members.ts";
import type { RaftMessage, RaftStatus } from "../../../src/core/raft/protocol.ts";
import type { Computer, Stage } from "../../observe/observer.ts";

export class AnsweringVoters {
  /** For each term: when its leader began, and which nodes have answered it. */
  readonly #terms = new Map<Term, { readonly since: number; readonly heard: Set<NodeId> }>();

  raftChanged({ now }: Stage, node: Computer, { role, term }: RaftStatus): void {
    if (role === "leader" && !this.#terms.has(term))
      this.#terms.set(term, { since: now, heard: new Set([node.name]) });
  }

  frameTaken(from: NodeId, message: RaftMessage | null): void {
    if (message?.kind === "append-reply" && message.conflict === null)
      this.#terms.get(message.term)?.heard.add(from);
  }

  /** The places of the voters, except those that have not answered within an election timeout. */
  placesFor({ plan, nodes, now }: Stage, { term, membership }: RaftStatus): number[] {
    const names = membership.voters.map(nameOf);
    const { since = now, heard } = this.#terms.get(term) ?? {};
    // The leader's clock may be a tenth fast.
    const isNew = (now - since) / 1000 < 0.9 * plan.options.electionTimeoutMaxMs;
    return nodes
      .filter(({ name }) => names.includes(name) && (isNew || heard?.has(name)))
      .map(({ place }) => place);
  }
}
