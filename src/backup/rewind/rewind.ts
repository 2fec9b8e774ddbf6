// Restores to a time before the base checkpoint of a backup with an archive:
//
//   earlier state | entries | frames ... cut ... frames | later state
//
// The earlier state is the last one before the cut that any backup has. Entries are applied to it for
// as long as none is missing. If they reach the cut, the result is exact. Otherwise it is derived from
// the frames and from both states. It keeps the index of the later one, as if the entries after the
// cut had changed nothing.

import { assert } from "../../core/base/assert.ts";
import { EMPTY_BYTES, type FrozenBytes } from "../../core/base/encoding/bytes.ts";
import { exactUtcText } from "../../core/base/encoding/utc.ts";
import { Failure } from "../../core/base/failure.ts";
import {
  DEFAULT_PARTITION,
  type LogIndex,
  type Offset,
  type PartitionId,
} from "../../core/base/ids.ts";
import { type SettingChanges, withStandards } from "../../core/entries/cluster-settings.ts";
import { trimOf } from "../../core/entries/control.ts";
import {
  type Entry,
  type EntryHead,
  isEmptied,
  type LogPoint,
  partitionOf,
  pointAfter,
  spanOf,
} from "../../core/entries/entry.ts";
import { RESTORE_MARK, type TopicSettings } from "../../core/entries/topics.ts";
import { OBSOLETE_MS } from "../../core/log/archive/merger.ts";
import type { Checkpoint } from "../../core/log/format/checkpoint.ts";
import { decodeEarlierMachine, encodeEarlierMachine } from "../../core/state/earlier-machine.ts";
import { PRODUCERS_MAX } from "../../core/state/producers.ts";
import { encodeStateAt, State, type StateAt } from "../../core/state/state.ts";
import { firstKept, type Partition, type TopicEntry } from "../../core/state/topic.ts";
import { pagesOf } from "../../core/state/topic-pages.ts";
import type { ObjectCheck } from "../objects.ts";
import type { Procedure } from "../offline/procedure.ts";
import type { RewindLosses } from "./losses.ts";
import type { RewoundAborts } from "./rewound-aborts.ts";
import { RewoundObjects } from "./rewound-objects.ts";
import { type RewoundRanges, RewoundTransactions } from "./rewound-transactions.ts";

export interface RewindSources {
  /** The state at the end of an older backup, whose records are restored first; or an empty one. */
  readonly older: State;
  /** The checkpoints of both backups before the cut, ascending. */
  readonly checkpoints: readonly Checkpoint[];
  /** The newer backup has nothing up to here. */
  readonly origin: LogPoint;
  readonly later: State;
  /** The tracker of aborts, which has taken the frames of the older backup. */
  readonly aborts: RewoundAborts;
  /** Whether to leave out entries of the very same time as the earlier state, if some are missing. */
  readonly prefersExact: boolean;
}

/** What the frames say about a partition. */
interface Traced {
  /** The last trim and fence between the earlier state and the cut. */
  startOffset: Offset;
  fence: string | null;
  /** The last of those trims that also discards offloaded records. */
  discardedTo: Offset;
  /** The end of the records before the cut that the backups have. */
  endOffset: Offset;
  /** The records before the cut that a trim or deletion has removed, and those that compaction has. */
  readonly trimmed: Range[];
  compacted: Range | null;
  /** The first record after the cut. */
  nextOffset: Offset | null;
  isTrimmedLater: boolean;
  isFencedLater: boolean;
}

interface Range {
  readonly startOffset: Offset;
  readonly endOffset: Offset;
}

export class Rewind {
  readonly #untilMs: number;
  readonly #sources: RewindSources;
  readonly #earlier: State;
  readonly #later: State;
  readonly #traced = new Map<PartitionId, Traced>();
  /** The entries after the earlier state that create, configure and delete topics. */
  readonly #changes: EntryHead[] = [];
  #followed: RewoundTransactions | null = null;
  #point: LogPoint;
  #isOver = false;
  /** The earlier state is the one at the cut. */
  #isExact = false;
  /** The changes explain all partition ids up to the later state. Set by `end`. */
  #knowsAllCreations = false;

