// The members of a cluster and the body of the entry that lists them. A member is a node's name and
// the random id of its data directory (its instance). If a directory is wiped, the node comes back
// as another member, whose votes and acknowledgements do not count until it is added.
//
//   body:  u8 version: 1; 2 with the identity of the cluster after it (founding.ts); 3 with the
//          processes at the end that are left to the operator, too
//          u16 number of members, then for each, ascending by id:
//          u8 roles (1 voter, 2 outgoing voter, 4 learner, 8 learner after the joint configuration,
//          16 a learner that is owed a vote)
//          u16 length, id        u16 length, address           all text in UTF-8
//          u8 number of processes left to the operator, then for each:
//          u16 start             u16 length, id of the member

import { assert } from "../base/assert.ts";
import { type FrozenBytes, freeze, viewOf } from "../base/encoding/bytes.ts";
import { decodeUtf8, encodeUtf8, utf8Length } from "../base/encoding/utf8.ts";
import type { MemberId, NodeId } from "../base/ids.ts";
import { FOUNDING_BYTES, type Founding, getFounding, putFounding } from "./founding.ts";

export interface Member {
  readonly id: MemberId;
  /** host:port; empty if the host of Raft does not need it. */
  readonly address: string;
  /**
   * This learner replaces a voter of the same name. The leader promotes it as soon as it has caught
   * up, even if the leader has changed meanwhile.
   */
  readonly isOwedVote?: true;
}

/** One process of a member. It ends when the node is restarted. */
export interface MemberProcess {
  readonly id: MemberId;
  /** Drawn when it started, 1 to 65,535. */
  readonly start: number;
}

/**
 * A configuration (paper, section 6). It is joint if `outgoing` is not empty: then every decision
 * needs a majority of `voters` (C-new) and one of `outgoing` (C-old). All lists are sorted and have
 * no duplicates.
 */
export interface Membership {
  readonly voters: readonly MemberId[];
  /** The voters of the old configuration; empty unless this one is joint. */
  readonly outgoing: readonly MemberId[];
  /** Learners receive the log, but do not count in any majority. */
  readonly learners: readonly MemberId[];
  /** Outgoing voters that become learners when the joint configuration ends. */
  readonly learnersNext: readonly MemberId[];
  /** All of the above, each once. */
  readonly members: readonly Member[];
  /** The cluster's identity. OLD DATA 0.1a: its logs have none until a leader names the cluster. */
  readonly founding?: Founding;
  /**
   * Members that an operator removed or demoted. Discovery does not undo that until they are
   * restarted. It does add a member again that was removed only because it had failed. The oldest
   * is first; absent if there are none, or if the cluster has no identity.
   */
  readonly leftToOperator?: readonly MemberProcess[];
}

/** The membership of a new server that has not joined a cluster. */
export const NO_MEMBERS: Membership = {
  voters: [],
  outgoing: [],
  learners: [],
  learnersNext: [],
  members: [],
};

export const MEMBERSHIP_VERSION = 3;
/** Nothing is left to the operator. */
const FOUNDED_VERSION = 2;
/** OLD DATA 0.1a: a membership without the cluster's identity. */
const UNFOUNDED_VERSION = 1;
/** Members of a cluster, including learners. */
export const MEMBERS_MAX = 1000;
/** The hard state has room for an id of this length. */
export const MEMBER_ID_BYTES_MAX = 255;
export const ADDRESS_BYTES_MAX = 512;
/** The limit of `leftToOperator`. It is a part of every checkpoint. */
export const LEFT_TO_OPERATOR_MAX = 100;

const VOTER = 1;
const OUTGOING = 2;
const LEARNER = 4;
const LEARNER_NEXT = 8;
const OWED_VOTE = 16;

/** `instance` is the id of the data directory: 32 lower-case hex digits. */
export function memberId(name: NodeId, instance: string): MemberId {
  return `${name}/${instance}` as MemberId;
}

/** The name in a member's id; the whole id if it has no instance. */
export function nameOf(id: MemberId): NodeId {
  const at = id.lastIndexOf("/");
  return (at < 0 ? id : id.slice(0, at)) as string as NodeId;
}

/** How the DNS name in the certificate of a member ends. */
export const PEER_SUFFIX = ".peer.cairn";

/**
 * The DNS name in a member's certificate. A client's certificate, or another member's, can
 * therefore never open a peer link in its name.
 */
export function peerIdentity(name: string): string {
  return `${name}${PEER_SUFFIX}`;
}

/** The instance in a member's id, or an empty text. */
export function instanceOf(id: MemberId): string {
  const at = id.lastIndexOf("/");
  return at < 0 ? "" : id.slice(at + 1);
}

