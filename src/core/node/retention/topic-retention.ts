// The sweep of the retention duty (retention.ts). The leader has the log search the partitions that
// have limits, and proposes a trim for each that exceeds them. A sweep goes through the topics in
// slices, so that no step takes long.

import { assert, assertAtMost } from "../../base/assert.ts";
import {
  after,
  earlier,
  type Instant,
  type LogIndex,
  type Micros,
  millis,
  NEVER,
  NO_INDEX,
  type Offset,
  type PartitionId,
  type WallMs,
} from "../../base/ids.ts";
import type { ClusterSettings } from "../../entries/cluster-settings.ts";
import { controlDraft, trimOf } from "../../entries/control.ts";
import type { Draft } from "../../entries/entry.ts";
import { CLUSTER_DEFAULT, DEFAULT_TOPIC, PARTITIONS_MAX, UNLIMITED } from "../../entries/topics.ts";
import type {
  PartitionExcess,
  PartitionLimits,
  RetentionLimits,
} from "../../log/retention/retention.ts";
import type { State } from "../../state/state.ts";
import type { TopicEntry } from "../../state/topic.ts";
import type { Leadership, ProposalGate } from "../gate.ts";
import type { Live } from "../live.ts";
import type { Replica } from "../replica.ts";

/** How often ages are checked within the shortest limit. */
const CHECKS_IN_AGE = 8;
/**
 * The shortest time between two checks of ages. With a limit of a second, records therefore stay a
 * little longer.
 */
const PAUSE_LEAST = millis(1000);
/** Ages are checked at least this often, because clocks may be set. */
const PAUSE_MOST: Micros = millis(3_600_000);
/** Other work gets its turn between two slices. */
const SLICE_PAUSE = millis(1);
const NO_LIMITS: RetentionLimits = { bytesMax: null, ageMsMax: null };

/** The age by the clocks at which records exceed a limit of so many ms; null while it is not known. */
export type AgeLimitOf = (ageMsMax: number) => number | null;

/** Returns a test for the topics whose longer retention is not in the log yet. Nothing of them may expire. */
export type FindWaitingTopics = () => (topic: string) => boolean;
export const NONE_WAITING: FindWaitingTopics = () => () => false;

/** When to check ages again, if nothing is due before `ms` have passed. */
export function nextCheck(now: Instant, ms: number): Instant {
  return after(now, Math.min(PAUSE_MOST, Math.max(PAUSE_LEAST, millis(ms))) as Micros);
}

/** The entry that removes the committed part of an excess; null if none of it is left. */
export function trimFor({ topics, committed }: State, excess: PartitionExcess): Draft | null {
  const { startOffset, endOffset } = topics.committedRecords(excess.partition);
  // Other records may still be replaced. They are in later entries.
  const upTo = Math.min(excess.startOffset, endOffset) as Offset;
  if (upTo <= startOffset) return null;
  const keptFrom =
    upTo < excess.startOffset ? ((committed.index + 1) as LogIndex) : excess.keptFrom;
  const discards = topics.offload.isIn(excess.partition);
  return controlDraft(trimOf(excess.partition, upTo, keptFrom, discards), 0 as WallMs);
}

/** What retention needs of this node's replica. */
export type RetainedLog = Pick<Replica, "state" | "findExcess">;

/** The leadership and what was committed when a search began. */
interface Searched {
  readonly leadership: Leadership;
  readonly index: LogIndex;
  readonly settings: ClusterSettings;
}

export class TopicRetention {
  /** Whether the last sweep has met records with an age limit. */
  hasAgeingRecords = false;
  readonly #replica: RetainedLog;
  readonly #gate: ProposalGate;
  readonly #findWaitingTopics: FindWaitingTopics;
  #nodeLimits: RetentionLimits;
  /** When the next sweep begins. */
  #next: Instant = NEVER;
  /** The topics that this sweep has not reached, the next one last, and when it continues. */
  #left: TopicEntry[] = [];
  #sliceAt: Instant = NEVER;
  #isLeader = false;
  #changedIndex = NO_INDEX;
  /** The last entry when a segment was last sealed. */
  #sealedIndex = NO_INDEX;
  #isSearching = false;
  /** The last trim of a slice is not committed yet. */
  #trimming: Leadership | null = null;

