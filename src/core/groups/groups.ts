// The consumer groups of a cluster, as its leader sees them: who is a member, and who owns what.
// What must survive a change of leader is in the log: each generation is an entry, and offsets are
// committed against the last one (src/core/state/groups.ts).

import { assert, assertOnlyLive } from "../base/assert.ts";
import type { Fault } from "../base/faults.ts";
import { after, type Instant, isCount, millis, NEVER, type RequestId } from "../base/ids.ts";
import { type Machine, takeAll } from "../base/machine.ts";
import {
  type Generation,
  type GroupCommit,
  SESSION_MS_MAX,
  SESSION_MS_MIN,
  validateGroupName,
} from "../entries/groups.ts";
import { Deadlines } from "./deadlines.ts";
import {
  type DescribedGroup,
  type GroupAnswer,
  type GroupRequest,
  isJoin,
} from "./group-requests.ts";
import type { GroupHost, LedGroup } from "./host.ts";
import { MemberAssignedGroup } from "./member-assigned.ts";
import type { GroupEvent, GroupLog, GroupOptions, GroupOutput } from "./protocol.ts";
import { ServerAssignedGroup } from "./server-assigned.ts";

export const GROUP_OPTIONS: GroupOptions = {
  gathering: millis(100),
  firstJoinDelay: millis(500),
  sessionTimeoutMsMin: SESSION_MS_MIN,
  sessionTimeoutMsMax: SESSION_MS_MAX,
};
/** How many versions one leader can use before those of the next leader begin. */
const VERSIONS_PER_TERM = 0x10_0000;
/**
 * One alarm visits groups until they have this many members and partitions together. The others
 * wait for a pause, in which the node does its other work.
 */
const STEP_WEIGHT_MAX = 10_000;
/** What a group weighs besides these, mostly for the entry that it may propose. */
const GROUP_WEIGHT = 50;
const PAUSE = millis(1);
const NOT_LEADER: Fault = { code: "not-leader", leader: null, address: null };

export class Groups implements Machine<GroupEvent, GroupOutput> {
  readonly #stepWeightMax: number;
  readonly #log: GroupLog;
  readonly #options: GroupOptions;
  /** Null while another node leads. */
  #host: GroupHost | null = null;
  readonly #groups = new Map<string, LedGroup>();
  /** Groups from the log that this leader has not loaded yet. */
  readonly #inherited = new Map<string, Generation>();
  #deadlines = new Deadlines();
  #pausedUntil = 0 as Instant;
  readonly #changes: GroupOutput["changes"][number][] = [];
  readonly #answers: GroupOutput["answers"][number][] = [];

  constructor(
    log: GroupLog,
    options: GroupOptions = GROUP_OPTIONS,
    stepWeightMax: number = STEP_WEIGHT_MAX,
  ) {
    this.#stepWeightMax = stepWeightMax;
    this.#log = log;
    this.#options = options;
  }

