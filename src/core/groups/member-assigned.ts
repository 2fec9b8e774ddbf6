// A group whose members assign the partitions among themselves, by Kafka's classic protocol.
//
//   stable --- somebody joins, leaves or is silent ---> joining: all members must join again
//   joining --- all have joined, or time is up -------> beginning: the generation is being logged
//   beginning --- its entry is committed -------------> syncing: the first member assigns
//   syncing --- the assignments have come ------------> stable
//
// Assignments, and the new ids of static members, are logged as updates of the generation before
// any member learns of them. So a new leader of the cluster continues without a rebalance.
//
// Invariants:
// - A generation is proposed only while "beginning", and updated only while "stable".
// - A join is answered only with a generation that has begun and includes the member.
// - An assignment is answered only when no update of the generation is undecided.

import { assert, assertAtMost, assertOnlyLive } from "../base/assert.ts";
import { EMPTY_BYTES, type FrozenBytes } from "../base/encoding/bytes.ts";
import { type Fault, type GroupFault, limitReached } from "../base/faults.ts";
import {
  after,
  earlier,
  earliest,
  type Instant,
  type Micros,
  millis,
  NEVER,
  type RequestId,
} from "../base/ids.ts";
import {
  type ClassicDetails,
  type Generation,
  GROUP_MEMBERS_MAX,
  type MemberProtocol,
  type ProtocolOffer,
} from "../entries/groups.ts";
import type {
  ClassicHeartbeatRequest,
  ClassicJoinRequest,
  ClassicSyncRequest,
  DescribedGroup,
  GroupLeave,
  GroupRequest,
  Timeouts,
} from "./group-requests.ts";
import { type GroupHost, type LedGroup, RETRY_MS } from "./host.ts";
import {
  chooseProtocol,
  commonProtocols,
  isSameOffer,
  metadataFor,
  shareOf,
} from "./protocol-offers.ts";

interface Member extends Timeouts, ClassicDetails {
  readonly id: string;
  readonly instance: string | null;
  /** The id of the static member that this one has replaced. */
  formerId: string | null;
  protocols: readonly ProtocolOffer[];
  since: number | null;
  expiresAt: Instant;
  /** A request to join that waits for the next generation. */
  joining: RequestId | null;
  /** A request for the assignment that waits for the first member. */
  syncing: RequestId | null;
  assignment: FrozenBytes | null;
}

const DESCRIBED = {
  stable: "stable",
  joining: "moving",
  beginning: "moving",
  syncing: "assigning",
} as const;
const REBALANCING: GroupFault = { code: "rebalance-in-progress" };

export class MemberAssignedGroup implements LedGroup {
  readonly #name: string;
  readonly #host: GroupHost;
  /** In the order in which they joined. */
  readonly #members = new Map<string, Member>();
  /** Ids of clients that have to join a second time, and until when the ids are valid. */
  readonly #givenIds = new Map<string, Instant>();
  #state: "stable" | "joining" | "beginning" | "syncing" = "stable";
  #number: number;
  #type = "";
  #protocol: MemberProtocol | null;
  /** The member that assigns partitions. */
  #leader: string | null;
  /** When "joining" or "syncing" ends at the latest. */
  #endsAt: Instant = NEVER;
  /** The members of the last generation, or of the one that is beginning. */
  #included: ReadonlySet<Member>;
  /** The members of the last generation that is known to be in the log. */
  #logged: ReadonlySet<Member>;
  /** Updates of the current generation whose entries are not decided yet. */
  #updates = 0;

  constructor(now: Instant, name: string, host: GroupHost, last: Generation | null) {
    this.#name = name;
    this.#host = host;
    for (const { classic, ...member } of last?.members ?? [])
      this.#add(now, { ...member, ...classic }, member.since);
    if (last?.members[0]?.classic?.assignment === null) {
      this.#state = "syncing";
      this.#endsAt = after(now, this.#longestRebalance());
    }
    this.#number = last?.number ?? host.log.generationOf(name);
    this.#protocol = last?.protocol ?? null;
    this.#type = this.#protocol?.type ?? "";
    this.#leader = last?.members[0]?.id ?? null;
    this.#included = new Set(this.#members.values());
    this.#logged = this.#included;
  }

