// Runs many members that only gossip, without a log, on one virtual network. For tests of
// membership and of failure detection.

import { setImmediate } from "node:timers/promises";
import type { MembershipPorts } from "../../src/api/gossip-host/membership-api.ts";
import { type Address, splitHostPort } from "../../src/core/base/address.ts";
import { assert } from "../../src/core/base/assert.ts";
import { freeze } from "../../src/core/base/encoding/bytes.ts";
import { type Micros, millis } from "../../src/core/base/ids.ts";
import type { Notice } from "../../src/core/base/notice.ts";
import { parseIp } from "../../src/core/base/parse-ip.ts";
import { Prng } from "../../src/core/base/prng.ts";
import { SimClock, SimWall } from "../world/sim-clock.ts";
import {
  type GossipNetworkProfile,
  type PacketWitness,
  type SimGossipEndpoint,
  SimGossipNetwork,
} from "../world/sim-gossip-network.ts";
import { Timeline } from "../world/timeline.ts";

/** What determines a run of a gossip world. */
export interface GossipWorldOptions {
  readonly seed: string;
  readonly network: GossipNetworkProfile;
  /** The clocks of members run at most this much too fast or too slow. */
  readonly driftPpmMax: number;
  readonly witness?: PacketWitness;
}

/** The network of a data centre, with a few losses and duplicates. */
export const USUAL_NETWORK: GossipNetworkProfile = {
  delayMinMicros: 200,
  delayMeanMicros: 800,
  dropPerMille: 5,
  duplicatePerMille: 5,
  dialFailPerMille: 0,
};

/** One life of one member. */
export interface GossipSeat {
  readonly name: string;
  readonly address: Address;
  /** Pass these to `createMembership`. */
  readonly ports: MembershipPorts;
  readonly notices: readonly Notice[];
}

const USUAL_PORT = 7946;

interface Place {
  readonly seat: GossipSeat;
  readonly clock: SimClock;
  readonly endpoint: SimGossipEndpoint;
}

/**
 * Members that gossip in virtual time. The test starts them, and can crash, pause and separate
 * them.
 */
export class GossipWorld {
  readonly timeline = new Timeline();
  readonly network: SimGossipNetwork;
  readonly #options: GossipWorldOptions;
  readonly #prng: Prng;
  readonly #places = new Map<string, Place>();
  /** A name keeps its address when the member restarts. */
  readonly #addresses = new Map<string, Address>();
  readonly #lives = new Map<string, number>();

  constructor(options: GossipWorldOptions) {
    this.#options = options;
    this.#prng = new Prng(options.seed);
    const prng = this.#prng.fork("gossip.network");
    this.network = new SimGossipNetwork(this.timeline, options.network, prng, options.witness);
  }

  /** Makes the ports for a new member of this name. The name must not be in use. */
  seat(name: string): GossipSeat {
    assert(!this.#places.has(name), "a member is up once", name);
    const life = (this.#lives.get(name) ?? 0) + 1;
    this.#lives.set(name, life);
    const prng = this.#prng.fork(`gossip.member/${name}/${life}`);
    const address = this.addressOf(name);
    const endpoint = this.network.plug(address);
    const clock = this.#makeClock(prng);
    const notices: Notice[] = [];
    const ports: MembershipPorts = {
      clock,
      network: endpoint,
      telemetry: { notice: (notice) => void notices.push(notice) },
      prng: prng.fork("gossip"),
      advertise: address,
      resolve: async (wanted) => [this.#resolve(wanted)],
      shut: async () => this.crash(name),
    };
    const seat: GossipSeat = { name, address, ports, notices };
    this.#places.set(name, { seat, clock, endpoint });
    return seat;
  }

  /** The address of a name: 10.x.y.z, in the order in which names are first used. */
  addressOf(name: string): Address {
    const known = this.#addresses.get(name);
    if (known !== undefined) return known;
    const host = this.#addresses.size + 1;
    const ip = Uint8Array.of(10, host >> 16, (host >> 8) & 0xff, host & 0xff);
    const address = { ip: freeze(ip), port: USUAL_PORT };
    this.#addresses.set(name, address);
    return address;
  }

  /** Kills a member. Its name can be used again. */
  crash(name: string): void {
    const place = this.#places.get(name);
    if (place === undefined) return;
    this.#places.delete(name);
    place.clock.halt();
    this.network.unplug(place.endpoint);
  }

  /** Stops a member's process. Packets wait in its socket, and timers fire when it resumes. */
  pause(name: string): void {
    const { clock, endpoint } = this.#placeOf(name);
    clock.pause();
    endpoint.pause();
  }

  resume(name: string): void {
    const { clock, endpoint } = this.#placeOf(name);
    endpoint.resume();
    clock.resume();
  }

  /**
   * Splits the network into groups that cannot reach each other. Members in no group form one more.
   */
  partition(...groups: readonly (readonly string[])[]): void {
    this.network.partition(groups.map((group) => group.map((name) => this.addressOf(name))));
  }

  heal(): void {
    this.network.heal();
  }

  /** Runs all events of this time span. */
  run(span: Micros): void {
    this.timeline.advanceTo(this.timeline.now + span);
  }

  /** Lets time and promises run until the condition holds. False if that takes longer than `withinMs`. */
  async until(isSo: () => boolean, withinMs: number = Infinity): Promise<boolean> {
    const deadline = this.timeline.now + withinMs * 1000;
    // Time and promises take turns, because each waits for the other.
    for (await setImmediate(); !isSo(); await setImmediate()) {
      if (this.timeline.now > deadline) return false;
      if (this.timeline.next === Infinity) this.run(millis(1));
      else this.timeline.advance();
    }
    return true;
  }

  /** Awaits a promise that needs time to pass. */
  async settle<Value>(promise: Promise<Value>): Promise<Value> {
    let isSettled = false;
    const done = (): void => {
      isSettled = true;
    };
    promise.then(done, done);
    await this.until(() => isSettled);
    return promise;
  }

  /** Accepts the name of a member, or an address as `localAddr` shows it. */
  #resolve(wanted: string): Address {
    const parts = splitHostPort(wanted, USUAL_PORT);
    const ip = parts === null ? null : parseIp(parts.host);
    return parts === null || ip === null ? this.addressOf(wanted) : { ip, port: parts.port };
  }

  #placeOf(name: string): Place {
    const place = this.#places.get(name);
    assert(place !== undefined, "this member is not up", name);
    return place;
  }

  #makeClock(prng: Prng): SimClock {
    const drift = this.#options.driftPpmMax;
    const clockPrng = prng.fork("clock");
    return new SimClock(this.timeline, {
      origin: clockPrng.below(1_000_000_000),
      driftPpm: clockPrng.between(0, 2 * drift) - drift,
      wall: new SimWall(this.timeline, 0),
      prng: clockPrng,
      rings: () => undefined,
      rang: () => undefined,
    });
  }
}
