// Memberlist's state rules: applies claims to the member table, passes on what is new, declares
// suspected members dead, and refutes claims about ourselves. Which claim wins is decided in
// claims.ts.

import { type Address, sameAddress } from "../../base/address.ts";
import { equalBytes } from "../../base/encoding/bytes.ts";
import { after, earliest, type Instant, type Micros, NEVER, type NodeId } from "../../base/ids.ts";
import type { UsesBasic } from "../basic-parts.ts";
import { confirmationsWanted, suspicionTimeoutMax, suspicionTimeoutMin } from "../formulas.ts";
import {
  type Alive,
  type Incarnation,
  OUR_VERSIONS,
  type Suspect,
  type Versions,
} from "../messages.ts";
import type { DropReason } from "../protocol.ts";
import type { SerfMembers } from "../serf-members.ts";
import {
  announcementOf,
  believe,
  compareAnnouncements,
  compareStandings,
  isCredible,
  type MemberUpdate,
  standingOf,
} from "./claims.ts";
import type { SwimMember } from "./roster.ts";
import { Suspicion } from "./suspicion.ts";

type SwimParts = UsesBasic<"profile" | "self" | "roster" | "rumors" | "awareness"> & {
  readonly serf: SerfMembers;
};

export class SwimMembers {
  readonly #parts: SwimParts;
  #hasLeft = false;
  #nameConflict: (now: Instant, theirs: Address) => void = () => undefined;

  constructor(parts: SwimParts) {
    this.#parts = parts;
  }

  /** Sets the function to call when another member uses our name at another address. */
  onNameConflict(listener: (now: Instant, theirs: Address) => void): void {
    this.#nameConflict = listener;
  }

  /** Broadcasts our address, tags and incarnation. */
  announce(): void {
    this.#parts.rumors.broadcast(this.#parts.self.alive);
  }

  /** Broadcasts that we have left. From now on we do not refute claims about ourselves. */
  announceDeparture(): void {
    this.#hasLeft = true;
    const { node, incarnation } = this.#parts.self;
    this.#parts.rumors.broadcast({ kind: "dead", node, incarnation, from: node });
  }

