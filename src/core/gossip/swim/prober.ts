// Failure detection: probes one member after the other. When a ping gets no ack, other members and
// a stream are tried at the same time (SWIM, section 4.1; Lifeguard, section IV). Probes by other
// members are answered in responder.ts.

import type { FrozenBytes } from "../../base/encoding/bytes.ts";
import { TWO_32 } from "../../base/encoding/bytes.ts";
import { after, earlier, type Instant, type Micros, millis, NEVER } from "../../base/ids.ts";
import type { BasicParts } from "../basic-parts.ts";
import { encodeMessage } from "../codec/message-codec.ts";
import { PACKET_BYTES_TARGET, type Ping } from "../messages.ts";
import { PeriodicTimer } from "../periodic-timer.ts";
import type { Disseminator } from "./disseminator.ts";
import type { SwimMember } from "./roster.ts";
import type { SwimMembers } from "./swim-members.ts";

/** The first protocol versions that answer pings on streams, and that send nacks. */
const STREAM_PING_PROTOCOL = 3;
const NACK_PROTOCOL = 4;

/** At most one notice about lost packets in this time. */
const LOSS_NOTICE_INTERVAL = millis(60_000);

interface Probe {
  readonly target: SwimMember;
  readonly sequence: number;
  readonly askedAt: Instant;
  /** When to ask other members to ping the target; null once they were asked. */
  indirectAt: Instant | null;
  readonly deadline: Instant;
  nacksExpected: number;
  nacks: number;
  answeredByStream: boolean;
}

/** A ping to send on a stream, because packets brought no ack. */
export interface StreamPing {
  readonly target: SwimMember;
  readonly ping: Ping;
}

export interface ProbeAnswer {
  readonly target: SwimMember;
  /** Null when the ack may have come through another member. */
  readonly roundTrip: Micros | null;
}

interface ProberParts extends BasicParts {
  readonly sequence: Sequence;
  readonly disseminator: Disseminator;
  readonly swim: SwimMembers;
}

export class Prober {
  readonly #parts: ProberParts;
  readonly #round: PeriodicTimer;
  #probe: Probe | null = null;
  #hasStopped = false;
  #nextNoticeAt: Instant = 0 as Instant;

  constructor(parts: ProberParts, now: Instant) {
    this.#parts = parts;
    const stagger = parts.options.prng.fork("gossip.stagger.probe");
    this.#round = new PeriodicTimer(now, parts.profile.probeInterval, stagger);
  }

