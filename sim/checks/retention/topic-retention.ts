// Checks the trims that leaders propose because of a topic's limits. A trim removes only records
// that exceed the limits. Old limits no longer count once a client knows that they were changed.
// retention.ts does it for the default topic.

import {
  earlier,
  type Instant,
  type LogIndex,
  NEVER,
  NO_INDEX,
} from "../../../src/core/base/ids.ts";
import { nameOf } from "../../../src/core/entries/cluster-members.ts";
import { type EntryHead, FRAME_HEADER_BYTES } from "../../../src/core/entries/entry.ts";
import type { TopicSettings } from "../../../src/core/entries/topics.ts";
import type { ShortRequest } from "../../cluster/requests.ts";
import type { Plan } from "../../plan/plan.ts";
import { places } from "../../plan/script.ts";
import { nameOf as nameAt } from "../../world/server.ts";
import { WALL_AT_START_MS } from "../../world/sim-clock.ts";
import type { CompactedTopics } from "../answers/compacted-topics.ts";
import { readOldHistory } from "../old-history.ts";
import type { CommittedLog } from "../raft/committed-log.ts";
import {
  describePartition,
  localStartIn,
  type PartitionModel,
  type TopicBatch,
  type TopicModel,
} from "../state/topic-model.ts";
import type { CheckFinding } from "../violation.ts";
import {
  areMostClocksRight,
  clockErrorMs,
  commonLeapAtMs,
  mayTimeBeAhead,
  mayTimeBeBehind,
} from "./retention.ts";

type Limits = Pick<TopicSettings, "retentionBytes" | "retentionMs">;

/** When a trim was first written or sent. */
interface Proposed {
  readonly at: Instant;
  /** The last entry that was committed on any node. */
  readonly committed: LogIndex;
  /** Full members were told that topics need no entry before this one. */
  readonly announced: LogIndex;
}

export class TopicRetentionModel {
  readonly #model: TopicModel;
  readonly #committed: CommittedLog;
  readonly #plan: Plan;
  /** Null: the clocks may be too wrong for any statement about ages. */
  readonly #clockErrorMs: number | null;
  readonly #hasSteps: boolean;
  /** When all clocks leap ahead; null if they do not. */
  readonly #leapAtMs: number | null;
  /** Until then all nodes know that no record got older by that leap. */
  #leapKnownUntil: Instant = NEVER;
  /** When the records of a batch were first sent to a node, by their checksum. */
  readonly #offeredAt = new Map<number, Instant>();
  /** Batches that were sent while a majority needed a clock that was behind. */
  readonly #stampedBehind = new Set<number>();
  /** Trims that clients have requested. */
  readonly #requested = new Set<string>();
  /** The highest of them for each place. */
  readonly #furthest = new Map<string, number>();
  readonly #proposed = new Map<string, Proposed>();

  constructor(model: TopicModel, committed: CommittedLog, plan: Plan) {
    this.#model = model;
    this.#committed = committed;
    this.#plan = plan;
    this.#clockErrorMs = areMostClocksRight(plan) ? clockErrorMs(plan) : null;
    this.#leapAtMs = commonLeapAtMs(plan);
    this.#hasSteps = plan.mishaps.some(({ kind }) => kind === "wall-step");
  }

