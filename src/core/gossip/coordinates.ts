// The network coordinates of the members, exchanged in direct acks. Ours is computed in vivaldi.ts.
// They are kept in memory and only shown; no decision depends on them.

import { EMPTY_BYTES, type FrozenBytes } from "../base/encoding/bytes.ts";
import type { Micros, NodeId } from "../base/ids.ts";
import type { Prng } from "../base/prng.ts";
import { type Coordinate, decodeCoordinate, encodeCoordinate } from "./codec/coordinate.ts";
import type { LocalMember } from "./local-member.ts";
import type { DropReason } from "./protocol.ts";
import type { Roster, SwimMember } from "./swim/roster.ts";
import { filtered, ROUND_TRIP_MAX, roundTripBetween, Vivaldi } from "./vivaldi.ts";

export class Coordinates {
  readonly #isOn: boolean;
  readonly #self: LocalMember;
  readonly #roster: Roster;
  readonly #vivaldi: Vivaldi;
  /** Our encoded coordinate; null after a change. */
  #payload: FrozenBytes | null = null;

  /** With `isOn` false, coordinates are neither sent nor kept. */
  constructor(isOn: boolean, self: LocalMember, roster: Roster, prng: Prng) {
    this.#isOn = isOn;
    this.#self = self;
    this.#roster = roster;
    this.#vivaldi = new Vivaldi(prng.fork("gossip.coordinates"));
  }

  /** The payload of our direct acks; empty when coordinates are off. */
  get payload(): FrozenBytes {
    if (!this.#isOn) return EMPTY_BYTES;
    this.#payload ??= encodeCoordinate(this.#vivaldi.own);
    return this.#payload;
  }

  /**
   * `member` answered our ping directly, after `roundTrip`. Returns a reason when no correct member
   * sends this coordinate. Sending none is allowed.
   */
  observe(member: SwimMember, roundTrip: Micros, payload: FrozenBytes): DropReason | null {
    if (!this.#isOn || payload.length === 0) return null;
    const received = decodeCoordinate(payload);
    if (received === null) return "bad-coordinate";
    if (roundTrip > ROUND_TRIP_MAX) return null;
    this.#vivaldi.observe(received, filtered(member.latencies, roundTrip));
    this.#payload = null;
    member.coordinate = received;
    return null;
  }

  /** Null before our first measurement, or before the other member sent one. */
  of(node: NodeId): Coordinate | null {
    if (node !== this.#self.node) return this.#roster.get(node)?.coordinate ?? null;
    return this.#vivaldi.hasMoved ? this.#vivaldi.own : null;
  }

  /** The estimated round trip; null when one of the coordinates is unknown. */
  roundTrip(from: NodeId, to: NodeId): Micros | null {
    const [a, b] = [this.of(from), this.of(to)];
    return a === null || b === null ? null : roundTripBetween(a, b);
  }
}
