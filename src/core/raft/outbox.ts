// Collects the messages and answers for the next output. Holds messages back that depend on the
// term or the vote until these are durable.

import { assertAtMost } from "../base/assert.ts";
import type { MemberId, WriteId } from "../base/ids.ts";
import type { RaftMessage, ReadVerdict, Send, TransferVerdict, Verdict } from "./protocol.ts";

interface HeldMessage {
  readonly to: MemberId;
  readonly message: RaftMessage;
  /** The message may be sent once the hard state of this write is durable. */
  readonly after: WriteId;
}

export interface Outgoing {
  readonly sends: readonly Send[];
  readonly verdicts: readonly Verdict[];
  readonly reads: readonly ReadVerdict[];
  readonly transfers: readonly TransferVerdict[];
}

const NOTHING: readonly never[] = [];

export class Outbox {
  #sends: Send[] = [];
  #verdicts: Verdict[] = [];
  #reads: ReadVerdict[] = [];
  #transfers: TransferVerdict[] = [];
  /** At most one of each kind per peer: a newer message replaces the older one. */
  #held: HeldMessage[] = [];

  send(send: Send): void {
    this.#sends.push(send);
  }

  /** Holds `message` back until the write `after` is durable. */
  hold(to: MemberId, message: RaftMessage, after: WriteId): void {
    const older = this.#held.findIndex((held) => {
      return held.to === to && isSameKind(held.message, message);
    });
    if (older >= 0) this.#held.splice(older, 1);
    this.#held.push({ to, message, after });
  }

  /** The writes up to `confirmed` are durable. */
  release(confirmed: WriteId): void {
    if (this.#held.length === 0) return;
    const due = this.#held.filter(({ after }) => after <= confirmed);
    if (due.length === 0) return;
    this.#held = this.#held.filter(({ after }) => after > confirmed);
    for (const { to, message } of due) this.#sends.push({ kind: "message", to, message });
  }

  get isHolding(): boolean {
    return this.#held.length !== 0;
  }

  /** The candidacy has ended, so its requests must not leave any more. */
  forgetRequests(): void {
    if (this.#held.length === 0) return;
    this.#held = this.#held.filter(({ message }) => message.kind !== "vote-request");
  }

  /** A new term began: messages of the old one have no meaning any more. */
  forgetHeld(): void {
    if (this.#held.length > 0) this.#held = [];
  }

  verdict(verdict: Verdict): void {
    this.#verdicts.push(verdict);
  }

  readVerdict(verdict: ReadVerdict): void {
    this.#reads.push(verdict);
  }

  transferVerdict(verdict: TransferVerdict): void {
    this.#transfers.push(verdict);
  }

  get isEmpty(): boolean {
    const answers = this.#verdicts.length + this.#reads.length + this.#transfers.length;
    return this.#sends.length + answers === 0;
  }

  /** Removes and returns everything that may leave. PERF: does not allocate for empty lists. */
  take(): Outgoing {
    const sends = this.#sends;
    const verdicts = this.#verdicts;
    const reads = this.#reads;
    if (sends.length > 0) this.#sends = [];
    if (verdicts.length > 0) this.#verdicts = [];
    if (reads.length > 0) this.#reads = [];
    const transfers = this.#transfers;
    if (transfers.length > 0) this.#transfers = [];
    return {
      sends: sends.length > 0 ? sends : NOTHING,
      verdicts: verdicts.length > 0 ? verdicts : NOTHING,
      reads: reads.length > 0 ? reads : NOTHING,
      transfers: transfers.length > 0 ? transfers : NOTHING,
    };
  }

  checkBounds(nodeCount: number): void {
    // A vote, a request for one, and an answer to an append.
    assertAtMost("held messages", this.#held, 3 * nodeCount);
  }
}

/** A reply to a pre-vote must not replace a vote that is held back. */
function isSameKind(one: RaftMessage, other: RaftMessage): boolean {
  return one.kind === other.kind && isPreVote(one) === isPreVote(other);
}

function isPreVote(message: RaftMessage): boolean {
  return "preVote" in message && message.preVote;
}
