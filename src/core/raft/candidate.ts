// The candidate (paper, 5.2) and the pre-candidate (thesis, 9.6). Both ask every other voter once
// and count the replies. A new round of asking is a new object, so that no reply counts in two
// rounds.

import { after, type Instant, type MemberId, type Term } from "../base/ids.ts";
import type { RaftMessage } from "./protocol.ts";
import { type ElectionOutcome, type Electorates, jointOutcome } from "./quorum.ts";
import type { Server } from "./server.ts";

export type VoteReply = Extract<RaftMessage, { kind: "vote-reply" }>;

/**
 * The replies of one round. Votes and pre-votes have different types, so that a pre-vote can never
 * be counted as a vote.
 */
export class Tally<Kind extends "pre-vote" | "vote"> {
  readonly kind: Kind;
  readonly #answers = new Map<MemberId, "granted" | "refused">();

  constructor(kind: Kind) {
    this.kind = kind;
  }

  hasGranted(voter: MemberId): boolean {
    return this.#answers.get(voter) === "granted";
  }

  granted(voter: MemberId): void {
    this.#answers.set(voter, "granted");
  }

  /** A refusal may be a late reply to an earlier round, so it never replaces a granted vote. */
  refused(voter: MemberId): void {
    if (!this.hasGranted(voter)) this.#answers.set(voter, "refused");
  }

  outcomeAmong(electorates: Electorates): ElectionOutcome {
    return jointOutcome(electorates, (voter) => this.#answers.get(voter) ?? null);
  }
}

/** One round of asking for votes or pre-votes. */
class Round<Kind extends "pre-vote" | "vote"> {
  readonly tally: Tally<Kind>;
  readonly #server: Server;
  /** The term that the votes are for. A pre-candidate has not entered it. */
  readonly #askedTerm: Term;

  constructor(server: Server, kind: Kind, askedTerm: Term, transfer: boolean) {
    this.tally = new Tally(kind);
    this.#server = server;
    this.#askedTerm = askedTerm;
    const { lastIndex, lastTerm } = server.log;
    for (const voter of server.configuration.otherVoters) {
      server.sendWhenDurable(voter, {
        kind: "vote-request",
        term: askedTerm,
        lastIndex,
        lastTerm,
        preVote: kind === "pre-vote",
        transfer,
      });
    }
  }

  get outcome(): ElectionOutcome {
    return this.tally.outcomeAmong(this.#server.membership);
  }

  /** A granted vote names the round's term; a refusal names the voter's own. */
  voteReplied(from: MemberId, { term, granted, preVote }: VoteReply): void {
    if (preVote !== (this.tally.kind === "pre-vote")) return;
    // Requests leave only when our own vote is durable, so this reply is to an earlier round.
    if (!this.tally.hasGranted(this.#server.self)) return;
    if (granted && term === this.#askedTerm) {
      this.tally.granted(from);
    } else if (!granted && term <= this.#askedTerm) {
      this.tally.refused(from);
    }
  }
}

/** Asks whether an election could be won, without entering a new term. */
export class PreCandidate {
  readonly kind = "pre-candidate";
  readonly leader = null;
  /** When to ask again. */
  readonly deadline: Instant;
  readonly #round: Round<"pre-vote">;

  /** A pre-vote promises nothing, so this server's own counts before anything is durable. */
  constructor(server: Server, now: Instant) {
    this.deadline = after(now, server.drawElectionTimeout());
    this.#round = new Round(server, "pre-vote", (server.term + 1) as Term, false);
    this.#round.tally.granted(server.self);
  }

  get outcome(): ElectionOutcome {
    return this.#round.outcome;
  }

  voteReplied(from: MemberId, reply: VoteReply): void {
    this.#round.voteReplied(from, reply);
  }

  hasLiveLeader(): boolean {
    return false;
  }

  persisted(): void {}

  flush(): void {}
}

export class Candidate {
  readonly kind = "candidate";
  readonly leader = null;
  /** When to stand again. */
  readonly deadline: Instant;
  readonly #server: Server;
  readonly #round: Round<"vote">;

  /**
   * The server has just entered a new term and voted for itself. The vote requests wait until both
   * are durable; otherwise a crash could make it forget its vote, and it could vote for another
   * candidate in the same term.
   */
  constructor(server: Server, now: Instant, transfer: boolean) {
    this.#server = server;
    this.deadline = after(now, server.withBackoff(server.drawElectionTimeout()));
    this.#round = new Round(server, "vote", server.term, transfer);
  }

  get outcome(): ElectionOutcome {
    return this.#round.outcome;
  }

  get votes(): Tally<"vote"> {
    return this.#round.tally;
  }

  voteReplied(from: MemberId, reply: VoteReply): void {
    this.#round.voteReplied(from, reply);
  }

  hasLiveLeader(): boolean {
    return false;
  }

  /** The candidate's own vote counts once it is durable, like any other. */
  persisted(): void {
    if (this.#server.journal.isHardStateDurable) this.#round.tally.granted(this.#server.self);
  }

  flush(): void {}
}