  /** The node's own limits are those of `default`. */
  constructor(
    replica: RetainedLog,
    gate: ProposalGate,
    nodeLimits: RetentionLimits = NO_LIMITS,
    findWaitingTopics: FindWaitingTopics = NONE_WAITING,
  ) {
    this.#findWaitingTopics = findWaitingTopics;
    this.#nodeLimits = nodeLimits;
    this.#replica = replica;
    this.#gate = gate;
  }

  get deadline(): Instant {
    if (this.#isSearching || this.#trimming?.isCurrent === true) return NEVER;
    return this.#left.length > 0 ? this.#sliceAt : this.#next;
  }

  /** A new leader waits until it has committed an entry. */
  get awaitsEntries(): boolean {
    return this.#gate.isLeading && !this.#gate.hasCommitted;
  }

  setNodeLimits(now: Instant, limits: RetentionLimits): void {
    this.#nodeLimits = limits;
    if (this.#isLeader) this.#next = now;
  }

  /** A segment was sealed, so a partition may exceed its limits. */
  rolled(now: Instant): void {
    if (!this.#isLeader) return;
    this.#next = now;
    this.#sealedIndex = this.#replica.state.end.index;
  }

  stop(): void {
    this.#left = [];
    this.#isLeader = false;
    this.#next = NEVER;
    this.#sealedIndex = NO_INDEX;
  }

  /** `time` is that of the clocks that stamp entries. Returns whether a sweep has begun. */
  advance(now: Instant, isElected: boolean, time: WallMs, ageLimitOf: AgeLimitOf): boolean {
    const { topicsChangedIndex } = this.#replica.state.topics;
    // Until a new leader has committed an entry, it may not know the latest committed settings.
    const isLeader = isElected && this.#gate.hasCommitted;
    if (isLeader !== this.#isLeader || topicsChangedIndex !== this.#changedIndex) {
      if (!isLeader) this.stop();
      this.#isLeader = isLeader;
      this.#changedIndex = topicsChangedIndex;
      this.#next = isLeader ? now : NEVER;
    }
    if (isLeader && this.#next === NEVER && this.limitsDefaultAge) this.#next = now;
    const leadership = now < this.deadline ? null : this.#gate.enterCommitted();
    if (leadership === null) return false;
    const begins = this.#left.length === 0;
    if (begins) {
      this.hasAgeingRecords = false;
      this.#left = this.#replica.state.topics.limited.toReversed();
      if (this.limitsDefaultAge || this.limitsDefaultSize)
        this.#left.push(this.#topic(DEFAULT_TOPIC) as TopicEntry);
      this.#next = this.#nextPoll(now);
    }
    this.#sliceAt = after(now, SLICE_PAUSE);
    const partitions = this.#limits(this.#takeSlice(), ageLimitOf);
    if (partitions.length === 0) return begins;
    this.hasAgeingRecords ||= partitions.some(({ ageMsMax }) => ageMsMax !== null);
    this.#isSearching = true;
    const { committed, settings } = this.#replica.state;
    // Not `topicsChangedIndex`: a checkpoint does not contain it, so it is 0 after a start.
    const searched = { leadership, index: committed.index, settings: settings.committed };
    this.#replica.findExcess(now, partitions, time, (excess, then) => {
      this.#propose(then, excess, searched);
    });
    return begins;
  }

  /** The node's age limit removes whole files, so it would miss old records in a merged file. */
  get limitsDefaultAge(): boolean {
    return this.#nodeLimits.ageMsMax !== null;
  }

  /**
   * Whether the size limit of `default` must be computed from the archive's tables. Once there are
   * other topics, the sizes of whole files would count those against it.
   */
  get limitsDefaultSize(): boolean {
    const { topics } = this.#replica.state;
    return this.#nodeLimits.bytesMax !== null && topics.hasCreated;
  }

  #topic(name: string): TopicEntry | null {
    const { topics } = this.#replica.state;
    const topic = topics.get(name);
    if (topic === null) return null;
    if (name !== DEFAULT_TOPIC) return { ...topic, settings: topics.settingsOf(topic) };
    const { ageMsMax: retentionMs, bytesMax } = this.#nodeLimits;
    const retentionBytes = this.limitsDefaultSize ? bytesMax : null;
    return { ...topic, settings: { ...topic.settings, retentionMs, retentionBytes } };
  }

  #nextPoll(now: Instant): Instant {
    const { committed, settings: cluster } = this.#replica.state;
    const limited = this.#left;
    if (limited.length === 0) return NEVER;
    // Only committed records are trimmed, so the others are checked later.
    const again = committed.index < this.#sealedIndex ? after(now, PAUSE_LEAST) : NEVER;
    let shortest = Number.POSITIVE_INFINITY;
    for (const { settings } of limited) {
      const ms = settings.retentionMs ?? shortest;
      shortest = Math.min(
        shortest,
        ms === CLUSTER_DEFAULT ? cluster.committed["topic-retention-ms"] : ms,
      );
    }
    if (shortest >= UNLIMITED) return again;
    return earlier(again, nextCheck(now, shortest / CHECKS_IN_AGE));
  }

