// The table of all other members, in any state, with the order of probes and the choice of random
// peers. The states are decided in swim-members.ts and serf-members.ts, which write them here.

import { assert, assertAtMost, assertOnlyLive } from "../../base/assert.ts";
import { after, type Instant, type Micros, type NodeId } from "../../base/ids.ts";
import type { Prng } from "../../base/prng.ts";
import type { Coordinate } from "../codec/coordinate.ts";
import type { LamportTime, MemberState } from "../messages.ts";
import type { MemberStatus } from "../protocol.ts";
import type { Announcement, Belief, MemberStanding } from "./claims.ts";
import type { Suspicion } from "./suspicion.ts";

/** The latest intent about a member: the later time wins, and at the same time the leave. */
export interface LastIntent {
  readonly time: LamportTime;
  readonly kind: "join-intent" | "leave-intent";
}

/** One other member. Each group of fields is written by the file that owns it. */
export class SwimMember {
  readonly node: NodeId;
  /** swim-members.ts: the belief, when its state last changed, and the running suspicion. */
  belief: Belief;
  changedAt: Instant;
  suspicion: Suspicion | null = null;
  /**
   * serf-members.ts: the status for operators, the intent behind it, and when to erase the member.
   */
  status: MemberStatus = "alive";
  lastIntent: LastIntent = { time: 0 as LamportTime, kind: "join-intent" };
  pruneAt: Instant | null = null;
  /** coordinates.ts: the coordinate it sent and the latest round trips. */
  coordinate: Coordinate | null = null;
  readonly latencies: Micros[] = [];

  constructor(node: NodeId, belief: Belief, now: Instant) {
    this.node = node;
    this.belief = belief;
    this.changedAt = now;
  }

  get state(): MemberState {
    return this.belief.standing.state;
  }

  get standing(): MemberStanding {
    return this.belief.standing;
  }

  get announcement(): Announcement {
    return this.belief.announcement;
  }

  /** Alive or suspected. */
  get isPresent(): boolean {
    return this.state === "alive" || this.state === "suspect";
  }
}

export class Roster {
  readonly #members = new Map<NodeId, SwimMember>();
  readonly #departed = new Set<SwimMember>();
  readonly #suspected = new Set<SwimMember>();
  readonly #pruning = new Set<SwimMember>();
  readonly #order: ProbeOrder;
  readonly #targets: Prng;
  readonly #countMax: number;
  readonly #gossipToTheDead: Micros;

  constructor(countMax: number, gossipToTheDead: Micros, prng: Prng) {
    this.#countMax = countMax;
    this.#gossipToTheDead = gossipToTheDead;
    this.#order = new ProbeOrder(prng.fork("gossip.probe-order"));
    this.#targets = prng.fork("gossip.targets");
  }

  get(node: NodeId): SwimMember | null {
    return this.#members.get(node) ?? null;
  }

  /** In the order in which we met them. */
  get members(): Iterable<SwimMember> {
    return this.#members.values();
  }

  get size(): number {
    return this.#members.size;
  }

  get presentCount(): number {
    return this.#members.size - this.#departed.size;
  }

  get departed(): Iterable<SwimMember> {
    return this.#departed;
  }

  get suspected(): Iterable<SwimMember> {
    return this.#suspected;
  }

  /** The members that are erased at their pruneAt. */
  get pruning(): Iterable<SwimMember> {
    return this.#pruning;
  }

  /** Null cancels the erasing. */
  setPruneAt(member: SwimMember, at: Instant | null): void {
    member.pruneAt = at;
    if (at === null) this.#pruning.delete(member);
    else this.#pruning.add(member);
  }

