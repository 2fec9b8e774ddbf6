// A group whose partitions are assigned by the server. Each generation says who owns what, and is
// in the log before any member learns of it. A member keeps its partitions from one generation to
// the next. To move a partition, the server asks its owner to give it up. The new owner gets it in
// the next generation, after the old one has released it or was removed.

import { EMPTY_BYTES } from "../base/encoding/bytes.ts";
import type { Fault } from "../base/faults.ts";
import type { Generation, GroupFault, GroupMember } from "../base/groups.ts";
import { GROUP_MEMBERS_MAX, isSameList } from "../base/groups.ts";
import {
  after,
  earlier,
  earliest,
  type Instant,
  millis,
  NEVER,
  type PartitionId,
  type RequestId,
} from "../base/ids.ts";
import { assignPartitions } from "./assignment.ts";
import type {
  Assigned,
  GroupDescription,
  GroupRequest,
  HeartbeatRequest,
  JoinRequest,
  LeaveRequest,
  Timeouts,
} from "./group-requests.ts";
import { type GroupHost, type LedGroup, RETRY_MS, TOO_LARGE } from "./host.ts";

interface Member extends Timeouts {
  readonly id: string;
  readonly instance: string | null;
  topics: readonly string[];
  /** Null until a generation has begun with this member. */
  since: number | null;
  expiresAt: Instant;
  /** PERF: the member's part of `#owners`, which can be large. */
  readonly owned: Set<PartitionId>;
  /** Increases with each change of `givesUp`. */
  version: number;
  givesUp: ReadonlySet<PartitionId>;
  /** When the member must have given up all of them. */
  givesUpBy: Instant;
  /** The heartbeat that waits for a change. */
  heartbeat: { readonly id: RequestId; readonly until: Instant } | null;
}

/** Ownership. Members are compared by identity: one that was removed and joins again is new. */
type Owners = Map<PartitionId, Member>;

interface Proposal {
  readonly number: number;
  readonly members: ReadonlySet<Member>;
  /** What each of them wanted then. */
  readonly topics: ReadonlyMap<Member, readonly string[]>;
  readonly owners: ReadonlyMap<PartitionId, Member>;
  /** Partitions that were released after this generation was proposed. */
  readonly released: Set<PartitionId>;
  /** Requests to leave, from members that this generation does not contain any more. */
  readonly leaving: readonly RequestId[];
}

/** The rest of an entry of 4 MiB has room for the most members and partitions. */
const TOPIC_BYTES_MAX = 2_750_000;

export class ServerAssignedGroup implements LedGroup {
  readonly #name: string;
  readonly #host: GroupHost;
  readonly #members = new Map<string, Member>();
  /** The last generation that has begun. */
  #last: Proposal;
  /** The next one, while its entry is not committed. */
  #next: Proposal | null = null;
  /** The current owners: those of `#last`, without released partitions and removed members. */
  readonly #owners: Owners = new Map();
  /** The new owners of partitions whose static member has restarted. */
  readonly #heirs: Owners = new Map();
  /**
   * Requests to leave. They are answered once the log contains the change. Otherwise the next
   * leader would wait for the member until its session ends.
   */
  #leaving: RequestId[] = [];
  /** When to check whether another generation is needed. */
  #plansAt: Instant = NEVER;
  /** Why the log has refused the last proposal. */
  #refusal: Fault | null = null;

