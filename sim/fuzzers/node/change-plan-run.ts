// Fuzzes `planChange` (src/core/node/membership/change-plan.ts), which turns a requested change of members
// into the next step for Raft. Between two changes, nodes fail, move and lose their disks. It checks that
//
//   - each step keeps a majority that is up, and touches only the members that the change names;
//   - a change waits or is refused only for a reason, and otherwise ends with what was asked for.

import { BASE_LEVEL } from "../../../src/core/base/features.ts";
import type { MemberId, NodeId } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import {
  brokenMembership,
  type Member,
  type Membership,
  memberId,
  membershipOf,
  nameOf,
} from "../../../src/core/entries/cluster-members.ts";
import type { Founding } from "../../../src/core/entries/founding.ts";
import type { Greeting } from "../../../src/core/node/links/links.ts";
import {
  type ChangeStep,
  planChange,
  type RequestedChange,
} from "../../../src/core/node/membership/change-plan.ts";
import type { ClusterInfo } from "../../../src/core/node/wire/cluster-info.ts";
import { describeFields, describeValue } from "../../observe/format.ts";
import { describeInFull } from "../../observe/full-values.ts";
import { demand, demandAll, demandSame, STORY } from "../expectations.ts";
import { drawWeighted } from "../weights.ts";

/** Three voters at first, and two spare nodes, so that one change can bring in several. */
const NAMES = ["a", "b", "c", "d", "e"] as NodeId[];
const ID = "1".repeat(32);
const FOUNDING = { id: ID, at: 0, clusterId: ID, isNamedLater: false, madeOf: null } as Founding;
const FIRST_VOTERS = 3;
/** The longest change adds learners in one step, and promotes them in the next. */
const STEPS_MAX = 2;
/** Half of the inputs are changes. Moves and wipes are rare, because only a change undoes them. */
const INPUTS = { change: 6, move: 1, wipe: 1, "set-state": 4 };
/** Most nodes are up, or nearly every change would wait. */
const STATES = { up: 3, down: 1, "old-log": 1 };
/** After one step in this many the change is given up, so that later ones meet half-done work. */
const GIVEN_UP_EVERY = 6;

interface Node extends Member {
  /** Counts the starts of its process. */
  readonly start: number;
  /** "old-log": it answers, but has a log that keeps it from joining. */
  readonly state: "up" | "down" | "old-log";
}

/** "owed": a learner that has replaced a voter, and gets its vote once it has caught up. */
type Role = "voter" | "learner" | "owed" | "none";

function greetingOf({ id, address, state }: Node): Greeting {
  const levels = { committed: state === "old-log" ? 0 : BASE_LEVEL, accepted: BASE_LEVEL };
  const clusterInfo = { hasLog: true, levels } as ClusterInfo;
  return { member: id, address, awaits: false, clusterInfo };
}

export class ChangePlanRun {
  readonly #prng: Prng;
  readonly #nodes = new Map<NodeId, Node>();
  #membership: Membership;
  /** The `start` of each node that an operator has removed or demoted. Discovery must not undo that. */
  readonly #removedByOperator = new Map<MemberId, number>();
  #leader: MemberId;

  constructor(prng: Prng) {
    this.#prng = prng;
    for (const name of NAMES) {
      this.#nodes.set(name, { id: memberId(name, "1"), address: name, start: 1, state: "up" });
    }
    const voters = NAMES.slice(0, FIRST_VOTERS).map((name) => ({
      id: memberId(name, "1"),
      address: name,
    }));
    this.#membership = membershipOf(voters, [], FOUNDING);
    this.#leader = voters[0]?.id as MemberId;
  }

  step(): void {
    const prng = this.#prng;
    const name = prng.pick(NAMES);
    const node = this.#node(name);
    const input = drawWeighted(prng, INPUTS);
    if (input === "change") this.#perform(this.#drawChange(name));
    // The leader does the planning, so it stays as it is.
    else if (node.id !== this.#leader) {
      this.#nodes.set(name, this.#nodeAfter(input, node));
      STORY.tell?.(`${input}: ${name} is now ${describeFields(this.#node(name))}`);
    }
  }