  constructor(untilMs: number, sources: RewindSources) {
    const { older, checkpoints, origin, later } = sources;
    const last = checkpoints.at(-1);
    const isNewer = last !== undefined && last.at.index > older.committed.index;
    this.#untilMs = untilMs;
    this.#sources = sources;
    this.#earlier = stateOf(
      isNewer ? last : { at: older.committed, state: older.encodeCommitted() },
    );
    this.#later = later;
    const { committed } = this.#earlier;
    this.#point =
      origin.timestamp <= untilMs && origin.index > committed.index ? origin : committed;
  }

  /** After the last entry before the cut that is known. */
  get point(): LogPoint {
    return this.#point;
  }

  /** Returns the frames between the older backup and the cut. */
  take(entries: readonly Entry[]): Entry[] {
    return entries.filter((entry) => {
      if (entry.index <= this.#sources.older.committed.index) return false;
      if (entry.index > this.#point.index) this.#advance(entry);
      if (!isEmptied(entry)) this.#traceRecords(entry);
      return this.#sources.aborts.take(entry, this.#isOver);
    });
  }

  #advance(entry: Entry): void {
    const earlier = this.#earlier;
    const isNext = entry.index === earlier.committed.index + 1;
    if (!isNext) this.#maybeStopAtEarlier();
    this.#isOver ||= entry.timestamp > this.#untilMs;
    this.#isExact ||= isNext && this.#isOver;
    if (!this.#isOver) this.#point = pointAfter(entry);
    if (isNext && !this.#isOver) {
      earlier.append(entry);
      earlier.commit(entry.index, () => undefined);
      earlier.release(entry.index);
    } else {
      this.#traceChange(entry);
      this.#transactions.take(entry, this.#isOver);
    }
  }

  /** The entry after the earlier state is missing. This makes the time of `exactUntil` exact. */
  #maybeStopAtEarlier(): void {
    const { index, timestamp } = this.#earlier.committed;
    if (!this.#sources.prefersExact || timestamp !== this.#untilMs || index !== this.#point.index)
      return;
    this.#isOver = true;
    this.#isExact = true;
  }

  /** Transactions are followed from where the earlier state has stopped. */
  get #transactions(): RewoundTransactions {
    this.#followed ??= new RewoundTransactions(this.#earlier, this.#later, this.#untilMs);
    return this.#followed;
  }

  /** Only the head is kept: the frame would keep its whole file in memory. */
  #traceChange({ frame: _, ...head }: Entry): void {
    const { control } = head;
    const traced = this.#tracedOf(partitionOf(head));
    if (control?.kind === "topic") this.#changes.push(head);
    else if (this.#isOver) {
      traced.isTrimmedLater ||= control?.kind === "trim";
      traced.isFencedLater ||= control?.kind === "fence";
    } else if (control?.kind === "fence") traced.fence = control.token;
    else if (control?.kind === "trim") {
      traced.startOffset = higher(traced.startOffset, control.startOffset);
      if (control.partition?.discards)
        traced.discardedTo = higher(traced.discardedTo, control.startOffset);
    }
  }

  #traceRecords(entry: Entry): void {
    const span = spanOf(entry);
    if (span === null) return;
    const { id, offset, count } = span;
    const traced = this.#tracedOf(id);
    if (this.#isOver) {
      traced.nextOffset ??= offset;
      return;
    }
    const before = traced.endOffset;
    traced.endOffset = (offset + count) as Offset;
    if (offset > before) {
      const isTrimmed = before < (recordsOf(this.#later, id)?.startOffset ?? Infinity);
      if (isTrimmed) traced.trimmed.push({ startOffset: before, endOffset: offset });
      else traced.compacted = widened(traced.compacted, before, offset);
    }
    if (entry.isCompacted) traced.compacted = widened(traced.compacted, offset, traced.endOffset);
  }

  #tracedOf(id: PartitionId): Traced {
    const traced = this.#traced.get(id) ?? {
      startOffset: 0 as Offset,
      fence: null,
      discardedTo: 0 as Offset,
      endOffset: this.#sources.older.topics.committedRecords(id).endOffset,
      trimmed: [],
      compacted: null,
      nextOffset: null,
      isTrimmedLater: false,
      isFencedLater: false,
    };
    this.#traced.set(id, traced);
    return traced;
  }

  /**
   * All frames were taken. Returns the state at the cut and the names of the topics with objects, and
   * adds what the state lacks to `losses`.
   */
  *end(
    losses: RewindLosses,
    open: ObjectCheck["open"],
  ): Procedure<{ checkpoint: Checkpoint; offloaded: ReadonlySet<string> }> {
    this.#maybeStopAtEarlier();
    const isAtEarlier = this.#point.index === this.#earlier.committed.index;
    assert(
      isAtEarlier || !this.#isExact,
      "an exact cut is at the earlier state",
      this.#point.index,
    );
    const objects = new RewoundObjects(this.#earlier, this.#later);
    yield* objects.extend(this.#point.index, open);
    const [earlier, later] = [committedOf(this.#earlier), committedOf(this.#later)];
    const { topics, nextPartition } = this.#topics(
      nextPartitionOf(earlier),
      nextPartitionOf(later),
    );
    this.#reportUnknown(topics, losses);
    const partitions = new Map<PartitionId, Partition>();
    for (const topic of topics) {
      for (const [ordinal, id] of topic.partitions.entries()) {
        partitions.set(id, this.#partition(topic, ordinal, objects, losses));
      }
    }
    const { endOffset, fence } = partitions.get(DEFAULT_PARTITION) as Partition;
    const at = { ...later.at, endOffset, timestamp: this.#point.timestamp };
    const hasRecords = [...partitions].some(
      ([id, each]) => id !== DEFAULT_PARTITION && firstKept(each) === 1,
    );
    const keptFrom = (hasRecords ? 1 : at.index + 1) as LogIndex;
    const nearest = this.#isExact ? earlier : later;
    const producersOf = (producers: StateAt["producers"] = []) =>
      producers.filter(({ partition, batches }) =>
        batches.every(({ offset }) => offset < (partitions.get(partition)?.endOffset ?? 0)),
      );
    // Only a topic that was never changed is expected to have no gaps.
    const lacking = new Set(losses.missing.map(({ topic }) => topic));
    const marked = topics.map((topic) =>
      lacking.has(topic.name) ? { ...topic, changedIndex: at.index } : topic,
    );
    const pages = pagesOf(marked, partitions);
    const { machine, startOffset } = this.#machine(topics, partitions, losses);
    const offloaded = topics.filter((topic) => objects.hadObjects(topic));
    const hasGap = (id: PartitionId) =>
      this.#tracedOf(id).trimmed.some(
        (gap) => gap.startOffset > (partitions.get(id)?.startOffset ?? 0),
      );
    const withGaps = offloaded.filter((topic) => topic.partitions.some(hasGap));
    const ranges = this.#ranges(nearest, topics, partitions, losses);
    const state: StateAt = {
      ...later,
      offload: objects.checkpoint(topics, (id) => this.#tracedOf(id).discardedTo, withGaps),
      settings: this.#isExact ? earlier.settings : withLongerRetention(earlier, later),
      transactions: ranges.checkpoint,
      at,
      startOffset,
      fence,
      producers: producersOf(nearest.producers),
      // Drops the idempotency keys of appends after the cut, or their retries would be taken for
      // duplicates.
      keys: nearest.keys?.filter(
        ({ partition, offset, index }) =>
          index <= this.#point.index && offset < (partitions.get(partition)?.endOffset ?? 0),
      ),
      ...this.#consumers(earlier, nearest, partitions, ranges.uncertainFrom, losses),
      topics: { nextPartition, pages, keptFrom, producers: producersOf(nearest.topics?.producers) },
    };
    if (!this.#isExact && earlier.at.index > 0)
      losses.exactUntil = exactUtcText(earlier.at.timestamp);
    const checkpoint = { at, state: encodeStateAt(state, machine) };
    return { checkpoint, offloaded: new Set(offloaded.map(({ name }) => name)) };
  }

  /**
   * Whether a topic of that time may be unknown. By `backupMs`, the archive may have dropped both its
   * creation and its deletion, which leaves only partition ids that no change explains.
   */
  mayLackTopics(backupMs: number): boolean {
    return !this.#isExact && backupMs - this.#untilMs >= OBSOLETE_MS && !this.#knowsAllCreations;
  }

  /** Aborts what was not committed at the cut. */
  #ranges(
    { groups }: StateAt,
    topics: readonly TopicEntry[],
    partitions: ReadonlyMap<PartitionId, Partition>,
    losses: RewindLosses,
  ): RewoundRanges {
    // The entry that gave a group its offsets may also have decided a transaction.
    const settled = groups.filter(({ timestamp }) => timestamp <= this.#untilMs);
    const cut = Math.max(this.#point.index, ...settled.map(({ index }) => index)) as LogIndex;
    const rewound = this.#transactions.end({ cut, isExact: this.#isExact }, partitions, (id) =>
      this.#sources.aborts.end(id, [this.#sources.older, this.#earlier]),
    );
    for (const { name: topic, partitions: ids } of topics) {
      for (const [partition, id] of ids.entries()) {
        const ranges = rewound.uncertain.get(id) ?? [];
        if (ranges.length === 0) continue;
        const startOffset = ranges.reduce((low, each) => Math.min(low, each.firstOffset), Infinity);
        const endOffset = ranges.reduce((high, each) => Math.max(high, each.endOffset), 0);
        losses.hidden.push({ topic, partition, startOffset, endOffset });
      }
    }
    if (rewound.assumesTimeout) losses.assumesTimeout = true;
    return rewound;
  }

  /** The topics at the cut. The arguments are the next partition ids of the two states. */
  #topics(firstId: number, endId: number): { topics: TopicEntry[]; nextPartition: number } {
    const { index } = this.#point;
    const known = this.#earlier.topics.all;
    // Partitions are numbered as they are created. If a creation is missing, a deleted topic gets new
    // numbers, or it could get the records of another.
    this.#knowsAllCreations = replayed(known, this.#changes, firstId).nextId === endId;
    const before = this.#changes.filter((change) => change.index <= index);
    const { topics, nextId } = replayed(known, before, this.#knowsAllCreations ? firstId : endId);
    for (const topic of this.#later.topics.all) {
      if (topic.createdIndex > index && topic.createdAt > this.#untilMs) continue;
      const then = topics.get(topic.name);
      const isChanged = topic.changedIndex > index && then?.createdIndex === topic.createdIndex;
      const partitions = topic.partitions.slice(0, then?.partitions.length);
      topics.set(topic.name, isChanged ? { ...then, partitions } : this.#markedAsThen(topic));
    }
    return { topics: [...topics.values()], nextPartition: Math.max(nextId, endId) };
  }

  /** Marks a topic from the later state as unfinished again if its `restore-topic` finished after the cut. */
  #markedAsThen(topic: TopicEntry): TopicEntry {
    const end = this.#changes.find(({ control }) => {
      const change = control?.kind === "topic" ? control.change : null;
      const isOwn = change?.kind === "configure" && change.id === topic.createdIndex;
      return isOwn && change.settings[RESTORE_MARK] === null;
    });
    if (end === undefined || end.index <= this.#point.index) return topic;
    return { ...topic, settings: { ...topic.settings, [RESTORE_MARK]: topic.name } };
  }

  /** Names the topics that were created before the origin, and changed after the cut. */
  #reportUnknown(topics: readonly TopicEntry[], losses: RewindLosses): void {
    const { index } = this.#point;
    for (const { name, changedIndex } of topics)
      if (changedIndex > index) losses.reconfigured.push(name);
    const names = new Set(topics.map(({ name }) => name));
    for (const { control } of this.#changes.filter((change) => change.index > index)) {
      if (control?.kind !== "topic" || names.has(control.change.name)) continue;
      const { name: topic, kind } = control.change;
      names.add(topic);
      if (kind !== "create")
        losses.missing.push({ topic, partition: 0, startOffset: 0, endOffset: Infinity });
    }
  }

  #partition(
    topic: TopicEntry,
    ordinal: number,
    objects: RewoundObjects,
    losses: RewindLosses,
  ): Partition {
    const { name, partitions, settings } = topic;
    const id = partitions[ordinal] as PartitionId;
    const { index } = this.#point;
    const later = recordsOf(this.#later, id);
    const traced = this.#tracedOf(id);
    const then = this.#recordsThen(id, objects.mayHaveHadObjects(topic) ? objects.endOf(id) : null);
    const report = (kind: "missing" | "doubtful" | "compacted", from = 0, endOffset = 0) => {
      const startOffset = Math.max(from, then.startOffset);
      if (startOffset < endOffset)
        losses[kind].push({ topic: name, partition: ordinal, startOffset, endOffset });
    };
    // Compaction also trims, once the first records are replaced.
    const onlyCompacts = settings.cleanup === "compact" && later !== null;
    const gaps = traced.trimmed.filter((gap) => gap.endOffset > then.startOffset);
    // The topic `default` begins after its last gap, so it lacks the records before that too.
    const firstMissing = id === DEFAULT_PARTITION ? 0 : gaps[0]?.startOffset;
    report(onlyCompacts ? "compacted" : "missing", firstMissing, gaps.at(-1)?.endOffset);
    const hasOlder = this.#sources.older.committed.index > 0;
    if (hasOlder || (later?.changedIndex ?? Infinity) > index)
      report("compacted", traced.compacted?.startOffset, traced.compacted?.endOffset);

    const isEmpty = traced.endOffset <= then.startOffset;
    const isCompacted = onlyCompacts || traced.endOffset >= (later?.startOffset ?? Infinity);
    const kind = isCompacted ? "compacted" : "missing";
    // The records up to here are gone, and with them their times.
    const next = this.#isExact
      ? then.endOffset
      : (traced.nextOffset ?? later?.endOffset ?? Infinity);
    const isUncertain = !isCompacted && !isEmpty && traced.endOffset === then.endOffset;
    report(isUncertain ? "doubtful" : kind, traced.endOffset, next);

    // Readers pass over a gap in a topic, but not in `default`. They would wait at one at the end.
    const skipped = gaps.findLast(
      (gap) => id === DEFAULT_PARTITION || gap.startOffset <= then.startOffset,
    );
    return {
      startOffset: isEmpty ? then.endOffset : (skipped?.endOffset ?? then.startOffset),
      endOffset: isEmpty ? then.endOffset : traced.endOffset,
      keptFrom: 1 as LogIndex,
      fence: then.fence,
      fenceIndex: index,
      changedIndex: index,
    };
  }

  /**
   * A partition at the cut, as far as it is known. Both offsets may have been higher. If it offloads,
   * its local records begin at `offloadedEnd`: a later local start needs objects that are not listed.
   */
  #recordsThen(
    id: PartitionId,
    offloadedEnd: Offset | null,
  ): Pick<Partition, "startOffset" | "endOffset" | "fence"> {
    const earlier = this.#earlier.topics.committedRecords(id);
    const first = higher(earlier.startOffset, offloadedEnd ?? earlier.startOffset);
    if (this.#isExact) return { ...earlier, startOffset: first };
    const traced = this.#tracedOf(id);
    // An archive has the last trim and the last fence since its origin.
    const later =
      this.#sources.origin.timestamp <= this.#untilMs ? recordsOf(this.#later, id) : null;
    const trimmedTo =
      later === null || traced.isTrimmedLater ? traced.startOffset : later.startOffset;
    const startOffset = higher(first, offloadedEnd === null ? trimmedTo : traced.discardedTo);
    const fence =
      later === null || traced.isFencedLater ? (traced.fence ?? earlier.fence) : later.fence;
    return {
      startOffset,
      endOffset: higher(higher(earlier.endOffset, traced.endOffset), startOffset),
      fence,
    };
  }

  /**
   * A cursor or group that moved after the cut returns to the earlier state, or else to the start of
   * its partition. It then reads records twice, but skips none. The same holds for a group that moved
   * after `hiddenFrom`, because a transaction that is hidden may have moved it.
   */
  #consumers(
    earlier: StateAt,
    later: StateAt,
    partitions: ReadonlyMap<PartitionId, Partition>,
    hiddenFrom: number,
    losses: RewindLosses,
  ): Pick<StateAt, "cursors" | "groups"> {
    const { timestamp } = this.#point;
    const within = (id: PartitionId, offset: Offset | null) => {
      const { startOffset, endOffset } = partitions.get(id) as Partition;
      return Math.min(offset ?? startOffset, endOffset) as Offset;
    };
    const isExact = (kind: string, name: string, last?: { readonly timestamp: number }) => {
      if (last !== undefined && last.timestamp <= this.#untilMs) return true;
      losses.rewound.push(`${kind} ${name}`);
      return false;
    };
    const cursors = paired(earlier.cursors, later.cursors).map(({ first, last, either }) => {
      const offset = isExact("cursor", either.name, last) ? either.offset : (first?.offset ?? null);
      return { ...either, timestamp, offset: within(DEFAULT_PARTITION, offset) };
    });
    const groups = paired(earlier.groups, later.groups).map(({ first, last, either }) => {
      const layers = [
        either.offsets.map(({ partition }) => ({ partition, offset: null, metadata: "" })),
        first?.offsets ?? [],
        isExact("group", either.name, either.index > hiddenFrom ? undefined : last)
          ? either.offsets
          : [],
      ];
      const offsets = [...new Map(layers.flat().map((one) => [one.partition, one])).values()]
        .filter(({ partition }) => partitions.has(partition))
        .map((one) => ({ ...one, offset: within(one.partition, one.offset) }));
      return { ...either, timestamp, offsets: offsets.sort((a, b) => a.partition - b.partition) };
    });
    return { cursors, groups };
  }

  /**
   * A user's machine returns to its last checkpoint, and applies the records from there. So `default`
   * begins there too, and a new entry trims it.
   */
  #machine(
    topics: readonly TopicEntry[],
    partitions: ReadonlyMap<PartitionId, Partition>,
    losses: RewindLosses,
  ): { machine: FrozenBytes; startOffset: Offset } {
    const { startOffset } = partitions.get(DEFAULT_PARTITION) as Partition;
    if (this.#later.takeMachine().length === 0) return { machine: EMPTY_BYTES, startOffset };
    const checkpoint = this.#sources.checkpoints.findLast((each) => {
      const saved = stateOf(each).takeMachine();
      return saved.length > 0 && decodeEarlierMachine(saved) === null;
    });
    const from = checkpoint === undefined ? State.empty(PRODUCERS_MAX) : stateOf(checkpoint);
    // The older backup has every entry after its own checkpoint.
    const firstOffset = checkpoint === undefined ? this.#sources.older.startOffset : 0;
    const isWhole = (id: PartitionId) => {
      const { trimmed, compacted, endOffset } = this.#tracedOf(id);
      const applied = from.topics.committedRecords(id).endOffset;
      const start =
        id === DEFAULT_PARTITION ? firstOffset : (partitions.get(id)?.startOffset ?? Infinity);
      const lackedTo = Math.max(start, trimmed.at(-1)?.endOffset ?? 0, compacted?.endOffset ?? 0);
      const end = partitions.get(id)?.endOffset ?? 0;
      return lackedTo <= applied && Math.max(applied, endOffset) === end;
    };
    if (!isWhole(DEFAULT_PARTITION)) {
      const what =
        "the state machine needs records of that time that were trimmed before the backup";
      throw new Failure(`--until: ${what}; choose a later time or an older backup`, "bad-input");
    }
    const lacking = [...from.topics.all, ...topics].filter(
      (topic) => !topic.partitions.every(isWhole),
    );
    const { index, endOffset } = from.committed;
    if (startOffset > endOffset) losses.trims.push(trimOf(DEFAULT_PARTITION, startOffset, index));
    const lacks = lacking.map(({ name }) => name);
    const machine = encodeEarlierMachine({ index, lacks, saved: from.takeMachine() });
    return { machine, startOffset: Math.min(startOffset, endOffset) as Offset };
  }
}

/** BackupCheck has read the same bytes. */
export const stateOf = ({ at, state }: Checkpoint): State =>
  State.restore(PRODUCERS_MAX, at, state) as State;
const higher = (one: Offset, other: Offset): Offset => (one > other ? one : other);
const committedOf = (state: State): StateAt => state.stateAt(state.committed.index);
const nextPartitionOf = ({ topics }: StateAt): number => topics?.nextPartition ?? 1;

function recordsOf({ topics }: State, id: PartitionId): Partition | null {
  return topics.placeOf(id) === null ? null : topics.committedRecords(id);
}

function widened(range: Range | null, startOffset: Offset, endOffset: Offset): Range {
  return { startOffset: range?.startOffset ?? startOffset, endOffset };
}

/** Applies changes to topics. Unlike the state, it skips those of a topic that it does not know. */
function replayed(known: readonly TopicEntry[], changes: readonly EntryHead[], firstId: number) {
  const topics = new Map(known.map((topic) => [topic.name, topic]));
  let nextId = firstId;
  for (const { control, index, timestamp } of changes) {
    if (control?.kind !== "topic") continue;
    const { change } = control;
    const created = {
      name: change.name,
      partitions: [],
      settings: {},
      createdIndex: index,
      createdAt: timestamp,
    };
    const before = change.kind === "create" ? created : topics.get(change.name);
    if (change.kind === "delete") topics.delete(change.name);
    else if (before !== undefined) {
      const partitions: PartitionId[] = [...before.partitions];
      while (partitions.length < (change.partitions ?? 0)) partitions.push(nextId++ as PartitionId);
      const settings = { ...before.settings, ...change.settings } as TopicSettings;
      topics.set(change.name, { ...before, partitions, settings, changedIndex: index });
    }
  }
  return { topics, nextId };
}

/** The versions of each name in two lists, by name. `either` prefers the last. */
function paired<Named extends { readonly name: string }>(
  earlier: readonly Named[],
  later: readonly Named[],
) {
  const firsts = new Map(earlier.map((one) => [one.name, one]));
  const lasts = new Map(later.map((one) => [one.name, one]));
  return [...new Map([...firsts, ...lasts]).values()]
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .map((either) => ({ first: firsts.get(either.name), last: lasts.get(either.name), either }));
}

/** The settings at the cut are not known. A retention that was lowered after it must not delete records. */
function withLongerRetention(earlier: StateAt, later: StateAt): SettingChanges | undefined {
  const [before, after] = [
    withStandards(earlier.settings ?? {}),
    withStandards(later.settings ?? {}),
  ];
  let { settings } = later;
  for (const name of ["topic-retention-ms", "topic-retention-bytes"] as const)
    if (before[name] > after[name]) settings = { ...settings, [name]: before[name] };
  return settings;
}
