// Runs the leader of consumer groups alone, with one group of each kind. Members do anything at any
// time, generations are committed late or not at all, topics change, and other leaders take over.
// Now and then all behave, and then each group must settle.

import { EMPTY_BYTES } from "../../../src/core/base/encoding/bytes.ts";
import type { Instant, PartitionId, RequestId, Term } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { type Generation, GROUP_MEMBERS_MAX } from "../../../src/core/entries/groups.ts";
import type {
  ClassicJoinRequest,
  GroupRequest,
  JoinRequest,
} from "../../../src/core/groups/group-requests.ts";
import { GROUP_OPTIONS, Groups } from "../../../src/core/groups/groups.ts";
import type { GroupEvent } from "../../../src/core/groups/protocol.ts";
import { demand, demandSame } from "../expectations.ts";
import { AssignedClients, TOPICS } from "./assigned-clients.ts";
import { AssignedWatch } from "./assigned-watch.ts";
import { ClassicClients } from "./classic-clients.ts";
import { ClassicWatch } from "./classic-watch.ts";
import {
  demandRefusal,
  faultOf,
  type GroupClients,
  type GroupQuestion,
  type GroupScene,
  type GroupWatch,
  type StepCause,
} from "./group-watch.ts";
import { checkAssignment } from "./shares.ts";

/** Longer than members that have died can hold up a group. */
const SETTLING_MS = 9000;
const ROUND_MS = 140;

interface Group {
  readonly name: string;
  readonly watch: GroupWatch;
  readonly clients: GroupClients;
  logged: Generation;
  /** In the order of the log. */
  proposed: Generation[];
}

export class GroupsRun {
  readonly #prng: Prng;
  readonly #machine: Groups;
  readonly #groups: readonly Group[];
  readonly #topics = new Map<string, PartitionId[]>();
  readonly #open = new Map<RequestId, GroupQuestion>();
  #now = 0;
  #term = 0;
  /** For requests and partitions. */
  #nextId = 1;
  #isLogSlow = false;