  get deadline(): Instant {
    const silent = earliest(this.#members.values(), expiryOf);
    return earlier(
      earlier(silent, this.#endsAt),
      earliest(this.#givenIds.values(), (at) => at),
    );
  }

  get isOver(): boolean {
    const isEmpty = this.#members.size === 0 && this.#givenIds.size === 0;
    return isEmpty && this.#included.size === 0 && this.#state !== "beginning";
  }

  isAssigning(generation: number): boolean {
    // A commit of another generation is refused by the log, with the fault that says so.
    return (
      this.#state === "beginning" || (this.#state === "syncing" && generation === this.#number)
    );
  }

  get weight(): number {
    return this.#members.size;
  }

  handle(now: Instant, id: RequestId, request: GroupRequest): void {
    if (request.kind === "classic-join") this.#join(now, id, request);
    else if (request.kind === "leave") this.#leave(now, id, request);
    else if (request.kind === "classic-sync") this.#sync(now, id, request);
    else if (request.kind === "classic-heartbeat") this.#beat(now, id, request);
    else {
      const what = `the members of ${this.#name} use the classic protocol: set group.protocol=classic in a Kafka consumer, or use another group`;
      this.#refuse(id, { code: "protocol-mismatch", what });
    }
  }

  // ---- joining ----

  #join(now: Instant, id: RequestId, request: ClassicJoinRequest): void {
    const fault = this.#validateJoin(request);
    if (fault !== null) {
      this.#refuse(id, fault);
      return;
    }
    this.#type = request.protocolType;
    const known = this.#members.get(request.member);
    if (known !== undefined) {
      this.#joinAgain(now, id, known, request);
      return;
    }
    // A client that has its id needs no other, and a static member that restarts has its place.
    const taken = Math.max(this.#members.size, request.member === "" ? this.#givenIds.size : 0);
    if (taken >= GROUP_MEMBERS_MAX && this.#findInstance(request.instance) === null) {
      this.#host.answer(id, { kind: "refused", fault: limitReached("group-members") });
    } else if (request.member === "" && request.isIdRequired && request.instance === null) {
      // The new id does not delay the other members: many clients never come back with their first
      // id.
      this.#givenIds.set(request.newMember, after(now, millis(request.sessionTimeoutMs)));
      this.#host.answer(id, { kind: "id-required", member: request.newMember });
    } else this.#joinFirst(now, id, request);
  }

  #joinFirst(now: Instant, id: RequestId, request: ClassicJoinRequest): void {
    this.#givenIds.delete(request.member);
    const former = this.#findInstance(request.instance);
    const newId = request.member === "" ? request.newMember : request.member;
    const member = this.#add(now, { ...request, id: newId }, null);
    member.joining = id;
    if (former !== null) {
      member.assignment = former.assignment;
      member.formerId = former.id;
      member.since = former.since;
      if (former.id === this.#leader) this.#leader = member.id;
      this.#remove(former, { code: "instance-replaced", instance: former.instance ?? "" });
    }
    // The metadata of a restarted process always differs, because it lists the owned partitions.
    const isRestart = this.#state === "stable" && former !== null;
    if (isRestart && this.#chooseProtocol().name === this.#protocol?.name)
      this.#propose(this.#number);
    else if (this.#state !== "beginning") this.#rebalance(now);
  }

  #validateJoin(request: ClassicJoinRequest): GroupFault | null {
    const { member, instance, protocolType, protocols } = request;
    const others = [...this.#members.values()].filter(({ id }) => id !== member);
    if (others.length > 0 && protocolType !== this.#type) {
      const what = `the members of ${this.#name} have the protocol type ${this.#type}`;
      return { code: "protocol-mismatch", what };
    }
    const common = commonProtocols([...others.map((each) => each.protocols), protocols]);
    if (common.length === 0) {
      const what = `no protocol is known to all members of ${this.#name}: give them a common partition.assignment.strategy`;
      return { code: "protocol-mismatch", what };
    }
    const isKnown = member === "" || this.#members.has(member) || this.#givenIds.has(member);
    return isKnown ? null : this.#unknownMemberFault(member, instance);
  }

  /** A member joins again: its topics changed, a new generation begins, or it missed its answer. */
  #joinAgain(now: Instant, id: RequestId, member: Member, request: ClassicJoinRequest): void {
    const hasChanged = !isSameOffer(member.protocols, request.protocols);
    const { protocols, sessionTimeoutMs, rebalanceTimeoutMs } = request;
    Object.assign(member, { protocols, sessionTimeoutMs, rebalanceTimeoutMs });
    if (member.joining !== null) this.#refuse(member.joining, REBALANCING);
    member.joining = id;
    this.touch(now, member.id);
    if (this.#state === "joining") this.#maybeBegin(now);
    else if (this.#state === "beginning") return;
    // Only the member that assigns partitions can know that its topics have more of them.
    else if (hasChanged || (this.#state === "stable" && member.id === this.#leader))
      this.#rebalance(now);
    else this.#answerJoin(member);
  }

  #longestRebalance(): Micros {
    const timeouts = [...this.#members.values()].map((each) => each.rebalanceTimeoutMs);
    return millis(Math.max(0, ...timeouts));
  }

  /** All members must join again. */
  #rebalance(now: Instant): void {
    if (this.#state !== "joining") {
      const isFirst = this.#included.size === 0;
      this.#state = "joining";
      const longest = this.#longestRebalance();
      this.#endsAt = after(now, isFirst ? this.#host.options.firstJoinDelay : longest);
      this.#refuseSyncs(now, REBALANCING);
    }
    this.#maybeBegin(now);
  }

  /** Begins the next generation once all members have joined, or time is up. */
  #maybeBegin(now: Instant): void {
    const members = [...this.#members.values()];
    const isFirst = this.#included.size === 0;
    if (isFirst && members.length === 0) {
      this.#state = "stable";
      this.#endsAt = NEVER;
      return;
    }
    const isComplete = members.every(({ joining }) => joining !== null) && !isFirst;
    if (!isComplete && now < this.#endsAt) return;
    for (const member of members) {
      // A static member may be restarting: it keeps its place until its session ends.
      if (member.joining === null && member.instance === null) {
        this.#remove(member, { code: "unknown-member", member: member.id });
      }
    }
    this.#begin();
  }

  #begin(): void {
    const present = [...this.#members.values()].filter(({ joining }) => joining !== null);
    if (present.length === 0 && this.#members.size > 0) {
      // Only static members are left, and all are away: nobody can assign partitions.
      this.#endsAt = earliest(this.#members.values(), expiryOf);
      return;
    }
    const leader = present.find(({ id }) => id === this.#leader) ?? present[0] ?? null;
    this.#state = "beginning";
    this.#endsAt = NEVER;
    this.#leader = leader?.id ?? null;
    this.#protocol = leader === null ? null : this.#chooseProtocol();
    for (const member of this.#members.values()) member.assignment = null;
    this.#propose(this.#number + 1);
  }

  #propose(number: number): void {
    const due = number === this.#number ? "stable" : "beginning";
    assert(this.#state === due, "a proposal fits the group's state", this.#name, this.#state);
    if (number === this.#number) this.#updates++;
    const members = [...this.#members.values()];
    members.sort((a, b) => Number(b.id === this.#leader) - Number(a.id === this.#leader));
    this.#included = new Set(members);
    this.#host.propose(this.#name, {
      number,
      protocol: this.#protocol,
      members: members.map((member) => {
        const { id, instance, sessionTimeoutMs, rebalanceTimeoutMs } = member;
        const timeouts = { sessionTimeoutMs, rebalanceTimeoutMs };
        const since = member.since ?? number;
        const { clientId, host, protocols, assignment } = member;
        const classic = { clientId, host, protocols, assignment };
        const share = shareOf(this.#protocol, classic, this.#host.log);
        return { id, instance, ...timeouts, since, ...share, classic };
      }),
    });
  }

  #chooseProtocol(): MemberProtocol {
    const lists = [...this.#members.values()].map(({ protocols }) => protocols);
    return { type: this.#type, name: chooseProtocol(lists, this.#protocol) };
  }

  begun(now: Instant, generation: number): void {
    // The next leader would refuse a member as replaced whose new id is not in the log.
    if (generation === this.#number && --this.#updates > 0) return;
    if (this.#state === "stable" && generation === this.#number) {
      for (const member of this.#members.values()) {
        if (member.joining !== null) this.touch(now, member.id);
        this.#answerJoin(member);
        this.#answerSync(now, member);
      }
      return;
    }
    if (this.#state !== "beginning" || generation !== this.#number + 1) return;
    this.#number = generation;
    this.#logged = this.#included;
    for (const member of this.#included) member.since ??= generation;
    const members = [...this.#members.values()];
    const hasChanged =
      members.length !== this.#included.size || members.some((each) => !this.#included.has(each));
    this.#state = "syncing";
    if (hasChanged) {
      // Others have joined or left meanwhile. The requests of those that have joined still wait.
      this.#rebalance(now);
      return;
    }
    this.#endsAt = members.length === 0 ? NEVER : after(now, this.#longestRebalance());
    for (const member of members) {
      this.touch(now, member.id);
      if (member.joining !== null) this.#answerJoin(member);
    }
  }

  notBegun(now: Instant, generation: number, fault?: Fault): void {
    if (fault !== undefined) {
      // A retry would fail too, so every waiting member gets the fault, and new members are
      // removed.
      this.#refuseSyncs(now, fault);
      for (const member of this.#members.values())
        if (member.since === null) this.#remove(member, fault);
        else if (member.joining !== null) {
          this.#refuse(member.joining, fault);
          this.cancelled(now, member.joining);
        }
    }
    if (generation === this.#number) this.#updates--;
    if (this.#state === "stable" && generation === this.#number) this.#rebalance(now);
    if (this.#state !== "beginning" || generation !== this.#number + 1) return;
    // The group is not over while the log has members, even if all have left.
    this.#included = this.#logged;
    // With no members here or in the log there is nothing to repeat. The next one that joins is
    // the first, and waits for others.
    const isEmpty = this.#members.size === 0 && this.#logged.size === 0;
    this.#state = isEmpty ? "stable" : "joining";
    this.#endsAt = isEmpty ? NEVER : after(now, millis(RETRY_MS));
  }

  #answerJoin(member: Member): void {
    const id = member.joining;
    if (id === null || this.#protocol === null || this.#leader === null) return;
    const hasBegun = this.#state === "syncing" || this.#state === "stable";
    assert(hasBegun && this.#included.has(member), "a member joins a generation that includes it");
    member.joining = null;
    const listed = member.id === this.#leader ? [...this.#members.values()] : [];
    const formerLeader = this.#state === "stable" && listed.length > 0 ? member.formerId : null;
    this.#host.answer(id, {
      kind: "joined",
      ...(formerLeader === null ? {} : { formerLeader }),
      generation: this.#number,
      protocol: this.#protocol,
      member: member.id,
      leader: this.#leader,
      members: listed.map((each) => {
        return {
          id: each.id,
          instance: each.instance,
          metadata: metadataFor(this.#protocol, each.protocols),
        };
      }),
    });
  }

  // ---- assigning ----

  #sync(now: Instant, id: RequestId, request: ClassicSyncRequest): void {
    const fault = this.#validateMember(request) ?? this.#validateProtocol(request);
    const member = this.#members.get(request.member);
    if (fault !== null || member === undefined) {
      this.#refuse(id, fault ?? REBALANCING);
      return;
    }
    this.touch(now, member.id);
    if (member.syncing !== null) this.#refuse(member.syncing, REBALANCING);
    member.syncing = id;
    if (this.#state === "syncing" && member.id === this.#leader) {
      this.#state = "stable";
      this.#endsAt = NEVER;
      for (const each of this.#members.values())
        each.assignment = request.assignments.get(each.id) ?? EMPTY_BYTES;
      this.#propose(this.#number);
    } else if (this.#state === "stable" && this.#updates === 0) this.#answerSync(now, member);
  }

  #validateProtocol({ protocolType, protocolName }: ClassicSyncRequest): GroupFault | null {
    const { type, name } = this.#protocol ?? {};
    if ((protocolType ?? type) === type && (protocolName ?? name) === name) return null;
    return { code: "protocol-mismatch", what: `${this.#name} uses the ${type} protocol ${name}` };
  }

  #answerSync(now: Instant, member: Member): void {
    const id = this.#takeSync(now, member);
    if (id === null || this.#protocol === null) return;
    const isLogged = this.#state === "stable" && this.#updates <= 0;
    assert(isLogged, "the log has every assignment that a member learns", this.#name);
    const assignment = member.assignment ?? EMPTY_BYTES;
    this.#host.answer(id, { kind: "synced", protocol: this.#protocol, assignment });
  }

  #refuseSyncs(now: Instant, fault: Fault): void {
    for (const member of this.#members.values()) {
      const id = this.#takeSync(now, member);
      if (id !== null) this.#refuse(id, fault);
    }
  }

  /** The member could send no heartbeats while it waited, so its session begins anew. */
  #takeSync(now: Instant, member: Member): RequestId | null {
    const { syncing } = member;
    if (syncing !== null) this.touch(now, member.id);
    member.syncing = null;
    return syncing;
  }

  #beat(now: Instant, id: RequestId, request: ClassicHeartbeatRequest): void {
    this.touch(now, request.member);
    const fault = this.#validateMember(request);
    if (fault === null) this.#host.answer(id, { kind: "alive" });
    else this.#refuse(id, fault);
  }

  #validateMember(request: ClassicHeartbeatRequest | ClassicSyncRequest): GroupFault | null {
    const { member, instance, generation } = request;
    if (!this.#members.has(member)) return this.#unknownMemberFault(member, instance);
    if (generation !== this.#number) {
      return { code: "old-generation", generation, current: this.#number };
    }
    const isSettled = this.#state === "stable" || this.#state === "syncing";
    return isSettled ? null : REBALANCING;
  }

  #unknownMemberFault(member: string, instance: string | null): GroupFault {
    if (this.#findInstance(instance) === null) return { code: "unknown-member", member };
    return { code: "instance-replaced", instance: instance ?? "" };
  }

  // ---- members ----

  #add(
    now: Instant,
    from: Timeouts & Pick<Member, "id" | "instance"> & Partial<ClassicDetails>,
    since: number | null,
  ): Member {
    const { id, instance, sessionTimeoutMs, rebalanceTimeoutMs } = from;
    const member: Member = {
      id,
      instance,
      sessionTimeoutMs,
      rebalanceTimeoutMs,
      since,
      formerId: null,
      clientId: from.clientId ?? "",
      host: from.host ?? "",
      protocols: from.protocols ?? [],
      expiresAt: after(now, millis(sessionTimeoutMs)),
      joining: null,
      syncing: null,
      assignment: from.assignment ?? null,
    };
    this.#members.set(id, member);
    return member;
  }

  #findInstance(instance: string | null): Member | null {
    if (instance === null) return null;
    return [...this.#members.values()].find((each) => each.instance === instance) ?? null;
  }

  touch(now: Instant, id: string): boolean {
    const member = this.#members.get(id);
    if (member === undefined) return false;
    member.expiresAt = after(now, millis(member.sessionTimeoutMs));
    return true;
  }

  #leave(now: Instant, id: RequestId, request: GroupLeave): void {
    const { member, instance } = request;
    const found =
      this.#members.get(member) ?? (member === "" ? this.#findInstance(instance) : null);
    const wasGiven = this.#givenIds.delete(member);
    if (found === null && !wasGiven) {
      this.#refuse(id, this.#unknownMemberFault(member, instance));
      return;
    }
    if (found !== null) this.#lose(now, [found]);
    this.#host.answer(id, { kind: "left" });
  }

  #lose(now: Instant, members: readonly Member[]): void {
    for (const member of members) {
      this.#remove(member, { code: "unknown-member", member: member.id });
    }
    if (members.length > 0 && this.#state !== "beginning") this.#rebalance(now);
  }

  #remove(member: Member, fault: Fault): void {
    this.#members.delete(member.id);
    for (const id of [member.joining, member.syncing]) if (id !== null) this.#refuse(id, fault);
  }

  #refuse(id: RequestId, fault: Fault): void {
    this.#host.answer(id, { kind: "refused", fault });
  }

  cancelled(now: Instant, id: RequestId): void {
    for (const member of this.#members.values()) {
      if (member.syncing === id) this.#takeSync(now, member);
      if (member.joining !== id) continue;
      member.joining = null;
      this.touch(now, member.id);
    }
  }

  /**
   * The member that assigns partitions watches the topics itself, and joins again when they change.
   */
  topicsChanged(): void {}

  deadlineCame(now: Instant): void {
    for (const [id, until] of this.#givenIds) if (until <= now) this.#givenIds.delete(id);
    const members = [...this.#members.values()];
    const isLate = (member: Member) =>
      this.#state === "syncing" && this.#endsAt <= now && member.assignment === null;
    // If the first member has not assigned partitions in time, those that wait for it stay.
    const late = members.filter((each) => isLate(each) && each.syncing === null);
    this.#lose(now, [...new Set([...members.filter((each) => expiryOf(each) <= now), ...late])]);
    if (this.#state === "joining") this.#maybeBegin(now);
  }

  describe(): DescribedGroup {
    return {
      generation: this.#number,
      state: DESCRIBED[this.#state],
      protocol: this.#protocol ?? { type: this.#type, name: "" },
      members: [...this.#members.values()].map((member) => {
        const { id, instance, clientId, host, assignment } = member;
        const metadata = metadataFor(this.#protocol, member.protocols);
        return {
          id,
          instance,
          clientId,
          host,
          partitions: [],
          metadata,
          assignment: assignment ?? EMPTY_BYTES,
        };
      }),
    };
  }

  waiting(): readonly RequestId[] {
    const ids = [...this.#members.values()].flatMap(({ joining, syncing }) => [joining, syncing]);
    return ids.filter((id) => id !== null);
  }

  checkBounds(): void {
    assertAtMost("members", this.#members, GROUP_MEMBERS_MAX);
    assertOnlyLive("given ids", this.#givenIds.values(), (until) => until >= this.deadline);
  }
}

/** A member whose request waits counts as alive. `cancelled` is called when its connection ends. */
function expiryOf({ joining, syncing, expiresAt }: Member): Instant {
  return joining === null && syncing === null ? expiresAt : NEVER;
}
