// The members as this node knows them, for status, client hints and dialing.

import type { MemberId, NodeId } from "../../base/ids.ts";
import { instanceOf, type Member, type Membership, nameOf } from "../../entries/cluster-members.ts";
import type { MemberInfo } from "../../ports/client-requests.ts";
import type { PeerStatus, RaftStatus } from "../../raft/protocol.ts";
import type { Greeting } from "../links/links.ts";
import type { MemberAddress } from "../protocol.ts";
import type { ClusterInfo } from "../wire/cluster-info.ts";
import { isOtherInstance } from "./change-plan.ts";

export function addressesOf({ members }: Membership): MemberAddress[] {
  return members.map(({ id, address }) => ({ id: nameOf(id), address }));
}

/** Before the cluster is founded: the nodes on this node's list. */
export function unfoundedMembers(members: readonly MemberAddress[]): MemberInfo[] {
  return members.map(({ id, address }) => {
    return {
      id,
      address,
      isLeader: false,
      instance: "",
      standing: "none",
      lag: null,
      replication: null,
      isUp: false,
      answersAs: null,
    };
  });
}

export function membersOf(
  membership: Membership,
  raft: RaftStatus | null,
  greetings: readonly Greeting[],
  own: Member | null,
  brokerOf: (member: MemberId) => Pick<ClusterInfo, "kafkaAddress" | "rack"> | undefined,
): MemberInfo[] {
  return membership.members.map(({ id, address: written }) => {
    const address = addressNow({ id, address: written }, greetings, own);
    const peer = raft?.peers.find((each) => each.peer === id);
    const leads = raft?.role === "leader";
    const lag = raft?.self === id && leads ? 0 : null;
    const greeting = greetings.find(({ member }) => member === id);
    const { kafkaAddress, rack } = brokerOf(id) ?? {};
    return {
      id: nameOf(id),
      address,
      isLeader: raft?.leader === id,
      instance: instanceOf(id),
      standing: standingOf(membership, id),
      lag: peer === undefined || raft === null ? lag : raft.lastIndex - peer.matchIndex,
      replication: replicationTo(peer),
      isUp: raft?.self === id || greeting !== undefined,
      answersAs: answersAs(id, greetings),
      ...(kafkaAddress === undefined ? {} : { kafkaAddress }),
      ...(kafkaAddress === undefined || rack === undefined ? {} : { rack }),
    };
  });
}

/**
 * Voters that have lost their data directories, because nodes with other directories answer at
 * their addresses. Empty while the remaining voters are a majority. If they are not, records may be
 * lost, and no leader can be elected.
 */
export function lostVoters(
  { voters }: Membership,
  greetings: readonly Greeting[],
): readonly NodeId[] {
  const lost = voters.filter((id) => answersAs(id, greetings) !== null);
  return 2 * (voters.length - lost.length) > voters.length ? [] : lost.map(nameOf);
}

/**
 * Where a member listens now. The membership has its address at the time of writing; the hello of a
 * node that was moved has the new one.
 */
export function addressNow(
  { id, address }: Member,
  greetings: readonly Greeting[],
  own: Member | null,
): string {
  if (own?.id === id) return own.address;
  const advertised = greetings.find(({ member }) => member === id)?.address ?? "";
  return advertised === "" ? address : advertised;
}

function replicationTo(peer: PeerStatus | undefined): MemberInfo["replication"] {
  if (peer === undefined) return null;
  return peer.mode === "replicate" ? "pipeline" : peer.mode;
}

function standingOf(membership: Membership, id: MemberId): MemberInfo["standing"] {
  if (membership.voters.includes(id)) return "voter";
  return membership.outgoing.includes(id) ? "outgoing" : "learner";
}

function answersAs(id: MemberId, greetings: readonly Greeting[]): string | null {
  if (greetings.some(({ member }) => member === id)) return null;
  const other = greetings.find(({ member }) => isOtherInstance(member, id));
  return other === undefined ? null : instanceOf(other.member);
}
