// Collects the messages and answers for the next output. Holds messages back that depend on the
// term or the vote until these are durable.

import { assertAtMost } from "../base/assert.ts";
import type { MemberId, WriteId } from "../base/ids.ts";
import { takeAll } from "../base/machine.ts";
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

export class Outbox {
  readonly #sends: Send[] = [];
  readonly #verdicts: Verdict[] = [];
  readonly #reads: ReadVerdict[] = [];
  readonly #transfers: TransferVerdict[] = [];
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

  /** Removes and returns everything that may leave. */
  take(): Outgoing {
    return {
      sends: takeAll(this.#sends),
      verdicts: takeAll(this.#verdicts),
      reads: takeAll(this.#reads),
      transfers: takeAll(this.#transfers),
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
