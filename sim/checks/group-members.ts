// Compares what happens to the members of groups with what they have asked for: a member stays for
// as long as its session lasts, keeps a partition until it gives it up, and gets a fair share of
// its topics. Only for groups whose partitions the server assigns.

import type { Answer, ClientRequest } from "../../src/base/client-requests.ts";
import type { EntryHead } from "../../src/base/entry.ts";
import type { Assigned, GroupRequest, JoinRequest } from "../../src/base/group-requests.ts";
import type { Generation, GroupMember } from "../../src/base/groups.ts";
import type { Instant, PartitionId } from "../../src/base/ids.ts";
import type { Computer } from "../observe/observer.ts";
import type { GroupModel } from "./group-model.ts";
import { printOf } from "./lineage.ts";
import type { TopicModel } from "./topic-model.ts";
import type { Finding, Report } from "./violation.ts";

/** A timeout may pass sooner by this factor, because the clock of a node may be fast. */
const FAST_CLOCK = 0.85;
/** A leader has planned for a new member by then, even if it had to try again. */
const PLANNED_MICROS = 700_000;

/** What a member has sent to any node. */
interface Sent {
  readonly group: string;
  readonly joins: JoinRequest[];
  hasLeft: boolean;
  steady: Steady | null;
  /** The last answer that it got, and from which leadership. */
  told: { readonly leadership: string; readonly assigned: Assigned } | null;
  /** The last generation in which it gave up each partition. */
  readonly released: Map<PartitionId, number>;
  /** By leadership: when the last answered request came, and the last one that had no `givesUp`. */
  readonly heard: Map<string, { readonly at: number; readonly unaskedAt: number }>;
}

/**
 * A member has had the same partitions in one generation and leadership, and was asked for none.
 */
interface Steady {
  readonly key: string;
  readonly partitions: readonly PartitionId[];
  readonly since: Instant;
  /** When the last request came that was answered so. */
  askedAt: Instant;
  /** When the member was first seen to keep too much; null if it was not. */
  richSince: Instant | null;
}

interface Open {
  readonly request: GroupRequest;
  readonly at: Instant;
  readonly leadership: string;
  readonly commitIndex: number;
}

export class GroupMembers {
  readonly #model: GroupModel;
  readonly #topics: TopicModel;
  readonly #report: Report;
  readonly #sent = new Map<string, Sent>();
  /** Instances that an operator has asked to remove. */
  readonly #evicted = new Set<string>();
  readonly #open = new Map<string, Open>();
  /** The members that were told at one moment that they keep all that they own. */
  #settled = { key: "", members: new Set<string>() };

  constructor(model: GroupModel, topics: TopicModel, report: Report) {
    this.#model = model;
    this.#topics = topics;
    this.#report = report;
  }

  offered(node: Computer, message: ClientRequest, at: Instant): void {
    if (message.kind !== "group-member") return;
    const { request, requestId } = message;
    const sent = this.#sentBy(request.group, request.member);
    const known = { leadership: leadershipOf(node), commitIndex: node.raft?.commitIndex ?? 0 };
    this.#open.set(`${node.name} ${requestId}`, { request, at, ...known });
    if (request.kind === "join") sent.joins.push(request);
    else if (request.kind === "leave") {
      sent.hasLeft = true;
      if (request.member === "") this.#evicted.add(`${request.group} ${request.instance}`);
    } else if (request.kind === "heartbeat") {
      for (const id of request.released) {
        sent.released.set(id, Math.max(request.generation, sent.released.get(id) ?? 0));
      }
    }
  }

