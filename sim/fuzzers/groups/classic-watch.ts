// Checks a group whose members assign the partitions, in the solo run of groups: who is a member
// and for how long, when all have to join again, and what is passed on to them.

import {
  EMPTY_BYTES,
  equalBytes,
  type FrozenBytes,
} from "../../../src/core/base/encoding/bytes.ts";
import type { Generation, ProtocolOffer } from "../../../src/core/entries/groups.ts";
import type {
  ClassicJoinRequest,
  GroupRequest,
  Timeouts,
} from "../../../src/core/groups/group-requests.ts";
import { GROUP_OPTIONS } from "../../../src/core/groups/groups.ts";
import { demand, demandAll, demandSame } from "../expectations.ts";
import {
  demandRefusal,
  type GroupQuestion,
  type GroupScene,
  type GroupWatch,
  idsOf,
  RETRY_MS,
  type StepCause,
  strangerFault,
} from "./group-watch.ts";

const REBALANCING = "rebalance-in-progress";

interface Member extends Timeouts {
  readonly id: string;
  readonly instance: string | null;
  protocols: readonly ProtocolOffer[];
  heardAt: number;
  assignment: FrozenBytes | null;
  join: GroupQuestion | null;
  sync: GroupQuestion | null;
}

export class ClassicWatch implements GroupWatch {
  readonly #members = new Map<string, Member>();
  /** Ids that clients have to join with, and when they expire. */
  readonly #givenIds = new Map<string, number>();
  #type = "";
  /** As the leader has last described the group. */
  #state = "stable";
  /** When members have to have joined, or to have asked for their assignment. */
  #endsAt = 0;
  #retriesAt = 0;
  /** The first generation waits for more members. */
  #isFirst = true;
  /** In this step: a reason for all members to join again. */
  #isDisturbed = false;
  /** The proposal that waits is that of a new generation. */
  #isBeginning = false;
  /** The last such proposal. */
  #beginning: Generation | null = null;

