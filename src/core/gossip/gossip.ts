// The gossip machine: SWIM failure detection with Lifeguard, membership spread by rumors, and
// Serf's events and queries, compatible with Serf 0.9.4. It is pure: events go in through `step`,
// decisions come out of `takeOutput`. This file creates the parts, sends each event to the part
// responsible, and runs what is due.
//
//     packet, stream-*, deadline, join, leave, set-tags, user-event, query ...
//                                 |
//                             gossip.ts
//       +-----------+-------------+------------+------------+---------------+
//  prober.ts   responder.ts  exchanges.ts  departure.ts  messaging.ts  disseminator.ts
//  failure     others'       push/pull     leaving       events,       sending
//  detection   probes        on streams                  queries       rumors
//       +-----------+-------------+------------+------------+---------------+
//                             swim-members.ts       member states (claims.ts)
//                            serf-members.ts      member status for operators
//                    roster.ts, rumors.ts, outbox.ts

import { type Address, describeAddress, sameAddress } from "../base/address.ts";
import { assert, unreachable } from "../base/assert.ts";
import type { FrozenBytes } from "../base/encoding/bytes.ts";
import { earlier, type Instant, type Micros, NEVER, type NodeId } from "../base/ids.ts";
import type { Machine } from "../base/machine.ts";
import type { Coordinate } from "./codec/coordinate.ts";
import { encodeMessage } from "./codec/message-codec.ts";
import { type PacketPart, readPacket } from "./codec/packet-codec.ts";
import { Departure } from "./departure.ts";
import { Exchanges } from "./exchanges.ts";
import type { Ack, Alive, Incarnation, MemberState, SerfMessage } from "./messages.ts";
import { NameConflicts } from "./name-conflicts.ts";
import { createParts, type GossipParts } from "./parts.ts";
import type {
  DropReason,
  GossipInput,
  GossipMember,
  GossipOptions,
  GossipOutput,
  GossipStatus,
} from "./protocol.ts";
import { ReplyBudget } from "./reply-budget.ts";
import { toGossipMember } from "./serf-members.ts";
import { AntiEntropy } from "./swim/anti-entropy.ts";
import { Responder } from "./swim/responder.ts";

type Request = Extract<GossipInput, { requestId: unknown }>;

/**
 * One member of a cluster. The host passes events, performs every output, and calls again at
 * `deadline`. Throws InvariantViolation for a bug of its own or of its host, never because of a
 * message.
 */
export class Gossip implements Machine<GossipInput, GossipOutput> {
  readonly #parts: GossipParts;
  readonly #responder: Responder;
  readonly #exchanges: Exchanges;
  readonly #antiEntropy: AntiEntropy;
  readonly #departure: Departure;
  readonly #nameConflicts: NameConflicts;
  #now: Instant;
  #isStepping = false;