  /** A restored cluster has trims that were requested from the former one. */
  inherit(former: TopicRetentionModel): void {
    for (const trim of former.#requested) this.#requested.add(trim);
    for (const [place, offset] of former.#furthest) this.#furthest.set(place, offset);
    for (const [entry, proposed] of former.#proposed) this.#proposed.set(entry, proposed);
  }

  /** A node that starts after a leap of all clocks may not know of it. */
  nodeStarted(now: Instant): void {
    if (now / 1000 >= (this.#leapAtMs ?? 0))
      this.#leapKnownUntil = earlier(this.#leapKnownUntil, now);
  }

  /** `voters` returns the places of the voters that answer, and the number of all voters. */
  offered(
    request: ShortRequest,
    now: Instant,
    voters: () => [readonly number[], number] = () => [[], 0],
  ): void {
    if (request.kind !== "append" || request.topic === undefined) return;
    const { draft, topic } = request;
    if (draft.kind === "records" && !this.#offeredAt.has(draft.bodyCrc)) {
      this.#offeredAt.set(draft.bodyCrc, now);
    }
    if (draft.kind === "records" && this.#hasSteps && mayTimeBeBehind(this.#plan, ...voters())) {
      this.#stampedBehind.add(draft.bodyCrc);
    }
    if (draft.control?.kind !== "trim") return;
    this.#requested.add(trimName(topic.name, topic.partition ?? 0, draft.control.startOffset));
    const place = `${topic.name}/${topic.partition ?? 0}`;
    this.#furthest.set(place, Math.max(draft.control.startOffset, this.#furthest.get(place) ?? 0));
  }

  /** An entry was written or sent. Full members may have removed those before `announced`. */
  seen({ control, index, term }: EntryHead, now: Instant, announced: LogIndex = NO_INDEX): void {
    const isDrop = control?.kind === "offload" && control.change.kind === "dropped";
    if (!isDrop && (control?.kind !== "trim" || control.partition === undefined)) return;
    const key = `${index}@${term}`;
    if (this.#proposed.has(key)) return;
    this.#proposed.set(key, { at: now, committed: this.#committed.lastIndex, announced });
  }

  furthestRequested({ topic, ordinal }: PartitionModel): number {
    return this.#furthest.get(`${topic}/${ordinal}`) ?? 0;
  }

  /** Finds an entry that has removed too much. */
  findEarlyTrim(): CheckFinding | null {
    for (const partition of this.#model.partitions) {
      let before = 0;
      for (const { index, value } of partition.starts) {
        // The start passes a gap once the objects before it are gone.
        const gaps = partition.gaps.filter((gap) => gap.index < index);
        const end = gaps.reduceRight((to, gap) => (gap.end === to ? gap.offset : to), value);
        const finding = end > before ? this.#checkTrim(partition, index, before, end) : null;
        if (finding !== null) return finding;
        before = value;
      }
      for (const { index, offset, end } of partition.gaps) {
        const finding = this.#checkTrim(partition, index, offset, end);
        if (finding !== null) return finding;
      }
    }
    return null;
  }

  /** Finds a trim of a compacted topic that removes a record which nothing replaces. */
  findLostKey(compacted: Pick<CompactedTopics, "firstNeeded">): CheckFinding | null {
    for (const partition of this.#model.partitions) {
      const { topic, ordinal, starts } = partition;
      // A full disk removes records for a requested trim, even if it is never committed.
      let before = this.#furthest.get(`${topic}/${ordinal}`) ?? 0;
      for (const { index, value } of starts) {
        before = Math.max(before, this.#announcedStart(partition, index));
        const isCompacted = this.#model.topicAt(topic, index)?.settings.cleanup === "compact";
        const needed = isCompacted ? compacted.firstNeeded(partition, before, value, index) : null;
        before = Math.max(before, value);
        if (needed === null) continue;
        const first = `nothing replaces offset ${needed} of ${describePartition(partition)}`;
        const facts = [first, `entry ${index} trims it to offset ${value}`] as const;
        return { property: "compaction-keeps", facts, node: null };
      }
    }
    return null;
  }

  /** The trim in entry `index` may go this far to repeat one that full members were told of. */
  #announcedStart({ batches }: PartitionModel, index: LogIndex): number {
    const proposed = this.#proposed.get(`${index}@${this.#committed.at(index)?.term}`);
    return batches.findLast((batch) => batch.index < (proposed?.announced ?? NO_INDEX))?.end ?? 0;
  }

  /** Where the objects end that were dropped before their local copies were trimmed. */
  #droppedEnd({ id }: PartitionModel, index: LogIndex): number {
    const dropped = this.#model.offload.objects.filter(({ diedIndex }) => diedIndex < index);
    return dropped.flatMap(({ spans }) => spans).findLast((span) => span.id === id)?.end ?? 0;
  }

  #checkTrim(
    partition: PartitionModel,
    index: LogIndex,
    before: number,
    startOffset: number,
  ): CheckFinding | null {
    const { topic, ordinal, batches } = partition;
    const isOld = index <= readOldHistory(this.#plan).length;
    if (isOld || this.#requested.has(trimName(topic, ordinal, startOffset))) return null;
    // An announced trim is repeated only for the records on the disks.
    const isLocal = before >= localStartIn(partition, index - 1);
    if (isLocal && startOffset <= this.#announcedStart(partition, index)) return null;
    // Objects have these records, or had them until they were dropped.
    if (isLocal && startOffset <= this.#droppedEnd(partition, index)) return null;
    const proposed = this.#proposed.get(`${index}@${this.#committed.at(index)?.term}`);
    const limits = this.#limitsBetween(topic, proposed?.committed ?? index - 1, index - 1);
    if (limits === null) return null;
    const kept = batches.filter((batch) => batch.offset >= startOffset && batch.index < index);
    const keptBytes = this.#bytesOf(kept);
    const removed = batches.filter(({ offset, end }) => end > before && offset < startOffset);
    const youngestMs = this.#mayTimeBeAhead(index)
      ? Number.POSITIVE_INFINITY
      : this.#ageOf(removed.at(-1), proposed?.at ?? (0 as Instant));
    const isAllowed = limits.some(({ retentionBytes, retentionMs }) => {
      const isTooMuch = retentionBytes !== null && keptBytes >= retentionBytes;
      return isTooMuch || (retentionMs !== null && youngestMs >= retentionMs);
    });
    if (isAllowed) return null;
    const asked = limits.map(describeLimits).join(" or ");
    const first = `${describePartition(partition)} may keep ${asked}`;
    const age = Number.isFinite(youngestMs) ? `, and removes one that is ${youngestMs} ms old` : "";
    const second = `entry ${index} trims it to offset ${startOffset}: ${keptBytes} bytes stay${age}`;
    return { property: "topic-retention-keeps", facts: [first, second], node: null };
  }

  /**
   * The limits of a topic after each of these entries. Null: it has both a limit and compaction, so a
   * trim may pass young records that were replaced.
   */
  #limitsBetween(topic: string, from: number, to: number): readonly Limits[] | null {
    const found = new Set<TopicSettings>();
    for (let index = Math.min(from, to); index <= to; index++) {
      const settings = this.#model.topicAt(topic, index)?.settings;
      if (settings !== undefined) found.add(settings);
    }
    const unlimited = { retentionMs: null, retentionBytes: null };
    const all = [...found].map((each) =>
      each.cleanup === "compact" ? { ...each, ...unlimited } : each,
    );
    const hasBoth = ({ cleanup, retentionMs, retentionBytes }: TopicSettings): boolean =>
      cleanup !== "delete" && (retentionMs ?? retentionBytes) !== null;
    return all.some(hasBoth) ? null : all;
  }

  /** Only the clocks of voters count, and a change before `index` may have left mostly wrong ones. */
  #mayTimeBeAhead(index: LogIndex): boolean {
    if (!this.#hasSteps || this.#clockErrorMs === null) return false;
    return this.#committed.heads.slice(0, index).some(({ control }) => {
      if (control?.kind !== "membership") return false;
      const names = control.membership.voters.map(nameOf);
      const voters = places(this.#plan.nodes).filter((place) => names.includes(nameAt(place)));
      return mayTimeBeAhead(this.#plan, voters);
    });
  }

  #bytesOf(batches: readonly TopicBatch[]): number {
    return batches.reduce((sum, { index }) => {
      return sum + FRAME_HEADER_BYTES + (this.#committed.at(index)?.bodyLength ?? 0);
    }, 0);
  }

  /** The highest age in ms that a batch may have had by the clocks of the nodes. */
  #ageOf(batch: TopicBatch | undefined, now: Instant): number {
    const offeredAt = this.#offeredAt.get(batch?.bodyCrc ?? 0);
    const isKnownLeap = this.#leapAtMs !== null && now < this.#leapKnownUntil;
    const errorMs = isKnownLeap ? clockErrorMs(this.#plan) : this.#clockErrorMs;
    if (errorMs === null || offeredAt === undefined) return Number.POSITIVE_INFINITY;
    const ageMs = Math.ceil((now - offeredAt) / 1000) + errorMs;
    if (batch === undefined || !this.#stampedBehind.has(batch.bodyCrc)) return ageMs;
    // Log time then went on from the newest record, and missed the time until the leader's start.
    return Math.max(ageMs, Math.ceil(WALL_AT_START_MS + now / 1000 - batch.timestamp) + errorMs);
  }
}

function trimName(topic: string, partition: number, startOffset: number): string {
  return `${topic}/${partition} ${startOffset}`;
}

function describeLimits({ retentionBytes, retentionMs }: Limits): string {
  const limits = [
    ...(retentionBytes === null ? [] : [`${retentionBytes} bytes`]),
    ...(retentionMs === null ? [] : [`records for ${retentionMs} ms`]),
  ];
  return limits.join(" and ") || "everything";
}