  get deadline(): Instant {
    const first = this.#inherited.size > 0 ? 0 : this.#deadlines.first;
    return Math.max(first, this.#pausedUntil) as Instant;
  }

  takeOutput(): GroupOutput | null {
    if (this.#changes.length === 0 && this.#answers.length === 0) return null;
    return { changes: takeAll(this.#changes), answers: takeAll(this.#answers) };
  }

  /**
   * Why a commit is refused before it is proposed; null if the log decides (GroupTable.check). A
   * member that commits is alive.
   */
  checkCommit(now: Instant, { group, by }: GroupCommit): Fault | null {
    if (by === null) return null;
    // A leader knows its groups only once it has committed an entry of its term.
    if (this.#host === null) return NOT_LEADER;
    const led = this.#find(now, group);
    if (led?.touch(now, by.member) !== true) return { code: "unknown-member", member: by.member };
    return led.isAssigning?.(by.generation) === true ? { code: "rebalance-in-progress" } : null;
  }

  /** Null if the group has no members, or another node leads. */
  describe(group: string): DescribedGroup | null {
    const last = this.#inherited.get(group);
    if (last !== undefined && this.#host !== null)
      return createGroup(0 as Instant, group, this.#host, last).describe();
    return this.#groups.get(group)?.describe() ?? null;
  }

  step(now: Instant, event: GroupEvent): void {
    switch (event.kind) {
      case "lead":
        this.#lead(now, event);
        return;
      case "follow":
        this.#follow();
        return;
      case "request":
        this.#request(now, event.id, event.request);
        return;
      case "cancelled":
        this.#stepGroup(event.group, (group) => group.cancelled(now, event.id));
        return;
      case "begun":
        this.#stepGroup(event.group, (group) => group.begun(now, event.generation));
        return;
      case "not-begun":
        this.#stepGroup(event.group, (group) => group.notBegun(now, event.generation, event.fault));
        return;
      case "topics-changed":
        for (const name of this.#groups.keys()) {
          this.#stepGroup(name, (group) => group.topicsChanged(now));
        }
        return;
      case "deadline":
        this.#deadlineCame(now);
        return;
    }
  }

  #lead(now: Instant, { term, groups }: Extract<GroupEvent, { kind: "lead" }>): void {
    this.#follow();
    const host: GroupHost = {
      options: this.#options,
      log: this.#log,
      firstVersion: term * VERSIONS_PER_TERM,
      answer: (id, answer) => this.#answer(id, answer),
      propose: (group, generation) => {
        this.#changes.push({ kind: "generation", group, generation });
      },
    };
    this.#host = host;
    for (const { name, generation } of groups) this.#inherited.set(name, generation);
    this.#deadlineCame(now);
  }

  /** Loads an inherited group. The sessions of its members begin then. */
  #find(now: Instant, name: string): LedGroup | null {
    const last = this.#inherited.get(name);
    if (last === undefined || this.#host === null) return this.#groups.get(name) ?? null;
    const group = createGroup(now, name, this.#host, last);
    this.#inherited.delete(name);
    this.#groups.set(name, group);
    this.#deadlines.set(name, group.deadline);
    return group;
  }

  #follow(): void {
    for (const group of this.#groups.values()) {
      for (const id of group.waiting()) this.#answer(id, { kind: "refused", fault: NOT_LEADER });
    }
    this.#groups.clear();
    this.#host = null;
    this.#changes.length = 0;
    this.#inherited.clear();
    this.#deadlines = new Deadlines();
  }

  #request(now: Instant, id: RequestId, request: GroupRequest): void {
    const host = this.#host;
    if (host === null) {
      this.#answer(id, { kind: "refused", fault: NOT_LEADER });
      return;
    }
    const what = this.#validate(request);
    if (what !== null) {
      this.#answer(id, { kind: "refused", fault: { code: "malformed", what } });
      return;
    }
    const { group, kind, member } = request;
    if (this.#find(now, group) === null && isJoin(request)) {
      const protocol = kind === "classic-join" ? { type: request.protocolType, name: "" } : null;
      this.#groups.set(group, createGroup(now, group, host, { protocol }));
    }
    if (!this.#groups.has(group)) {
      this.#answer(id, { kind: "refused", fault: { code: "unknown-member", member } });
    }
    this.#stepGroup(group, (led) => led.handle(now, id, request));
  }

  #validate(request: GroupRequest): string | null {
    const { kind, group, member, instance } = request;
    const names = [
      group,
      ...(member === "" ? [] : [member]),
      ...(instance === null ? [] : [instance]),
      ...(kind === "join" ? request.topics : []),
      ...(kind === "consumer-heartbeat" ? (request.names ?? []) : []),
      ...(kind === "classic-join"
        ? [request.newMember, request.protocolType, ...request.protocols.map(({ name }) => name)]
        : []),
    ];
    const fault = names.map(validateGroupName).find((each) => each !== null);
    if (fault !== undefined) return fault;
    const hasOwnId = kind === "join" || kind === "consumer-heartbeat";
    if (hasOwnId && member === "") return "a member needs an id";
    if (kind !== "join" && kind !== "classic-join") return null;
    const { sessionTimeoutMs, rebalanceTimeoutMs } = request;
    const { sessionTimeoutMsMin: least, sessionTimeoutMsMax: most } = this.#options;
    if (!isCount(sessionTimeoutMs) || sessionTimeoutMs < least || sessionTimeoutMs > most) {
      return `the session timeout must be ${least} to ${most} ms, not ${sessionTimeoutMs}`;
    }
    if (isCount(rebalanceTimeoutMs)) return null;
    return `the rebalance timeout must be a number of ms, not ${rebalanceTimeoutMs}`;
  }

  #stepGroup(name: string, step: (group: LedGroup) => void): void {
    const group = this.#groups.get(name);
    if (group === undefined) return;
    step(group);
    if (group.isOver) {
      assert(group.waiting().length === 0, "a group ends with all requests answered", name);
      this.#groups.delete(name);
    }
    this.#deadlines.set(name, group.isOver ? NEVER : group.deadline);
  }

  #deadlineCame(now: Instant): void {
    const inherited = this.#inherited.keys();
    for (let weight = 0; weight < this.#stepWeightMax;) {
      const name = this.#deadlines.findDue(now) ?? inherited.next().value;
      if (name === undefined) return;
      const group = this.#find(now, name) as LedGroup;
      const before = group.weight;
      this.#stepGroup(name, () => group.deadline <= now && group.deadlineCame(now));
      weight += GROUP_WEIGHT + Math.max(before, group.weight);
    }
    this.#pausedUntil = after(now, PAUSE);
  }

  #answer(id: RequestId, answer: GroupAnswer): void {
    this.#answers.push({ id, answer });
  }

  checkBounds(): void {
    assertOnlyLive(
      "inherited groups",
      this.#inherited.keys(),
      (name) => this.#host !== null && !this.#groups.has(name),
    );
    assertOnlyLive(
      "groups",
      this.#groups.keys(),
      (name) => this.#host !== null && !this.#groups.get(name)?.isOver,
    );
    for (const group of this.#groups.values()) group.checkBounds();
    this.#deadlines.checkBounds((name) => this.#groups.has(name));
  }
}

/** `last` is its last generation in the log; without a number: a new group. */
function createGroup(
  now: Instant,
  name: string,
  host: GroupHost,
  last: Generation | Pick<Generation, "protocol">,
): LedGroup {
  const known = "number" in last ? last : null;
  if (last.protocol === null) return new ServerAssignedGroup(now, name, host, known);
  return new MemberAssignedGroup(now, name, host, known);
}