  stepped(scene: GroupScene, cause: StepCause, proposed: Generation | null): void {
    const { now, view, logged } = scene;
    const state = view?.state ?? "stable";
    this.#isDisturbed = false;
    if (cause.kind === "lead") this.#restore(scene);
    else if (cause.kind === "request") this.#request(scene, cause.asked);
    else if (cause.kind === "cancelled") this.#cancelled(now, cause.asked);
    else if (cause.kind === "begun" || cause.kind === "not-begun") this.#decided(scene, cause.kind);
    else if (cause.kind === "commit") {
      const member = this.#members.get(cause.member);
      const mayCommit = member !== undefined && !this.#isBeginning && this.#state !== "assigning";
      demandSame(`whether ${cause.member} may commit`, cause.isAccepted, mayCommit);
      if (member !== undefined) member.heardAt = now;
    }
    if (cause.kind === "time") this.#expire(now);
    if (this.#isDisturbed && this.#state !== "moving") this.#rebalance(now, logged);
    if (this.#state === "moving" && !this.#isBeginning) this.#checkJoining(scene, proposed);
    else if (proposed !== null) {
      const isRestart = this.#state === "stable" && proposed.number === logged.number;
      demand(isRestart, "a generation begins only after the members have joined", { proposed });
    }
    if (proposed !== null) this.#checkProposal(scene, proposed);
    demandSame("the members", idsOf(view?.members ?? []), idsOf(this.#members.values()));
    if (this.#members.size > 0) demandSame("the state of the group", state, this.#state);
    for (const member of this.#members.values()) this.#checkWaiting(scene, member);
    if (this.#members.size > 0 || this.#isBeginning) return;
    if (logged.members.length === 0) this.#state = "stable";
    if (this.#state === "stable" && this.#givenIds.size === 0 && scene.pending === null)
      demand(view === null, "the leader forgets a group without members");
  }

  #add(
    now: number,
    {
      id,
      instance,
      sessionTimeoutMs,
      rebalanceTimeoutMs,
    }: Timeouts & Pick<Member, "id" | "instance">,
  ): Member {
    const nothing = { protocols: [], assignment: null, join: null, sync: null };
    const member = { id, instance, sessionTimeoutMs, rebalanceTimeoutMs, heardAt: now, ...nothing };
    this.#members.set(id, member);
    return member;
  }

  #remove({ id, join, sync }: Member, code = "unknown-member"): void {
    this.#members.delete(id);
    for (const asked of [join, sync]) if (asked !== null) demandRefusal(asked, code);
    this.#isDisturbed = true;
  }

  #restore({ now, logged }: GroupScene): void {
    this.#members.clear();
    this.#givenIds.clear();
    for (const member of logged.members) Object.assign(this.#add(now, member), member.classic);
    this.#type = logged.protocol?.type ?? "";
    this.#state = logged.members[0]?.classic?.assignment === null ? "assigning" : "stable";
    this.#endsAt = now + this.#longestMs;
    this.#isBeginning = false;
  }

  get #longestMs(): number {
    return Math.max(0, ...[...this.#members.values()].map((each) => each.rebalanceTimeoutMs));
  }

  #rebalance(now: number, logged: Generation): void {
    this.#state = "moving";
    this.#isFirst = logged.members.length === 0;
    this.#endsAt = now + (this.#isFirst ? GROUP_OPTIONS.firstJoinDelay / 1000 : this.#longestMs);
  }

  #request(scene: GroupScene, asked: GroupQuestion): void {
    const { request } = asked;
    const { now, logged } = scene;
    const member = this.#members.get(request.member);
    if (request.kind === "classic-join") this.#join(scene, asked, request);
    else if (request.kind === "leave") this.#leave(asked);
    else if (member === undefined)
      demandRefusal(asked, strangerFault(request, this.#members.values()));
    else if (request.kind === "classic-heartbeat" || request.kind === "classic-sync") {
      const isOld = request.generation !== logged.number;
      const isRefused = isOld || this.#state === "moving";
      if (!isRefused || request.kind === "classic-heartbeat") member.heardAt = now;
      if (isRefused) demandRefusal(asked, isOld ? "old-generation" : REBALANCING);
      else if (request.kind === "classic-sync")
        this.#sync(logged, asked, member, request.assignments);
      else demandSame("the answer to a heartbeat", asked.answer, { kind: "alive" });
    }
  }

  #named({ instance }: GroupRequest): Member | undefined {
    return [...this.#members.values()].find(
      (each) => instance !== null && each.instance === instance,
    );
  }

  #leave(asked: GroupQuestion): void {
    const { request } = asked;
    const member = request.member === "" ? this.#named(request) : this.#members.get(request.member);
    if (member !== undefined) this.#remove(member);
    if (this.#givenIds.delete(request.member) || member !== undefined)
      demandSame("the answer to a member that leaves", asked.answer, { kind: "left" });
    else demandRefusal(asked, strangerFault(request, this.#members.values()));
  }

  #whyRefused(request: ClassicJoinRequest): string | null {
    const { member: id, protocols, protocolType } = request;
    const others = [...this.#members.values()].filter((each) => each.id !== id);
    const fits = protocols.some(({ name }) => others.every((each) => knows(each, name)));
    if (!fits || (others.length > 0 && protocolType !== this.#type)) return "protocol-mismatch";
    const isKnown = id === "" || this.#members.has(id) || this.#givenIds.has(id);
    return isKnown ? null : strangerFault(request, others);
  }

  #join({ now, logged }: GroupScene, asked: GroupQuestion, request: ClassicJoinRequest): void {
    const { member: id, newMember, protocols } = request;
    const code = this.#whyRefused(request);
    if (code !== null) {
      demandRefusal(asked, code);
      return;
    }
    this.#type = request.protocolType;
    if (id === "" && request.isIdRequired && request.instance === null) {
      demandSame("the answer to a first join", asked.answer, {
        kind: "id-required",
        member: newMember,
      });
      this.#givenIds.set(newMember, now + request.sessionTimeoutMs);
      return;
    }
    this.#givenIds.delete(id);
    const known = this.#members.get(id);
    const former = known ?? this.#named(request);
    if (known?.join) demandRefusal(known.join, REBALANCING);
    else if (known === undefined && former !== undefined) this.#remove(former, "instance-replaced");
    const member = known ?? this.#add(now, { ...request, id: id || newMember });
    // The others go on if a member only repeats its join, or a static one restarts.
    const isSame = JSON.stringify(former?.protocols) === JSON.stringify(protocols);
    const isStable = this.#state === "stable";
    const assigns = isStable && nameOf(former) === nameOf(logged.members[0]);
    Object.assign(member, {
      protocols,
      heardAt: now,
      join: asked,
      assignment: former?.assignment ?? null,
    });
    const isRestart = isStable && former !== undefined && this.#isPreferred(logged.protocol?.name);
    this.#isDisturbed = known === undefined ? !isRestart : !isSame || assigns;
  }

  /** Whether no other protocol is the first choice of more members. */
  #isPreferred(protocol: string | undefined): boolean {
    const all = [...this.#members.values()];
    const choices = all.map(
      ({ protocols }) => protocols.find(({ name }) => all.every((each) => knows(each, name)))?.name,
    );
    const votesFor = (name: string | undefined) => choices.filter((each) => each === name).length;
    return choices.every((name) => votesFor(name) <= votesFor(protocol));
  }

  #sync(
    logged: Generation,
    asked: GroupQuestion,
    member: Member,
    given: ReadonlyMap<string, FrozenBytes>,
  ): void {
    if (member.sync !== null) demandRefusal(member.sync, REBALANCING);
    member.sync = asked;
    if (member.assignment !== null) return;
    if (member.id === logged.members[0]?.id) {
      this.#state = "stable";
      for (const each of this.#members.values())
        each.assignment = given.get(each.id) ?? EMPTY_BYTES;
    }
  }

  #cancelled(now: number, asked: GroupQuestion): void {
    for (const member of this.#members.values()) {
      if (member.sync === asked) Object.assign(member, { sync: null, heardAt: now });
      if (member.join === asked) Object.assign(member, { join: null, heardAt: now });
    }
  }

  #decided({ now, logged, pending }: GroupScene, kind: "begun" | "not-begun"): void {
    const isOfRestart = !this.#isBeginning || (pending !== null && pending === this.#beginning);
    if (isOfRestart) {
      this.#isDisturbed = kind === "not-begun";
      return;
    }
    this.#isBeginning = false;
    this.#isFirst = logged.members.length === 0;
    this.#endsAt = this.#retriesAt = now + RETRY_MS;
    if (kind === "not-begun") return;
    this.#state = "assigning";
    this.#endsAt = now + this.#longestMs;
    this.#isDisturbed = idsOf(logged.members).join() !== idsOf(this.#members.values()).join();
    if (this.#isDisturbed) return;
    for (const member of this.#members.values())
      Object.assign(member, { assignment: null, heardAt: now });
  }

  #expire(now: number): void {
    for (const [id, until] of this.#givenIds) if (now >= until) this.#givenIds.delete(id);
    for (const member of this.#members.values()) {
      const isSilent =
        (member.join ?? member.sync) === null && now >= member.heardAt + member.sessionTimeoutMs;
      const isLate = this.#state === "assigning" && now >= this.#endsAt && member.sync === null;
      if (isSilent || isLate) this.#remove(member);
    }
  }

  /** A generation begins when all have joined. After the timeout it does without the others. */
  #checkJoining({ now }: GroupScene, proposed: Generation | null): void {
    const all = [...this.#members.values()];
    const absent = all.filter(({ join }) => join === null);
    const isOver = now >= this.#endsAt;
    if (proposed === null && isOver && absent.length === all.length && all.length > 0) {
      // Static members keep their places until their sessions end, but one has to be there.
      this.#removeAbsent();
      const ends = [...this.#members.values()].map((each) => each.heardAt + each.sessionTimeoutMs);
      demand(ends.length > 0, "a generation without members begins");
      this.#endsAt = Math.min(...ends);
      return;
    }
    const mustBegin = this.#isFirst ? isOver && all.length > 0 : isOver || absent.length === 0;
    if (proposed === null) {
      // After a refusal, the leader waits for its next attempt or for another request.
      const mayWait = !isOver && this.#retriesAt === this.#endsAt;
      demand(!mustBegin || mayWait, "a generation begins in time");
      return;
    }
    demand(mustBegin, "a generation waits for the members", { proposed });
    this.#removeAbsent();
    this.#isBeginning = true;
    this.#beginning = proposed;
  }

  #removeAbsent(): void {
    for (const each of this.#members.values()) {
      if (each.join === null && each.instance === null) this.#remove(each);
    }
  }

  #checkProposal({ logged }: GroupScene, { number, protocol, members }: Generation): void {
    demandSame("the next generation", number, logged.number + (this.#isBeginning ? 1 : 0));
    demandSame("its members", idsOf(members), idsOf(this.#members.values()));
    const all = members.map((listed) => {
      const member = this.#members.get(listed.id) as Member;
      const { id, instance, sessionTimeoutMs, rebalanceTimeoutMs } = member;
      demandSame(id, listed, { instance, sessionTimeoutMs, rebalanceTimeoutMs });
      const since = logged.members.find((each) => each.id === id)?.since ?? number;
      demand(instance !== null || listed.since === since, "a member keeps its first generation", {
        listed,
      });
      return member;
    });
    if (!this.#isBeginning) {
      demandSame(
        "the generation after a restart",
        [protocol, nameOf(members[0])],
        [logged.protocol, nameOf(logged.members[0])],
      );
      return;
    }
    if (all.length === 0) return;
    demand(all[0]?.join !== null, "the member that assigns is there");
    const isChosen = this.#isPreferred(protocol?.name);
    demandAll(
      { isChosen, hasGroupType: protocol?.type === this.#type },
      "most members prefer the protocol",
      {
        protocol,
      },
    );
  }

  /** A join waits for its generation, and a request for an assignment for the first member. */
  #checkWaiting({ now, logged, pending }: GroupScene, member: Member): void {
    const { id, join, sync, assignment } = member;
    const stored = logged.members.find((each) => each.id === id)?.classic?.assignment ?? null;
    if (sync?.answer || join?.answer) member.heardAt = now;
    const isMoving = this.#state === "moving";
    if (
      sync !== null &&
      (isMoving || (assignment !== null && pending === null) || sync.answer !== null)
    ) {
      member.sync = null;
      const { answer } = sync;
      const isRight =
        answer?.kind === "synced" &&
        assignment !== null &&
        stored === assignment &&
        equalBytes(answer.assignment, assignment);
      if (isMoving) demandRefusal(sync, REBALANCING);
      else
        demand(isRight, `${id} gets what the first member has assigned, once it is in the log`, {
          answer,
        });
    }
    if (join === null) return;
    if (join.answer === null) {
      demand(isMoving || pending !== null, "a join is answered when its generation has begun", {
        id,
      });
      return;
    }
    member.join = null;
    const { number: generation, protocol, members } = logged;
    const isListed = members.some((each) => each.id === id);
    demandAll(
      { isSettled: !isMoving, isListed },
      "a member learns only of a generation that has it",
      { id },
    );
    const leader = (pending ?? logged).members[0]?.id;
    const listed = [...(id === leader ? this.#members.values() : [])].map((each) => {
      const offer = each.protocols.find(({ name }) => name === protocol?.name);
      return { id: each.id, instance: each.instance, metadata: offer?.metadata ?? EMPTY_BYTES };
    });
    demandSame(`the answer to ${id}`, join.answer, {
      generation,
      protocol,
      member: id,
      leader,
      members: listed,
    });
  }
}

function knows({ protocols }: Member, name: string): boolean {
  return protocols.some((each) => each.name === name);
}

/** The name stays the same when a static member restarts. */
function nameOf(member: Pick<Member, "id" | "instance"> | undefined): string | undefined {
  return member?.instance ?? member?.id;
}
