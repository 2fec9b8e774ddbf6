// Checks that a change of members is answered as done only when a committed membership has it,
// that the leader notes whom an operator has removed, and that it knows its members.

import type { Fault } from "../../../src/core/base/faults.ts";
import type { Instant, MemberId, NodeId, RequestId } from "../../../src/core/base/ids.ts";
import type { Notice } from "../../../src/core/base/notice.ts";
import { isJoint, type Membership, nameOf } from "../../../src/core/entries/cluster-members.ts";
import { UNKNOWN_NAME } from "../../../src/core/node/membership/change-plan.ts";
import type { MembershipChange } from "../../../src/core/ports/client-requests.ts";
import type { RaftStatus } from "../../../src/core/raft/protocol.ts";
import type { ShortAnswer, ShortRequest } from "../../cluster/requests.ts";
import { describeValue } from "../../observe/format.ts";
import type { Computer } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";
import { describeMembership } from "../raft/memberships.ts";

interface Asked {
  readonly change: MembershipChange;
  readonly node: Computer;
  readonly life: number;
  /** The member that it names at a leader; null if another change may come first. */
  readonly named: {
    readonly id: MemberId;
    readonly raft: RaftStatus;
    readonly isUp: boolean;
  } | null;
}

export class CompletedChanges extends Checker {
  readonly #asked = new Map<RequestId, Asked>();
  /** The last change that each node's discovery has asked for. */
  readonly #discovered = new Map<Computer, MembershipChange>();

  discoveryLooked(
    node: Computer,
    _now: Instant,
    _view: unknown,
    change: MembershipChange | null,
  ): void {
    if (change !== null) this.#discovered.set(node, change);
  }

  noticed(node: Computer, { what }: Notice): void {
    const change = what === "discovery-change" ? this.#discovered.get(node) : undefined;
    if (change !== undefined) this.#check(node, null, change, null);
  }

  offered(node: Computer, request: ShortRequest): void {
    if (request.kind !== "change-membership") return;
    const { change, requestId } = request;
    const { life } = node;
    const isBehind = [...this.#asked.values()].some(
      (each) => each.node === node && each.life === life,
    );
    // A change by discovery may come first.
    const isAlone = !isBehind && this.stage.plan.discovery === null;
    this.#asked.set(requestId, {
      change,
      node,
      life,
      named: isAlone ? namedAt(node, change) : null,
    });
  }

  answered(node: Computer, answer: ShortAnswer): void {
    const asked = this.#asked.get(answer.requestId);
    if (asked === undefined) return;
    this.#asked.delete(answer.requestId);
    this.#check(node, answer.kind === "fault" ? answer.fault : null, asked.change, asked.named);
  }

  #check(
    node: Computer,
    fault: Fault | null,
    change: MembershipChange,
    named: Asked["named"],
  ): void {
    const { raft, name } = node;
    if (raft === null) return;
    const second = findMistake(fault, change, raft, named?.raft.term === raft.term ? named : null);
    if (second === null) return;
    const facts = [
      `${name} has committed ${describeMembership(raft.committedMembership)}`,
      `${second}: ${describeValue(change)}`,
    ];
    this.stage.report({ property: "change-true", facts, at: this.stage.now, node: name });
  }
}

function namedAt({ raft, host }: Computer, change: MembershipChange): Asked["named"] {
  if (raft?.role !== "leader" || !("name" in change) || isJoint(raft.membership)) return null;
  const id = raft.membership.members.find((member) => nameOf(member.id) === change.name)?.id;
  const isUp = host?.status().members.some((each) => each.id === change.name && each.isUp) === true;
  return id === undefined ? null : { id, raft, isUp };
}

/** What is wrong with the answer; null if nothing is. */
function findMistake(
  fault: Fault | null,
  change: MembershipChange,
  { committedMembership: committed }: RaftStatus,
  named: Asked["named"],
): string | null {
  if (fault !== null) {
    const isUnknown = fault.code === "change-refused" && fault.what.startsWith(UNKNOWN_NAME);
    return isUnknown && named !== null ? "it had this member, and says that it knows none" : null;
  }
  if (!isDoneIn(committed, change)) return "it answers that this change is complete";
  const noted = committed.leftToOperator?.map(({ id }) => nameOf(id)) ?? [];
  if (committed.voters.some((id) => noted.includes(nameOf(id))))
    return "a voter is left to the operator after this change";
  // The leader can only note a process that has said hello.
  if (named?.isUp !== true || committed.founding === undefined) return null;
  const { id, raft } = named;
  const isRemoved = committed.members.every((member) => nameOf(member.id) !== nameOf(id));
  const isDemoted = raft.membership.voters.includes(id) && committed.learners.includes(id);
  const isForgotten = (isRemoved || isDemoted) && !noted.includes(nameOf(id));
  return isForgotten ? "it has not noted that discovery must not undo this change" : null;
}

function isDoneIn(membership: Membership, change: MembershipChange): boolean {
  if (isJoint(membership)) return false;
  const voters = membership.voters.map(nameOf);
  const learners = membership.learners.map(nameOf);
  const addressOf = (name: NodeId) =>
    membership.members.find(({ id }) => nameOf(id) === name)?.address ?? null;
  switch (change.kind) {
    case "add":
      if (change.asVoter && !voters.includes(change.name)) return false;
      return addressOf(change.name) === change.address;
    case "remove":
      return addressOf(change.name) === null;
    case "promote":
      return voters.includes(change.name);
    case "demote":
      return learners.includes(change.name);
    case "replace":
      if (change.name !== change.withName && addressOf(change.name) !== null) return false;
      return addressOf(change.withName) !== null;
    case "set":
      return haveSame(voters, change.voters) && haveSame(learners, change.learners);
  }
}

function haveSame(one: readonly NodeId[], other: readonly NodeId[]): boolean {
  return one.length === other.length && one.every((name) => other.includes(name));
}
