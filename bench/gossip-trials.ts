// Single measurements of gossip in virtual time: how soon a crash is suspected, detected and known
// by all, how fast changes spread, what that costs, and which members are wrongly declared failed
// when some are slow. gossip.ts runs them and prints the tables.

import { type Instant, type Micros, millis } from "../src/core/base/ids.ts";
import { Prng } from "../src/core/base/prng.ts";
import { LAN_PROFILE } from "../src/core/gossip/profiles.ts";
import type { GossipProfile, MemberEvent } from "../src/core/gossip/protocol.ts";
import { type FleetMember, type FleetOptions, GossipFleet } from "./gossip-fleet.ts";

/** The interval at which suspicions are looked for, because they cause no event. */
const LOOK = millis(10);
const FORMED_WITHIN = millis(120_000);
const KNOWN_WITHIN = millis(180_000);
/** Time until the rumors about the last change have ended. */
const SETTLING = millis(2000);
const REST = millis(30_000);
/**
 * Enough for single changes; a new member needs more, because it spreads all members that it meets.
 */
const FEW_RUMORS = 64;

export interface Detection {
  /** Milliseconds after the crash. */
  readonly suspectedMs: number;
  readonly knownMs: number;
  readonly knownByAllMs: number;
}

/** What one member sends per second. */
export interface Load {
  readonly packets: number;
  readonly bytes: number;
}

export interface SizeResults {
  readonly detections: readonly Detection[];
  /** For each trial, milliseconds from a change of tags until the last member knows it. */
  readonly spreadsMs: readonly number[];
  readonly atRest: Load;
  /** The load in the five seconds after a change of tags. */
  readonly withRumors: Load;
}

/** A cluster of `size` members that know each other and have no rumors left. */
class Formed {
  readonly fleet: GossipFleet;
  /** The member events since the cluster was quiet. */
  events: { readonly at: Instant; readonly observer: FleetMember; readonly what: MemberEvent }[] =
    [];
  readonly #picks: Prng;

  /**
   * All members join the first one twice, so that early ones learn of late ones. This way a large
   * cluster forms with few rumors.
   */
  constructor(seed: string, { size, rumorsMax, profile }: Omit<FleetOptions, "prng">) {
    const prng = new Prng(seed);
    this.#picks = prng.fork("picks");
    let joins = 0;
    this.fleet = new GossipFleet({
      size,
      rumorsMax,
      profile,
      prng,
      onMemberEvent: (observer, what) => {
        if (what.kind === "join") joins += 1;
        this.events.push({ at: this.fleet.now, observer, what });
      },
    });
    const [first, ...others] = this.fleet.members;
    for (const _ of ["once", "again"]) {
      for (const member of others) if (first !== undefined) this.fleet.join(member, first);
      this.fleet.run(millis(1000));
    }
    const isFormed = this.fleet.runUntil(() => joins >= size * (size - 1), FORMED_WITHIN);
    if (!isFormed) throw new Error(`${size} members do not find each other: nothing is measured`);
    this.settle();
  }

  settle(): void {
    do this.fleet.run(SETTLING);
    while (this.fleet.members.some(({ gossip }) => gossip.rumorCount > 0));
    this.events = [];
  }

  pick(): FleetMember {
    return this.#picks.pick(this.fleet.members);
  }

