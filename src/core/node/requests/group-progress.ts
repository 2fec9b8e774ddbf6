// Finds out since when a group with lag has made no progress, and why. Nothing of this is replicated.
//
// Progress is an offset that moves, so it shows for every client. Each member compares the offsets every few
// seconds, so that a new leader knows of old stalls. It does so when something else has woken the duties,
// and sets no timer. The reasons come from workers' heartbeats, which only the leader gets.

import { assertAtMost } from "../../base/assert.ts";
import { kindOfLag } from "../../base/dead-letters.ts";
import type { FoundStall, GroupStall, WorkerCondition } from "../../base/group-stalls.ts";
import { after, type Instant, millis, type PartitionId } from "../../base/ids.ts";
import { type GroupRequest, isJoin } from "../../groups/group-requests.ts";
import type { GroupView } from "../../state/groups.ts";
import type { NodeContext } from "../context.ts";
import { type ProgressSource, topicsOf } from "./group-reads.ts";

const ROUND_PAUSE = millis(5000);
const STEP_PAUSE = millis(20);
/** One step looks at about this many partitions. A group with more is judged by its first ones. */
const STEP_PARTITIONS_MAX = 10_000;
/** Beyond this many, a group gets only one. */
const MARKS_MAX = 100_000;

/** How long a stall lasts before it is shown. A retry or a transaction usually ends sooner, and so does a slow call. */
const SHOWN_AFTER: Readonly<Record<GroupStall["reason"], number>> = {
  outage: 0,
  paused: 0,
  stopped: 0,
  retrying: millis(10_000),
  transaction: millis(10_000),
  "no-members": millis(60_000),
  unknown: millis(60_000),
};

/** Since when a partition has had lag at the same offset. */
interface Mark {
  readonly offset: number;
  readonly since: Instant;
}

interface Watched {
  marks: ReadonlyMap<PartitionId, Mark>;
  /** By member. */
  readonly reports: Map<string, WorkerCondition>;
  /** The report of a worker that an error has stopped. It stays until a member joins, or the lag is gone. */
  farewell: WorkerCondition | null;
  /** Since when the group has had members; null while it has none. */
  activeSince: Instant | null;
  /** The partitions that the last look went through. */
  weight: number;
}

export class GroupProgress implements ProgressSource {
  readonly #context: Pick<NodeContext, "replica" | "clocks" | "now">;
  readonly #groups = new Map<string, Watched>();
  #markCount = 0;
  /** The groups that this round has yet to visit. */
  #round: string[] = [];
  #nextStepAt = 0 as Instant;

  constructor(context: Pick<NodeContext, "replica" | "clocks" | "now">) {
    this.#context = context;
  }

  advance(now: Instant): void {
    if (now < this.#nextStepAt) return;
    const { groups, committed } = this.#context.replica.state;
    if (this.#round.length === 0)
      this.#round = [...new Set([...this.#groups.keys(), ...groups.names()])];
    for (let weight = 0; weight < STEP_PARTITIONS_MAX && this.#round.length > 0; weight += 10) {
      const name = this.#round.pop() as string;
      const view = groups.view(name, committed.timestamp);
      if (view !== null) weight += this.#look(now, view).weight + view.offsetCount;
      else {
        this.#markCount -= this.#groups.get(name)?.marks.size ?? 0;
        this.#groups.delete(name);
      }
    }
    this.#nextStepAt = after(now, this.#round.length > 0 ? STEP_PAUSE : ROUND_PAUSE);
  }

  onLeadershipLost(): void {
    for (const watched of this.#groups.values()) {
      watched.reports.clear();
      watched.farewell = null;
    }
  }

  /** Keeps the report in a member's request. */
  heard(request: GroupRequest): void {
    const { kind, group, member } = request;
    const known = this.#groups.get(group);
    if (known !== undefined && isJoin(request)) known.farewell = null;
    const report = "report" in request ? request.report : undefined;
    if (!report || !this.#context.replica.state.groups.hasMember(group, member)) return;
    const watched = this.#watch(group);
    watched.reports.set(member, report);
    if (kind === "leave") watched.farewell = report;
  }

  findReport(group: string, member: string): WorkerCondition | undefined {
    return this.#groups.get(group)?.reports.get(member);
  }

  examine(view: GroupView): ReturnType<ProgressSource["examine"]> {
    const { weight } = this.#look(this.#context.now(), view);
    return { stall: this.findStall(view), weight };
  }

  /** Goes by the last look. It changes nothing, because a recording of the node lacks the scrapes that call it. */
  findStall(view: GroupView): FoundStall | undefined {
    const watched = this.#groups.get(view.group.name);
    if (watched === undefined) return undefined;
    const [oldest] = [...watched.marks]
      .filter(([id, { offset }]) => this.#findLaggingOffset(view, watched, id) === offset)
      .sort(([, a], [, b]) => a.since - b.since);
    return oldest && this.#explain(this.#context.now(), view, watched, ...oldest);
  }

  #watch(name: string): Watched {
    return this.#groups.getOrInsertComputed(name, () => {
      return { marks: new Map(), reports: new Map(), farewell: null, activeSince: null, weight: 0 };
    });
  }

  #look(now: Instant, view: GroupView): Watched {
    const { name, generation } = view.group;
    const watched = this.#watch(name);
    const { reports, marks: before } = watched;
    const members = new Set(generation.members.map(({ id }) => id));
    for (const member of reports.keys()) if (!members.has(member)) reports.delete(member);
    watched.activeSince = members.size === 0 ? null : (watched.activeSince ?? now);
    const marks = new Map<PartitionId, Mark>();
    const spare = Math.max(1, MARKS_MAX - this.#markCount + before.size);
    watched.weight = 0;
    for (const id of this.#listPartitions(view, watched).take(STEP_PARTITIONS_MAX)) {
      watched.weight++;
      const offset = this.#findLaggingOffset(view, watched, id);
      if (offset === null || marks.size === spare) continue;
      const known = before.get(id);
      marks.set(id, known?.offset === offset ? known : { offset, since: now });
    }
    if (marks.size === 0) watched.farewell = null;
    this.#markCount += marks.size - before.size;
    watched.marks = marks;
    return watched;
  }

  /** Retries wait on purpose, so their topics count only while a worker holds records back. */
  *#listPartitions(view: GroupView, { reports }: Watched): Generator<PartitionId> {
    const { state } = this.#context.replica;
    const isHeld = reports.values().some(({ state }) => state === "outage");
    for (const topic of topicsOf(state, view)) {
      const kind = kindOfLag(view.group.name, topic);
      if (kind === "records" || (kind === "retries" && isHeld))
        yield* state.topics.partitionsOf(topic);
    }
  }