  /** Starts alone, until this member joins another one or is joined. */
  constructor(options: GossipOptions, now: Instant) {
    this.#now = now;
    this.#parts = createParts(options, now);
    const { roster, swim } = this.#parts;
    this.#responder = new Responder(this.#parts);
    this.#exchanges = new Exchanges(this.#parts);
    this.#antiEntropy = new AntiEntropy(options, roster, this.#exchanges, now);
    this.#departure = new Departure(this.#parts);
    this.#nameConflicts = new NameConflicts(this.#parts);
    swim.onNameConflict((at, theirs) => this.#nameConflicts.receive(at, theirs));
    swim.announce();
  }

  get deadline(): Instant {
    if (this.#departure.state === "left") return NEVER;
    return [
      this.#parts.prober.deadline,
      this.#responder.deadline,
      this.#parts.disseminator.deadline,
      this.#parts.swim.deadline,
      this.#parts.serf.deadline,
      this.#exchanges.deadline,
      this.#antiEntropy.deadline,
      this.#parts.messaging.deadline,
      this.#nameConflicts.deadline,
      this.#departure.deadline,
    ].reduce(earlier);
  }

  /** Our current incarnation. */
  get incarnation(): Incarnation {
    return this.#parts.self.incarnation;
  }

  step(now: Instant, event: GossipInput): void {
    assert(!this.#isStepping, "a step ends before the next begins");
    assert(now >= this.#now, "time never goes back", now, this.#now);
    this.#isStepping = true;
    this.#now = now;
    this.#parts.disseminator.skipIdleRounds(now);
    this.#parts.prober.skipIdleRounds(now);
    this.#antiEntropy.skipIdleRounds(now);
    this.#dispatch(event);
    this.#maybeDepart();
    this.#isStepping = false;
  }

  takeOutput(): GossipOutput | null {
    assert(!this.#isStepping, "output is taken between steps");
    return this.#parts.outbox.take();
  }

  status(): GossipStatus {
    return {
      self: this.#parts.self.node,
      state: this.#departure.state,
      members: this.#members(),
      missed: this.#antiEntropy.remembered,
      incarnation: this.incarnation,
      healthScore: this.#parts.awareness.score,
      time: this.#parts.serf.time,
      eventTime: this.#parts.messaging.eventTime,
      queryTime: this.#parts.messaging.queryTime,
      rumors: this.#parts.rumors.size,
      rumorsEvicted: this.#parts.rumors.evicted,
      streams: this.#exchanges.streamCount,
      dropped: this.#parts.outbox.dropped,
      at: this.#now,
    };
  }

  /** Rumors that are still being sent. */
  get rumorCount(): number {
    return this.#parts.rumors.size;
  }

  /** The coordinate of `node`, if known; our own after the first measurement. */
  coordinateOf(node: NodeId): Coordinate | null {
    return this.#parts.coordinates.of(node);
  }

  /** The estimated round trip between two members; null when a coordinate is unknown. */
  roundTrip(from: NodeId, to: NodeId): Micros | null {
    return this.#parts.coordinates.roundTrip(from, to);
  }

  #members(): readonly GossipMember[] {
    const { node, address, tags, incarnation, announcement } = this.#parts.self;
    const { versions } = announcement;
    const { status } = this.#parts.serf;
    const members: GossipMember[] = [{ node, address, tags, status, incarnation, versions }];
    for (const member of this.#parts.roster.members) members.push(toGossipMember(member));
    return members.sort((a, b) => (a.node < b.node ? -1 : 1));
  }

  #dispatch(event: GossipInput): void {
    switch (event.kind) {
      case "deadline":
        if (this.#departure.state !== "left") this.#timePassed();
        break;
      case "packet":
        if (this.#departure.state === "left") this.#drop(event.from, "after-leave");
        else this.#receivePacket(event);
        break;
      case "stream-opened":
        this.#streamOpened(event);
        break;
      case "stream-bytes":
        this.#exchanges.received(this.#now, event.streamId, event.bytes);
        break;
      case "stream-closed":
        this.#exchanges.closed(event.streamId, event.why);
        break;
      case "join":
      case "leave":
      case "force-leave":
      case "set-tags":
      case "user-event":
      case "query":
      case "answer-query":
        this.#requested(event);
        break;
      default:
        unreachable(event);
    }
  }

  /** The order matters: members are declared dead only after the failed probes are dealt with. */
  #timePassed(): void {
    const now = this.#now;
    const unanswered = this.#parts.prober.timePassed(now);
    if (unanswered !== null) {
      const timeout = this.#parts.awareness.scale(this.#parts.profile.probeInterval);
      this.#exchanges.ping(now, unanswered, timeout);
    }
    this.#responder.timePassed(now);
    this.#exchanges.timePassed(now);
    this.#parts.swim.timePassed(now);
    this.#parts.serf.timePassed(now);
    this.#parts.messaging.timePassed(now);
    this.#nameConflicts.timePassed(now);
    this.#antiEntropy.timePassed(now);
    this.#parts.disseminator.timePassed(now);
  }

  #receivePacket({ from, bytes }: Extract<GossipInput, { kind: "packet" }>): void {
    const { parts, drops } = readPacket(bytes);
    for (const reason of drops) this.#drop(from, reason);
    const budget = new ReplyBudget(bytes.length);
    // Claims first, so that the replies to pings are up to date.
    const claims = parts.filter((part) => !isQuestion(part));
    const questions = parts.filter(isQuestion);
    for (const part of [...claims, ...questions]) {
      const reason = this.#receive(from, part, budget);
      if (reason !== null) this.#drop(from, reason);
    }
  }

  /** Returns a reason when no correct member sends this message, or when it is not for us. */
  #receive(from: Address, { message, bytes }: PacketPart, budget: ReplyBudget): DropReason | null {
    const now = this.#now;
    switch (message.kind) {
      case "ping":
        return this.#responder.pinged(now, message, from, budget);
      case "indirect-ping":
        return this.#responder.askedToPing(now, message, from, budget);
      case "ack":
        return this.#acked(message);
      case "nack": {
        const { sequence } = message;
        const isKnown =
          this.#parts.prober.maybeNacked(sequence) || this.#parts.sequence.isRecent(sequence);
        return isKnown ? null : "no-such-ping";
      }
      case "alive": {
        const reason = this.#parts.swim.receive(now, message);
        this.#maybeSendAccusation(from, message, budget);
        return reason;
      }
      case "suspect":
      case "dead":
        return this.#parts.swim.receive(now, message);
      case "user":
        return this.#receiveSerf(from, message.message, bytes, budget);
      default:
        return unreachable(message);
    }
  }

  /**
   * Probes, relayed pings and name checks share one sequence, so an ack can belong to any of them.
   */
  #acked({ sequence, payload }: Ack): DropReason | null {
    const answer = this.#parts.prober.maybeAcked(this.#now, sequence);
    if (answer !== null) {
      const { target, roundTrip } = answer;
      return roundTrip === null
        ? null
        : this.#parts.coordinates.observe(target, roundTrip, payload);
    }
    const isKnown =
      this.#responder.maybeAcked(this.#now, sequence) ||
      this.#nameConflicts.maybeAcked(sequence) ||
      this.#parts.sequence.isRecent(sequence);
    return isKnown ? null : "no-such-ping";
  }

  /**
   * A member that announces itself, although we hold it for dead in that incarnation or a later
   * one, has restarted and does not know that it must refute this. We tell it at once.
   */
  #maybeSendAccusation(from: Address, { node, address }: Alive, budget: ReplyBudget): void {
    if (!sameAddress(from, address)) return;
    const accusation = this.#parts.swim.accusationOf(node);
    if (accusation === null) return;
    const packed = encodeMessage(accusation);
    if (budget.maybeSpend(packed.length)) this.#parts.outbox.packet(from, [packed], false);
  }

  #receiveSerf(
    from: Address,
    message: SerfMessage,
    bytes: FrozenBytes,
    budget: ReplyBudget,
  ): DropReason | null {
    switch (message.kind) {
      case "join-intent":
      case "leave-intent":
        return this.#parts.serf.receive(this.#now, message);
      case "state":
        return "not-for-packets";
      default:
        return this.#parts.messaging.receive(this.#now, { from, message, bytes, budget });
    }
  }