  /** The next topics with their present settings. Together they are no larger than one topic can be. */
  #takeSlice(): TopicEntry[] {
    const slice: TopicEntry[] = [];
    for (let room = PARTITIONS_MAX; this.#left.length > 0; this.#left.pop()) {
      const topic = this.#topic((this.#left.at(-1) as TopicEntry).name);
      if (topic === null || topic.settings.cleanup === "compact") continue;
      room -= topic.partitions.length;
      if (room < 0 && slice.length > 0) break;
      slice.push(topic);
    }
    return slice;
  }

  #limits(slice: readonly TopicEntry[], ageLimitOf: AgeLimitOf): PartitionLimits[] {
    const { topics } = this.#replica.state;
    return slice.flatMap(({ partitions, settings }) => {
      const { retentionMs, retentionBytes: bytesMax } = settings;
      const ageMsMax = retentionMs === null ? null : ageLimitOf(retentionMs);
      if (ageMsMax === null && bytesMax === null) return [];
      return partitions.flatMap((partition) => {
        const { startOffset, endOffset, keptFrom: since } = topics.committedRecords(partition);
        if (startOffset === endOffset) return [];
        return [{ partition, bytesMax, ageMsMax, startOffset, since }];
      });
    });
  }

  /**
   * Whether a partition's limits are unchanged since the search began. A change that is not
   * committed counts, because a trim would stand behind it. Its commit begins another search.
   */
  #isAsSearched(id: PartitionId, searched: Searched): boolean {
    const { topics, settings } = this.#replica.state;
    const topic = topics.get(topics.placeOf(id)?.topic ?? "");
    return (
      topic !== null &&
      settings.committed === searched.settings &&
      !topics.isChanging(topic) &&
      topic.changedIndex <= searched.index
    );
  }

  #propose(now: Instant, excess: readonly PartitionExcess[], searched: Searched): void {
    this.#isSearching = false;
    const leadership = this.#isLeader ? this.#gate.enter() : null;
    const { state } = this.#replica;
    if (leadership === null) return;
    // Entries that were counted may have been truncated since.
    if (leadership !== searched.leadership) {
      this.#next = now;
      return;
    }
    let open = 0;
    const isWaiting = this.#findWaitingTopics();
    for (const each of excess) {
      const draft = this.#isAsSearched(each.partition, searched) ? trimFor(state, each) : null;
      if (draft === null) continue;
      const topic = state.topics.get(state.topics.placeOf(each.partition)?.topic ?? "");
      if (topic !== null && topic.name !== DEFAULT_TOPIC && isWaiting(topic.name)) continue;
      assert(
        topic?.settings.cleanup !== "compact",
        "retention spares a compacted topic",
        each.partition,
      );
      const isProposed = leadership.propose(now, draft, () => {
        if (--open === 0) this.#trimming = null;
      });
      if (!isProposed) continue;
      open++;
      this.#trimming = leadership;
    }
  }

  checkBounds(live: Live): void {
    assertAtMost("topics to sweep", this.#left, live.isLeading ? live.partitionCount : 0);
  }
}