  /** Null if the group has no lag in the partition. Retention is no progress, so it does not move the result. */
  #findLaggingOffset(view: GroupView, { reports }: Watched, id: PartitionId): number | null {
    const { topics } = this.#context.replica.state;
    if (topics.placeOf(id) === null) return null;
    const [{ startOffset, endOffset }, offset] = [topics.infoOf(id), view.offsetOf(id) ?? 0];
    const lag = endOffset - Math.max(offset, startOffset);
    // Some of Kafka's clients never commit past the marker that ends a transaction.
    const isMarker = lag === 1 && reports.size === 0 && topics.ranges.mayEndWithMarker(id);
    return lag > 0 && !isMarker ? offset : null;
  }

  #explain(
    now: Instant,
    { group }: GroupView,
    { reports, farewell, activeSince }: Watched,
    id: PartitionId,
    { offset, since }: Mark,
  ): FoundStall | undefined {
    const { members } = group.generation;
    const owner = members.find(({ partitions }) => partitions.includes(id));
    // The member of a worker that reads only its retry topics sends no report.
    const report =
      (members.length === 0 ? farewell : reports.get(owner?.id ?? "")) ??
      reports.values().find(({ state }) => state !== "running");
    const transaction = this.#findBlocker(id, offset);
    let reason: GroupStall["reason"] = transaction === "" ? "unknown" : "transaction";
    if (members.length === 0) reason = "no-members";
    if (report !== undefined && report.state !== "running" && reason !== "transaction")
      reason = report.state;
    // A member that has just joined a resting group needs some time, too.
    if (now - Math.max(since, activeSince ?? 0) < SHOWN_AFTER[reason]) return undefined;
    const place = this.#context.replica.state.topics.placeOf(id);
    if (place === null) return undefined;
    const isFailing = reason === report?.state && reason !== "paused";
    return {
      topic: place.topic,
      partition: place.partition,
      sinceMs: Math.max(0, Math.round(this.#context.clocks.own(now) - (now - since) / 1000)),
      reason,
      isStuck: reason !== "no-members",
      transaction,
      error: (isFailing && report?.error) || "",
      errorTopic: report?.errorTopic ?? "",
    };
  }

  /** Returns the id of the open transaction at which the group's readers wait; empty if there is none. */
  #findBlocker(id: PartitionId, offset: number): string {
    const { topics, transactions } = this.#context.replica.state;
    const range = topics.ranges.firstOpen(id);
    const next = Math.max(offset, topics.infoOf(id).startOffset);
    const isWaiting = range !== null && range.firstOffset <= next;
    const open = isWaiting ? transactions.open : [];
    return open.find(({ producerId }) => producerId === range?.producerId)?.id ?? "";
  }

  checkBounds(): void {
    // A round forgets the deleted groups, and as many may have been created meanwhile.
    const groupsMax = 2 * Math.max(this.#context.replica.state.groups.groupsMax, 10_000);
    assertAtMost("watched groups", this.#groups, groupsMax);
    assertAtMost("groups of a round", this.#round, groupsMax);
    assertAtMost("marks of groups", { size: this.#markCount }, MARKS_MAX + this.#groups.size);
  }
}
