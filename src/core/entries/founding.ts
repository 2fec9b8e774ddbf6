// The identity of a cluster. It is created from random bytes when the cluster is founded, and never
// changes. Names of nodes and settings may be equal in two clusters; their identities are not. So
// nodes compare them before they exchange anything (src/core/node/wire/cluster-info.ts). Every membership in
// the log contains the identity, and every node stores it next to its term and vote
// (src/core/log/format/hard-state.ts).
//
//   at  size  field
//    0     1  1 if isNamedLater, else 0
//    1    16  id                           25   16  clusterId
//   17     8  at, in ms                    41   16  madeOf, or zeros

import { getId, getU64, putHex, putU64, viewOf } from "../base/encoding/bytes.ts";
import { isCount, type Term, type WallMs } from "../base/ids.ts";

export interface Founding {
  /** 32 lower-case hex digits, random but for those that a restore inherits (`idAfter`). */
  readonly id: string;
  /** When the cluster was founded. With `madeOf`, it also gives the first term (`firstTermOf`). */
  readonly at: WallMs;
  /** The cluster id in messages between nodes; 32 hex digits. Two clusters may have the same. */
  readonly clusterId: string;
  /**
   * OLD DATA 0.1a: the cluster was created without an identity, and got this one later. Members that
   * do not know it yet are recognized by `clusterId` alone.
   */
  readonly isNamedLater: boolean;
  /** The cluster whose log this one began with, if it was restored or recovered. */
  readonly madeOf: string | null;
}

export const FOUNDING_BYTES = 57;
const NO_ID = "0".repeat(32);

export function putFounding(bytes: Uint8Array, at: number, founding: Founding): void {
  const { id, at: when, clusterId, isNamedLater, madeOf } = founding;
  bytes[at] = isNamedLater ? 1 : 0;
  putHex(bytes, at + 1, id);
  putU64(viewOf(bytes), at + 17, when);
  putHex(bytes, at + 25, clusterId);
  putHex(bytes, at + 41, madeOf ?? NO_ID);
}

/** Null if the bytes are invalid. */
export function getFounding(bytes: Uint8Array, at: number): Founding | null {
  if (at + FOUNDING_BYTES > bytes.length || (bytes[at] as number) > 1) return null;
  const when = getU64(viewOf(bytes), at + 17);
  const [id, madeOf] = [getId(bytes, at + 1), getId(bytes, at + 41)];
  if (id === NO_ID || !isCount(when)) return null;
  const isNamedLater = bytes[at] === 1;
  const from = madeOf === NO_ID ? null : madeOf;
  return { id, at: when as WallMs, clusterId: getId(bytes, at + 25), isNamedLater, madeOf: from };
}

/** The terms of a restored cluster count the seconds since the start of 2025. */
const TERMS_SINCE_MS = 1_735_689_600_000;
/** Kafka's leader epochs have 31 bits. A clock that gives a later term, after 2085, is ignored. */
const TERM_BY_CLOCK_MAX = 1_900_000_000;

/**
 * The first term of a cluster that is restored or recovered at `now`. `known` is the highest term
 * in its sources, but clients may have seen later ones: those of the old cluster after a backup,
 * and those of an earlier restore. No cluster elects a leader each second, so the clock is ahead of all.
 */
export function termAfterLoss(known: number, now: WallMs): Term {
  const seconds = Math.floor((now - TERMS_SINCE_MS) / 1000);
  return Math.max(known + 1, seconds <= TERM_BY_CLOCK_MAX ? seconds : 0) as Term;
}

/** The `at` of a restored or recovered cluster that begins with `term`. */
export function timeOfFirstTerm(term: Term): WallMs {
  return (TERMS_SINCE_MS + 1000 * term) as WallMs;
}

/** Returns the first term from which no record was lost. OLD DATA 0.1c: it is too high after that build's restores. */
export function firstTermOf({ at, madeOf }: Founding): number {
  return madeOf === null ? 0 : Math.ceil((at - TERMS_SINCE_MS) / 1000);
}

const INHERITED_DIGITS = 18;

/**
 * The id of a cluster that is restored or recovered from `former`. It ends with the digits that the
 * id of their first ancestor began with, so Kafka's ids of that cluster's topics can stay the same.
 */
export function idAfter(former: Founding | null, random: string): string {
  if (former === null) return random;
  const inherited = inheritedDigits(former) ?? former.id.slice(0, INHERITED_DIGITS);
  return random.slice(0, -INHERITED_DIGITS) + inherited;
}

/** Returns the digits that a restored cluster's id has inherited, or null. OLD DATA 0.2: its restores inherit none. */
export function inheritedDigits({ id, madeOf }: Founding): string | null {
  const digits = id.slice(-INHERITED_DIGITS);
  return madeOf?.startsWith(digits) || madeOf?.endsWith(digits) ? digits : null;
}

/** Whether the cluster `id` descends from `other`, or from one of its ancestors. */
export function sharesAncestor(id: string, other: string): boolean {
  const digits = id.slice(-INHERITED_DIGITS);
  return other.startsWith(digits) || other.endsWith(digits);
}

/** Whether `ours` was restored or recovered from `theirs`, or later than it from a common ancestor. */
export function supersedes(ours: Founding, theirs: Founding): boolean {
  if (ours.madeOf === theirs.id) return true;
  const digits = inheritedDigits(ours);
  if (digits === null) return false;
  return theirs.id.startsWith(digits) || (theirs.id.endsWith(digits) && theirs.at < ours.at);
}
