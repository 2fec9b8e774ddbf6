// Checks how a node that starts from a copy of its directory begins to count again without a leader
// (src/core/raft/copied-disk.ts). Breaking this rule loses an entry only after several further coincidences, which
// no seed draws. So the rule itself is checked, by the messages that have reached the node.

import type { MemberId, NodeId, Term } from "../../../src/core/base/ids.ts";
import { nameOf } from "../../../src/core/entries/cluster-members.ts";
import type { RaftMessage, RaftStatus } from "../../../src/core/raft/protocol.ts";
import type { Computer } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";

/** One life of a copy, until it counts or hears from a leader. */
interface Waiting {
  /** The term on its disk at the start; null until its log is open. */
  firstTerm: Term | null;
  /** The term in which it has spent its vote; null before that. */
  fence: Term | null;
  /** The highest term in which each node has answered. */
  readonly answered: Map<NodeId, number>;
  /** The voters of each log that has answered. The newest of them counts. */
  readonly voterLists: (readonly MemberId[])[];
}

export class CopyRounds extends Checker {
  readonly #waiting = new Map<Computer, Waiting>();

  nodeStarted(node: Computer): void {
    if (node.isRolledBack !== true) this.#waiting.delete(node);
    else
      this.#waiting.set(node, {
        firstTerm: null,
        fence: null,
        answered: new Map(),
        voterLists: [],
      });
  }

  frameTaken(node: Computer, from: NodeId, message: RaftMessage | null): void {
    const waiting = this.#waiting.get(node);
    if (waiting === undefined) return;
    // A leader may recover the copy instead, which lost-entries.ts checks.
    if (message?.kind === "append-request") this.#waiting.delete(node);
    if (message?.kind !== "copy-reply") return;
    waiting.answered.set(from, Math.max(message.term, waiting.answered.get(from) ?? 0));
    waiting.voterLists.push(message.voters);
  }

  raftChanged(node: Computer, { self, term, votedFor, isMending, membership }: RaftStatus): void {
    const waiting = this.#waiting.get(node);
    if (waiting === undefined) return;
    waiting.firstTerm ??= term;
    if (votedFor === self && term > waiting.firstTerm) waiting.fence ??= term;
    if (isMending) return;
    this.#waiting.delete(node);
    // A later term may have replaced the fence within its turn.
    const fence = waiting.fence ?? waiting.firstTerm + 1;
    const hasAnswered = (id: MemberId) =>
      id === self || (waiting.answered.get(nameOf(id)) ?? 0) >= fence;
    if ([membership.voters, ...waiting.voterLists].some((voters) => voters.every(hasAnswered)))
      return;
    const silent = membership.voters.filter((id) => !hasAnswered(id)).map(nameOf);
    const first = `${node.name} is a copy, and counts again without a leader`;
    this.fail(
      "copy-waits",
      node,
      first,
      `it has no answer of ${silent.join(", ")} from term ${fence} on`,
    );
  }
}
