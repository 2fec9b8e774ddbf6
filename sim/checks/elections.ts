// Checks for needless elections and useless leaders: a node in contact with a leader does not help
// others to replace it, a leader without a quorum steps down, and a node adopts every later term
// that it learns. A cluster that violates this may lose no record, but is less available.

import { nameOf } from "../../src/base/cluster-members.ts";
import type { MemberId, NodeId, Term } from "../../src/base/ids.ts";
import { MAIL_CLASSES } from "../../src/node/mailbox.ts";
import type { RaftMessage, RaftStatus } from "../../src/raft/protocol.ts";
import type { Computer } from "../observe/observer.ts";
import type { Plan } from "../plan/plan.ts";
import type { Property, Report } from "./violation.ts";

/** A leader, and when its last message entered the mailbox. */
interface LeaderMessage {
  readonly from: NodeId;
  readonly at: number;
  readonly term: Term;
}

/** A later term that the node has learned of and not adopted yet. */
interface NewerTerm {
  readonly term: Term;
  readonly from: NodeId;
  readonly what: string;
  /** Turns in which the message may still wait in the mailbox. */
  turnsLeft: number;
}

/** What is known about one life of a node. */
interface Watched {
  turns: number;
  /** The state of Raft after the node's last turn. */
  last: RaftStatus | null;
  lastReceived: LeaderMessage | null;
  /** Vote requests without a reply, with the last leader message before each. */
  readonly asked: Map<string, LeaderMessage | null>;
  /** Peers that gossip has reported as failed, while the report may wait in the mailbox. */
  readonly failed: Set<NodeId>;
  /** The latest term in a message that must raise the node's term. */
  latestTerm: Term;
  pendingTerm: NewerTerm | null;
  /** The turn in which each peer last sent a frame for which its link may have been closed. */
  readonly strange: Map<NodeId, number>;
  /**
   * For a leader: when each peer last replied in this term, or since when a reply can be expected.
   */
  readonly answeredAt: Map<NodeId, number>;
  since: number;
  /** For a leader: the last time at which a quorum had replied. */
  quorumAt: number;
}

/** Links that open and close are handled before the mailbox. */
const SPARE_TURNS = 8;

export class Elections {
  readonly #report: Report;
  /**
   * For this long after a message of its leader, a node must refuse candidates and not stand: half
   * of the shortest election timeout, so that a fast clock is no violation.
   */
  readonly #refusalMicros: number;
  /** With gossip, a node may stand sooner, because gossip can report its leader as failed. */
  readonly #isGossiping: boolean;
  /** Whether a follower stops refusing candidates when it learns that its leader is gone. */
  readonly #dropsLostLeader: boolean;
  /**
   * A leader must step down after this time without a quorum: twice the longest election timeout,
   * for slow clocks and waiting messages.
   */
  readonly #patience: number;
  /** After this many turns, everything that was in a mailbox has been handled. */
  readonly #mailTurns: number;
  readonly #watched = new Map<NodeId, Watched>();

  constructor({ options, discovery }: Plan, report: Report) {
    this.#report = report;
    this.#refusalMicros = options.electionTimeoutMinMs * 500;
    this.#isGossiping = discovery !== null;
    this.#dropsLostLeader = options.lostLeaderDivisor > 1;
    this.#patience = options.electionTimeoutMaxMs * 2000;
    const share = Math.ceil(options.turnEventsMax / MAIL_CLASSES.length);
    this.#mailTurns = Math.ceil(options.mailboxEventsMax / share) + SPARE_TURNS;
  }

  wentDown(node: NodeId): void {
    this.#watched.delete(node);
  }

  /** The node was paused. Its messages are still waiting, so it has missed none. */
  resumed(node: NodeId, now: number): void {
    this.#of(node).since = now;
  }

  /** The link to the leader is gone, so the node need not wait for it. */
  linkLost(node: NodeId, peer: NodeId): void {
    const watched = this.#of(node);
    if (watched.lastReceived?.from === peer) watched.lastReceived = null;
    // The node may handle the loss before the requests that wait.
    for (const [key, before] of watched.asked)
      if (before?.from === peer) watched.asked.set(key, null);
  }

