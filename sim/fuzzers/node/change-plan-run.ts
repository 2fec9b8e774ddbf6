// Runs the planning of membership changes alone. Nodes fail, restart, move and lose their
// directories between the changes, and some changes are given up half way. Each step must be safe,
// and a change that is possible must end with what was asked for.

import type { MemberId, NodeId } from "../../../src/base/ids.ts";
import type { Prng } from "../../../src/base/prng.ts";
import {
  brokenMembership,
  type Member,
  type Membership,
  memberId,
  membershipOf,
  nameOf,
} from "../../../src/entries/cluster-members.ts";
import type { Founding } from "../../../src/entries/founding.ts";
import {
  type Change,
  type ChangeStep,
  planChange,
} from "../../../src/node/membership/change-plan.ts";
import { demand, demandSame } from "../expectations.ts";

const NAMES = ["a", "b", "c", "d", "e"] as NodeId[];
const ID = "1".repeat(32);
const FOUNDING = { id: ID, at: 0, clusterId: ID, isNamedLater: false, madeOf: null } as Founding;
const STEPS_MAX = 2;

interface Node extends Member {
  readonly start: number;
  /** "hindered": it answers, but has a log that keeps it from joining. */
  readonly state: "up" | "down" | "hindered";
}

type Role = "voter" | "learner" | "owed" | "none";

export class ChangePlanRun {
  readonly #prng: Prng;
  readonly #nodes = new Map<NodeId, Node>();
  #membership: Membership;
  /** The processes that an operator has removed or demoted, and not added or promoted again. */
  readonly #left = new Map<MemberId, number>();
  #self: MemberId;

  constructor(prng: Prng) {
    this.#prng = prng;
    for (const name of NAMES) {
      this.#nodes.set(name, { id: memberId(name, "1"), address: name, start: 1, state: "up" });
    }
    const voters = NAMES.slice(0, 3).map((name) => ({ id: memberId(name, "1"), address: name }));
    this.#membership = membershipOf(voters, [], FOUNDING);
    this.#self = voters[0]?.id as MemberId;
  }