  #streamOpened(event: Extract<GossipInput, { kind: "stream-opened" }>): void {
    const { streamId, peer, dialed } = event;
    if (this.#departure.state !== "left") {
      this.#exchanges.opened(this.#now, streamId, peer, dialed);
      return;
    }
    this.#drop(peer, "after-leave");
    this.#parts.outbox.close(streamId, "we left");
  }

  #requested(event: Request): void {
    const { requestId } = event;
    const { state } = this.#departure;
    if (event.kind === "leave") {
      this.#parts.prober.stop();
      this.#departure.request(this.#now, requestId);
    } else if (state !== "running")
      this.#parts.outbox.answer({ kind: "refused", requestId, why: state });
    else if (event.kind === "join") {
      this.#exchanges.join(this.#now, requestId, event.addresses, event.replay === true);
    } else if (event.kind === "set-tags") this.#setTags(event);
    else if (event.kind === "force-leave") this.#forceLeave(event);
    else this.#parts.messaging.requested(this.#now, event);
  }

  #setTags({ requestId, tags }: Extract<Request, { kind: "set-tags" }>): void {
    if (!this.#parts.self.maybeSetTags(tags)) {
      this.#parts.outbox.answer({ kind: "refused", requestId, why: "tags-too-large" });
      return;
    }
    this.#parts.swim.removeOtherClusters();
    this.#parts.swim.announce();
    this.#parts.outbox.answer({ kind: "done", requestId });
  }

  #forceLeave({ requestId, node, prune }: Extract<Request, { kind: "force-leave" }>): void {
    const member = this.#parts.roster.get(node);
    if (member === null) {
      this.#parts.outbox.answer({ kind: "refused", requestId, why: "unknown-member" });
      return;
    }
    this.#parts.serf.forceLeave(this.#now, member, prune);
    this.#parts.outbox.answer({ kind: "done", requestId });
  }

  #maybeDepart(): void {
    const { state } = this.#departure;
    const hasLostName = state !== "left" && this.#nameConflicts.hasLost;
    if (hasLostName) this.#departure.stopAtOnce();
    else if (state !== "leaving" || !this.#departure.maybeEnd(this.#now)) return;
    this.#parts.prober.stop();
    this.#nameConflicts.stop();
    this.#responder.stop();
    this.#exchanges.stop();
    this.#parts.messaging.stop();
  }

  #drop(from: Address, reason: DropReason): void {
    this.#parts.outbox.drop(this.#now, describeAddress(from), reason);
  }

  /** The state of another member, for checks; null when unknown. */
  stateOf(node: NodeId): MemberState | null {
    return this.#parts.roster.get(node)?.state ?? null;
  }

  checkBounds(): void {
    const { roster, rumors, serf, messaging, outbox } = this.#parts;
    const own = [this.#responder, this.#exchanges, this.#departure];
    for (const part of [roster, rumors, serf, messaging, outbox, ...own]) part.checkBounds();
  }
}

function isQuestion({ message }: PacketPart): boolean {
  return message.kind === "ping" || message.kind === "indirect-ping";
}
