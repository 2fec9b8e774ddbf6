// A group whose partitions are assigned by the server. Each generation says who owns what, and is
// in the log before any member learns of it. A member keeps its partitions from one generation to
// the next. To move a partition, the server asks its owner to give it up. The new owner gets it in
// the next generation, after the old one has released it or was removed.
//
// Cairn's clients and those of Kafka's consumer protocol can share a group. The epoch of a Kafka
// member is the last generation that the leader sent to it.
//
// Invariants:
// - A partition has one owner at most, and only its owner is asked to give it up.
// - A member receives only partitions that the last committed generation gives it.
// - One generation is proposed at a time, and it takes no partition from its present owner.

import { assert, assertOnlyLive } from "../base/assert.ts";
import { EMPTY_BYTES } from "../base/encoding/bytes.ts";
import { type Fault, type GroupFault, isFault } from "../base/faults.ts";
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
import type { ConsumerDetails, Generation, GroupMember } from "../entries/groups.ts";
import { isSameList } from "../entries/groups.ts";
import { assignPartitions, assignRanges } from "./assignment.ts";
import type {
  Assigned,
  ConsumerHeartbeatRequest,
  DescribedGroup,
  GroupHeartbeat,
  GroupLeave,
  GroupRequest,
  JoinRequest,
  Timeouts,
} from "./group-requests.ts";
import { type GroupHost, type LedGroup, RETRY_MS } from "./host.ts";
import { sharedList, type Terms, termsAfter, validateSize } from "./subscriptions.ts";

interface Member extends Timeouts {
  readonly id: string;
  readonly instance: string | null;
  topics: readonly string[];
  rebalanceTimeoutMs: number;
  /** For Kafka's consumer protocol. A new object after each change that the log must get. */
  consumer: ConsumerDetails | undefined;
  /** Null until a generation has begun with this member. */
  since: number | null;
  expiresAt: Instant;
  /** The member's part of `#owners`, with the generation that gave it each partition. */
  readonly owned: Map<PartitionId, number>;
  /** Increases with each change of `givesUp`. */
  version: number;
  givesUp: ReadonlySet<PartitionId>;
  /** When the member must have given up all of them. */
  givesUpBy: Instant;
  /** The heartbeat that waits for a change; with `request`: for the log. */
  heartbeat: {
    readonly id: RequestId;
    readonly until: Instant;
    readonly request?: ConsumerHeartbeatRequest;
  } | null;
}

/** Ownership. Members are compared by identity: one that was removed and joins again is new. */
type Owners = Map<PartitionId, Member>;

interface Proposal {
  readonly number: number;
  readonly members: ReadonlySet<Member>;
  /** What each of them wanted then. */
  readonly terms: ReadonlyMap<Member, Terms>;
  readonly owners: ReadonlyMap<PartitionId, Member>;
  /** Partitions that were released after this generation was proposed. */
  readonly released: Set<PartitionId>;
  /** Requests to leave, from members that this generation does not contain any more. */
  readonly leaving: readonly RequestId[];
}

