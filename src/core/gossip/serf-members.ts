// Serf's view of the members: their status for operators (alive, leaving, left, failed). It follows
// from memberlist's state and from join and leave intents, which have a Lamport time and may arrive
// before the member itself is known. Also erases members that departed long ago.

import { assertAtMost } from "../base/assert.ts";
import { setBounded } from "../base/bounded-map.ts";
import { after, earlier, earliest, type Instant, NEVER, type NodeId } from "../base/ids.ts";
import type { UsesBasic } from "./basic-parts.ts";
import { decodeTags } from "./codec/tags.ts";
import { LamportClock } from "./lamport.ts";
import type { JoinIntent, LamportTime, LeaveIntent, SerfState } from "./messages.ts";
import type { Messaging } from "./messaging/messaging.ts";
import type { DropReason, GossipMember, MemberEvent, MemberStatus } from "./protocol.ts";
import type { LastIntent, SwimMember } from "./swim/roster.ts";

/** Intents kept for unknown members; beyond this, the oldest is dropped. */
export const EARLY_INTENTS_MAX = 1024;

export type Intent = JoinIntent | LeaveIntent;

interface EarlyIntent {
  readonly intent: Intent;
  readonly receivedAt: Instant;
}

/** Positive when `a` wins: the later one, and at the same time the leave. */
export function compareIntents(a: LastIntent, b: LastIntent): number {
  if (a.time !== b.time) return a.time - b.time;
  return Number(a.kind === "leave-intent") - Number(b.kind === "leave-intent");
}

type SerfMembersParts = UsesBasic<"profile" | "self" | "roster" | "rumors" | "outbox"> & {
  readonly messaging: Messaging;
};

export class SerfMembers {
  readonly #parts: SerfMembersParts;
  readonly #clock = new LamportClock();
  readonly #early = new Map<NodeId, EarlyIntent>();
  #lastIntent: LastIntent = { time: 0 as LamportTime, kind: "join-intent" };
  #status: MemberStatus = "alive";

  constructor(parts: SerfMembersParts) {
    this.#parts = parts;
  }

  get time(): LamportTime {
    return this.#clock.time as LamportTime;
  }

  /** Our own status. */
  get status(): MemberStatus {
    return this.#status;
  }

  // Changes of memberlist's state.

  /** A new member, or one that came back. */
  joined(member: SwimMember, isNew: boolean): void {
    member.status = "alive";
    this.#parts.roster.setPruneAt(member, null);
    const early = isNew ? this.#early.get(member.node) : undefined;
    if (early !== undefined) {
      this.#early.delete(member.node);
      member.lastIntent = early.intent;
      if (early.intent.kind === "leave-intent") member.status = "leaving";
    }
    this.#report("join", member);
  }

  /**
   * A member departed. It has left if it announced that, by an intent or by its own dead claim;
   * otherwise it has failed. Its own claim may arrive after another member declared it dead.
   */
  departed(member: SwimMember): void {
    const hasLeft = member.status === "leaving" || member.state === "left";
    const status: MemberStatus = hasLeft ? "left" : "failed";
    if (member.status === status) return;
    member.status = status;
    this.#report(hasLeft ? "leave" : "fail", member);
  }

  updated(member: SwimMember): void {
    this.#report("update", member);
  }

  // Intents.