  /** Gossip reports a peer as failed, rightly or not. The node treats this like a lost link. */
  peerFailed(node: NodeId, peer: NodeId): void {
    if (!this.#dropsLostLeader) return;
    this.linkLost(node, peer);
    this.#of(node).failed.add(peer);
  }

  /** The node has closed a link of this peer, and does not read what waited on it. */
  linkRefused(node: NodeId, peer: NodeId): void {
    this.linkLost(node, peer);
    const watched = this.#of(node);
    if (watched.pendingTerm?.from === peer) watched.pendingTerm = null;
  }

  // ---- what a node hears ----

  taken(node: Computer, from: NodeId, message: RaftMessage | null, now: number): void {
    const watched = this.#of(node.name);
    if (message === null) {
      // A hello, or a corrupt frame. The link may close, and what it delivered before is lost.
      watched.strange.set(from, watched.turns);
      watched.pendingTerm = null;
      return;
    }
    const { raft } = node;
    if (raft === null) return;
    const { kind, term } = message;
    if (kind === "vote-request") {
      const key = keyOf(from, message);
      if (!watched.asked.has(key)) watched.asked.set(key, watched.lastReceived);
      return;
    }
    if (!mustBeBelieved(message)) return;
    if (term > watched.latestTerm) watched.latestTerm = term;
    const isHeartbeat = kind === "append-request" && message.entries.length === 0;
    // A heartbeat may overtake the report that its sender has failed.
    if (isHeartbeat && term >= raft.term && !watched.failed.has(from))
      watched.lastReceived = { from, at: now, term };
    if (kind === "append-reply" && term === raft.term) watched.answeredAt.set(from, now);
    if (term > raft.term) this.#termReceived(node, watched, from, message);
  }

  #termReceived(node: Computer, watched: Watched, from: NodeId, { kind, term }: RaftMessage): void {
    if (term <= (watched.pendingTerm?.term ?? 0) || node.host?.status().state !== "serving") return;
    const isMember = isMemberOf(node.raft, from);
    const strangeAt = watched.strange.get(from);
    const isTrusted = strangeAt === undefined || watched.turns - strangeAt > this.#mailTurns;
    if (!isMember || !isTrusted) return;
    const what = `an ${kind} of ${from}, of term ${term}, came into the mailbox of ${node.name}`;
    watched.pendingTerm = { term, from, what, turnsLeft: this.#mailTurns };
  }

  // ---- what a node does ----

  sent({ name }: Computer, to: NodeId, message: RaftMessage, now: number): void {
    if (message.kind === "vote-request") this.#checkStanding(name, message, now);
    if (message.kind !== "vote-reply" || !message.granted) return;
    const watched = this.#of(name);
    // The leader itself has requested a transfer, so this vote request must not be refused.
    const key = keyOf(to, { ...message, transfer: false });
    const lastReceived = watched.asked.get(key);
    watched.asked.delete(key);
    if (watched.lastReceived === null || lastReceived == null) return;
    const agoMicros = now - lastReceived.at;
    if (agoMicros >= this.#refusalMicros || !followed(watched, lastReceived)) return;
    const first = `${agoMicros} us ago ${name} heard from the leader of term ${lastReceived.term}`;
    const what = message.preVote ? "pre-vote" : "vote";
    const second = `${name} gives ${to} its ${what} for term ${message.term}`;
    this.#found("leader-loyalty", name, first, second);
  }

  /** A node that hears its leader does not stand for election, unless the leader asks it to. */
  #checkStanding(name: NodeId, { preVote, term }: VoteWords, now: number): void {
    const watched = this.#of(name);
    const { lastReceived } = watched;
    if (!preVote || lastReceived === null || this.#isGossiping) return;
    const agoMicros = now - lastReceived.at;
    if (agoMicros >= this.#refusalMicros || !followed(watched, lastReceived)) return;
    const { from } = lastReceived;
    const first = `${agoMicros} us ago ${name} heard from ${from}, the leader of term ${lastReceived.term}`;
    this.#found("leader-loyalty", name, first, `${name} asks for pre-votes for term ${term}`);
  }

  afterTurn(node: Computer, now: number): void {
    const watched = this.#of(node.name);
    const { raft } = node;
    const before = watched.last;
    watched.turns++;
    watched.last = raft;
    if (watched.failed.size > 0 && node.host?.mail().admin === 0) watched.failed.clear();
    if (raft === null) return;
    if (raft.role !== "leader" || before?.role !== "leader" || before.term !== raft.term) {
      watched.since = now;
      // PERF: clearing an empty map allocates a new one.
      if (watched.answeredAt.size > 0) watched.answeredAt.clear();
    } else if (before.membership.voters !== raft.membership.voters) {
      // The voters have changed, and the new quorum has had no time to reply yet.
      watched.since = now;
    } else this.#checkFollowed(node.name, watched, raft, now);
    this.#checkEntered(node, watched, raft);
  }

  #checkFollowed(name: NodeId, watched: Watched, raft: RaftStatus, now: number): void {
    // PERF: no reply is overdue yet.
    if (now - Math.max(watched.since, watched.quorumAt) <= this.#patience) return;
    const lastOf = (id: MemberId) =>
      nameOf(id) === name ? now : Math.max(watched.since, watched.answeredAt.get(nameOf(id)) ?? 0);
    const { voters, outgoing } = raft.membership;
    const quorumAt = Math.min(
      ...[voters, outgoing].filter((set) => set.length > 0).map((set) => middle(set.map(lastOf))),
    );
    watched.quorumAt = quorumAt;
    if (now - quorumAt <= this.#patience) return;
    const first = `no quorum has replied to ${name} in term ${raft.term} for ${now - quorumAt} us`;
    const second = `${name} still leads that term; ${this.#patience} us are enough to step down`;
    this.#found("leader-has-quorum", name, first, second);
  }

  #checkEntered({ name, host }: Computer, watched: Watched, raft: RaftStatus): void {
    const { pendingTerm } = watched;
    if (pendingTerm === null) return;
    // The reply of a removed node does not raise a term.
    const isOver = raft.term >= pendingTerm.term || !isMemberOf(raft, pendingTerm.from);
    if (isOver || host?.status().state !== "serving") watched.pendingTerm = null;
    else if (--pendingTerm.turnsLeft === 0)
      this.#found("term-adopted", name, pendingTerm.what, `${name} is still in term ${raft.term}`);
  }

  #found(property: Property, node: NodeId, first: string, second: string): void {
    this.#report({ property, facts: [first, second], node });
  }

  #of(node: NodeId): Watched {
    let watched = this.#watched.get(node);
    if (watched === undefined) {
      watched = {
        turns: 0,
        last: null,
        lastReceived: null,
        asked: new Map(),
        failed: new Set(),
        latestTerm: 0 as Term,
        pendingTerm: null,
        strange: new Map(),
        answeredAt: new Map(),
        since: 0,
        quorumAt: 0,
      };
      this.#watched.set(node, watched);
    }
    return watched;
  }
}

/** Whether the node followed this leader after its last turn, and knows of no later term. */
function followed({ last, latestTerm }: Watched, { term }: LeaderMessage): boolean {
  if (last === null || last.role !== "follower" || last.leader === null) return false;
  return last.term === term && latestTerm <= term;
}

type VoteWords = Pick<
  Extract<RaftMessage, { kind: "vote-request" }>,
  "term" | "preVote" | "transfer"
>;

function keyOf(candidate: NodeId, { term, preVote, transfer }: VoteWords): string {
  return `${candidate} ${term} ${preVote} ${transfer}`;
}

/** Whether the sender has entered the term in its message. A candidate in a pre-vote has not. */
function mustBeBelieved(message: RaftMessage): boolean {
  switch (message.kind) {
    case "append-request":
    case "append-reply":
      return true;
    case "vote-reply":
      return !(message.preVote && message.granted);
    default:
      return false;
  }
}

function isMemberOf(raft: RaftStatus | null, name: NodeId): boolean {
  return raft?.membership.members.some(({ id }) => nameOf(id) === name) === true;
}

/** The latest instant that more than half of these have reached. */
function middle(instants: readonly number[]): number {
  const descending = [...instants].sort((a, b) => b - a);
  return descending[Math.floor(instants.length / 2)] ?? 0;
}