  answered(node: Computer, answer: Answer, now: Instant): void {
    if (this.#open.size === 0) return;
    const key = `${node.name} ${answer.requestId}`;
    const open = this.#open.get(key);
    this.#open.delete(key);
    if (open?.leadership !== leadershipOf(node)) return;
    const { request, leadership, at } = open;
    const sent = this.#sentBy(request.group, request.member);
    if (answer.kind === "group-member" && answer.answer.kind === "assigned") {
      const isAsked = answer.answer.givesUp.length > 0;
      const unaskedAt = isAsked ? (sent.heard.get(leadership)?.unaskedAt ?? -Infinity) : at;
      sent.heard.set(leadership, { at, unaskedAt });
      this.#checkKept(node, open, sent, answer.answer);
      if (!isAsked) this.#checkShares(node, open, answer.answer, now);
      this.#checkStarving(node, open, sent, answer.answer, now);
    } else if (answer.kind === "fault" && request.kind === "heartbeat") {
      const { code } = answer.fault;
      const second = this.#contradict(code, sent, leadership, now);
      if (second === null) return;
      const facts = [`${node.name} refuses ${request.member}: ${code}`, second] as const;
      this.#report({ property: "group-member-stays", facts, node: node.name });
    }
  }

  /** A member that was told to go on with a partition keeps it, unless it releases it. */
  #checkKept({ name }: Computer, open: Open, sent: Sent, assigned: Assigned): void {
    const { request, leadership } = open;
    const { told } = sent;
    sent.told = { leadership, assigned };
    if (told?.leadership !== leadership || told.assigned.since !== assigned.since) return;
    const released = request.kind === "heartbeat" ? request.released : [];
    const known = [...assigned.partitions, ...told.assigned.givesUp, ...released];
    const taken = told.assigned.partitions.find((id) => !known.includes(id));
    if (taken === undefined) return;
    const first = `${name} told ${request.member} to go on with partition number ${taken}`;
    const second = `its next answer, in generation ${assigned.generation}, takes it away`;
    this.#report({ property: "group-shares", facts: [first, second], node: name });
  }

