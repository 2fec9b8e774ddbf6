// Runs the changes of members of a node alone. Nodes come and go, lose their disks and lag for
// minutes, while operators ask for changes and the leadership comes and goes. A request must be
// answered truly, in time and not too soon. Now and then all is calm, and the leader must complete
// the automatic changes although nothing else happens.

import type { Fault } from "../../../src/base/faults.ts";
import {
  type Instant,
  type LogIndex,
  type MemberId,
  millis,
  type NodeId,
  type Offset,
  type RequestId,
  type Term,
  type WallMs,
} from "../../../src/base/ids.ts";
import type { Prng } from "../../../src/base/prng.ts";
import {
  type Member,
  type Membership,
  memberId,
  membershipOf,
  nameOf,
} from "../../../src/entries/cluster-members.ts";
import type { Founding } from "../../../src/entries/founding.ts";
import { Changes, GIVEN_UP } from "../../../src/node/membership/changes.ts";
import { OutputDraft } from "../../../src/node/output.ts";
import type { Greeting } from "../../../src/node/peers/links.ts";
import type { Then } from "../../../src/node/replica/pending.ts";
import type { Answer, MembershipChange } from "../../../src/ports/client-requests.ts";
import type { MembershipTarget, Refusal, Verdict } from "../../../src/raft/protocol.ts";
import { demand } from "../expectations.ts";

const SELF = memberId("a" as NodeId, "1");
const NAMES = ["b", "c", "d", "e"] as NodeId[];
const NOT_LEADER: Fault = { code: "not-leader", leader: null, address: null };
const FOUNDING: Founding = {
  ...{ id: "f".repeat(32), clusterId: "c".repeat(32), at: 0 as WallMs },
  ...{ isNamedLater: true, madeOf: null },
};
const CLUSTER_INFO = {
  ...{ clusterId: FOUNDING.clusterId, isClusterIdGiven: false },
  ...{ hasLog: true, founding: null, members: [] },
};
const COMMITTED: Verdict = {
  ...{ kind: "committed", proposalId: 0 },
  ...{ index: 1 as LogIndex, term: 1 as Term, offset: 0 as Offset },
};

/** The time between two turns. */
const TICK = millis(1000);
/** How long a change waits for progress, and the time between two automatic replacements. */
const PATIENCE = millis(30_000);
/** How long a change waits for a node to answer, and the pause of an automatic one. */
const SHORT_PATIENCE = millis(5000);
const WAITING_MAX = 16;

interface OtherNode {
  readonly name: NodeId;
  instance: number;
  isUp: boolean;
  isBehind: boolean;
}

interface Request {
  readonly requestId: RequestId;
  readonly askedAt: number;
  /** Whether a step of it is in the log. "maybe": the step may be an automatic one. */
  isAppended: boolean | "maybe";
  /** When such a step was last committed. */
  advancedAt: number | null;
}