/** A configuration that is not joint, from members in any order. */
export function membershipOf(
  voters: readonly Member[],
  learners: readonly Member[] = [],
  founding?: Founding,
  leftToOperator: readonly MemberProcess[] = [],
): Membership {
  return {
    ...(founding === undefined ? {} : { founding }),
    // The format version without an identity cannot store this field.
    ...(founding === undefined || leftToOperator.length === 0 ? {} : { leftToOperator }),
    voters: sortedIds(voters.map(({ id }) => id)),
    outgoing: [],
    learners: sortedIds(learners.map(({ id }) => id)),
    learnersNext: [],
    members: [...voters.map(asVoter), ...learners].sort((a, b) => compareIds(a.id, b.id)),
  };
}

function asVoter(member: Member): Member {
  return member.isOwedVote ? { id: member.id, address: member.address } : member;
}

/** Sorts by code units, which gives the same order on every machine. */
export function sortedIds(ids: readonly MemberId[]): MemberId[] {
  return ids.slice().sort(compareIds);
}

export function compareIds(a: MemberId, b: MemberId): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

export function isJoint(membership: Membership): boolean {
  return membership.outgoing.length > 0;
}

/** Whether `id` is a voter. In a joint configuration a voter of either half is one. */
export function isVoterIn({ voters, outgoing }: Membership, id: MemberId): boolean {
  return voters.includes(id) || outgoing.includes(id);
}

/** What is wrong with a membership; null if it is valid. */
export function brokenMembership(membership: Membership): string | null {
  const { voters, outgoing, learners, learnersNext, members } = membership;
  if (members.length > MEMBERS_MAX) return `more than ${MEMBERS_MAX} members`;
  const broken = members.map(brokenMember).find((what) => what !== null);
  if (broken !== undefined) return broken;
  for (const ids of [voters, outgoing, learners, learnersNext, members.map(({ id }) => id)]) {
    for (let at = 1; at < ids.length; at++) {
      if ((ids[at - 1] as MemberId) >= (ids[at] as MemberId))
        return "the members are not sorted, or one is listed twice";
    }
  }
  const listed = new Set(members.map(({ id }) => id));
  const named = new Set([...voters, ...outgoing, ...learners, ...learnersNext]);
  if (listed.size !== named.size || [...named].some((id) => !listed.has(id))) {
    return "the list of members differs from the voters and learners";
  }
  if (outgoing.length > 0 && voters.length === 0) return "a joint membership has no voters";
  if (learners.some((id) => isVoterIn(membership, id))) return "a member is both voter and learner";
  if (members.some(({ id, isOwedVote }) => isOwedVote && !learners.includes(id))) {
    return "a member that is owed a vote is not a learner";
  }
  if (learnersNext.some((id) => !outgoing.includes(id) || voters.includes(id))) {
    return "a future learner is not an outgoing voter";
  }
  return brokenProcesses(membership);
}

function brokenProcesses({ founding, leftToOperator }: Membership): string | null {
  if (leftToOperator === undefined) return null;
  if (founding === undefined) return "a cluster without an identity leaves members to the operator";
  const { length } = leftToOperator;
  if (length === 0 || length > LEFT_TO_OPERATOR_MAX) {
    return `${length} members are left to the operator; 1 to ${LEFT_TO_OPERATOR_MAX} are allowed`;
  }
  const isBroken = leftToOperator.some(({ id, start }) => {
    return start < 1 || start > 65_535 || brokenMember({ id, address: "" }) !== null;
  });
  return isBroken ? "a member that is left to the operator has no valid id or start" : null;
}

function brokenMember({ id, address }: Member): string | null {
  const length = utf8Length(id);
  if (length === 0 || length > MEMBER_ID_BYTES_MAX) {
    return `a member's id has ${length} bytes; 1 to ${MEMBER_ID_BYTES_MAX} are allowed`;
  }
  if (utf8Length(address) <= ADDRESS_BYTES_MAX) return null;
  return `an address has more than ${ADDRESS_BYTES_MAX} bytes`;
}

/** PERF: every checkpoint contains the current membership. */
const encoded = new WeakMap<Membership, FrozenBytes>();

/** The body of a membership entry. Equal memberships give equal bytes. */
export function encodeMembership(membership: Membership): FrozenBytes {
  const known = encoded.get(membership);
  if (known !== undefined) return known;
  const bytes = encodeUncached(membership);
  encoded.set(membership, bytes);
  return bytes;
}

function encodeUncached(membership: Membership): FrozenBytes {
  assert(brokenMembership(membership) === null, "only a valid membership is written");
  const parts = membership.members.map(({ id, address, isOwedVote }) => ({
    roles: rolesOf(membership, id) | (isOwedVote ? OWED_VOTE : 0),
    id: encodeUtf8(id),
    address: encodeUtf8(address),
  }));
  const { founding, leftToOperator } = membership;
  const begin = founding === undefined ? 1 : 1 + FOUNDING_BYTES;
  const ends = parts.reduce((sum, { id, address }) => sum + 5 + id.length + address.length, 2);
  const left = leftToOperator === undefined ? new Uint8Array(0) : encodeProcesses(leftToOperator);
  const bytes = new Uint8Array(begin + ends + left.length);
  const view = viewOf(bytes);
  view.setUint8(0, versionOf(membership));
  if (founding !== undefined) putFounding(bytes, 1, founding);
  view.setUint16(begin, parts.length);
  let at = begin + 2;
  for (const { roles, id, address } of parts) {
    view.setUint8(at, roles);
    view.setUint16(at + 1, id.length);
    bytes.set(id, at + 3);
    at += 3 + id.length;
    view.setUint16(at, address.length);
    bytes.set(address, at + 2);
    at += 2 + address.length;
  }
  bytes.set(left, at);
  return freeze(bytes);
}