  #nodeAfter(input: "move" | "wipe" | "set-state", node: Node): Node {
    const [name, start] = [nameOf(node.id), node.start + 1];
    if (input === "move") return { ...node, start, address: `${name}:${start}` };
    if (input === "wipe") return { ...node, start, id: memberId(name, `${start}`) };
    return { ...node, state: drawWeighted(this.#prng, STATES) };
  }

  /** Each change is checked when it is made, so nothing is left. */
  end(): void {}

  /** Many of these make no sense for the present members, and must be refused. */
  #drawChange(name: NodeId): RequestedChange {
    const prng = this.#prng;
    const by = prng.chance(1, 3) ? ({ byDiscovery: true } as const) : {};
    const withName = prng.pick([name, prng.pick(NAMES)]);
    const [names, count] = [prng.shuffled(NAMES), prng.below(NAMES.length)];
    const { address } = this.#node(name);
    return prng.pick<RequestedChange>([
      { kind: "add", name, address, asVoter: true, ...by },
      { kind: "add", name, address, asVoter: prng.chance(1, 2), ...by },
      { kind: "remove", name, ...by },
      { kind: prng.pick(["promote", "demote"]), name },
      { kind: "replace", name, withName, withAddress: this.#node(withName).address },
      { kind: "set", voters: names.slice(0, count), learners: names.slice(count, count + 1) },
    ]);
  }

  /** Plans and commits steps until the change is done, stops, or is given up. */
  #perform(change: RequestedChange): void {
    const before = this.#membership;
    for (let count = 0; ; count++) {
      const step = this.#plan(change, count > 0);
      const facts = { change, membership: this.#membership, step };
      if (step.kind === "done") break;
      if (step.kind !== "propose") {
        const hasReason = step.kind === "waits" ? this.#mayWait(change) : this.#mayRefuse(change);
        demand(hasReason, "a possible change goes on", facts);
        return;
      }
      demand(count < STEPS_MAX, "a change ends", facts);
      const names = [...step.target.voters, ...step.target.learners].map(({ id }) => nameOf(id));
      if (new Set(names).size < names.length) {
        // The successor is still listed with its lost disk. Raft refuses such a step.
        const isTaken = change.kind === "replace" && change.withName !== change.name;
        demand(isTaken && this.#isWiped(change.withName), "a name appears once", facts);
        return;
      }
      const { voters, learners, leftToOperator = this.#membership.leftToOperator } = step.target;
      this.#commitStep(change, membershipOf(voters, learners, FOUNDING, leftToOperator));
      if (this.#prng.chance(1, GIVEN_UP_EVERY)) return;
    }
    const after = this.#membership;
    demand(this.#hasItsEffect(change, before), "a change does what it says", {
      change,
      before,
      after,
    });
    demand(this.#plan(change, false).kind !== "propose", "a change can be repeated", {
      change,
      after,
    });
  }

  #plan(change: RequestedChange, isBegun: boolean): ChangeStep {
    const self = this.#leader;
    const others = [...this.#nodes.values()].filter(({ id }) => id !== self && this.#isUp(id));
    const view = {
      self,
      membership: this.#membership,
      greetings: others.map(greetingOf),
      refusalAt: () => null,
      startOf: (id: MemberId) => this.#startOf(id),
      isFull: () => false,
    };
    const { voters, learners } = this.#membership;
    STORY.tell?.(
      `planChange(${describeValue(change)}, isBegun ${isBegun}) on ${self}, with voters ${describeValue(voters)}, learners ${describeValue(learners)} and greetings of ${describeValue(others.map(({ id }) => id))}`,
      "call",
    );
    const step = planChange(change, view, isBegun);
    STORY.tell?.(`planChange: ${describeInFull(step).join(" ")}`, "result");
    return step;
  }

  /** Checks one step, and commits it. */
  #commitStep(change: RequestedChange, next: Membership): void {
    const last = this.#membership;
    const facts = { change, last: withoutFounding(last), next: withoutFounding(next) };
    demandSame("what is wrong with a planned membership", brokenMembership(next), null);
    const up = next.voters.filter((id) => this.#isUp(id));
    const isWeakened = last.voters.some((id) => this.#isUp(id) && !next.voters.includes(id));
    const hasMajority = 2 * up.length > next.voters.length;
    demandAll(
      { hasVoters: next.voters.length > 0, keepsMajority: hasMajority || !isWeakened },
      "a majority stays",
      facts,
    );
    const isOperator = !("byDiscovery" in change);
    for (const name of NAMES) {
      const [was, is] = [memberIn(last, name), memberIn(next, name)];
      const [from, to] = [roleIn(last, name), roleIn(next, name)];
      const { id, start, state } = this.#node(name);
      if (from === to && was?.id === is?.id && was?.address === is?.address) continue;
      const ofMember = { name, from, to, ...facts };
      demand(namesIn(change).includes(name), "other members stay as they are", ofMember);
      demand(
        isOperator || to === "none" || !this.#isRemovedByOperator(name),
        "discovery undoes nothing",
        ofMember,
      );
      if (is !== undefined && is.id !== was?.id) {
        const isFit = is.id === id && state === "up";
        demand(isFit, "a new member answers", ofMember);
        demand(to !== "voter", "a new member is a learner first", ofMember);
      }
      const isOwedStill = from === "owed" && new Set(namesIn(change)).size === 1;
      demand(!isOwedStill || to !== "learner", "a member stays owed its vote", ofMember);
      const isLowered = to === "none" || (from === "voter" && to === "learner");
      if (isLowered && isOperator && was?.id === id) this.#removedByOperator.set(id, start);
      else if (to === "voter" || from === "none") this.#removedByOperator.delete(id);
    }
    this.#membership = next;
    STORY.tell?.(`membership, ${describeFields(facts.next)}`, "entry");
    // Any voter may plan the next step.
    if (up.length > 0) this.#leader = this.#prng.pick(up);
  }

  /** A change may wait for a node that it names, for a member that is down, or for another leader. */
  #mayWait(change: RequestedChange): boolean {
    const { members } = this.#membership;
    if (namesIn(change).some((name) => this.#node(name).state !== "up")) return true;
    if (members.some(({ id }) => !this.#isUp(id))) return true;
    // The leader knows itself only from the membership, which may lack it or have its old address.
    const listed = members.find(({ id }) => id === this.#leader);
    return listed?.address !== this.#node(nameOf(this.#leader)).address;
  }

  /** A change may be refused if it names no member, leaves no voter, or adds a node that must not join. */
  #mayRefuse(change: RequestedChange): boolean {
    const membership = this.#membership;
    const { voters } = membership;
    if (namesIn(change).some((name) => this.#node(name).state === "old-log")) return true;
    if (change.kind === "set" || change.kind === "identify") {
      return change.kind === "set" && change.voters.length === 0;
    }
    const { kind, name } = change;
    if (kind === "add")
      return (
        this.#isWiped(name) || (change.byDiscovery === true && this.#isRemovedByOperator(name))
      );
    const role = roleIn(membership, name);
    return role === "none" || (role === "voter" && voters.length === 1 && kind !== "promote");
  }

  #hasItsEffect(change: RequestedChange, before: Membership): boolean {
    const after = this.#membership;
    if (change.kind === "identify") return true;
    if (change.kind === "set") {
      const namesOf = (ids: readonly MemberId[]) => ids.map(nameOf).join();
      const isSame = namesOf(after.voters) === change.voters.toSorted().join();
      return isSame && namesOf(after.learners) === change.learners.join();
    }
    const [was, is] = [roleIn(before, change.name), roleIn(after, change.name)];
    if (change.kind === "remove") return was !== "none" && is === "none";
    if (change.kind === "promote") return is === "voter";
    if (change.kind === "add") {
      const [member, { id, address }] = [memberIn(after, change.name), this.#node(change.name)];
      const isRight = (is === "voter") === (change.asVoter || was === "voter");
      return isRight && member?.id === id && member.address === address;
    }
    if (change.kind === "replace") return this.#isReplaced(change.name, change.withName, before);
    return is === "learner" || is === "owed";
  }

  /** The successor votes if either node did before. If a vote was only owed, it may still be owed. */
  #isReplaced(name: NodeId, successor: NodeId, before: Membership): boolean {
    const after = this.#membership;
    if (memberIn(after, successor)?.id !== this.#node(successor).id) return false;
    if (name !== successor && roleIn(after, name) !== "none") return false;
    const formerRoles = [roleIn(before, name), roleIn(before, successor)];
    const isVoter = roleIn(after, successor) === "voter";
    return formerRoles.includes("voter") ? isVoter : !isVoter || formerRoles.includes("owed");
  }

  #node(name: NodeId): Node {
    return this.#nodes.get(name) as Node;
  }

  #startOf(id: MemberId): number {
    const node = this.#node(nameOf(id));
    return node.id === id ? node.start : 0;
  }

  #isUp(id: MemberId): boolean {
    return this.#startOf(id) !== 0 && this.#node(nameOf(id)).state !== "down";
  }

  /** Whether the member with this name is an earlier instance of the node. */
  #isWiped(name: NodeId): boolean {
    const member = memberIn(this.#membership, name);
    return member !== undefined && member.id !== this.#node(name).id;
  }

  #isRemovedByOperator(name: NodeId): boolean {
    const { id, start } = this.#node(name);
    return this.#removedByOperator.get(id) === start;
  }
}

/** Leaves out what never changes here, and would fill the lines of a failure. */
function withoutFounding({ founding: _, ...members }: Membership): object {
  return members;
}

/** The nodes that a change is about. */
function namesIn(change: RequestedChange): readonly NodeId[] {
  if (change.kind === "replace") return [change.name, change.withName];
  return "name" in change ? [change.name] : NAMES;
}

function memberIn({ members }: Membership, name: NodeId): Member | undefined {
  return members.find(({ id }) => nameOf(id) === name);
}

function roleIn(membership: Membership, name: NodeId): Role {
  const member = memberIn(membership, name);
  if (member === undefined) return "none";
  if (membership.voters.includes(member.id)) return "voter";
  return member.isOwedVote ? "owed" : "learner";
}