  /** Applies one claim. Returns a reason when no correct member makes it. */
  receive(now: Instant, claim: MemberUpdate): DropReason | null {
    if (claim.kind === "alive") {
      if (!understandEachOther(claim.versions, OUR_VERSIONS)) return "incompatible";
      if (claim.address.port === 0) return "malformed";
      if (this.#isOfOtherCluster(claim)) return "another-cluster";
    }
    if (claim.node === this.#parts.self.node) return this.#receiveAboutSelf(now, claim);
    const member = this.#parts.roster.get(claim.node);
    const known = member?.standing.incarnation ?? null;
    if (!isCredible(claim.incarnation, known)) return "incarnation-jump";
    if (member === null) return claim.kind === "alive" ? this.#meet(now, claim) : null;
    if (claim.kind === "alive" && !this.#mayBeAt(now, member, claim)) return "name-conflict";
    this.#apply(now, member, claim);
    return null;
  }

  /** Checked first, because a member of another cluster may use the name of one of ours. */
  #isOfOtherCluster({ node, meta }: Alive): boolean {
    const known = this.#parts.roster.get(node);
    // PERF: an unchanged meta was checked before.
    if (known !== null && equalBytes(known.announcement.meta, meta)) return false;
    return this.#parts.self.clusterMismatchOf(meta) !== null;
  }

  /** After a change of our tags: forgets the members that now belong to another cluster. */
  removeOtherClusters(): void {
    for (const member of [...this.#parts.roster.members]) {
      const isOfOtherCluster =
        this.#parts.self.clusterMismatchOf(member.announcement.meta) !== null;
      if (isOfOtherCluster) this.#parts.serf.forget(member);
    }
  }

  /** Our own probe of `member` has failed. */
  suspect(now: Instant, member: SwimMember): void {
    this.receive(now, this.#suspicionOf(member));
  }

  /** The claim that `node` must refute; null when we believe that it is alive. */
  accusationOf(node: NodeId): MemberUpdate | null {
    const member = this.#parts.roster.get(node);
    if (member === null || member.state === "alive") return null;
    if (member.state === "suspect") return this.#suspicionOf(member);
    const { incarnation } = member.standing;
    return { kind: "dead", node, incarnation, from: this.#parts.self.node };
  }

  get deadline(): Instant {
    return earliest(this.#parts.roster.suspected, ({ suspicion }) => suspicion?.deadline ?? NEVER);
  }

  /** Declares members dead whose suspicion nobody refuted in time. */
  timePassed(now: Instant): void {
    for (const member of [...this.#parts.roster.suspected]) {
      if (member.suspicion === null || now < member.suspicion.deadline) continue;
      const { incarnation } = member.standing;
      this.receive(now, {
        kind: "dead",
        node: member.node,
        incarnation,
        from: this.#parts.self.node,
      });
    }
  }

  #suspicionOf({ node, standing: { incarnation } }: SwimMember): Suspect {
    return { kind: "suspect", node, incarnation, from: this.#parts.self.node };
  }

  /** Refutes every claim that differs from what we announce, unless it is older. */
  #receiveAboutSelf(now: Instant, claim: MemberUpdate): DropReason | null {
    const { incarnation, address, announcement } = this.#parts.self;
    if (!isCredible(claim.incarnation, incarnation)) return "incarnation-jump";
    if (claim.kind === "alive" && !sameAddress(claim.address, address)) {
      if (!this.#hasLeft) this.#nameConflict(now, claim.address);
      return "name-conflict";
    }
    if (this.#hasLeft || claim.incarnation < incarnation) return null;
    const isCurrent =
      claim.kind === "alive" && compareAnnouncements(announcementOf(claim), announcement) === 0;
    if (!isCurrent) this.#refute(claim.incarnation);
    return null;
  }

  #refute(claimed: Incarnation): void {
    this.#parts.self.raiseAbove(claimed);
    this.#parts.awareness.refuted();
    this.announce();
  }

  #meet(now: Instant, alive: Alive): DropReason | null {
    const belief = { standing: standingOf(alive), announcement: announcementOf(alive) };
    const member = this.#parts.roster.maybeAdd(alive.node, belief, now);
    if (member === null) return "table-full";
    this.#parts.rumors.broadcast(alive);
    this.#parts.serf.joined(member, true);
    return null;
  }

  /** A name belongs to one address until its owner has left or has been dead for long enough. */
  #mayBeAt(now: Instant, member: SwimMember, { address }: Alive): boolean {
    if (sameAddress(address, member.announcement.address)) return true;
    if (member.state === "left") return true;
    const reclaimedAt = after(member.changedAt, this.#parts.profile.deadNodeReclaim);
    return member.state === "dead" && now >= reclaimedAt;
  }

  #apply(now: Instant, member: SwimMember, claim: MemberUpdate): void {
    if (this.#maybeConfirm(member, claim)) return;
    const { belief: before, isPresent: wasPresent } = member;
    member.belief = believe(before, claim);
    const hasMoved = member.standing !== before.standing;
    if (hasMoved) {
      this.#parts.rumors.broadcast(claim);
      this.#standingChanged(now, member, before.standing.state, claim);
    }
    if (member.announcement === before.announcement) return;
    if (!hasMoved) this.#parts.rumors.broadcastAnnouncement(claim);
    const isOther = !equalBytes(member.announcement.meta, before.announcement.meta);
    if (isOther && wasPresent && member.isPresent) this.#parts.serf.updated(member);
  }

  /** Counts another confirmation of the running suspicion; each is passed on once. */
  #maybeConfirm({ standing, suspicion }: SwimMember, claim: MemberUpdate): boolean {
    if (claim.kind !== "suspect" || suspicion === null) return false;
    if (compareStandings(standingOf(claim), standing) !== 0) return false;
    if (suspicion.maybeConfirm(claim.from)) this.#parts.rumors.broadcast(claim);
    return true;
  }

  #standingChanged(
    now: Instant,
    member: SwimMember,
    before: SwimMember["state"],
    claim: MemberUpdate,
  ): void {
    const wasPresent = before === "alive" || before === "suspect";
    member.suspicion =
      claim.kind === "suspect" ? new Suspicion(this.#termsAt(now), claim.from) : null;
    if (member.state === before) return;
    this.#parts.roster.stateChanged(member, before, now);
    if (member.isPresent && !wasPresent) this.#parts.serf.joined(member, false);
    if (!member.isPresent) this.#parts.serf.departed(member);
  }

  #termsAt(now: Instant): ConstructorParameters<typeof Suspicion>[0] {
    const { suspicionMult, suspicionMaxTimeoutMult, probeInterval } = this.#parts.profile;
    const members = this.#parts.roster.countedAt(now);
    const timeoutMin: Micros = suspicionTimeoutMin(suspicionMult, members, probeInterval);
    return {
      startedAt: now,
      wanted: confirmationsWanted(suspicionMult, members),
      timeoutMin,
      timeoutMax: suspicionTimeoutMax(timeoutMin, suspicionMaxTimeoutMult),
    };
  }
}

/**
 * True when each side understands the versions that the other one speaks, of both protocols. Stock
 * agents refuse a whole push/pull for one incompatible record; we leave out the record.
 */
function understandEachOther(a: Versions, b: Versions): boolean {
  return understands(a, b) && understands(b, a);
}

function understands(listener: Versions, speaker: Versions): boolean {
  const { protocolCurrent, delegateCurrent } = speaker;
  return (
    protocolCurrent >= listener.protocolMin &&
    protocolCurrent <= listener.protocolMax &&
    delegateCurrent >= listener.delegateMin &&
    delegateCurrent <= listener.delegateMax
  );
}