const OTHER_CLIENT: Fault = {
  code: "protocol-mismatch",
  what: "a client of another protocol has this member id",
};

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
  /** The next owners of partitions that members give up. Null before the first plan. */
  #successors: Owners | null = null;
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
    for (const logged of last?.members ?? []) {
      const { since, partitions, ownedSince } = logged;
      const member = this.#add(now, logged, since);
      for (const [at, id] of partitions.entries())
        this.#give(id, member, ownedSince?.[at] ?? since);
    }
    const number = last?.number ?? host.log.generationOf(name);
    const members = new Set(this.#members.values());
    const owners = new Map(this.#owners);
    const terms = termsOf(members);
    this.#last = { number, members, terms, owners, released: new Set(), leaving: [] };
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
    else if (request.kind === "consumer-heartbeat") this.#consumerBeat(now, id, request);
    else if (request.kind === "leave") this.#leave(now, id, request);
    else {
      const what = `the server assigns the partitions of ${this.#name}: set group.protocol=consumer in this consumer, or use another group`;
      this.#refuse(id, { code: "protocol-mismatch", what });
    }
  }

  #join(now: Instant, id: RequestId, request: JoinRequest): void {
    const isKafka = this.#members.get(request.member)?.consumer !== undefined;
    const member = isKafka ? OTHER_CLIENT : this.#enter(now, request, request);
    if (isFault(member)) this.#refuse(id, member);
    else this.#host.answer(id, this.#assigned(member));
  }

  /** Adds a member, or changes its terms. */
  #enter(
    now: Instant,
    request: JoinRequest | ConsumerHeartbeatRequest,
    wanted: Terms,
  ): Member | Fault {
    const known = this.#members.get(request.member);
    const former = known ?? this.#findInstance(request.instance);
    const others = [...this.#members.values()].filter((each) => each !== former);
    const { rebalanceTimeoutMs, consumer } = wanted;
    const terms = { topics: sharedList(wanted.topics, others), rebalanceTimeoutMs, consumer };
    const fault = validateSize(terms, others);
    if (fault !== null) return fault;
    const member = known ?? this.#add(now, { ...request, ...terms, id: request.member }, null);
    if (former !== undefined && former !== member) this.#replace(former, member);
    this.touch(now, member.id);
    this.#changed(now);
    return Object.assign(member, terms);
  }

  #add(
    now: Instant,
    from: Timeouts & Terms & Pick<Member, "id" | "instance">,
    since: number | null,
  ): Member {
    const { id, instance, topics, consumer, sessionTimeoutMs, rebalanceTimeoutMs } = from;
    const member: Member = {
      id,
      instance,
      topics,
      consumer,
      sessionTimeoutMs,
      rebalanceTimeoutMs,
      since,
      expiresAt: after(now, millis(sessionTimeoutMs)),
      owned: new Map(),
      version: this.#host.firstVersion,
      givesUp: new Set(),
      givesUpBy: NEVER,
      heartbeat: null,
    };
    this.#members.set(id, member);
    return member;
  }

  /** A static member has restarted: it gets what its former process owned. */
  #replace(former: Member, member: Member): void {
    for (const partition of former.owned.keys()) this.#heirs.set(partition, member);
    // The former process may have ended before it got the partitions of the one before it.
    for (const [partition, heir] of this.#heirs) {
      if (heir === former) this.#heirs.set(partition, member);
    }
    this.#remove(former, { code: "instance-replaced", instance: former.instance ?? "" });
  }

  #beat(now: Instant, id: RequestId, request: GroupHeartbeat): void {
    const member = this.#members.get(request.member);
    if (member === undefined || member.consumer !== undefined) {
      this.#refuse(id, member ? OTHER_CLIENT : this.#unknownMemberFault(request));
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

  #consumerBeat(now: Instant, id: RequestId, request: ConsumerHeartbeatRequest): void {
    const known = this.#members.get(request.member);
    const terms = termsAfter(request, known);
    const member =
      this.#validateEpoch(request, known) ??
      (terms === known ? known : this.#enter(now, request, terms));
    if (isFault(member)) {
      this.#refuse(id, member);
      return;
    }
    this.touch(now, member.id);
    // A new leader must not hand back what the member is giving up.
    if (this.#successors === null && member.since !== null) this.#plan(now);
    if (member.heartbeat !== null)
      this.#refuse(member.heartbeat.id, { code: "rebalance-in-progress" });
    member.heartbeat = { id, until: NEVER, request };
    this.#reconcile(now, member);
  }

  #validateEpoch(request: ConsumerHeartbeatRequest, member: Member | undefined): Fault | null {
    const { epoch, instance } = request;
    if (member === undefined) {
      // A replaced client would join again, so an instance is free only once its process has said so.
      const holder = this.#findInstance(instance);
      const isFree = holder === undefined || holder.consumer?.isAway === true;
      return epoch === 0 && isFree ? null : this.#unknownMemberFault(request);
    }
    if (member.consumer === undefined) return OTHER_CLIENT;
    if (epoch === 0 || epoch === "away") return null;
    const current = this.#last.number;
    const isValid =
      !member.consumer.isAway && epoch >= (member.since ?? Infinity) && epoch <= current;
    return isValid ? null : { code: "old-generation", generation: epoch, current };
  }

  /** Takes what a Kafka member has given up, and answers its heartbeat once the log is up to date. */
  #reconcile(now: Instant, member: Member): void {
    const { heartbeat, consumer, topics } = member;
    if (heartbeat?.request === undefined || consumer === undefined) return;
    const { epoch, owned } = heartbeat.request;
    const held = new Set(owned ?? member.givesUp);
    // A client reports only changes, so it will not release what it has never heard of.
    const isKnown = (id: PartitionId) =>
      epoch !== "away" && epoch >= (member.owned.get(id) ?? 0) && !this.#host.log.isDeleted?.(id);
    const released = [...member.givesUp].filter((id) => !held.has(id) || !isKnown(id));
    if (released.length > 0) this.#release(now, member, released);
    if (!this.#isLogged(member)) return;
    member.heartbeat = null;
    const isMoving = this.#isMoving || this.#plansAt !== NEVER;
    this.#host.answer(heartbeat.id, {
      ...this.#assigned(member),
      consumer: { ...consumer, topics, isMoving },
    });
  }

  /** Whether the next leader would know enough of a member. Cairn's client can join again. */
  #isLogged(member: Member): boolean {
    const { consumer, topics = member.topics } = this.#last.terms.get(member) ?? {};
    return consumer === member.consumer && isSameList(topics, member.topics);
  }

  #release(now: Instant, member: Member, partitions: readonly PartitionId[]): void {
    const left = new Set(member.givesUp);
    for (const partition of partitions) {
      left.delete(partition);
      this.#owners.delete(partition);
      member.owned.delete(partition);
      this.#next?.released.add(partition);
    }
    member.consumer &&= { ...member.consumer };
    this.#asks(now, member, left);
    // After each partition that it gives up, the member gets the whole timeout for the next.
    if (left.size > 0) member.givesUpBy = after(now, millis(member.rebalanceTimeoutMs));
    this.#changed(now);
  }

  #leave(now: Instant, id: RequestId, request: GroupLeave): void {
    const member =
      request.member === ""
        ? this.#findInstance(request.instance)
        : this.#members.get(request.member);
    if (member === undefined) {
      this.#refuse(id, this.#unknownMemberFault(request));
      return;
    }
    this.#remove(member, { code: "unknown-member", member: member.id });
    this.#changed(now);
    this.#leaving.push(id);
  }

  #findInstance(instance: string | null): Member | undefined {
    if (instance === null) return undefined;
    return [...this.#members.values()].find((each) => each.instance === instance);
  }

  #unknownMemberFault({ member, instance }: GroupRequest): GroupFault {
    if (this.#findInstance(instance))
      return { code: "instance-replaced", instance: instance ?? "" };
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
      if (member.consumer?.isAway && member.givesUp.size > 0)
        this.#release(now, member, [...member.givesUp]);
      if (member.expiresAt <= now || member.givesUpBy <= now) {
        this.#remove(member, { code: "unknown-member", member: member.id });
        this.#changed(now);
      } else if (member.heartbeat !== null && member.heartbeat.until <= now) this.#wake(member);
    }
    if (this.#next === null && this.#plansAt <= now) this.#plan(now);
  }

  #remove(member: Member, fault: GroupFault): void {
    this.#members.delete(member.id);
    for (const partition of member.owned.keys()) this.#owners.delete(partition);
    if (member.heartbeat !== null) this.#refuse(member.heartbeat.id, fault);
  }

  #refuse(id: RequestId, fault: Fault): void {
    this.#host.answer(id, { kind: "refused", fault });
  }

  #give(partition: PartitionId, member: Member, generation: number): void {
    assert(!this.#owners.has(partition), "a partition has one owner", this.#name, partition);
    this.#owners.set(partition, member);
    member.owned.set(partition, generation);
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
    assert(this.#next === null, "one generation is proposed at a time", this.#name);
    this.#plansAt = NEVER;
    this.#refusal = null;
    const ownerOf = (partition: PartitionId) =>
      this.#owners.get(partition) ?? this.#heirs.get(partition) ?? null;
    const partitionsOf = (topic: string) => this.#host.log.partitionsOf(topic);
    const all = [...this.#members.values()];
    const wanted = all.some(({ consumer }) => consumer?.wantsRanges)
      ? assignRanges(all, partitionsOf)
      : assignPartitions(all, partitionsOf, ownerOf);
    const asked = new Map(all.map((each) => [each, new Set<PartitionId>()]));
    const owners: Owners = new Map(this.#owners);
    for (const [partition, owner] of this.#owners) {
      if (wanted.get(partition) !== owner) asked.get(owner)?.add(partition);
    }
    this.#successors = new Map();
    for (const [partition, next] of wanted) {
      const owner = owners.get(partition);
      if (owner !== next) (owner === undefined ? owners : this.#successors).set(partition, next);
    }
    for (const [member, partitions] of asked) this.#asks(now, member, partitions);
    const last = this.#last;
    // Needed when the last generation has members that are gone: the next leader would give them
    // partitions.
    const isKnown = [...last.members].every((each) => this.#members.get(each.id) === each);
    const isLogged = all.every((each) => this.#isLogged(each));
    const isFirst = last.members.size === 0 && this.#members.size > 0;
    // A partition may return to the member that released it. Its owner is the same in both
    // generations, but nobody works on it, so a new generation is needed all the same.
    const isGiven = owners.size > this.#owners.size;
    const leaving = this.#leaving;
    this.#leaving = [];
    if (isKnown && isLogged && !isFirst && !isGiven && isSame(owners, last.owners)) {
      this.#answerLeft(leaving);
      return;
    }
    for (const [partition, owner] of this.#owners)
      assert(owners.get(partition) === owner, "a partition moves after its release", partition);
    const members = new Set(this.#members.values());
    const terms = termsOf(members);
    this.#next = { number: last.number + 1, members, terms, owners, released: new Set(), leaving };
    this.#host.propose(this.#name, generationOf(this.#next));
  }

  /** Asks a member to give up these partitions, and no others. */
  #asks(now: Instant, member: Member, partitions: ReadonlySet<PartitionId>): void {
    const { givesUp } = member;
    if (partitions.size === givesUp.size && [...partitions].every((each) => givesUp.has(each))) {
      return;
    }
    for (const partition of partitions)
      assert(member.owned.has(partition), "only an owner gives up a partition", partition);
    if (partitions.size === 0) member.givesUpBy = NEVER;
    else if (givesUp.size === 0) {
      // The alarm releases the partitions of a member that is away.
      member.givesUpBy = after(
        now,
        millis(member.consumer?.isAway ? 0 : member.rebalanceTimeoutMs),
      );
    }
    member.givesUp = partitions;
    member.version++;
    this.#wake(member);
  }

  begun(now: Instant, generation: number): void {
    const begun = this.#next;
    if (begun === null || begun.number !== generation) return;
    for (const [partition, owner] of begun.owners) {
      // Partitions may have been released, and members removed, since it was proposed.
      if (this.#members.get(owner.id) !== owner || begun.released.has(partition)) continue;
      if (!owner.owned.has(partition)) this.#give(partition, owner, generation);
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
    for (const member of this.#members.values()) {
      this.#wake(member);
      this.#reconcile(now, member);
    }
  }

  notBegun(now: Instant, generation: number, fault?: Fault): void {
    if (this.#next?.number !== generation) return;
    this.#refusal = fault ?? null;
    this.#leaving.push(...this.#next.leaving);
    this.#next = null;
    this.#plansAt = after(now, millis(RETRY_MS));
    for (const member of this.#members.values()) {
      if (fault === undefined || member.heartbeat?.request === undefined) continue;
      this.#refuse(member.heartbeat.id, fault);
      member.heartbeat = null;
    }
  }

  get #isMoving(): boolean {
    return (
      this.#next !== null || [...this.#members.values()].some(({ givesUp }) => givesUp.size > 0)
    );
  }

  describe(): DescribedGroup {
    const members = [...this.#members.values()];
    const awaited = partitionsByOwner(members, this.#successors ?? new Map());
    return {
      generation: this.#last.number,
      state: this.#isMoving ? "moving" : "stable",
      protocol: null,
      members: members.map((member) => {
        const { id, instance, consumer, givesUp } = member;
        const { partitions } = this.#assigned(member);
        const target = [
          ...partitions.filter((each) => !givesUp.has(each)),
          ...(awaited.get(member) ?? []),
        ];
        const client = consumer && { consumer, clientId: consumer.clientId, host: consumer.host };
        return {
          id,
          instance,
          partitions,
          target,
          ...client,
          metadata: EMPTY_BYTES,
          assignment: EMPTY_BYTES,
        };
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

  /** Answers the heartbeat that waits for a change. */
  #wake(member: Member): void {
    const { heartbeat } = member;
    if (heartbeat === null || heartbeat.request !== undefined) return;
    member.heartbeat = null;
    this.#host.answer(heartbeat.id, this.#assigned(member));
  }

  #assigned(member: Member): Assigned {
    for (const partition of member.owned.keys()) {
      const isLogged = this.#last.owners.get(partition) === member;
      assert(isLogged, "the log has every assignment that a member learns", this.#name, partition);
    }
    return {
      kind: "assigned",
      generation: this.#last.number,
      since: member.since,
      version: member.version,
      partitions: [...member.owned.keys()].sort((a, b) => a - b),
      givesUp: [...member.givesUp].sort((a, b) => a - b),
    };
  }

  checkBounds(): void {
    const isMember = (member: Member): boolean => this.#members.get(member.id) === member;
    assertOnlyLive("owners", this.#owners.values(), isMember);
    const isChanging = this.#next !== null || this.#plansAt !== NEVER;
    assertOnlyLive("heirs", this.#heirs.values(), (heir) => isMember(heir) || isChanging);
    assertOnlyLive("requests to leave", this.#leaving, () => isChanging);
  }
}

function termsOf(members: Iterable<Member>): Map<Member, Terms> {
  return new Map([...members].map((member) => [member, { ...member }]));
}

function isSame(a: ReadonlyMap<PartitionId, Member>, b: ReadonlyMap<PartitionId, Member>): boolean {
  return a.size === b.size && [...a].every(([partition, owner]) => b.get(partition) === owner);
}

function partitionsByOwner(
  members: Iterable<Member>,
  owners: ReadonlyMap<PartitionId, Member>,
): Map<Member, PartitionId[]> {
  const partitions = new Map<Member, PartitionId[]>([...members].map((member) => [member, []]));
  for (const [partition, owner] of owners) partitions.get(owner)?.push(partition);
  return partitions;
}

function generationOf({ number, members, owners }: Proposal): Generation {
  const partitions = partitionsByOwner(members, owners);
  const listed = [...members].map((member): GroupMember => {
    const { id, instance, sessionTimeoutMs, rebalanceTimeoutMs, since, topics, consumer } = member;
    const owned = (partitions.get(member) ?? []).sort((a, b) => a - b);
    const timeouts = { sessionTimeoutMs, rebalanceTimeoutMs };
    const kafka = consumer && {
      consumer,
      ownedSince: owned.map((each) => member.owned.get(each) ?? number),
    };
    return {
      id,
      instance,
      ...timeouts,
      since: since ?? number,
      topics,
      partitions: owned,
      ...kafka,
    };
  });
  return { number, protocol: null, members: listed.sort((a, b) => (a.id < b.id ? -1 : 1)) };
}