/** Chooses the format version, which says which optional fields follow. */
function versionOf({ founding, leftToOperator }: Membership): number {
  if (founding === undefined) return UNFOUNDED_VERSION;
  return leftToOperator === undefined ? FOUNDED_VERSION : MEMBERSHIP_VERSION;
}

function encodeProcesses(processes: readonly MemberProcess[]): Uint8Array {
  const parts = processes.map(({ id, start }) => ({ start, id: encodeUtf8(id) }));
  const bytes = new Uint8Array(parts.reduce((sum, { id }) => sum + 4 + id.length, 1));
  const view = viewOf(bytes);
  view.setUint8(0, parts.length);
  let at = 1;
  for (const { start, id } of parts) {
    view.setUint16(at, start);
    view.setUint16(at + 2, id.length);
    bytes.set(id, at + 4);
    at += 4 + id.length;
  }
  return bytes;
}

/** Null if anything else follows, or something is missing. */
function decodeProcesses(bytes: Uint8Array, view: DataView, from: number): MemberProcess[] | null {
  const processes: MemberProcess[] = [];
  let at = from + 1;
  for (let left = bytes[from] ?? 0; left > 0; left--) {
    if (at + 2 > bytes.length) return null;
    const id = textAt(bytes, view, at + 2, MEMBER_ID_BYTES_MAX);
    if (id === null) return null;
    processes.push({ id: id.text as MemberId, start: view.getUint16(at) });
    at = id.end;
  }
  return at === bytes.length ? processes : null;
}

function rolesOf({ voters, outgoing, learners, learnersNext }: Membership, id: MemberId): number {
  return (
    (voters.includes(id) ? VOTER : 0) |
    (outgoing.includes(id) ? OUTGOING : 0) |
    (learners.includes(id) ? LEARNER : 0) |
    (learnersNext.includes(id) ? LEARNER_NEXT : 0)
  );
}

/** Null if the version is unknown or the membership is invalid. */
export function decodeMembership(bytes: Uint8Array): Membership | null {
  if (bytes.length < 3) return null;
  const view = viewOf(bytes);
  const version = view.getUint8(0);
  if (version < UNFOUNDED_VERSION || version > MEMBERSHIP_VERSION) return null;
  const founding = version === UNFOUNDED_VERSION ? undefined : getFounding(bytes, 1);
  const begin = founding === undefined ? 1 : 1 + FOUNDING_BYTES;
  if (founding === null || begin + 2 > bytes.length) return null;
  const members: Member[] = [];
  const roles: number[] = [];
  let at = begin + 2;
  for (let left = view.getUint16(begin); left > 0; left--) {
    if (at + 3 > bytes.length) return null;
    const role = view.getUint8(at);
    roles.push(role);
    const id = textAt(bytes, view, at + 1, MEMBER_ID_BYTES_MAX);
    if (id === null || id.text === "") return null;
    const address = textAt(bytes, view, id.end, ADDRESS_BYTES_MAX);
    if (address === null) return null;
    const member = { id: id.text as MemberId, address: address.text };
    members.push((role & OWED_VOTE) === 0 ? member : { ...member, isOwedVote: true });
    at = address.end;
  }
  const leftToOperator =
    version === MEMBERSHIP_VERSION ? decodeProcesses(bytes, view, at) : undefined;
  if (leftToOperator === null || (leftToOperator === undefined && at !== bytes.length)) return null;
  const withRole = (role: number): MemberId[] =>
    members.filter((_, place) => ((roles[place] as number) & role) !== 0).map(({ id }) => id);
  const membership: Membership = {
    voters: withRole(VOTER),
    outgoing: withRole(OUTGOING),
    learners: withRole(LEARNER),
    learnersNext: withRole(LEARNER_NEXT),
    members,
    ...(founding === undefined ? {} : { founding }),
    ...(leftToOperator === undefined ? {} : { leftToOperator }),
  };
  return brokenMembership(membership) === null ? membership : null;
}

function textAt(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  bytesMax: number,
): { readonly text: string; readonly end: number } | null {
  if (at + 2 > bytes.length) return null;
  const length = view.getUint16(at);
  const end = at + 2 + length;
  if (length > bytesMax || end > bytes.length) return null;
  const text = decodeUtf8(bytes.subarray(at + 2, end));
  return text === null ? null : { text, end };
}

/** Deletes the rows of those that are no members. */
export function keepMembers(
  table: Map<MemberId, unknown> | Set<MemberId>,
  { members }: Pick<Membership, "members">,
): void {
  for (const key of table.keys()) if (!members.some(({ id }) => id === key)) table.delete(key);
}