  /** Waits up to a second, so that nothing is in phase with the members' timers. */
  wait(): void {
    this.fleet.run(this.#picks.between(1, 1_000_000) as Micros);
  }

  /** Waits until all members have learned of the event; null when that takes too long. */
  untilAllKnow(subject: FleetMember, kind: MemberEvent["kind"]): void {
    const wanted = this.fleet.members.length - 1;
    const isKnown = () => this.events.length >= wanted && this.of(subject, kind).length >= wanted;
    if (this.fleet.runUntil(isKnown, KNOWN_WITHIN)) return;
    throw new Error(`${kind} of ${subject.name} is not known by all: nothing is measured`);
  }

  of(subject: FleetMember, kind: MemberEvent["kind"]): readonly Instant[] {
    const events = this.events.filter(({ what }) => {
      return what.kind === kind && what.member.node === subject.name;
    });
    return events.map(({ at }) => at);
  }

  /** What a member sends per second during `span`. */
  loadFor(span: Micros): Load {
    const { members } = this.fleet;
    const sum = () => ({
      packets: members.reduce((total, { packetsSent }) => total + packetsSent, 0),
      bytes: members.reduce((total, { bytesSent }) => total + bytesSent, 0),
    });
    const before = sum();
    this.fleet.run(span);
    const after = sum();
    const each = members.length * (span / 1_000_000);
    return {
      packets: (after.packets - before.packets) / each,
      bytes: (after.bytes - before.bytes) / each,
    };
  }
}

const MS = 1000;

/** Measures `trials` crashes and as many changes of tags, one after the other. */
export function measureSize(size: number, trials: number, tick: () => void): SizeResults {
  const options = { size, rumorsMax: FEW_RUMORS, profile: LAN_PROFILE };
  const formed = new Formed(`bench/gossip/${size}`, options);
  const detections: Detection[] = [];
  const spreadsMs: number[] = [];
  const loads: Load[] = [];
  for (let trial = 0; trial < trials; trial++) {
    detections.push(detect(formed));
    loads.push(spread(formed, `round ${trial}`, spreadsMs));
    tick();
  }
  // Measured last, because members also spread what they learn by push/pull after forming the
  // cluster.
  const atRest = formed.loadFor(REST);
  const mean = (of: (load: Load) => number) =>
    loads.reduce((sum, load) => sum + of(load), 0) / loads.length;
  const withRumors = { packets: mean(({ packets }) => packets), bytes: mean(({ bytes }) => bytes) };
  return { detections, spreadsMs, atRest, withRumors };
}

function detect(formed: Formed): Detection {
  const { fleet } = formed;
  formed.wait();
  const crashed = formed.pick();
  const crashedAt = fleet.now;
  fleet.crash(crashed);
  const others = fleet.members.filter((member) => member !== crashed);
  while (!others.some(({ gossip }) => gossip.stateOf(crashed.name) !== "alive")) fleet.run(LOOK);
  const suspectedMs = (fleet.now - crashedAt) / MS;
  formed.untilAllKnow(crashed, "fail");
  const known = formed.of(crashed, "fail").map((at) => (at - crashedAt) / MS);
  const contact = others[0];
  if (contact !== undefined) fleet.revive(crashed, contact);
  formed.untilAllKnow(crashed, "join");
  formed.settle();
  return { suspectedMs, knownMs: Math.min(...known), knownByAllMs: Math.max(...known) };
}

function spread(formed: Formed, value: string, spreadsMs: number[]): Load {
  const { fleet } = formed;
  formed.wait();
  const changed = formed.pick();
  const changedAt = fleet.now;
  fleet.setTag(changed, value);
  const load = formed.loadFor(millis(5000));
  formed.untilAllKnow(changed, "update");
  spreadsMs.push((Math.max(...formed.of(changed, "update")) - changedAt) / MS);
  formed.settle();
  return load;
}

export interface FalseFailures {
  /** How often a healthy member was declared failed by any member. */
  readonly byAll: number;
  /** How often of these by healthy members. */
  readonly byHealthy: number;
  /** How often a slow member was declared failed. */
  readonly ofSlow: number;
}

/** The original SWIM: without local health, longer suspicions and the buddy system. */
export const WITHOUT_LIFEGUARD: GossipProfile = {
  ...LAN_PROFILE,
  awarenessMax: 1,
  suspicionMaxTimeoutMult: 1,
  tellsSuspects: false,
};

export interface SlowSetting {
  readonly size: number;
  readonly slow: number;
  /** A slow member is delayed for this long, then free for the next span. */
  readonly held: Micros;
  readonly free: Micros;
  readonly span: Micros;
}

/** Counts the members declared failed while none is and `slow` of them are delayed now and then. */
export function falseFailures(
  seed: string,
  setting: SlowSetting,
  profile: GossipProfile,
): FalseFailures {
  const { size, slow, held, free, span } = setting;
  const formed = new Formed(seed, { size, rumorsMax: 8 * size, profile });
  const { fleet } = formed;
  const slowOnes = new Set(fleet.members.slice(0, slow).map(({ name }) => name));
  const end = fleet.now + span;
  while (fleet.now < end) {
    for (const member of fleet.members.slice(0, slow)) {
      member.heldUntil = (fleet.now + held) as Instant;
    }
    fleet.run((held + free) as Micros);
  }
  const fails = formed.events.filter(({ what }) => what.kind === "fail");
  const ofHealthy = fails.filter(({ what }) => !slowOnes.has(what.member.node));
  const byHealthy = ofHealthy.filter(({ observer }) => !slowOnes.has(observer.name));
  return {
    byAll: ofHealthy.length,
    byHealthy: byHealthy.length,
    ofSlow: fails.length - ofHealthy.length,
  };
}
