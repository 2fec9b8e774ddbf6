// Checks that a node handles waiting messages before its alarms. A process that was paused finds
// both an expired election timeout and the heartbeat that would have prevented it, and must not
// stand for election.

import type { Instant, NodeId, Term } from "../../src/base/ids.ts";
import type { RaftMessage, RaftStatus } from "../../src/raft/protocol.ts";
import type { Computer } from "../observe/observer.ts";
import type { Plan } from "../plan/plan.ts";
import type { Report } from "./violation.ts";
import { type Vote, voteOf } from "./vote.ts";

type Waits = Pick<Plan["options"], "electionTimeoutMinMs" | "lostLeaderDivisor">;

export class MessagesBeforeTimeouts {
  readonly #report: Report;
  /**
   * Half of the shortest election timeout, so that a fast clock is no violation. If a lost link
   * shortens the timeout, this is zero.
   */
  readonly #patience: number;
  /** Followers whose hard state was durable after their last turn. They hold back no message. */
  readonly #settled = new Set<NodeId>();
  /** The state of each node by which #settled was last updated. */
  readonly #looked = new Map<NodeId, { raft: RaftStatus | null; durable: Vote }>();
  /**
   * Senders of frames that are no message. If such a frame is corrupt, its link closes and later
   * frames on it are lost.
   */
  readonly #strange = new Map<NodeId, Set<NodeId>>();
  /** When an append of its own term entered the mailbox, by node. */
  readonly #reached = new Map<
    NodeId,
    { readonly at: Instant; readonly from: NodeId; readonly term: Term }
  >();

  constructor(options: Waits, report: Report) {
    const { electionTimeoutMinMs, lostLeaderDivisor } = options;
    this.#patience = Math.floor((electionTimeoutMinMs * 500) / lostLeaderDivisor);
    this.#report = report;
  }

  taken(node: Computer, from: NodeId, message: RaftMessage | null, now: Instant): void {
    if (message === null) {
      const senders = this.#strange.get(node.name) ?? new Set();
      this.#strange.set(node.name, senders.add(from));
      return;
    }
    if (message.kind !== "append-request" || message.term !== node.raft?.term) return;
    if (this.#strange.get(node.name)?.has(from) === true) return;
    this.#reached.set(node.name, { at: now, from, term: message.term });
  }

  /**
   * The append may have come on that link, and is then not read. A node refuses a link, for
   * example, if the hello that names the leader's cluster was lost.
   */
  linkRefused(node: NodeId, from: NodeId): void {
    if (this.#reached.get(node)?.from === from) this.#reached.delete(node);
  }

  wentDown(node: NodeId): void {
    this.#reached.delete(node);
    this.#settled.delete(node);
    this.#looked.delete(node);
    this.#strange.delete(node);
  }

  afterTurn({ name, raft, host }: Computer, durable: Vote): void {
    if (this.#strange.has(name) && !isMailWaiting(host)) this.#strange.delete(name);
    const looked = this.#looked.get(name);
    if (looked !== undefined && looked.raft === raft && looked.durable === durable) return;
    if (looked === undefined) this.#looked.set(name, { raft, durable });
    else {
      looked.raft = raft;
      looked.durable = durable;
    }
    const isSettled =
      raft?.role === "follower" &&
      raft.term === durable.term &&
      voteOf(raft).votedFor === durable.votedFor;
    if (isSettled) this.#settled.add(name);
    else this.#settled.delete(name);
  }

  /** The message leaves in the turn that decided on it. */
  sent({ name }: Computer, message: RaftMessage, now: Instant): void {
    if (message.kind !== "vote-request" || !message.preVote || !this.#settled.has(name)) return;
    const reached = this.#reached.get(name);
    if (reached === undefined || reached.term !== message.term - 1) return;
    const agoMicros = now - reached.at;
    if (agoMicros >= this.#patience) return;
    const first = `${agoMicros} us ago an append of term ${reached.term} from ${reached.from} was in the mailbox of ${name}`;
    const second = `${name} asks for pre-votes, as if it had not heard from a leader for a whole timeout`;
    this.#report({ property: "mail-before-time", facts: [first, second], node: name });
  }
}

function isMailWaiting(host: Computer["host"]): boolean {
  const mail = host?.mail();
  return mail !== undefined && mail["peer-control"] + mail["peer-bulk"] > 0;
}
