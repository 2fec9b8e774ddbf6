// Answers the pings of other members, and pings on their behalf members that they cannot reach. The
// number of such relayed pings is bounded, and so are the bytes that one packet makes us send.

import type { Address } from "../../base/address.ts";
import { assertAtMost } from "../../base/assert.ts";
import { EMPTY_BYTES, type FrozenBytes } from "../../base/encoding/bytes.ts";
import { after, earliest, type Instant } from "../../base/ids.ts";
import { encodeMessage } from "../codec/message-codec.ts";
import { nackTimeout } from "../formulas.ts";
import type { Ack, IndirectPing, Nack, Ping } from "../messages.ts";
import type { Uses } from "../parts.ts";
import type { DropReason } from "../protocol.ts";
import type { ReplyBudget } from "../reply-budget.ts";
import { compoundBytes } from "./disseminator.ts";

/** Relayed pings that run at once. */
export const RELAYS_MAX = 256;

interface Relay {
  /** The sequence number and the address of the member that asked. */
  readonly sequence: number;
  readonly asker: Address;
  /** When to send the nack; null when it was sent or is not wanted. */
  nackAt: Instant | null;
  /** A late ack is still forwarded until then. */
  readonly endsAt: Instant;
}

type ResponderParts = Uses<
  "profile" | "self" | "swim" | "disseminator" | "sequence" | "coordinates"
>;

export class Responder {
  readonly #parts: ResponderParts;
  /** By the sequence number of our ping, in the order of endsAt. */
  readonly #relays = new Map<number, Relay>();

  constructor(parts: ResponderParts) {
    this.#parts = parts;
  }

  get deadline(): Instant {
    return earliest(this.#relays.values(), ({ nackAt, endsAt }) => nackAt ?? endsAt);
  }

  /**
   * Sends an ack. A sender that we suspect or have declared dead gets that claim, too, so that it
   * can refute it.
   */
  pinged(now: Instant, ping: Ping, from: Address, budget: ReplyBudget): DropReason | null {
    if (ping.node !== null && ping.node !== this.#parts.self.node) return "not-for-us";
    const { swim, coordinates } = this.#parts;
    const accusation = ping.sourceNode === null ? null : swim.accusationOf(ping.sourceNode);
    const accusations = accusation === null ? [] : [encodeMessage(accusation)];
    // What does not fit is left out: first our coordinate, then the accusation.
    for (const others of [accusations, []]) {
      for (const payload of [coordinates.payload, EMPTY_BYTES]) {
        const ack = encodeMessage(ackOf(ping.sequence, payload));
        if (this.#maybeReply(now, ping.source ?? from, [ack, ...others], budget)) return null;
      }
    }
    return "answer-too-large";
  }

  /**
   * Pings a member on behalf of another one. The budget also covers the ack and the nack to the
   * other one.
   */
  askedToPing(
    now: Instant,
    asked: IndirectPing,
    from: Address,
    budget: ReplyBudget,
  ): DropReason | null {
    if (this.#relays.size >= RELAYS_MAX) return "queue-full";
    const { node: sourceNode, address: source } = this.#parts.self;
    const sequence = this.#parts.sequence.take();
    const { node, target } = asked;
    const ping = encodeMessage({ kind: "ping", sequence, node, source, sourceNode });
    const answers = [ackOf(asked.sequence), nackOf(asked.sequence)].map((each) =>
      encodeMessage(each),
    );
    if (!budget.maybeSpend(lengthOf(answers))) return "answer-too-large";
    if (!this.#maybeReply(now, target, [ping], budget)) return "answer-too-large";
    const { probeTimeout, probeInterval } = this.#parts.profile;
    this.#relays.set(sequence, {
      sequence: asked.sequence,
      asker: asked.source ?? from,
      nackAt: asked.nack ? after(now, nackTimeout(probeTimeout)) : null,
      endsAt: after(now, probeInterval),
    });
    return null;
  }

  /** Forwards an ack to the member that asked for the ping; false when there is none. */
  maybeAcked(now: Instant, sequence: number): boolean {
    const relay = this.#relays.get(sequence);
    if (relay === undefined) return false;
    this.#relays.delete(sequence);
    this.#answer(now, relay, ackOf(relay.sequence));
    return true;
  }

  timePassed(now: Instant): void {
    for (const [sequence, relay] of this.#relays) {
      if (relay.nackAt !== null && now >= relay.nackAt) {
        relay.nackAt = null;
        this.#answer(now, relay, nackOf(relay.sequence));
      }
      if (now >= relay.endsAt) this.#relays.delete(sequence);
    }
  }

  stop(): void {
    this.#relays.clear();
  }

  /** Carries no rumors, because the budget covers only the answer. */
  #answer(now: Instant, { asker }: Relay, answer: Ack | Nack): void {
    this.#parts.disseminator.send(now, asker, [encodeMessage(answer)], 0);
  }

  #maybeReply(
    now: Instant,
    to: Address,
    parts: readonly FrozenBytes[],
    budget: ReplyBudget,
  ): boolean {
    const least = parts.length === 1 ? lengthOf(parts) : compoundBytes(parts);
    if (least > budget.left) return false;
    budget.maybeSpend(this.#parts.disseminator.send(now, to, parts, budget.left));
    return true;
  }

  checkBounds(): void {
    assertAtMost("relayed pings", this.#relays, RELAYS_MAX);
  }
}

function ackOf(sequence: number, payload: FrozenBytes = EMPTY_BYTES): Ack {
  return { kind: "ack", sequence, payload };
}

function nackOf(sequence: number): Nack {
  return { kind: "nack", sequence };
}

function lengthOf(parts: readonly FrozenBytes[]): number {
  return parts.reduce((sum, { length }) => sum + length, 0);
}
