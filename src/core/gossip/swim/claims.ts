// Decides which claim about a member wins. The result does not depend on the order, the number or
// the route of the claims. A belief has two halves; of each, the greatest one received wins:
//
//  standing      alive, suspect, dead or left, in one incarnation of the member. A later
//                incarnation wins; in the same one, the worse state wins.
//  announcement  what the member said about itself (address, meta, versions) in the latest
//                incarnation received from it.
//
// Claims about ourselves are refuted in swim-members.ts.

import type { Address } from "../../base/address.ts";
import type { FrozenBytes } from "../../base/encoding/bytes.ts";
import type { NodeId } from "../../base/ids.ts";
import type {
  Alive,
  Dead,
  Incarnation,
  MemberState,
  NodeRecord,
  Suspect,
  Versions,
} from "../messages.ts";

export interface MemberStanding {
  readonly state: MemberState;
  readonly incarnation: Incarnation;
}

export interface Announcement {
  readonly incarnation: Incarnation;
  readonly address: Address;
  readonly meta: FrozenBytes;
  readonly versions: Versions;
}

export interface Belief {
  readonly standing: MemberStanding;
  readonly announcement: Announcement;
}

/** A claim about a member, as memberlist sends it. */
export type MemberUpdate = Alive | Suspect | Dead;

/**
 * How far a claim may be above the incarnation that we know. Only the member itself raises it, by
 * one for each refutation or change of tags. Accepting one near 2^32 would silence the member,
 * because it could not refute it.
 */
export const INCARNATION_JUMP_MAX = 1 << 20;
/** The highest incarnation accepted of an unknown member; it leaves room to refute. */
export const INCARNATION_FIRST_MAX = 0x8000_0000;

const GRAVITY: Readonly<Record<MemberState, number>> = { alive: 0, suspect: 1, dead: 2, left: 3 };

/** Positive when `a` wins; 0 only when both are equal. */
export function compareStandings(a: MemberStanding, b: MemberStanding): number {
  return a.incarnation - b.incarnation || GRAVITY[a.state] - GRAVITY[b.state];
}

/**
 * Positive when `a` wins. A member announces one thing in each incarnation, unless a restart made
 * it forget its incarnation. Then the order of the bytes decides, so that all members agree until
 * it notices and raises the incarnation.
 */
export function compareAnnouncements(a: Announcement, b: Announcement): number {
  return (
    a.incarnation - b.incarnation ||
    compareBytes(a.meta, b.meta) ||
    compareBytes(a.address.ip, b.address.ip) ||
    a.address.port - b.address.port ||
    compareVersions(a.versions, b.versions)
  );
}

/** The belief after receiving both: commutative, associative and idempotent. */
export function mergeBeliefs(a: Belief, b: Belief): Belief {
  return {
    standing: compareStandings(a.standing, b.standing) >= 0 ? a.standing : b.standing,
    announcement:
      compareAnnouncements(a.announcement, b.announcement) >= 0 ? a.announcement : b.announcement,
  };
}

/** The belief after one more claim; the same object when nothing has changed. */
export function believe(belief: Belief, claim: MemberUpdate): Belief {
  const standing = standingOf(claim);
  const { announcement } = belief;
  const claimed: Belief = {
    standing,
    announcement: claim.kind === "alive" ? announcementOf(claim) : announcement,
  };
  const merged = mergeBeliefs(belief, claimed);
  const isNew = merged.standing !== belief.standing || merged.announcement !== belief.announcement;
  return isNew ? merged : belief;
}

/** The standing that a claim states. A member that declares itself dead has left. */
export function standingOf(claim: MemberUpdate): MemberStanding {
  const { incarnation } = claim;
  if (claim.kind !== "dead") return { state: claim.kind, incarnation };
  return { state: claim.from === claim.node ? "left" : "dead", incarnation };
}

export function announcementOf({ incarnation, address, meta, versions }: Alive): Announcement {
  return { incarnation, address, meta, versions };
}

/**
 * Turns a push/pull's record into a claim by `self`. A reported death is only a suspicion here, so
 * that the member can refute it. A departure is the member's own word.
 */
export function claimOf(record: NodeRecord, self: NodeId): MemberUpdate {
  const { node, incarnation, address, meta, versions } = record;
  switch (record.state) {
    case "alive":
      return { kind: "alive", node, incarnation, address, meta, versions };
    case "left":
      return { kind: "dead", node, incarnation, from: node };
    case "dead":
    case "suspect":
      return { kind: "suspect", node, incarnation, from: self };
  }
}

/**
 * False for an incarnation that no member can have reached. `known` is null for an unknown member.
 */
export function isCredible(incarnation: Incarnation, known: Incarnation | null): boolean {
  if (known === null) return incarnation <= INCARNATION_FIRST_MAX;
  return incarnation <= known + INCARNATION_JUMP_MAX;
}

function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const shorter = Math.min(a.length, b.length);
  for (let at = 0; at < shorter; at++) {
    const difference = (a[at] ?? 0) - (b[at] ?? 0);
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
}

function compareVersions(a: Versions, b: Versions): number {
  return (
    a.protocolMin - b.protocolMin ||
    a.protocolMax - b.protocolMax ||
    a.protocolCurrent - b.protocolCurrent ||
    a.delegateMin - b.delegateMin ||
    a.delegateMax - b.delegateMax ||
    a.delegateCurrent - b.delegateCurrent
  );
}
