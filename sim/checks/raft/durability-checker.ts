// Checks that a node sends its peers nothing before what it promises is durable: votes, candidacies
// and append replies. This is checked when the message leaves, so it needs no lucky crash.

import type { NodeId, Term } from "../../../src/core/base/ids.ts";
import type { RaftMessage } from "../../../src/core/raft/protocol.ts";
import type { Property, ReportViolation } from "../violation.ts";
import { printOf } from "./lineage.ts";
import type { Durability, Safety } from "./safety.ts";
import type { Vote } from "./vote.ts";

type MessageOf<Kind extends RaftMessage["kind"]> = Extract<RaftMessage, { kind: Kind }>;

export class DurabilityChecker {
  readonly #safety: Safety;
  readonly #durability: Durability;
  readonly #report: ReportViolation;

  constructor(safety: Safety, durability: Durability, report: ReportViolation) {
    this.#safety = safety;
    this.#durability = durability;
    this.#report = report;
  }

  sent(from: NodeId, to: NodeId, message: RaftMessage): void {
    switch (message.kind) {
      case "vote-request":
        this.#safety.memberships.asked(to);
        if (!message.preVote) this.#checkCandidacy(from, message);
        return;
      case "vote-reply":
        if (message.granted && !message.preVote) this.#checkVote(from, to, message);
        return;
      case "append-request":
        this.#checkAppend(from, message);
        return;
      case "append-reply":
        if (message.conflict === null) this.#checkConfirmation(from, message);
    }
  }

  #checkCandidacy(node: NodeId, { term }: MessageOf<"vote-request">): void {
    const promised: Vote = { term, votedFor: node };
    this.#checkHardState("promise-candidacy", node, promised, `asks for votes in term ${term}`);
  }

  #checkVote(node: NodeId, candidate: NodeId, { term }: MessageOf<"vote-reply">): void {
    const promised: Vote = { term, votedFor: candidate };
    const says = `grants ${candidate} its vote for term ${term}`;
    this.#checkHardState("promise-vote", node, promised, says);
    this.#safety.granted(node, term, candidate);
  }

  #checkHardState(property: Property, node: NodeId, promised: Vote, says: string): void {
    const durable = this.#durability.hardState(node);
    // The sync may have made a later term durable, too.
    const isKept =
      durable.term > promised.term ||
      (durable.term === promised.term && durable.votedFor === promised.votedFor);
    if (!isKept) {
      const has = `its disk would keep term ${durable.term}, vote ${durable.votedFor ?? "none"}`;
      this.#found(property, node, `${node} ${says}`, has);
    }
    this.#safety.raiseFloor(node, promised, "promised");
  }

  #checkAppend(node: NodeId, message: MessageOf<"append-request">): void {
    const { term, prevIndex, prevTerm, commitIndex, entries } = message;
    const leader = this.#safety.leaderOf(term);
    const says = () => `${node} sends an append of term ${term} after ${prevIndex}@${prevTerm}`;
    if (leader !== null && leader !== node) {
      this.#found("election-safety", node, `${leader} leads term ${term}`, says());
    }
    for (const entry of entries) this.#safety.sent(node, entry);
    const own = this.#safety.lineage.termAt(prevIndex, term);
    if (own !== null && own !== prevTerm) {
      const has = `the log of the leader of term ${term} has ${prevIndex}@${own}`;
      this.#found("leader-append-only", node, has, says());
    }
    this.#checkLinks(node, message);
    const known = this.#safety.committed.lastIndex;
    if (commitIndex > known) {
      const first = `nothing is committed after index ${known}`;
      this.#found("committed-immutable", node, first, `${says()} with commitIndex ${commitIndex}`);
    }
  }

  /** The entries of an append must follow each other and the entry before them. */
  #checkLinks(node: NodeId, { prevIndex, prevTerm, entries }: MessageOf<"append-request">): void {
    let index: number = prevIndex;
    let term: Term = prevTerm;
    for (const entry of entries) {
      if (entry.index !== index + 1 || entry.prevTerm !== term) {
        const first = `${node} sends after ${index}@${term}`;
        this.#found("log-matching", node, first, printOf(entry));
        return;
      }
      index = entry.index;
      term = entry.term;
    }
  }

  #checkConfirmation(node: NodeId, { term, matchIndex }: MessageOf<"append-reply">): void {
    const durable = this.#durability.hardState(node);
    const says = () =>
      `${node} confirms to the leader of term ${term} all entries up to ${matchIndex}`;
    if (durable.term < term) {
      const has = `its disk would keep term ${durable.term} only`;
      this.#found("promise-append", node, says(), has);
    }
    if (matchIndex === 0) return;
    const expected = this.#safety.lineage.termAt(matchIndex, term);
    const own = this.#durability.termAt(node, matchIndex);
    if (own !== null && (expected === null || own === expected)) return;
    const has =
      own === null
        ? `its disk would keep no entry ${matchIndex} through a power loss`
        : `its disk has ${matchIndex}@${own}, the leader ${matchIndex}@${expected}`;
    this.#found("promise-append", node, says(), has);
  }

  #found(property: Property, node: NodeId, first: string, second: string): void {
    this.#report({ property, facts: [first, second], node });
  }
}