  /** `last` is the last generation in the log; null for a new group. */
  constructor(now: Instant, name: string, host: GroupHost, last: Generation | null) {
    this.#name = name;
    this.#host = host;
    for (const { id, instance, topics, since, partitions, ...timeouts } of last?.members ?? []) {
      const member = this.#add(now, { id, instance, topics, ...timeouts }, since);
      for (const partition of partitions) this.#give(partition, member);
    }
    const number = last?.number ?? host.log.generationOf(name);
    const members = new Set(this.#members.values());
    const owners = new Map(this.#owners);
    const topics = topicsOf(members);
    this.#last = { number, members, topics, owners, released: new Set(), leaving: [] };
    this.#changed(now);
  }

  get deadline(): Instant {
    const first = earliest(this.#members.values(), ({ expiresAt, givesUpBy, heartbeat }) =>
      earlier(earlier(expiresAt, givesUpBy), heartbeat?.until ?? NEVER),
    );
    return this.#next === null ? earlier(first, this.#plansAt) : first;
  }

  get isOver(): boolean {
    const isEmpty = this.#members.size === 0 && this.#last.members.size === 0;
    return isEmpty && this.#next === null && this.#leaving.length === 0;
  }

  get weight(): number {
    let weight = (this.#next ?? this.#last).owners.size;
    for (const { topics } of this.#members.values()) weight += 1 + topics.length;
    return weight;
  }

  handle(now: Instant, id: RequestId, request: GroupRequest): void {
    if (request.kind === "join") this.#join(now, id, request);
    else if (request.kind === "heartbeat") this.#beat(now, id, request);
    else if (request.kind === "leave") this.#leave(now, id, request);
    else {
      const what = `the server assigns the partitions of ${this.#name}`;
      this.#refuse(id, { code: "protocol-mismatch", what });
    }
  }

  #join(now: Instant, id: RequestId, request: JoinRequest): void {
    const known = this.#members.get(request.member);
    if (known === undefined && this.#members.size >= GROUP_MEMBERS_MAX) {
      const what = "members of a consumer group";
      const fault = { code: "overloaded", what, retryAfterMs: 1000 } as const;
      this.#host.answer(id, { kind: "refused", fault });
      return;
    }
    // PERF: members with equal topics share one list.
    const lists = [...this.#members.values()]
      .filter((each) => each !== known)
      .map((each) => each.topics);
    const topics =
      [...new Set(lists)].find((list) => isSameList(list, request.topics)) ?? request.topics;
    if (bytesOfLists([...lists, topics]) > TOPIC_BYTES_MAX) {
      this.#refuse(id, TOO_LARGE);
      return;
    }
    const member = known ?? this.#add(now, { ...request, id: request.member }, null);
    if (known === undefined && member.instance !== null) this.#replace(member);
    this.touch(now, member.id);
    member.topics = topics;
    this.#changed(now);
    this.#host.answer(id, this.#assigned(member));
  }

  #add(
    now: Instant,
    from: Timeouts & Pick<Member, "id" | "instance" | "topics">,
    since: number | null,
  ): Member {
    const { id, instance, topics, sessionTimeoutMs, rebalanceTimeoutMs } = from;
    const member: Member = {
      ...{ id, instance, topics, sessionTimeoutMs, rebalanceTimeoutMs, since },
      expiresAt: after(now, millis(sessionTimeoutMs)),
      owned: new Set(),
      version: this.#host.firstVersion,
      givesUp: new Set(),
      givesUpBy: NEVER,
      heartbeat: null,
    };
    this.#members.set(id, member);
    return member;
  }

  /** A static member has restarted: it gets what its former process owned. */
  #replace(member: Member): void {
    const former = [...this.#members.values()].find(
      ({ id, instance }) => instance === member.instance && id !== member.id,
    );
    if (former === undefined) return;
    for (const partition of former.owned) this.#heirs.set(partition, member);
    // The former process may have ended before it got the partitions of the one before it.
    for (const [partition, heir] of this.#heirs) {
      if (heir === former) this.#heirs.set(partition, member);
    }
    this.#remove(former, { code: "instance-replaced", instance: former.instance ?? "" });
  }

  #beat(now: Instant, id: RequestId, request: HeartbeatRequest): void {
    const member = this.#members.get(request.member);
    if (member === undefined) {
      this.#refuse(id, this.#faultOfStranger(request));
      return;
    }
    this.touch(now, member.id);
    this.#wake(member);
    if (member.since === null && this.#refusal !== null) {
      this.#refuse(id, this.#refusal);
      return;
    }
    const isCurrent = request.generation === this.#last.number;
    // The member may own again what it released in an earlier generation.
    const released = isCurrent ? request.released.filter((each) => member.givesUp.has(each)) : [];
    for (const each of member.givesUp) if (this.#host.log.isDeleted?.(each)) released.push(each);
    if (released.length > 0) this.#release(now, member, released);
    const hasNews = !isCurrent || request.version !== member.version;
    if (hasNews || request.waitMs <= 0) this.#host.answer(id, this.#assigned(member));
    else {
      const waitMs = Math.min(request.waitMs, member.sessionTimeoutMs / 2);
      member.heartbeat = { id, until: after(now, millis(waitMs)) };
    }
  }

  #release(now: Instant, member: Member, partitions: readonly PartitionId[]): void {
    const left = new Set(member.givesUp);
    for (const partition of partitions) {
      left.delete(partition);
      this.#owners.delete(partition);
      member.owned.delete(partition);
      this.#next?.released.add(partition);
    }
    this.#asks(now, member, left);
    // After each partition that it gives up, the member gets the whole timeout for the next.
    if (left.size > 0) member.givesUpBy = after(now, millis(member.rebalanceTimeoutMs));
    this.#changed(now);
  }

  #leave(now: Instant, id: RequestId, request: LeaveRequest): void {
    const member = this.#members.get(request.member) ?? this.#findInstance(request);
    if (member === null) {
      this.#refuse(id, this.#faultOfStranger(request));
      return;
    }
    this.#remove(member, { code: "unknown-member", member: member.id });
    this.#changed(now);
    this.#leaving.push(id);
  }