  step(): void {
    const prng = this.#prng;
    const name = prng.pick(NAMES);
    const node = this.#node(name);
    const what = prng.below(12);
    const start = node.start + 1;
    if (what < 6) this.#perform(this.#draw(name));
    else if (node.id === this.#self) return;
    else if (what === 6) this.#nodes.set(name, { ...node, start, address: `${name}:${start}` });
    else if (what === 7) this.#nodes.set(name, { ...node, start, id: memberId(name, `${start}`) });
    else
      this.#nodes.set(name, { ...node, state: prng.pick(["up", "up", "up", "down", "hindered"]) });
  }

  end(): void {}

  #draw(name: NodeId): Change {
    const prng = this.#prng;
    const by = prng.chance(1, 3) ? ({ byDiscovery: true } as const) : {};
    const withName = prng.pick([name, prng.pick(NAMES)]);
    const [names, count] = [prng.shuffled(NAMES), prng.below(5)];
    const { address } = this.#node(name);
    return prng.pick<Change>([
      { kind: "add", name, address, asVoter: true, ...by },
      { kind: "add", name, address, asVoter: prng.chance(1, 2), ...by },
      { kind: "remove", name, ...by },
      { kind: prng.pick(["promote", "demote"]), name },
      { kind: "replace", name, withName, withAddress: this.#node(withName).address },
      { kind: "set", voters: names.slice(0, count), learners: names.slice(count, count + 1) },
    ]);
  }

  #perform(change: Change): void {
    const before = this.#membership;
    for (let count = 0; ; count++) {
      const step = this.#plan(change, count > 0);
      const facts = [change, this.#membership, step];
      if (step.kind === "done") break;
      if (step.kind !== "propose") {
        demand(this.#mayStop(change, step.kind), "a possible change goes on", ...facts);
        return;
      }
      demand(count < STEPS_MAX, "a change ends", ...facts);
      const names = [...step.target.voters, ...step.target.learners].map(({ id }) => nameOf(id));
      if (new Set(names).size < names.length) {
        // Raft refuses this target.
        const isTaken = change.kind === "replace" && change.withName !== change.name;
        demand(isTaken && this.#isWiped(change.withName), "a name appears once", ...facts);
        return;
      }
      const { voters, learners, leftToOperator = this.#membership.leftToOperator } = step.target;
      this.#enter(change, membershipOf(voters, learners, FOUNDING, leftToOperator));
      if (this.#prng.chance(1, 6)) return;
    }
    const after = this.#membership;
    demand(this.#isDone(change, before), "a change does what it says", change, before, after);
    demand(this.#plan(change, false).kind !== "propose", "a change can be repeated", change, after);
  }

  #plan(change: Change, isBegun: boolean): ChangeStep {
    const self = this.#self;
    const others = [...this.#nodes.values()].filter(({ id }) => id !== self && this.#isUp(id));
    const view = {
      self,
      membership: this.#membership,
      greetings: others.map(({ id, address }) => ({ member: id, address, awaits: false })),
      refusalAt: () => null,
      startOf: (id: MemberId) => this.#startOf(id),
      hindranceOf: (id: MemberId): ChangeStep | null => {
        return this.#node(nameOf(id)).state === "up" ? null : { kind: "waits", what: "its log" };
      },
    };
    return planChange(change, view, isBegun);
  }

  /** Checks one step, and commits it. */
  #enter(change: Change, next: Membership): void {
    const last = this.#membership;
    const demandOfStep = (isKept: boolean, what: string) =>
      demand(isKept, what, change, last, next);
    demandSame("what is wrong with a planned membership", brokenMembership(next), null);
    const up = next.voters.filter((id) => this.#isUp(id));
    const isWeakened = last.voters.some((id) => this.#isUp(id) && !next.voters.includes(id));
    const hasMajority = 2 * up.length > next.voters.length;
    demandOfStep(next.voters.length > 0 && (hasMajority || !isWeakened), "a majority stays");
    const isOperator = !("byDiscovery" in change);
    for (const name of NAMES) {
      const [was, is] = [memberIn(last, name), memberIn(next, name)];
      const [from, to] = [roleIn(last, name), roleIn(next, name)];
      const { id, start, state } = this.#node(name);
      if (from === to && was?.id === is?.id && was?.address === is?.address) continue;
      demandOfStep(namesIn(change).includes(name), "other members stay as they are");
      demandOfStep(isOperator || to === "none" || !this.#isLeft(name), "discovery undoes nothing");
      if (is !== undefined && is.id !== was?.id) {
        const isFit = is.id === id && state === "up";
        demandOfStep(isFit && to !== "voter", "a new member answers, and is a learner first");
      }
      const isOwedStill = from === "owed" && new Set(namesIn(change)).size === 1;
      demandOfStep(!isOwedStill || to !== "learner", "a member stays owed its vote");
      const isLowered = to === "none" || (from === "voter" && to === "learner");
      if (isLowered && isOperator && was?.id === id) this.#left.set(id, start);
      else if (to === "voter" || from === "none") this.#left.delete(id);
    }
    this.#membership = next;
    if (up.length > 0) this.#self = this.#prng.pick(up);
  }

  /** Whether there is a reason to wait, or to refuse the change. */
  #mayStop(change: Change, how: "waits" | "refused"): boolean {
    const membership = this.#membership;
    const { voters, members } = membership;
    const named = namesIn(change);
    if (how === "waits") {
      const isMissed = named.some((name) => this.#node(name).state !== "up");
      const isLeaderGone = members.every(({ id }) => id !== this.#self);
      const hasLeaderMoved = members.some(({ id, address }) => {
        return id === this.#self && address !== this.#node(nameOf(id)).address;
      });
      return (
        isMissed || isLeaderGone || hasLeaderMoved || members.some(({ id }) => !this.#isUp(id))
      );
    }
    if (change.kind === "set" || change.kind === "identify") {
      return change.kind === "set" && change.voters.length === 0;
    }
    const { kind, name } = change;
    if (kind === "add")
      return this.#isWiped(name) || (change.byDiscovery === true && this.#isLeft(name));
    const role = roleIn(membership, name);
    return role === "none" || (role === "voter" && voters.length === 1 && kind !== "promote");
  }

  #isDone(change: Change, before: Membership): boolean {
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
    if (change.kind !== "replace") return is === "learner" || is === "owed";
    const { name, withName } = change;
    const isIn = memberIn(after, withName)?.id === this.#node(withName).id;
    const hasVote = was === "voter" || roleIn(before, withName) === "voter";
    const isRight = hasVote === (roleIn(after, withName) === "voter");
    const isOwed = was === "owed" || roleIn(before, withName) === "owed";
    return isIn && (isRight || (isOwed && !hasVote)) && (name === withName || is === "none");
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

  #isLeft(name: NodeId): boolean {
    const { id, start } = this.#node(name);
    return this.#left.get(id) === start;
  }
}

/** The nodes that a change is about. */
function namesIn(change: Change): readonly NodeId[] {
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