  get deadline(): Instant {
    if (this.#hasStopped) return NEVER;
    if (this.#probe !== null) {
      return earlier(this.#probe.indirectAt ?? NEVER, this.#probe.deadline);
    }
    return this.#parts.roster.presentCount > 0 ? this.#round.at : NEVER;
  }

  /** Rounds without any member to probe are skipped. */
  skipIdleRounds(now: Instant): void {
    if (this.deadline === NEVER) this.#round.advancePast(now, this.#parts.profile.probeInterval);
  }

  /**
   * Ends an expired probe and begins the next one. Returns the ping that the caller must send on a
   * stream, if any.
   */
  timePassed(now: Instant): StreamPing | null {
    if (this.#hasStopped) return null;
    // We woke so late that we would also have read the acks late.
    if (now >= after(this.deadline, this.#parts.profile.probeInterval))
      this.#parts.awareness.wokeLate();
    const probe = this.#probe;
    if (probe !== null && now >= probe.deadline) this.#end(now, probe);
    else if (probe !== null && probe.indirectAt !== null && now >= probe.indirectAt) {
      return this.#askOthers(now, probe);
    }
    if (this.#probe === null && this.#round.isDue(now)) this.#begin(now);
    return null;
  }

  /** Null when the sequence number is not that of the current probe. */
  maybeAcked(now: Instant, sequence: number): ProbeAnswer | null {
    const probe = this.#probe;
    if (probe === null || probe.sequence !== sequence) return null;
    this.#probe = null;
    this.#parts.awareness.probeSucceeded();
    const { target, askedAt } = probe;
    // After indirect pings, the ack may have come through another member.
    const isDirect = probe.indirectAt !== null;
    return { target, roundTrip: isDirect ? ((now - askedAt) as Micros) : null };
  }

  maybeNacked(sequence: number): boolean {
    const probe = this.#probe;
    if (probe === null || probe.sequence !== sequence) return false;
    probe.nacks = Math.min(probe.nacks + 1, probe.nacksExpected);
    return true;
  }

  /** The target answered on a stream. An ack in a packet may still follow. */
  ackedByStream(sequence: number): void {
    if (this.#probe?.sequence === sequence) this.#probe.answeredByStream = true;
  }

  /** A member that leaves must not judge others any more. */
  stop(): void {
    this.#hasStopped = true;
    this.#probe = null;
  }

  #begin(now: Instant): void {
    const { probeInterval, probeTimeout } = this.#parts.profile;
    this.#round.advancePast(now, probeInterval);
    const target = this.#parts.roster.nextToProbe();
    if (target === null) return;
    const sequence = this.#parts.sequence.take();
    this.#probe = {
      target,
      sequence,
      askedAt: now,
      indirectAt: after(now, this.#parts.awareness.scale(probeTimeout)),
      deadline: after(now, this.#parts.awareness.scale(probeInterval)),
      nacksExpected: 0,
      nacks: 0,
      answeredByStream: false,
    };
    this.#ping(now, target, this.#pingOf(target, sequence));
  }

  /**
   * The ping carries the suspicion, because the suspect may not know of it yet (Lifeguard, IV-C).
   */
  #ping(now: Instant, target: SwimMember, ping: Ping): void {
    const { tellsSuspects } = this.#parts.profile;
    const accusation = tellsSuspects ? this.#parts.swim.accusationOf(target.node) : null;
    const packed = encodeMessage(ping);
    if (accusation !== null) {
      this.#parts.disseminator.sendTo(target, [packed, encodeMessage(accusation)]);
      return;
    }
    this.#parts.disseminator.send(now, target.announcement.address, [packed], PACKET_BYTES_TARGET);
  }

  #pingOf({ node }: SwimMember, sequence: number): Ping {
    const { node: sourceNode, address: source } = this.#parts.self;
    return { kind: "ping", sequence, node, source, sourceNode };
  }

  #askOthers(now: Instant, probe: Probe): StreamPing | null {
    const { target, sequence } = probe;
    probe.indirectAt = null;
    const isWanted = (member: SwimMember) => member.state === "alive" && member !== target;
    for (const peer of this.#parts.roster.pick(this.#parts.profile.indirectChecks, isWanted)) {
      const nack = peer.announcement.versions.protocolMax >= NACK_PROTOCOL;
      if (nack) probe.nacksExpected += 1;
      const asked = this.#indirectPing(probe, nack);
      this.#parts.disseminator.send(now, peer.announcement.address, [asked], PACKET_BYTES_TARGET);
    }
    const takesStreams = target.announcement.versions.protocolMax >= STREAM_PING_PROTOCOL;
    return takesStreams ? { target, ping: this.#pingOf(target, sequence) } : null;
  }

  #indirectPing({ target, sequence }: Probe, nack: boolean): FrozenBytes {
    const { node: sourceNode, address: source } = this.#parts.self;
    return encodeMessage({
      kind: "indirect-ping",
      sequence,
      node: target.node,
      target: target.announcement.address,
      nack,
      source,
      sourceNode,
    });
  }

  #end(now: Instant, probe: Probe): void {
    this.#probe = null;
    // Skip a target that was erased or has departed meanwhile.
    const isThere =
      probe.target.isPresent && this.#parts.roster.get(probe.target.node) === probe.target;
    if (!isThere) return;
    if (probe.answeredByStream) {
      this.#reportLostPackets(now, probe.target);
      return;
    }
    this.#parts.awareness.probeFailed(probe.nacksExpected, probe.nacks);
    this.#parts.swim.suspect(now, probe.target);
  }

  #reportLostPackets(now: Instant, { node }: SwimMember): void {
    if (now < this.#nextNoticeAt) return;
    this.#nextNoticeAt = after(now, LOSS_NOTICE_INTERVAL);
    const facts = { member: node };
    this.#parts.outbox.notice({ level: "warn", what: "gossip-reached-only-by-stream", facts });
  }
}

/** Acks for so many of the last sequence numbers may still arrive, late or duplicated. */
const RECENT = 1024;

export class Sequence {
  #last = 0;
  #taken = 0;

  /** Counts from 1; 2^32 - 1 is followed by 0. */
  take(): number {
    this.#last = (this.#last + 1) % TWO_32;
    this.#taken = Math.min(this.#taken + 1, RECENT);
    return this.#last;
  }

  /** True for a recent number: its ack is late or duplicated, but not forged. */
  isRecent(sequence: number): boolean {
    return (this.#last - sequence + TWO_32) % TWO_32 < this.#taken;
  }
}