  #findInstance({ member, instance }: LeaveRequest): Member | null {
    if (member !== "" || instance === null) return null;
    return [...this.#members.values()].find((each) => each.instance === instance) ?? null;
  }

  #faultOfStranger(request: HeartbeatRequest | LeaveRequest): GroupFault {
    const { member, instance } = request;
    const isReplaced = [...this.#members.values()].some(
      (each) => instance !== null && each.instance === instance,
    );
    if (isReplaced) return { code: "instance-replaced", instance: instance ?? "" };
    return { code: "unknown-member", member };
  }

  cancelled(_now: Instant, id: RequestId): void {
    for (const member of this.#members.values()) {
      if (member.heartbeat?.id === id) member.heartbeat = null;
    }
  }

  touch(now: Instant, id: string): boolean {
    const member = this.#members.get(id);
    if (member === undefined) return false;
    member.expiresAt = after(now, millis(member.sessionTimeoutMs));
    return true;
  }

  topicsChanged(now: Instant): void {
    this.#changed(now);
  }

  deadlineCame(now: Instant): void {
    for (const member of this.#members.values()) {
      if (member.expiresAt <= now || member.givesUpBy <= now) {
        this.#remove(member, { code: "unknown-member", member: member.id });
        this.#changed(now);
      } else if (member.heartbeat !== null && member.heartbeat.until <= now) this.#wake(member);
    }
    if (this.#next === null && this.#plansAt <= now) this.#plan(now);
  }

  #remove(member: Member, fault: GroupFault): void {
    this.#members.delete(member.id);
    for (const partition of member.owned) this.#owners.delete(partition);
    if (member.heartbeat !== null) this.#refuse(member.heartbeat.id, fault);
  }

  #refuse(id: RequestId, fault: Fault): void {
    this.#host.answer(id, { kind: "refused", fault });
  }

  #give(partition: PartitionId, member: Member): void {
    this.#owners.set(partition, member);
    member.owned.add(partition);
  }

  /** Plans a new assignment after a short delay, in which more changes may come. */
  #changed(now: Instant): void {
    if (this.#plansAt === NEVER) this.#plansAt = after(now, this.#host.options.gathering);
  }

  /**
   * Asks members to give up partitions that have to move. Begins a generation if a member can get
   * more.
   */
  #plan(now: Instant): void {
    this.#plansAt = NEVER;
    this.#refusal = null;
    const ownerOf = (partition: PartitionId) =>
      this.#owners.get(partition) ?? this.#heirs.get(partition) ?? null;
    const partitionsOf = (topic: string) => this.#host.log.partitionsOf(topic);
    const wanted = assignPartitions(this.#members.values(), partitionsOf, ownerOf);
    const asked = new Map(
      [...this.#members.values()].map((each) => [each, new Set<PartitionId>()]),
    );
    const owners: Owners = new Map(this.#owners);
    for (const [partition, owner] of this.#owners) {
      if (wanted.get(partition) !== owner) asked.get(owner)?.add(partition);
    }
    for (const [partition, owner] of wanted) {
      if (!owners.has(partition)) owners.set(partition, owner);
    }
    for (const [member, partitions] of asked) this.#asks(now, member, partitions);
    const last = this.#last;
    // Needed when the last generation has members that are gone: the next leader would give them
    // partitions.
    const isKnown = [...last.members].every((each) => this.#members.get(each.id) === each);
    // The next leader knows the topics of members only from the log.
    const hasSameTopics = [...last.topics].every(([each, topics]) =>
      isSameList(each.topics, topics),
    );
    const isFirst = last.members.size === 0 && this.#members.size > 0;
    // A partition may return to the member that released it. Its owner is the same in both
    // generations, but nobody works on it, so a new generation is needed all the same.
    const isGiven = owners.size > this.#owners.size;
    const leaving = this.#leaving;
    this.#leaving = [];
    if (isKnown && hasSameTopics && !isFirst && !isGiven && isSame(owners, last.owners)) {
      this.#answerLeft(leaving);
      return;
    }
    const members = new Set(this.#members.values());
    const topics = topicsOf(members);
    this.#next = { number: last.number + 1, members, topics, owners, released: new Set(), leaving };
    this.#host.propose(this.#name, generationOf(this.#next));
  }

  /** Asks a member to give up these partitions, and no others. */
  #asks(now: Instant, member: Member, partitions: ReadonlySet<PartitionId>): void {
    const { givesUp } = member;
    if (partitions.size === givesUp.size && [...partitions].every((each) => givesUp.has(each))) {
      return;
    }
    if (partitions.size === 0) member.givesUpBy = NEVER;
    else if (givesUp.size === 0) {
      member.givesUpBy = after(now, millis(member.rebalanceTimeoutMs));
    }
    member.givesUp = partitions;
    member.version++;
    this.#wake(member);
  }

  begun(_now: Instant, generation: number): void {
    const begun = this.#next;
    if (begun === null || begun.number !== generation) return;
    this.#owners.clear();
    for (const member of this.#members.values()) member.owned.clear();
    for (const [partition, owner] of begun.owners) {
      // Partitions may have been released, and members removed, since it was proposed.
      if (this.#members.get(owner.id) !== owner || begun.released.has(partition)) continue;
      this.#give(partition, owner);
    }
    // A member that restarted after the proposal gets its partitions in the next generation.
    for (const [partition, heir] of this.#heirs) {
      const isWaiting = this.#members.get(heir.id) === heir && !begun.members.has(heir);
      if (!isWaiting || this.#owners.has(partition)) this.#heirs.delete(partition);
    }
    this.#last = begun;
    this.#next = null;
    this.#answerLeft(begun.leaving);
    for (const member of begun.members) member.since ??= generation;
    for (const member of this.#members.values()) this.#wake(member);
  }

  notBegun(now: Instant, generation: number, fault?: Fault): void {
    if (this.#next?.number !== generation) return;
    this.#refusal = fault ?? null;
    this.#leaving.push(...this.#next.leaving);
    this.#next = null;
    this.#plansAt = after(now, millis(RETRY_MS));
  }

  describe(): GroupDescription {
    const members = [...this.#members.values()];
    const isMoving = this.#next !== null || members.some(({ givesUp }) => givesUp.size > 0);
    return {
      generation: this.#last.number,
      state: isMoving ? "moving" : "stable",
      protocol: null,
      members: members.map((member) => {
        const { id, instance } = member;
        const { partitions } = this.#assigned(member);
        return { id, instance, partitions, metadata: EMPTY_BYTES, assignment: EMPTY_BYTES };
      }),
    };
  }

  waiting(): readonly RequestId[] {
    const heartbeats = [...this.#members.values()].flatMap(({ heartbeat }) => heartbeat?.id ?? []);
    return [...heartbeats, ...this.#leaving, ...(this.#next?.leaving ?? [])];
  }

  #answerLeft(ids: readonly RequestId[]): void {
    for (const id of ids) this.#host.answer(id, { kind: "left" });
  }

  /** Answers the heartbeat that waits. */
  #wake(member: Member): void {
    const { heartbeat } = member;
    member.heartbeat = null;
    if (heartbeat !== null) this.#host.answer(heartbeat.id, this.#assigned(member));
  }

  #assigned(member: Member): Assigned {
    return {
      kind: "assigned",
      generation: this.#last.number,
      since: member.since,
      version: member.version,
      partitions: [...member.owned].sort((a, b) => a - b),
      givesUp: [...member.givesUp].sort((a, b) => a - b),
    };
  }
}

/** The most that these lists take in an entry, where a list that equals the one before takes none. */
function bytesOfLists(lists: readonly (readonly string[])[]): number {
  const counts = new Map<readonly string[], number>();
  for (const list of lists) counts.set(list, (counts.get(list) ?? 0) + 1);
  let bytes = 0;
  for (const [list, count] of counts) {
    const runs = Math.min(count, lists.length - count + 1);
    bytes += runs * list.reduce((sum, name) => sum + name.length + 2, 0);
  }
  return bytes;
}

function topicsOf(members: Iterable<Member>): Map<Member, readonly string[]> {
  return new Map([...members].map((member) => [member, member.topics]));
}

function isSame(a: ReadonlyMap<PartitionId, Member>, b: ReadonlyMap<PartitionId, Member>): boolean {
  return a.size === b.size && [...a].every(([partition, owner]) => b.get(partition) === owner);
}

function generationOf({ number, members, owners }: Proposal): Generation {
  const partitions = new Map<Member, PartitionId[]>([...members].map((member) => [member, []]));
  for (const [partition, owner] of owners) partitions.get(owner)?.push(partition);
  const listed = [...members].map((member): GroupMember => {
    const { id, instance, sessionTimeoutMs, rebalanceTimeoutMs, since, topics } = member;
    const owned = (partitions.get(member) ?? []).sort((a, b) => a - b);
    const timeouts = { sessionTimeoutMs, rebalanceTimeoutMs };
    return { id, instance, ...timeouts, since: since ?? number, topics, partitions: owned };
  });
  return { number, protocol: null, members: listed.sort((a, b) => (a.id < b.id ? -1 : 1)) };
}