export class ChangesRun {
  readonly #prng: Prng;
  readonly #output = new OutputDraft();
  readonly #replacesWiped: boolean;
  readonly #changes: Changes;
  readonly #nodes = NAMES.map((name): OtherNode => {
    return { name, instance: 1, isUp: true, isBehind: false };
  });
  readonly #open: Request[] = [];
  #requests = 0;
  #now = 0;
  #isLeader = true;
  #membership: Membership;
  #committed: Membership;
  /** The step that waits for its commit, and the request that it belongs to, if that is sure. */
  #proposed: { readonly then: Then<Verdict>; readonly request: Request | undefined } | null = null;
  /** Counts the changes of links and of leadership, and the count at the last call. */
  #seen = 0;
  #lastSeen = -1;
  /** When a change last ended or had a step committed. */
  #movedAt = 0;

  constructor(prng: Prng) {
    this.#prng = prng;
    this.#replacesWiped = prng.chance(7, 8);
    this.#changes = new Changes(this.#replacesWiped, this.#output);
    const voters = [SELF, ...this.#nodes.slice(0, 3).map(idOf)].map(memberOf);
    this.#membership = membershipOf(voters, [], prng.chance(1, 2) ? FOUNDING : undefined);
    this.#committed = this.#membership;
  }

  /** Inputs are cheap here, so a step has several. */
  step(): void {
    for (let left = 3; left > 0; left--) this.#drawInput();
  }

  #drawInput(): void {
    const prng = this.#prng;
    const node = prng.pick(this.#nodes);
    const what = prng.below(40);
    if (what < 4) this.#request(drawChange(prng));
    else if (what < 9) {
      if (what < 6) node.isUp = !node.isUp;
      else Object.assign(node, { instance: node.instance + 1, isUp: true, isBehind: true });
      this.#seen++;
    } else if (what < 10) node.isBehind = !node.isBehind;
    else if (what < 22) this.#commit();
    else if (what < (this.#isLeader ? 24 : 32)) this.#changeRole();
    else if (what < 37) this.#pass(prng.pick([1, 3, 6, 6, 33]));
    else this.#calm();
    this.#turn();
  }

  /** In the end more requests arrive than may wait, and the node stops. */
  end(): void {
    this.#calm();
    for (let nth = 0; nth < WAITING_MAX + 2; nth++) this.#request(drawChange(this.#prng));
    demand(this.#open.length <= WAITING_MAX + 1, "only so many changes wait");
    this.#turn();
    if (this.#prng.chance(1, 2)) this.#commit();
    this.#changes.abandon({ code: "not-serving", state: "stopping" });
    this.#takeAnswers();
    demand(this.#open.length === 0, "a node that stops answers all requests");
  }

  #request(change: MembershipChange): void {
    if (!this.#isLeader) return;
    const requestId = ++this.#requests as RequestId;
    this.#open.push({ requestId, askedAt: this.#now, isAppended: false, advancedAt: null });
    this.#changes.request(this.#now as Instant, { kind: "change-membership", requestId, change });
    this.#takeAnswers();
  }

  /** The leadership may end in the same turn. */
  #commit(): void {
    const proposed = this.#proposed;
    if (this.#committed === this.#membership) return;
    [this.#committed, this.#proposed, this.#movedAt] = [this.#membership, null, this.#now];
    if (proposed?.request !== undefined) proposed.request.advancedAt = this.#now;
    proposed?.then(COMMITTED, this.#now as Instant);
  }

  #changeRole(): void {
    if (this.#prng.chance(1, 4)) this.#commit();
    this.#isLeader = !this.#isLeader;
    this.#seen++;
    this.#proposed?.then({ kind: "unknown", proposalId: 0 }, this.#now as Instant);
    this.#proposed = null;
    if (this.#prng.chance(1, 3)) this.#membership = this.#committed;
  }

  #pass(ticks: number): void {
    for (let left = ticks; left > 0; left--) {
      this.#now += TICK;
      this.#turn();
      demand(this.#isLeader || this.#open.length === 0, "a former leader answers all requests");
    }
  }

  /** All nodes catch up, and each step is committed. Links and leadership stay as they are. */
  #calm(): void {
    if (!this.#isLeader) return;
    for (const node of this.#nodes) node.isBehind = false;
    let since = this.#now;
    for (let undone = this.#undone(); this.#open.length > 0 || undone !== null; ) {
      this.#commit();
      this.#pass(1);
      if (this.#open.length > 0) since = this.#now;
      // An attempt that cannot succeed may come first, and a pause after it.
      const dueAt = Math.max(since, this.#movedAt) + (undone?.pause ?? 0) + 2 * SHORT_PATIENCE;
      const isLate = this.#now > Math.min(dueAt + 2 * TICK, since + 2 * NAMES.length * PATIENCE);
      demand(!isLate, "a leader completes automatic changes by itself", undone?.what);
      undone = this.#undone();
    }
  }

  /** The most urgent automatic change that is possible, and how long it may be put off. */
  #undone(): { readonly what: string; readonly pause: number } | null {
    const { members, founding } = this.#membership;
    const up = this.#nodes.filter(({ isUp }) => isUp).map(idOf);
    if (founding === undefined && members.every(({ id }) => id === SELF || up.includes(id)))
      return { what: "the cluster has no identity", pause: 0 };
    if (!this.#replacesWiped) return null;
    const owed = members.find(({ id, isOwedVote }) => isOwedVote === true && up.includes(id));
    if (owed !== undefined) return { what: `${owed.id} is owed a vote`, pause: 0 };
    const wiped = members.find(({ id }) => up.some((each) => isSuccessor(each, id)));
    return wiped === undefined ? null : { what: `${wiped.id} has lost its disk`, pause: PATIENCE };
  }

  /** A node calls the part only after an event, at its deadline, or if it asks for that. */
  #turn(): void {
    const [changes, now] = [this.#changes, this.#now as Instant];
    this.#takeAnswers();
    for (let count = 0; count === 0 || changes.deadline <= now; count++) {
      demand(count < 4 * WAITING_MAX, "an alarm does not ring for ever");
      changes.follow(this.#membership);
      const isAwake = this.#seen !== this.#lastSeen || changes.deadline <= now;
      this.#lastSeen = this.#seen;
      if ((isAwake || changes.isOutdated) && changes.isDue(now, this.#seen)) this.#advance(now);
      this.#takeAnswers();
    }
    const [first] = this.#open;
    if (first === undefined || this.#proposed !== null) return;
    demand(changes.deadline <= now + TICK, "a change that waits is tried again");
    const dueAt = Math.max(first.askedAt, this.#movedAt) + PATIENCE + 2 * TICK;
    demand(now <= dueAt, "a change without progress is given up in time");
  }

  #advance(now: Instant): void {
    const greetings = this.#nodes.flatMap((node): Greeting[] => {
      const { id: member, address } = memberOf(idOf(node));
      return node.isUp ? [{ member, address, awaits: false, clusterInfo: CLUSTER_INFO }] : [];
    });
    this.#changes.advance(now, this.#seen, {
      self: SELF,
      isLeader: this.#isLeader,
      membership: this.#membership,
      isCommitted: this.#committed === this.#membership,
      greetings,
      notLeader: () => NOT_LEADER,
      refusalAt: () => null,
      startOf: () => 1,
      hindranceOf: () => null,
      newFounding: () => FOUNDING,
      propose: (target, then) => this.#propose(target, then),
    });
  }

  #propose(target: MembershipTarget, then: Then<Verdict>): void {
    const before = this.#membership;
    demand(this.#isLeader && this.#proposed === null, "a leader proposes one step at a time");
    const why = this.#against(target);
    if (why !== null) {
      then({ kind: "refused", proposalId: 0, why, leader: SELF }, this.#now as Instant);
      return;
    }
    const { voters, learners, leftToOperator = before.leftToOperator } = target;
    const founding = before.founding ?? target.founding;
    const isReplacement = learners.some(({ id }) => {
      return before.members.some((each) => isSuccessor(id, each.id));
    });
    const isPromotion = before.members.some(({ id, isOwedVote }) => {
      return isOwedVote === true && voters.some((each) => each.id === id);
    });
    const mayBeAutomatic =
      founding !== before.founding || (this.#replacesWiped && (isReplacement || isPromotion));
    const [first] = this.#open;
    demand(mayBeAutomatic || first !== undefined, "a step has a reason", target);
    if (first !== undefined && first.isAppended !== true)
      first.isAppended = mayBeAutomatic ? "maybe" : true;
    this.#membership = membershipOf(voters, learners, founding, leftToOperator);
    this.#proposed = { then, request: mayBeAutomatic ? undefined : first };
  }

  /** Why Raft refuses the step; null if it appends it. */
  #against(target: MembershipTarget): Refusal | null {
    if (this.#committed !== this.#membership) return "not-ready";
    const names = [...target.voters, ...target.learners].map(({ id }) => nameOf(id));
    if (new Set(names).size < names.length) return "invalid";
    const isBehind = target.voters.some(({ id }) => {
      const isReady = this.#nodes.some((each) => idOf(each) === id && each.isUp && !each.isBehind);
      return !isReady && this.#membership.learners.includes(id);
    });
    return isBehind ? "not-caught-up" : null;
  }

  #takeAnswers(): void {
    for (const answer of this.#output.take()?.answers ?? []) {
      const at = this.#open.findIndex(({ requestId }) => requestId === answer.requestId);
      const [request] = at < 0 ? [] : this.#open.splice(at, 1);
      demand(request !== undefined, "a request has one answer", answer);
      if (at === 0) this.#movedAt = this.#now;
      this.#checkAnswer(answer, request, at);
    }
  }

  /** `ahead`: the requests before this one that have no answer. */
  #checkAnswer(answer: Answer, { isAppended, askedAt, advancedAt }: Request, ahead: number): void {
    if (answer.kind !== "fault") {
      demand(this.#committed === this.#membership, "a change is done when it is committed");
      demand(ahead === 0, "changes are made in the order of their requests");
      return;
    }
    const { fault } = answer;
    if (fault.code === "outcome-unknown")
      demand(isAppended !== false, "the outcome of a change is known if no step was appended");
    else if (fault.code !== "change-refused")
      demand(isAppended !== true, "a change with a step in the log is not refused so", fault);
    if (fault.code === "overloaded") demand(ahead >= WAITING_MAX, "so many changes may wait");
    if (fault.code === "not-leader") demand(!this.#isLeader, "a leader takes changes");
    if (fault.code !== "change-refused" || !fault.what.startsWith(GIVEN_UP)) return;
    const dueAt = advancedAt === null ? askedAt + SHORT_PATIENCE : advancedAt + PATIENCE;
    demand(this.#now >= dueAt, "a change is not given up too soon", fault);
  }
}

function idOf({ name, instance }: OtherNode): MemberId {
  return memberId(name, String(instance));
}

function isSuccessor(id: MemberId, former: MemberId): boolean {
  return id !== former && nameOf(id) === nameOf(former);
}

function memberOf(id: MemberId): Member {
  return { id, address: nameOf(id) };
}

/** The leader itself stays a voter. */
function drawChange(prng: Prng): MembershipChange {
  const [name, withName] = [prng.pick(NAMES), prng.pick(NAMES)];
  const others = prng.shuffled(NAMES);
  const voters = [nameOf(SELF), ...others.splice(0, prng.between(1, 4))];
  return prng.pick<MembershipChange>([
    { kind: "add", name, address: name, asVoter: true },
    { kind: "add", name, address: name, asVoter: prng.chance(1, 2) },
    { kind: prng.pick(["remove", "demote"]), name },
    { kind: "promote", name },
    { kind: "replace", name, withName, withAddress: withName },
    { kind: "set", voters, learners: others.slice(0, 1) },
  ]);
}