  /**
   * The number of members that the formulas use: ourselves, those present, and those that departed
   * recently enough to receive rumors.
   */
  countedAt(now: Instant): number {
    let count = 1 + this.presentCount;
    for (const member of this.#departed) if (this.#isLatelyDeparted(now, member)) count += 1;
    return count;
  }

  /**
   * Adds a new member that is present. Null when the table is full and no old entry can be dropped.
   */
  maybeAdd(node: NodeId, belief: Belief, now: Instant): SwimMember | null {
    assert(!this.#members.has(node), "a member is added once", node);
    if (this.#members.size >= this.#countMax && !this.#maybeForgetOne(now)) return null;
    const member = new SwimMember(node, belief, now);
    this.#members.set(node, member);
    this.#order.insert(node);
    return member;
  }

  erase(member: SwimMember): void {
    this.#members.delete(member.node);
    this.#departed.delete(member);
    this.#suspected.delete(member);
    this.#pruning.delete(member);
    this.#order.remove(member.node);
  }

  /** Updates the indexes after the state of `member` has changed from `before`. */
  stateChanged(member: SwimMember, before: MemberState, now: Instant): void {
    member.changedAt = now;
    const wasPresent = before === "alive" || before === "suspect";
    if (member.state === "suspect") this.#suspected.add(member);
    else this.#suspected.delete(member);
    if (member.isPresent === wasPresent) return;
    if (member.isPresent) {
      this.#departed.delete(member);
      this.#order.insert(member.node);
    } else {
      this.#departed.add(member);
      this.#order.remove(member.node);
    }
  }

  /** Null when no member is present. */
  nextToProbe(): SwimMember | null {
    const node = this.#order.take(() => true);
    return node === null ? null : this.get(node as NodeId);
  }

  /** Picks up to `count` random members among those that match. */
  pick(count: number, isWanted: (member: SwimMember) => boolean): SwimMember[] {
    const eligible: SwimMember[] = [];
    for (const member of this.#members.values()) if (isWanted(member)) eligible.push(member);
    const picked = Math.min(count, eligible.length);
    for (let at = 0; at < picked; at++) {
      const other = at + this.#targets.below(eligible.length - at);
      const drawn = eligible[other] as SwimMember;
      eligible[other] = eligible[at] as SwimMember;
      eligible[at] = drawn;
    }
    return eligible.slice(0, picked);
  }

  /** Rumors go to members that are present and to those that died recently, which may refute it. */
  isGossipTarget(now: Instant, member: SwimMember): boolean {
    if (member.isPresent) return true;
    return member.state === "dead" && this.#isLatelyDeparted(now, member);
  }

  #isLatelyDeparted(now: Instant, member: SwimMember): boolean {
    return now < after(member.changedAt, this.#gossipToTheDead);
  }

  /** Drops the member that departed first, unless that was recently. */
  #maybeForgetOne(now: Instant): boolean {
    let first: SwimMember | null = null;
    for (const member of this.#departed) {
      if (first === null || member.changedAt < first.changedAt) first = member;
    }
    if (first === null || this.#isLatelyDeparted(now, first)) return false;
    this.erase(first);
    return true;
  }

  checkBounds(): void {
    assertAtMost("members", this.#members, this.#countMax);
    const listed = [...this.#departed, ...this.#suspected, ...this.#pruning];
    assertOnlyLive("members", listed, (member) => this.#members.get(member.node) === member);
    this.#order.checkBounds((name) => this.#members.has(name as NodeId));
  }
}

export class ProbeOrder {
  readonly #prng: Prng;
  #names: string[] = [];
  #next = 0;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  get size(): number {
    return this.#names.length;
  }

  insert(name: string): void {
    const at = this.#prng.below(this.#names.length + 1);
    this.#names.splice(at, 0, name);
    if (at < this.#next) this.#next += 1;
  }

  remove(name: string): void {
    const at = this.#names.indexOf(name);
    if (at < 0) return;
    this.#names.splice(at, 1);
    if (at < this.#next) this.#next -= 1;
  }

  /** Returns the next name that matches, or null. */
  take(isWanted: (name: string) => boolean): string | null {
    // The rest of this lap and the whole next one.
    const seenMax = 2 * this.#names.length;
    for (let seen = 0; seen < seenMax; seen++) {
      if (this.#next >= this.#names.length) this.#beginLap();
      const name = this.#names[this.#next] as string;
      this.#next += 1;
      if (isWanted(name)) return name;
    }
    return null;
  }

  #beginLap(): void {
    this.#names = this.#prng.shuffled(this.#names);
    this.#next = 0;
  }

  checkBounds(isMember: (name: string) => boolean): void {
    assertOnlyLive("names to probe", this.#names, isMember);
  }
}