  constructor(prng: Prng) {
    this.#prng = prng;
    const empty = () => ({ logged: { number: 0, protocol: null, members: [] }, proposed: [] });
    this.#groups = [
      {
        name: "a",
        watch: new AssignedWatch(),
        clients: new AssignedClients(prng, "a"),
        ...empty(),
      },
      { name: "c", watch: new ClassicWatch(), clients: new ClassicClients(prng, "c"), ...empty() },
    ];
    this.#machine = new Groups({
      partitionsOf: (topic) => this.#topics.get(topic) ?? [],
      generationOf: (name) => this.#groups.find((each) => each.name === name)?.logged.number ?? 0,
    });
    this.#lead();
    for (const topic of TOPICS) this.#changeTopic(topic);
  }

  step(): void {
    const prng = this.#prng;
    for (const group of this.#groups) {
      const request = group.clients.drawRequest();
      if (request !== null) group.clients.sent(this.#ask(group, request));
      if (!this.#isLogSlow || prng.chance(1, 8)) this.#decide(group, prng.chance(5, 6));
    }
    const group = prng.pick(this.#groups);
    const what = prng.below(200);
    if (what < 90) this.#pass(prng.pick([10, 50, 100, 100, 150, 300]));
    else if (what < 94) this.#pass(prng.pick([700, 1000, 2000, 4000, 4500]));
    else if (what < 103) this.#isLogSlow = prng.chance(1, 3);
    else if (what < 109) this.#changeTopic(prng.pick(TOPICS));
    else if (what < 113) {
      this.#lead();
      // No request reminds the new leader of its groups.
      this.#pass(prng.pick([0, 150, 1000]));
    } else if (what < 121) this.#cancel();
    else if (what < 133) this.#commit(group);
    else if (what < 137) this.#askWrongly(group);
    else if (what < 147) checkAssignment(prng);
    else if (what < 150) this.#settle();
    else if (what < 170) this.#round();
  }

  end(): void {
    this.#settle();
    this.#fill();
  }

  /** A group with room for one more member takes one, and refuses the next. */
  #fill(): void {
    const { name: group, logged } = this.#prng.pick(this.#groups);
    const [first] = logged.members;
    if (first === undefined) return;
    const members = Array.from({ length: GROUP_MEMBERS_MAX - 1 }, (_, nth) => {
      return { ...first, id: `full-${nth}`, instance: null, partitions: [] };
    });
    const groups = [{ name: group, generation: { ...logged, members } }];
    this.#perform({ kind: "lead", term: ++this.#term as Term, groups }, [], { kind: "lead" });
    const join = (id: string) => this.#ask(null, joinOf(group, id, logged.protocol?.type ?? null));
    demandSame("the refusal of the last member", faultOf(join("last")), null);
    demandRefusal(join("too-many"), "overloaded");
  }

  #settle(): void {
    let calmSince = this.#now;
    const states = () => this.#groups.map(({ logged }) => logged.number).join();
    const isStable = () =>
      this.#groups.every(({ name }) => this.#machine.describe(name)?.state === "stable");
    for (const began = this.#now; this.#now - calmSince < 1200;) {
      const before = states();
      // A dead member with another protocol keeps the others out until its session ends.
      const isKeptOut = this.#round().some((asked) => faultOf(asked) === "protocol-mismatch");
      this.#pass(ROUND_MS);
      if (isKeptOut || states() !== before || !isStable()) calmSince = this.#now;
      demand(this.#now - began < 3 * SETTLING_MS, "groups settle when their members behave");
    }
    for (const group of this.#groups) group.clients.checkSettled(this.#sceneOf(group));
    this.#isLogSlow = this.#prng.chance(1, 2);
  }

  /** Each idle member sends its next request, and all proposals are committed. */
  #round(): GroupQuestion[] {
    const sent: GroupQuestion[] = [];
    for (const group of this.#groups) {
      for (const request of group.clients.nextRequests()) {
        const asked = this.#ask(group, request);
        group.clients.sent(asked);
        sent.push(asked);
      }
      while (group.proposed.length > 0) this.#decide(group, true);
    }
    return sent;
  }

  #sceneOf({ name, logged, proposed }: Group): GroupScene {
    const partitionsOf = (topic: string) => this.#topics.get(topic) ?? [];
    const view = this.#machine.describe(name);
    return { name, now: this.#now, logged, pending: proposed.at(-1) ?? null, view, partitionsOf };
  }

  get #instant(): Instant {
    return (this.#now * 1000) as Instant;
  }

  /** Steps the machine, and shows the result to the watchers of `groups`. */
  #perform(event: GroupEvent | null, groups: readonly Group[], cause: StepCause): void {
    if (event !== null) this.#machine.step(this.#instant, event);
    const { answers = [], changes = [] } = this.#machine.takeOutput() ?? {};
    this.#machine.checkBounds();
    for (const { id, answer } of answers) {
      const asked = this.#open.get(id);
      demand(asked !== undefined, "a request is answered once", { answer });
      this.#open.delete(id);
      asked.answer = answer;
    }
    for (const group of groups) {
      const own = changes.filter((change) => change.group === group.name);
      group.proposed.push(...own.map(({ generation }) => generation));
      group.watch.stepped(this.#sceneOf(group), cause, own.at(-1)?.generation ?? null);
    }
  }

  /** Without a group, the request must have no effect. */
  #ask(group: Group | null, request: GroupRequest): GroupQuestion {
    const asked: GroupQuestion = { request, answer: null, isCancelled: false };
    const id = this.#nextId++ as RequestId;
    this.#open.set(id, asked);
    const groups = group === null ? [] : [group];
    this.#perform({ kind: "request", id, request }, groups, { kind: "request", asked });
    return asked;
  }

  #askWrongly({ name: group }: Group): void {
    const { sessionTimeoutMsMin: least, sessionTimeoutMsMax: most } = GROUP_OPTIONS;
    const [join, classic] = [
      joinOf(group, "stranger", null),
      joinOf(group, "stranger", "consumer"),
    ];
    const wrong = this.#prng.pick<object>([
      { sessionTimeoutMs: least - 1 },
      { sessionTimeoutMs: most + 1 },
      { rebalanceTimeoutMs: -1 },
      ...([
        { member: "" },
        { group: "" },
        { instance: "ü".repeat(128) },
        // Group "a" is the one whose protocol has topics.
        { group: "a", topics: Array.from({ length: 1001 }, (_, nth) => `t${nth}`) },
      ] as object[]),
    ]);
    demandRefusal(this.#ask(null, { ...join, ...wrong }), "malformed");
    demandRefusal(this.#ask(null, { ...classic, sessionTimeoutMs: least - 1 }), "malformed");
    if ((this.#machine.describe(group)?.members.length ?? 0) === 0) return;
    demandRefusal(this.#ask(null, group === "a" ? classic : join), "protocol-mismatch");
  }

  #cancel(): void {
    if (this.#open.size === 0) return;
    const [id, asked] = this.#prng.pick([...this.#open]);
    const { group, kind } = asked.request;
    if (kind === "leave") return;
    asked.isCancelled = true;
    this.#open.delete(id);
    const groups = this.#groups.filter(({ name }) => name === group);
    this.#perform({ kind: "cancelled", id, group }, groups, { kind: "cancelled", asked });
  }

  #commit(group: Group): void {
    const member = this.#prng.pick(["stranger", ...group.logged.members.map(({ id }) => id)]);
    const commit = { kind: "commit", group: group.name, offsets: [] } as const;
    const check = (by: { member: string; generation: number } | null) =>
      this.#machine.checkCommit(this.#instant, { ...commit, by });
    demandSame("the refusal of an operator's commit", check(null), null);
    const isAccepted = check({ member, generation: group.logged.number }) === null;
    this.#perform(null, [group], { kind: "commit", member, isAccepted });
  }

  /** The oldest proposal is committed or refused. */
  #decide(group: Group, isCommitted: boolean): void {
    const generation = group.proposed.shift();
    if (generation === undefined) return;
    if (isCommitted) group.logged = generation;
    const kind = isCommitted ? "begun" : "not-begun";
    this.#perform({ kind, group: group.name, generation: generation.number }, [group], { kind });
  }

  /** The watchers look at the end, too, so that they notice an alarm that was not set. */
  #pass(ms: number): void {
    const end = this.#now + ms;
    for (let alarms = 0; this.#machine.deadline <= end * 1000; alarms++) {
      demand(alarms < 200, "an alarm does not ring for ever");
      this.#now = Math.max(this.#now, this.#machine.deadline / 1000);
      this.#perform({ kind: "deadline" }, this.#groups, { kind: "time" });
    }
    this.#now = end;
    this.#perform(null, this.#groups, { kind: "time" });
  }

  /** A topic gets more partitions, or is deleted and perhaps created again. */
  #changeTopic(topic: string): void {
    const before = this.#topics.get(topic) ?? [];
    const kept = before.length < 6 && this.#prng.chance(3, 4) ? before : [];
    const added = Array.from({ length: this.#prng.below(5) }, () => this.#nextId++ as PartitionId);
    this.#topics.set(topic, [...kept, ...added]);
    this.#perform({ kind: "topics-changed" }, this.#groups, { kind: "topics" });
  }

  /** The same machine leads again. Its last proposals may have been committed. */
  #lead(): void {
    const waiting = [...this.#open.values()];
    this.#perform({ kind: "follow" }, [], { kind: "lead" });
    const leave = { kind: "leave", group: "a", member: "stranger", instance: null } as const;
    for (const asked of [...waiting, this.#ask(null, leave)]) demandRefusal(asked, "not-leader");
    for (const group of this.#groups) {
      group.logged = this.#prng.pick([group.logged, ...group.proposed.splice(0)]);
    }
    const groups = this.#groups.flatMap(({ name, logged: generation }) => {
      return generation.members.length === 0 ? [] : [{ name, generation }];
    });
    this.#perform({ kind: "lead", term: ++this.#term as Term, groups }, this.#groups, {
      kind: "lead",
    });
  }
}

/** The first join of a member with the longest session. A protocol type makes it a classic one. */
function joinOf(group: string, id: string, type: string | null): JoinRequest | ClassicJoinRequest {
  const sessionTimeoutMs = GROUP_OPTIONS.sessionTimeoutMsMax;
  const terms = { group, instance: null, sessionTimeoutMs, rebalanceTimeoutMs: 1000 };
  if (type === null) return { kind: "join", ...terms, member: id, topics: Array(1000).fill("x") };
  const offer = { protocolType: type, protocols: [{ name: "range", metadata: EMPTY_BYTES }] };
  return {
    kind: "classic-join",
    ...terms,
    member: "",
    newMember: id,
    isIdRequired: false,
    ...offer,
  };
}