  #contradict(code: string, sent: Sent, leadership: string, now: Instant): string | null {
    const [join] = sent.joins;
    if (join === undefined) return null;
    const { group, instance, sessionTimeoutMs, rebalanceTimeoutMs } = join;
    if (code !== "unknown-member" && code !== "instance-replaced") return null;
    const hasRival = [...this.#sent.values()].some((other) => {
      const isSame = other.group === group && other.joins[0]?.instance === instance;
      return instance !== null && other !== sent && isSame;
    });
    if (hasRival) return null;
    if (code === "instance-replaced") return "no other process has joined with its instance name";
    const heard = sent.heard.get(leadership);
    if (heard === undefined || sent.hasLeft || this.#evicted.has(`${group} ${instance}`))
      return null;
    const [silentMs, askedMs] = [(now - heard.at) / 1000, (now - heard.unaskedAt) / 1000];
    const isDue =
      silentMs >= sessionTimeoutMs * FAST_CLOCK || askedMs >= rebalanceTimeoutMs * FAST_CLOCK;
    if (isDue) return null;
    return `it was heard ${Math.round(silentMs)} ms ago, and its session lasts ${sessionTimeoutMs} ms`;
  }

  /** A generation begins and no member has to give up anything, so the shares must be even. */
  #checkShares(node: Computer, open: Open, assigned: Assigned, now: Instant): void {
    const { group, member } = open.request;
    const begun = this.#model.generations.findLast((each) => each.group === group);
    if (begun === undefined || begun.head.index <= open.commitIndex) return;
    const { head, generation } = begun;
    if (head.term !== node.raft?.term || generation.number !== assigned.generation) return;
    const own = generation.members.find(({ id }) => id === member);
    if (own?.partitions.length !== assigned.partitions.length) return;
    const key = `${head.index} ${now}`;
    if (this.#settled.key !== key) this.#settled = { key, members: new Set() };
    if (this.#settled.members.add(member).size < generation.members.length) return;
    for (const rich of generation.members) {
      const poor = generation.members.find((each) => {
        const mayTake = rich.partitions.some((id) => this.#wants(each, id));
        return mayTake && each.partitions.length + 2 <= rich.partitions.length;
      });
      if (poor === undefined) continue;
      const first = `${rich.id} keeps ${rich.partitions.length} partitions after ${printOf(head)}`;
      const second = `${poor.id} wants one of them, and has ${poor.partitions.length}`;
      this.#report({ property: "group-shares", facts: [first, second], node: node.name });
    }
  }

  /** A member that has too much is asked to give up a partition, if no other one can be given. */
  #checkStarving(node: Computer, open: Open, rich: Sent, assigned: Assigned, now: Instant): void {
    const { generation, partitions, givesUp } = assigned;
    const key = `${rich.group} ${open.leadership} ${generation}`;
    if (rich.steady?.key !== key || rich.steady.partitions.length !== partitions.length) {
      rich.steady = { key, partitions, since: now, askedAt: open.at, richSince: null };
    }
    const { steady } = rich;
    steady.askedAt = open.at;
    if (givesUp.length > 0) rich.steady = null;
    const { commitIndex = 0, lastIndex = -1 } = node.raft ?? {};
    // The leader does not plan while a generation is not committed.
    if (givesUp.length > 0 || commitIndex !== lastIndex) return;
    if (!partitions.every((id) => this.#topics.isLiving(id, commitIndex))) return;
    const poor = [...this.#sent.values()].find((each) => {
      return each.steady?.key === key && this.#isStarving(each, partitions, commitIndex, now);
    });
    steady.richSince = poor === undefined ? null : (steady.richSince ?? now);
    // After a pause, a leader answers what has waited before it plans.
    if (poor === undefined || open.at <= (steady.richSince ?? now)) return;
    const first = `${open.request.member} keeps the partitions ${partitions.join(", ")}`;
    const second = `${poor.joins[0]?.member} wants one of them, and has ${poor.steady?.partitions.length}`;
    this.#report({ property: "group-shares", facts: [first, second], node: node.name });
  }

  /** Whether it is surely a member, and can get more only from the owner of `others`. */
  #isStarving(sent: Sent, others: readonly PartitionId[], index: number, now: Instant): boolean {
    const { steady, joins, hasLeft } = sent;
    const [join] = joins;
    if (steady === null || join?.instance !== null || joins.length > 1 || hasLeft) return false;
    const timeoutMs = Math.min(join.sessionTimeoutMs, join.rebalanceTimeoutMs) * FAST_CLOCK;
    if (now - steady.askedAt >= timeoutMs * 1000 || now - steady.since < PLANNED_MICROS)
      return false;
    const wanted = join.topics.flatMap(
      (name) => this.#topics.topicAt(name, index)?.partitions ?? [],
    );
    const missing = wanted.filter(({ id }) => !steady.partitions.includes(id));
    const isOwed = missing.length > 0 && missing.every(({ id }) => others.includes(id));
    return isOwed && steady.partitions.length + 2 <= others.length;
  }

  /** Finds a generation that does not follow from the one before and from the requests. */
  findWrongGeneration(): Finding | null {
    for (const { group, head, generation, last } of this.#model.generations) {
      if (generation.protocol !== null || last.protocol !== null) continue;
      for (const member of generation.members) {
        const sent = this.#sentBy(group, member.id);
        const finding = this.#checkMember(head, member, sent, generation, last);
        if (finding !== null) return finding;
      }
    }
    return null;
  }

  #checkMember(
    head: EntryHead,
    member: GroupMember,
    { joins, released }: Sent,
    { number }: Generation,
    last: Generation,
  ): Finding | null {
    const { id, since, partitions } = member;
    const found = (property: Finding["property"], what: string): Finding => {
      return { property, facts: [printOf(head), `${id} ${what}`], node: null };
    };
    if (!joins.some((join) => termsOf(join) === termsOf(member))) {
      return found("group-member-stays", `has not joined with ${termsOf(member)}`);
    }
    // A repeated request may add a member again that was removed in between.
    const isNew = since === number && joins.length > 1;
    const before = isNew ? undefined : last.members.find((each) => each.id === id);
    if (since !== (before?.since ?? number)) {
      const first = before?.since ?? number;
      return found("group-member-stays", `is a member since generation ${first}, not ${since}`);
    }
    const unwanted = partitions.find((each) => {
      return before?.partitions.includes(each) !== true && !this.#wants(member, each);
    });
    if (unwanted !== undefined) {
      return found("group-shares", `gets partition number ${unwanted}, which it does not want`);
    }
    // A release counts for the next generation that is not proposed yet.
    const taken = before?.partitions.find((each) => {
      return !partitions.includes(each) && (released.get(each) ?? -Infinity) < number - 2;
    });
    if (taken === undefined) return null;
    return found("group-shares", `loses partition number ${taken}, which it has not given up`);
  }

  #wants({ topics }: GroupMember, id: PartitionId): boolean {
    return topics.includes(this.#topics.partition(id)?.topic ?? "default");
  }

  #sentBy(group: string, member: string): Sent {
    const key = `${group} ${member}`;
    const known = this.#sent.get(key);
    if (known !== undefined) return known;
    const nothing = { joins: [], hasLeft: false, steady: null, told: null };
    const sent: Sent = { group, ...nothing, released: new Map(), heard: new Map() };
    this.#sent.set(key, sent);
    return sent;
  }
}

function leadershipOf({ name, life, raft }: Computer): string {
  return `${name} ${life} ${raft?.term}`;
}

function termsOf(of: JoinRequest | GroupMember): string {
  const { instance, topics, sessionTimeoutMs, rebalanceTimeoutMs } = of;
  return JSON.stringify({ instance, topics, sessionTimeoutMs, rebalanceTimeoutMs });
}