  receive(now: Instant, intent: Intent): DropReason | null {
    if (!this.#clock.maybeWitness(intent.time)) return "time-jump";
    if (intent.node === this.#parts.self.node) this.#receiveAboutSelf(intent);
    else this.#receiveAboutOther(now, intent);
    return null;
  }

  /** Broadcasts that we are here. After a join, this overrides older leave intents. */
  announceJoin(): void {
    this.#announce("join-intent", this.#parts.self.node, false);
  }

  /** Broadcasts that we are about to leave. */
  announceLeave(): void {
    this.#status = "leaving";
    this.#announce("leave-intent", this.#parts.self.node, false);
  }

  markLeft(): void {
    this.#status = "left";
  }

  /** Declares that `member` has left; it refutes this if it is alive. */
  forceLeave(now: Instant, member: SwimMember, prune: boolean): void {
    const intent = this.#announce("leave-intent", member.node, prune);
    this.#settle(now, member, intent);
  }

  /**
   * Our part of a push/pull, with recent user events; equal tables give equal states. Members that
   * are leaving are listed as left, because the time beside the name is that of the leave intent. A
   * member that is listed by mistake learns it from this list.
   */
  stateWith(slots: SerfState["events"]): SerfState {
    const times = new Map<NodeId, LamportTime>([[this.#parts.self.node, this.#lastIntent.time]]);
    const left: NodeId[] = this.#status === "alive" ? [] : [this.#parts.self.node];
    for (const { node, lastIntent, status } of this.#parts.roster.members) {
      times.set(node, lastIntent.time);
      if (status === "left" || status === "leaving") left.push(node);
    }
    const names = [...times.keys()].sort();
    return {
      kind: "state",
      time: this.time,
      statusTimes: new Map(names.map((node) => [node, times.get(node) as LamportTime])),
      left: left.sort(),
      eventTime: this.#parts.messaging.clocks.events.time as LamportTime,
      events: slots,
      queryTime: this.#parts.messaging.clocks.queries.time as LamportTime,
    };
  }

  /**
   * Merges the other side's part of a push/pull. Stock agents add one to the time of members that
   * left, so that the leave beats the join intent of the same exchange. Here a leave beats a join
   * of the same time, so the times do not grow.
   */
  merge(now: Instant, state: SerfState): DropReason | null {
    if (!this.#witnessClocks(state)) return "time-jump";
    const left = new Set(state.left);
    for (const [node, time] of state.statusTimes) {
      const intent: Intent = left.has(node)
        ? { kind: "leave-intent", node, time, prune: false }
        : { kind: "join-intent", node, time };
      // Time 0: there has been no intent about this member.
      if (time > 0) this.receive(now, intent);
    }
    return null;
  }

  // Timeouts.

  get deadline(): Instant {
    const { departed, pruning } = this.#parts.roster;
    const [oldest] = this.#early.values();
    return [
      earliest(departed, (member) => this.#erasedAt(member)),
      earliest(pruning, ({ pruneAt }) => pruneAt ?? NEVER),
      oldest === undefined ? NEVER : this.#forgottenAt(oldest),
    ].reduce(earlier);
  }

  timePassed(now: Instant): void {
    for (const member of [...this.#parts.roster.pruning]) {
      if (member.pruneAt !== null && now >= member.pruneAt) this.#prune(now, member);
    }
    for (const member of [...this.#parts.roster.departed]) {
      if (now >= this.#erasedAt(member)) this.#erase(member);
    }
    for (const [node, early] of this.#early) {
      if (now < this.#forgottenAt(early)) break;
      this.#early.delete(node);
    }
  }

  /** When a departed member is removed from the table. */
  #erasedAt({ changedAt, status }: SwimMember): Instant {
    const { reconnectTimeout, tombstoneTimeout } = this.#parts.profile;
    return after(changedAt, status === "failed" ? reconnectTimeout : tombstoneTimeout);
  }

  #forgottenAt({ receivedAt }: EarlyIntent): Instant {
    return after(receivedAt, this.#parts.profile.recentIntentTimeout);
  }

  /** Keeps the intent for a while, so that an older rumor does not bring the member back. */
  #prune(now: Instant, member: SwimMember): void {
    const { node, lastIntent } = member;
    this.#remember(now, { kind: "leave-intent", node, time: lastIntent.time, prune: true });
    this.#erase(member);
  }

  /** Erases the member without keeping anything. */
  forget(member: SwimMember): void {
    this.#erase(member);
  }

  #erase(member: SwimMember): void {
    this.#parts.roster.erase(member);
    this.#report("reap", member);
  }

  #announce(kind: Intent["kind"], node: NodeId, prune: boolean): Intent {
    const time = this.#clock.tick() as LamportTime;
    const intent: Intent =
      kind === "join-intent" ? { kind, node, time } : { kind, node, time, prune };
    if (node === this.#parts.self.node) this.#lastIntent = { kind, time };
    this.#parts.rumors.broadcastIntent(intent);
    return intent;
  }

  /**
   * Another member has a later intent about us than we sent, perhaps a leave. Stock agents do not
   * include that in their push/pulls, so we broadcast again that we are here.
   */
  #receiveAboutSelf(intent: Intent): void {
    const isLater = compareIntents(intent, this.#lastIntent) > 0;
    if (isLater && this.#status === "alive") this.announceJoin();
  }

  #receiveAboutOther(now: Instant, intent: Intent): void {
    const member = this.#parts.roster.get(intent.node);
    if (member === null) {
      this.#keepEarly(now, intent);
      return;
    }
    if (compareIntents(intent, member.lastIntent) <= 0) return;
    this.#parts.rumors.broadcastIntent(intent);
    this.#settle(now, member, intent);
  }

  #settle(now: Instant, member: SwimMember, intent: Intent): void {
    member.lastIntent = { kind: intent.kind, time: intent.time };
    if (intent.kind === "join-intent") {
      if (member.status === "leaving") member.status = "alive";
      this.#parts.roster.setPruneAt(member, null);
      return;
    }
    if (member.status === "alive") member.status = "leaving";
    if (member.status === "failed") {
      member.status = "left";
      this.#report("leave", member);
    }
    if (!intent.prune) return;
    const { broadcastTimeout, leavePropagateDelay } = this.#parts.profile;
    if (member.isPresent) {
      const at = after(after(now, broadcastTimeout), leavePropagateDelay);
      this.#parts.roster.setPruneAt(member, at);
    } else this.#prune(now, member);
  }

  #keepEarly(now: Instant, intent: Intent): void {
    const known = this.#early.get(intent.node);
    if (known !== undefined && compareIntents(intent, known.intent) <= 0) return;
    this.#remember(now, intent);
    this.#parts.rumors.broadcastIntent(intent);
  }

  #remember(now: Instant, intent: Intent): void {
    setBounded(this.#early, intent.node, { intent, receivedAt: now }, EARLY_INTENTS_MAX);
  }

  #witnessClocks({ time, eventTime, queryTime }: SerfState): boolean {
    const witness = (clock: LamportClock, next: LamportTime) =>
      next <= 1 || clock.maybeWitness(next - 1);
    const isCredible = witness(this.#clock, time);
    const { events, queries } = this.#parts.messaging.clocks;
    return witness(events, eventTime) && witness(queries, queryTime) && isCredible;
  }

  #report(kind: MemberEvent["kind"], member: SwimMember): void {
    this.#parts.outbox.memberChanged({ kind, member: toGossipMember(member) });
  }

  checkBounds(): void {
    assertAtMost("early intents", this.#early, EARLY_INTENTS_MAX);
  }
}

/** A member as operators see it; a new object each time. */
export function toGossipMember(member: SwimMember): GossipMember {
  const { node, status, announcement, standing } = member;
  const { address, meta, versions } = announcement;
  const { incarnation } = standing;
  return { node, address, tags: decodeTags(meta), status, incarnation, versions };
}
