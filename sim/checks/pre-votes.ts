// Checks that a node grants every pre-vote that it has no reason to refuse. A needless refusal
// costs no record, but the cluster may stay without a leader.

import type { NodeId } from "../../src/base/ids.ts";
import type { RaftMessage, RaftStatus } from "../../src/raft/protocol.ts";
import type { Computer } from "../observe/observer.ts";
import type { Plan } from "../plan/plan.ts";
import type { Report } from "./violation.ts";

type VoteRequest = Extract<RaftMessage, { kind: "vote-request" }>;

/** What is known about a node since its last start. */
interface Watched {
  /** When the last message other than a vote arrived. It may have been from a leader. */
  contactAt: number;
  /** Pre-votes without a reply, by candidate; null if there are several of one. */
  readonly asked: Map<NodeId, { readonly request: VoteRequest; readonly isDue: boolean } | null>;
}

export class PreVotes {
  readonly #report: Report;
  /** Twice the longest election timeout, for slow clocks and waiting messages. */
  readonly #patience: number;
  readonly #watched = new Map<NodeId, Watched>();

  constructor({ options }: Plan, report: Report) {
    this.#report = report;
    this.#patience = options.electionTimeoutMaxMs * 2000;
  }

  wentDown(node: NodeId): void {
    this.#watched.delete(node);
  }

  taken(node: Computer, from: NodeId, message: RaftMessage | null, now: number): void {
    const watched = this.#of(node.name, now);
    if (message?.kind !== "vote-request") {
      if (message?.kind !== "vote-reply") watched.contactAt = now;
    } else if (message.preVote) {
      const isDue =
        !node.isRolledBack &&
        isFree(node.raft, message) &&
        now - watched.contactAt > this.#patience;
      watched.asked.set(from, watched.asked.has(from) ? null : { request: message, isDue });
    }
  }

  sent({ name, raft }: Computer, to: NodeId, message: RaftMessage, now: number): void {
    if (message.kind !== "vote-reply" || !message.preVote) return;
    const watched = this.#of(name, now);
    const asked = watched.asked.get(to) ?? null;
    watched.asked.delete(to);
    // A message may have arrived in between.
    const isDue = asked?.isDue === true && now - watched.contactAt > this.#patience;
    if (message.granted || asked === null || !isDue || !isFree(raft, asked.request)) return;
    const { lastIndex, lastTerm, term } = asked.request;
    const first = `${name} hears no leader, and its log ends at ${raft?.lastIndex}@${raft?.lastTerm}`;
    const second = `it refuses a pre-vote for term ${term} to ${to}, whose log ends at ${lastIndex}@${lastTerm}`;
    this.#report({ property: "pre-vote-due", facts: [first, second], node: name });
  }

  #of(node: NodeId, now: number): Watched {
    let watched = this.#watched.get(node);
    if (watched === undefined) {
      watched = { contactAt: now, asked: new Map() };
      this.#watched.set(node, watched);
    }
    return watched;
  }
}

/** Whether the node may vote for this candidate, unless it hears from a leader. */
function isFree(raft: RaftStatus | null, { term, lastIndex, lastTerm }: VoteRequest): boolean {
  if (raft === null || raft.role === "leader" || raft.isMending || term <= raft.term) return false;
  return lastTerm === raft.lastTerm ? lastIndex >= raft.lastIndex : lastTerm > raft.lastTerm;
}
