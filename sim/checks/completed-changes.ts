// Checks that a change of members is answered as done only when a committed membership has it.

import type { Answer, ClientRequest, MembershipChange } from "../../src/base/client-requests.ts";
import { isJoint, type Membership, nameOf } from "../../src/base/cluster-members.ts";
import type { NodeId, RequestId } from "../../src/base/ids.ts";
import type { Computer, Observer, Stage } from "../observe/observer.ts";
import { describeMembership } from "./memberships.ts";

export class CompletedChanges implements Observer {
  #stage: Stage | null = null;
  readonly #asked = new Map<RequestId, MembershipChange>();

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  offered(_node: Computer, request: ClientRequest): void {
    if (request.kind === "change-membership") this.#asked.set(request.requestId, request.change);
  }

  answered(node: Computer, answer: Answer): void {
    if (answer.kind !== "done" || this.#stage === null) return;
    const change = this.#asked.get(answer.requestId);
    const committed = node.raft?.committedMembership;
    if (change === undefined || committed === undefined || isDoneIn(committed, change)) return;
    const facts = [
      `${node.name} has committed the membership ${describeMembership(committed)}`,
      `it answers that this change is complete: ${JSON.stringify(change)}`,
    ];
    this.#stage.report({ property: "change-true", facts, at: this.#stage.now, node: node.name });
  }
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
