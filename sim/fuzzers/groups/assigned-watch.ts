// Checks a group whose partitions the server assigns, in the solo run of groups: who is a member
// and for how long, what each one owns, and that the leader does its part in time.

import type { PartitionId } from "../../../src/core/base/ids.ts";
import type { Generation } from "../../../src/core/entries/groups.ts";
import type {
  Assigned,
  GroupHeartbeat,
  GroupRequest,
  JoinRequest,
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
import { demandEven } from "./shares.ts";

const GATHERING_MS = GROUP_OPTIONS.gathering / 1000;

interface Member extends Timeouts {
  readonly id: string;
  readonly instance: string | null;
  topics: readonly string[];
  since: number | null;
  partitions: readonly PartitionId[];
  heardAt: number;
  /** The member's time to give up partitions has begun between these two. Null: it may not be asked. */
  unaskedAt: number;
  askedAt: number | null;
  /** The member's last answer from this leader. */
  told: Assigned | null;
  beat: { readonly asked: GroupQuestion<GroupHeartbeat>; readonly until: number } | null;
}

export class AssignedWatch implements GroupWatch {
  readonly #members = new Map<string, Member>();
  /** The members of the last generation and of the proposed one. */
  #logged: readonly Member[] = [];
  #proposed: readonly Member[] = [];
  /** Partitions that were released after the proposal. */
  #released: PartitionId[] = [];
  #leaving: { readonly asked: GroupQuestion; readonly member: Member }[] = [];
  /** When the leader has to look at what has changed; null if it has. */
  #dueAt: number | null = null;
  /** The shares when they were last found even; null if something has disturbed them since. */
  #even: Map<Member, readonly PartitionId[]> | null = null;
  /** The highest version of this leader, and of earlier ones. */
  #version = -1;
  #formerVersion = -1;

  stepped(scene: GroupScene, cause: StepCause, proposed: Generation | null): void {
    const { now, view } = scene;
    if (cause.kind === "lead") this.#restore(scene);
    else if (cause.kind === "request") this.#request(scene, cause.asked);
    else if (cause.kind === "begun") this.#begun(scene.logged);
    else if (cause.kind === "not-begun") this.#dueAt = now + RETRY_MS;
    else if (cause.kind === "topics") this.#changed(now);
    else if (cause.kind === "time") this.#expire(scene);
    else if (cause.kind === "commit") {
      const member = this.#members.get(cause.member);
      demandSame(`whether ${cause.member} may commit`, cause.isAccepted, member !== undefined);
      if (member !== undefined) member.heardAt = now;
    }
    if (view === null) this.#dueAt = null;
    demandSame("the members", idsOf(view?.members ?? []), idsOf(this.#members.values()));
    for (const described of view?.members ?? []) {
      const member = this.#members.get(described.id) as Member;
      const { id, instance, partitions } = member;
      demandSame(id, described, { instance, partitions });
      this.#checkBeat(scene, member, cause);
    }
    this.#leaving = this.#leaving.filter(({ asked, member }) => {
      const isRight = asked.answer?.kind === "left" && !this.#logged.includes(member);
      demand(isRight || asked.answer === null, "the log knows of a member that has left", {
        asked,
      });
      return !isRight;
    });
    if (proposed !== null) this.#checkProposal(scene, proposed);
    if (scene.pending === null && cause.kind === "time" && now >= (this.#dueAt ?? now))
      this.#checkPlanned(scene);
  }

  #changed(now: number): void {
    this.#dueAt ??= now + GATHERING_MS;
    this.#even = null;
  }

  #add(now: number, from: Timeouts & Pick<Member, "id" | "instance" | "topics">): Member {
    const { id, instance, topics, sessionTimeoutMs, rebalanceTimeoutMs } = from;
    const member = {
      id,
      instance,
      topics,
      sessionTimeoutMs,
      rebalanceTimeoutMs,
      since: null,
      partitions: [],
      heardAt: now,
      unaskedAt: now,
      askedAt: null,
      told: null,
      beat: null,
    };
    this.#members.set(id, member);
    return member;
  }

  #remove(now: number, member: Member, code: string): void {
    this.#members.delete(member.id);
    if (member.beat !== null) demandRefusal(member.beat.asked, code);
    this.#changed(now);
  }

  #restore({ now, logged }: GroupScene): void {
    this.#members.clear();
    this.#logged = logged.members.map(({ since, partitions, ...terms }) => {
      return Object.assign(this.#add(now, terms), { since, partitions });
    });
    this.#leaving = [];
    this.#formerVersion = this.#version;
    this.#dueAt = null;
    if (logged.members.length > 0) this.#changed(now);
  }

  #request(scene: GroupScene, asked: GroupQuestion): void {
    const { request } = asked;
    const member = this.#members.get(request.member) ?? this.#namedBy(request);
    if (request.kind === "join") this.#join(scene, asked, request);
    else if (member === undefined)
      demandRefusal(asked, strangerFault(request, this.#members.values()));
    else if (request.kind === "heartbeat")
      this.#beat(scene, asked as GroupQuestion<GroupHeartbeat>, member);
    else {
      this.#remove(scene.now, member, "unknown-member");
      this.#leaving.push({ asked, member });
    }
  }

  #namedBy({ member, instance }: Pick<GroupRequest, "member" | "instance">): Member | undefined {
    if (member !== "" || instance === null) return undefined;
    return [...this.#members.values()].find((each) => each.instance === instance);
  }

  #join(scene: GroupScene, asked: GroupQuestion, request: JoinRequest): void {
    const { now } = scene;
    const known = this.#members.get(request.member);
    const former = known ?? this.#namedBy({ ...request, member: "" });
    const member = known ?? this.#add(now, { ...request, id: request.member });
    // A repeated join moves no partition, and a static member that restarts gets its own back.
    const isHeir = former?.partitions.length === this.#even?.get(former as Member)?.length;
    const even = isHeir && former?.topics.join() === request.topics.join() ? this.#even : null;
    even?.set(member, even.get(former as Member) ?? []);
    if (former !== undefined && former !== member) this.#remove(now, former, "instance-replaced");
    Object.assign(member, { heardAt: now, topics: request.topics });
    this.#changed(now);
    this.#even = even;
    this.#checkTold(scene, member, asked);
  }

  #beat(scene: GroupScene, asked: GroupQuestion<GroupHeartbeat>, member: Member): void {
    const { now, view, logged } = scene;
    const { generation, version, released, waitMs } = asked.request;
    // Its earlier heartbeat is answered first, so what it was told is still true.
    if (member.beat !== null) this.#checkTold(scene, member, member.beat.asked);
    const kept = view?.members.find(({ id }) => id === member.id)?.partitions ?? [];
    const lost = member.partitions.filter((id) => !kept.includes(id));
    const offered = generation === logged.number ? released : [];
    demand(
      lost.every((id) => offered.includes(id)),
      "a member loses only what it releases",
      { lost },
    );
    const { told } = member;
    const next = asked.answer?.kind === "assigned" ? asked.answer.version : version;
    // Otherwise the leader has changed its mind since it last told the member.
    if (told !== null && (member.beat !== null || (lost.length === 0 && next === told.version)))
      demandSame(
        "what is released",
        lost,
        told.givesUp.filter((id) => offered.includes(id)),
      );
    if (lost.length > 0) {
      Object.assign(member, { partitions: kept, unaskedAt: now, askedAt: null });
      this.#released.push(...lost);
      this.#changed(now);
    }
    member.heardAt = now;
    member.beat = null;
    const mayWait = waitMs > 0 && generation === logged.number && next === version;
    demandSame("whether a heartbeat waits", asked.answer === null, mayWait);
    if (!mayWait) this.#checkTold(scene, member, asked);
    else {
      demand(version === told?.version, "a heartbeat with an old version does not wait", { asked });
      member.beat = { asked, until: now + Math.min(waitMs, member.sessionTimeoutMs / 2) };
    }
  }

  /** A heartbeat waits until there is news, or its time is over. */
  #checkBeat(scene: GroupScene, member: Member, { kind }: StepCause): void {
    if (member.beat === null) return;
    const { now, logged } = scene;
    const { asked, until } = member.beat;
    const { request, answer } = asked;
    if (asked.isCancelled) member.beat = null;
    else if (answer === null) {
      demandAll(
        { isInTime: now < until, isCurrent: request.generation === logged.number },
        "a heartbeat ends in time",
        {
          asked,
        },
      );
      if (member.told?.givesUp.length === 0) member.unaskedAt = now;
    } else {
      const isSame = answer.kind === "assigned" && answer.version === request.version;
      const isRight = kind === "begun" ? isSame : isSame === (now === until);
      demand(isRight, "a heartbeat ends as soon as there is news, or at its time", { asked });
      member.beat = null;
      this.#checkTold(scene, member, asked);
    }
  }

  #checkTold({ now, logged }: GroupScene, member: Member, { answer }: GroupQuestion): void {
    const { id, since, partitions, told } = member;
    demand(answer?.kind === "assigned", `${id} gets its assignment`, { answer });
    demandSame(`the answer to ${id}`, answer, { generation: logged.number, since, partitions });
    const { version, givesUp } = answer;
    demand(
      givesUp.every((each) => partitions.includes(each)),
      "it gives up what it owns",
      { answer },
    );
    const isSame = version === told?.version && givesUp.join() === told.givesUp.join();
    const isRepeated =
      version === (told?.version ?? 0) + 1 && givesUp.join() === told?.givesUp.join();
    const isNewer = version > (told?.version ?? this.#formerVersion) && !isRepeated;
    demand(isSame || isNewer, "each change, and nothing else, has a higher version", {
      told,
      answer,
    });
    demand(givesUp.length === 0 || this.#even === null, "an even group stays as it is", { answer });
    this.#version = Math.max(this.#version, version);
    // Between two versions that are further apart, it may have been asked for nothing.
    const isStillAsked = told !== null && version <= told.version + 1;
    member.askedAt = givesUp.length === 0 ? null : ((isStillAsked ? member.askedAt : null) ?? now);
    if (givesUp.length === 0) member.unaskedAt = now;
    const isLate = now > (member.askedAt ?? now) + member.rebalanceTimeoutMs;
    demand(!isLate, "a member that does not give up a partition in time is removed", { id });
    member.told = answer;
  }

  #expire({ now, view }: GroupScene): void {
    for (const member of this.#members.values()) {
      const { id, heardAt, sessionTimeoutMs, rebalanceTimeoutMs, unaskedAt, partitions } = member;
      const isSilent = now >= heardAt + sessionTimeoutMs;
      if (view?.members.some((each) => each.id === id) === true) {
        demand(!isSilent, "a member is removed when its session ends", { id });
        continue;
      }
      const mayBeLate = partitions.length > 0 && now >= unaskedAt + rebalanceTimeoutMs;
      demand(isSilent || mayBeLate, "a member stays until one of its timeouts", { id });
      this.#remove(now, member, "unknown-member");
    }
  }

  #checkProposal(scene: GroupScene, { number, protocol, members }: Generation): void {
    demand(scene.now >= (this.#dueAt ?? Number.POSITIVE_INFINITY), "changes are gathered first");
    demandSame("the next generation", [number, protocol], [scene.logged.number + 1, null]);
    demandSame(
      "its members",
      members.map(({ id }) => id),
      idsOf(this.#members.values()),
    );
    const owned = new Set([...this.#members.values()].flatMap(({ partitions }) => partitions));
    const given = members.flatMap(({ partitions }) => partitions);
    demandSame("the number of its partitions", given.length, new Set(given).size);
    this.#proposed = members.map((listed) => {
      const member = this.#members.get(listed.id) as Member;
      const { id, instance, topics, sessionTimeoutMs, rebalanceTimeoutMs, since } = member;
      const terms = { instance, topics, sessionTimeoutMs, rebalanceTimeoutMs };
      demandSame(id, listed, { ...terms, since: since ?? number });
      demandSame(
        `what ${id} keeps`,
        listed.partitions.filter((each) => owned.has(each)),
        member.partitions,
      );
      const wanted = topics.flatMap(scene.partitionsOf);
      const isWanted = listed.partitions.every((each) => owned.has(each) || wanted.includes(each));
      demandAll(
        { isWanted, isAllGiven: wanted.every((each) => given.includes(each)) },
        "members get what they want",
        { listed },
      );
      if (this.#even !== null)
        demandSame(`the share of ${id}`, listed.partitions, this.#even.get(member));
      return member;
    });
    this.#released = [];
    this.#dueAt = null;
  }

  #begun({ number, members }: Generation): void {
    this.#logged = this.#proposed;
    for (const [at, member] of this.#proposed.entries()) {
      member.since ??= number;
      member.partitions =
        members[at]?.partitions.filter((id) => !this.#released.includes(id)) ?? [];
    }
  }

  /** The leader has looked at all changes, and has no generation to wait for. */
  #checkPlanned({ view, logged, partitionsOf }: GroupScene): void {
    this.#dueAt = null;
    const members = [...this.#members.values()];
    const gone = this.#logged.filter((each) => !members.includes(each));
    demandSame("members that are gone, and still in the log", idsOf(gone), []);
    for (const { id, topics } of logged.members)
      demandSame(`the topics of ${id} in the log`, topics, this.#members.get(id)?.topics);
    demand(members.length === 0 || logged.members.length > 0, "the log knows of a new group");
    demand(this.#leaving.length === 0, "a member that leaves gets its answer");
    demand(members.length > 0 || view === null, "the leader forgets a group without members");
    if (this.#even !== null) {
      demand(view?.state !== "moving", "an even group stays as it is");
      return;
    }
    const owned = members.flatMap(({ partitions }) => partitions);
    const wanted = members.flatMap(({ topics }) => topics.flatMap(partitionsOf));
    demandSame(
      "free partitions",
      wanted.filter((id) => !owned.includes(id)),
      [],
    );
    if (view?.state !== "stable") return;
    demandEven(members, partitionsOf);
    this.#even = new Map(members.map((each) => [each, each.partitions]));
  }
}
