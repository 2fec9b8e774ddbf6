// Sends the rumors: to a few random members every gossip interval, and in the free space of all
// other packets.

import type { Address } from "../../base/address.ts";
import type { FrozenBytes } from "../../base/encoding/bytes.ts";
import { type Instant, NEVER } from "../../base/ids.ts";
import type { UsesBasic } from "../basic-parts.ts";
import { COMPOUND_BYTES, COMPOUND_BYTES_PER_PART } from "../codec/packet-codec.ts";
import { COMPOUND_PARTS_MAX, PACKET_BYTES_TARGET } from "../messages.ts";
import { PeriodicTimer } from "../periodic-timer.ts";
import type { SwimMember } from "./roster.ts";

/** Peers with this protocol version or a later one accept a checksum. */
const CRC_PROTOCOL = 5;

type DisseminatorParts = UsesBasic<"profile" | "roster" | "rumors" | "outbox" | "options">;

export class Disseminator {
  readonly #parts: DisseminatorParts;
  readonly #round: PeriodicTimer;

  constructor(parts: DisseminatorParts, now: Instant) {
    this.#parts = parts;
    const stagger = parts.options.prng.fork("gossip.stagger.gossip");
    this.#round = new PeriodicTimer(now, parts.profile.gossipInterval, stagger);
  }

  /** NEVER while there is no rumor or no other member. */
  get deadline(): Instant {
    return this.#parts.rumors.size > 0 && this.#parts.roster.size > 0 ? this.#round.at : NEVER;
  }

  timePassed(now: Instant): void {
    if (now < this.deadline) return;
    this.#round.advancePast(now, this.#parts.profile.gossipInterval);
    const targets = this.#parts.roster.pick(this.#parts.profile.gossipNodes, (member) =>
      this.#parts.roster.isGossipTarget(now, member),
    );
    for (const target of targets) this.#sendRumors(now, target);
  }

  /** Rounds without anything to send are skipped. */
  skipIdleRounds(now: Instant): void {
    if (this.deadline === NEVER) this.#round.advancePast(now, this.#parts.profile.gossipInterval);
  }

  /** Sends `parts` with as many rumors as fit; returns the size on the wire. */
  send(now: Instant, to: Address, parts: readonly FrozenBytes[], bytesMax: number): number {
    const room = Math.min(bytesMax, PACKET_BYTES_TARGET) - compoundBytes(parts);
    const rumors = this.#parts.rumors.take(now, room, COMPOUND_PARTS_MAX - parts.length);
    return this.#parts.outbox.packet(to, [...parts, ...rumors], false);
  }

  /** Sends only `parts`, with a checksum if the member accepts one. */
  sendTo(member: SwimMember, parts: readonly FrozenBytes[]): void {
    this.#parts.outbox.packet(member.announcement.address, parts, takesCrc(member));
  }

  #sendRumors(now: Instant, target: SwimMember): void {
    const rumors = this.#parts.rumors.take(
      now,
      PACKET_BYTES_TARGET - COMPOUND_BYTES,
      COMPOUND_PARTS_MAX,
    );
    if (rumors.length > 0) this.sendTo(target, rumors);
  }
}

/** The size of `parts` in a compound packet. */
export function compoundBytes(parts: readonly FrozenBytes[]): number {
  return parts.reduce((sum, { length }) => sum + length + COMPOUND_BYTES_PER_PART, COMPOUND_BYTES);
}

function takesCrc({ announcement }: SwimMember): boolean {
  return announcement.versions.protocolMax >= CRC_PROTOCOL;
}
