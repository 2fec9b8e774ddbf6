// Restores to a time before the base checkpoint of a backup with an archive. The entries of that time
// are gone, so the state is derived from the archived frames and from the states on both sides:
//
//   earlier state | frames ... cut ... frames | later state
//
// The earlier state is that of an older backup, or empty. The result keeps the index of the later
// one, as if the entries after the cut had changed nothing.

import { EMPTY_BYTES } from "../base/encoding/bytes.ts";
import {
  type Entry,
  type EntryHead,
  type LogPoint,
  partitionOf,
  pointAfter,
  spanOf,
} from "../base/entry.ts";
import { DEFAULT_PARTITION, type LogIndex, type Offset, type PartitionId } from "../base/ids.ts";
import type { TopicSettings } from "../base/topics.ts";
import { CommandError, EXIT } from "../console/exit.ts";
import type { Checkpoint } from "../log/format/checkpoint.ts";
import { encodeStateAt, type State, type StateAt } from "../state/state.ts";
import { firstKept, type Partition, type Topic } from "../state/topic.ts";
import { pagesOf } from "../state/topic-pages.ts";
import type { Losses } from "./losses.ts";

/** What the frames say about a partition. */
interface Traced {
  /** At the cut, as far as it is known. */
  startOffset: Offset;
  endOffset: Offset;
  fence: string;
  /** The records before the cut that a trim has removed, and those that compaction has. */
  trimmed: Range | null;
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
  readonly #earlier: State;
  readonly #later: State;
  readonly #origin: LogPoint;
  readonly #traced = new Map<PartitionId, Traced>();
  /** The entries that create, configure and delete topics, on both sides of the cut. */
  readonly #changes: EntryHead[] = [];
  #point: LogPoint;
  #isOver = false;

  /** Neither backup has anything up to `origin`. */
  constructor(untilMs: number, origin: LogPoint, earlier: State, later: State) {
    this.#untilMs = untilMs;
    this.#origin = origin;
    this.#earlier = earlier;
    this.#later = later;
    this.#point = this.#hasEarlier ? earlier.committed : origin;
  }

  /** After the last entry before the cut that is known. */
  get point(): LogPoint {
    return this.#point;
  }

  get #hasEarlier(): boolean {
    return this.#earlier.committed.index > 0;
  }

  /** Returns the frames between the earlier state and the cut. */
  take(entries: readonly Entry[]): Entry[] {
    return entries.filter((entry) => {
      if (entry.index <= this.#point.index) return false;
      this.#isOver ||= entry.timestamp > this.#untilMs;
      if (!this.#isOver) this.#point = pointAfter(entry);
      this.#trace(entry);
      return !this.#isOver;
    });
  }

  #trace(entry: Entry): void {
    const { control } = entry;
    if (control?.kind === "topic") {
      // The frame would keep its whole file in memory.
      const { frame: _, ...head } = entry;
      this.#changes.push(head);
    }
    const span = spanOf(entry);
    const traced = this.#tracedOf(partitionOf(entry));
    if (this.#isOver) {
      traced.nextOffset ??= span?.offset ?? null;
      traced.isTrimmedLater ||= control?.kind === "trim";
      traced.isFencedLater ||= control?.kind === "fence";
    } else if (control?.kind === "fence") traced.fence = control.token;
    else if (control?.kind === "trim")
      traced.startOffset = higher(traced.startOffset, control.startOffset);
    else if (span !== null) {
      const { id, offset } = span;
      const before = traced.endOffset;
      traced.endOffset = (offset + span.count) as Offset;
      const isTrimmed = before < (recordsOf(this.#later, id)?.startOffset ?? Infinity);
      const cause = isTrimmed ? "trimmed" : "compacted";
      if (offset > before) traced[cause] = widened(traced[cause], before, offset);
      if (entry.isCompacted) traced.compacted = widened(traced.compacted, offset, traced.endOffset);
    }
  }

  #tracedOf(id: PartitionId): Traced {
    const known = this.#traced.get(id);
    if (known !== undefined) return known;
    const { startOffset, endOffset, fence } = this.#earlier.topics.committedRecords(id);
    const nothing = {
      trimmed: null,
      compacted: null,
      nextOffset: null,
      isTrimmedLater: false,
      isFencedLater: false,
    };
    const traced = { startOffset, endOffset, fence, ...nothing };
    this.#traced.set(id, traced);
    return traced;
  }

  /** All frames were taken. Returns the state at the cut, and adds what it lacks to `losses`. */
  end(losses: Losses): Checkpoint {
    const [earlier, later] = [committedOf(this.#earlier), committedOf(this.#later)];
    const { topics, nextPartition } = this.#topics(
      nextPartitionOf(earlier),
      nextPartitionOf(later),
    );
    this.#reportUnknown(topics, losses);
    const partitions = new Map<PartitionId, Partition>();
    for (const topic of topics) {
      for (const [ordinal, id] of topic.partitions.entries()) {
        partitions.set(id, this.#partition(topic, ordinal, losses));
      }
    }
    const { startOffset, endOffset, fence } = partitions.get(DEFAULT_PARTITION) as Partition;
    const at = { ...later.at, endOffset, timestamp: this.#point.timestamp };
    let keptFrom = (at.index + 1) as LogIndex;
    for (const [id, partition] of partitions) {
      if (id !== DEFAULT_PARTITION && firstKept(partition) < keptFrom)
        keptFrom = partition.keptFrom;
    }
    const producersOf = ({ producers }: Pick<StateAt, "producers">) =>
      producers.filter(({ batches }) => batches.every(({ index }) => index <= this.#point.index));
    const pages = pagesOf(topics, partitions);
    const state: StateAt = {
      ...later,
      ...{ at, startOffset, fence, producers: producersOf(later) },
      ...this.#consumers(earlier, later, partitions, losses),
      topics: {
        nextPartition,
        pages,
        keptFrom,
        producers: producersOf(later.topics ?? { producers: [] }),
      },
    };
    this.#checkMachine(startOffset);
    return { at, state: encodeStateAt(state, EMPTY_BYTES) };
  }

  /** The topics at the cut. The arguments are the next partition ids of the two states. */
  #topics(firstId: number, endId: number): { topics: Topic[]; nextPartition: number } {
    const { index } = this.#point;
    const known = this.#earlier.topics.all;
    // Partitions are numbered as they are created. If a creation is missing, a deleted topic gets new
    // numbers, or it could get the records of another.
    const isComplete = replayed(known, this.#changes, firstId).nextId === endId;
    const before = this.#changes.filter((change) => change.index <= index);
    const { topics, nextId } = replayed(known, before, isComplete ? firstId : endId);
    for (const topic of this.#later.topics.all) {
      if (topic.createdIndex > index) continue;
      const then = topics.get(topic.name);
      const isChanged = topic.changedIndex > index && then?.createdIndex === topic.createdIndex;
      const partitions = topic.partitions.slice(0, then?.partitions.length);
      topics.set(topic.name, isChanged ? { ...then, partitions } : topic);
    }
    return { topics: [...topics.values()], nextPartition: Math.max(nextId, endId) };
  }

  /** Names the topics that were created before the origin, and changed after the cut. */
  #reportUnknown(topics: readonly Topic[], losses: Losses): void {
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

  #partition({ name, partitions, settings }: Topic, ordinal: number, losses: Losses): Partition {
    const id = partitions[ordinal] as PartitionId;
    const later = recordsOf(this.#later, id);
    const earlier = this.#hasEarlier ? recordsOf(this.#earlier, id) : null;
    const traced = this.#tracedOf(id);
    // Without any trace, the last trim was before the origin.
    const isSettled = later !== null && earlier === null && !traced.isTrimmedLater;
    let startOffset = isSettled ? later.startOffset : traced.startOffset;
    const endOffset = higher(traced.endOffset, startOffset);
    const report = (kind: "missing" | "doubtful" | "compacted", range: Range | null) => {
      if (range === null || range.endOffset <= startOffset) return;
      const from = higher(range.startOffset, startOffset);
      losses[kind].push({ topic: name, partition: ordinal, ...range, startOffset: from });
    };
    // Compaction also trims, once the first records are replaced.
    const onlyCompacts = settings.cleanup === "compact";
    const isChanged = earlier !== null || (later?.changedIndex ?? Infinity) > this.#point.index;
    report(onlyCompacts ? "compacted" : "missing", traced.trimmed);
    if (!onlyCompacts) startOffset = higher(startOffset, traced.trimmed?.endOffset ?? startOffset);
    if (isChanged) report("compacted", traced.compacted);
    // These records are gone, and with them their times.
    const rest = {
      startOffset: endOffset,
      endOffset: traced.nextOffset ?? later?.endOffset ?? (Infinity as Offset),
    };
    if (rest.endOffset > endOffset) {
      const isCompacted = later !== null && (onlyCompacts || endOffset >= later.startOffset);
      const hasNothing = earlier === null && startOffset === endOffset;
      report(isCompacted ? "compacted" : hasNothing ? "missing" : "doubtful", rest);
    }
    const { index } = this.#point;
    const keptFrom = (this.#origin.index + 1) as LogIndex;
    const fence = traced.isFencedLater || later === null ? traced.fence : later.fence;
    return { startOffset, endOffset, keptFrom, fence, fenceIndex: index, changedIndex: index };
  }

  /**
   * A cursor or group that moved after the cut returns to the earlier state, or else to the start of
   * its partition. It then reads records twice, but skips none.
   */
  #consumers(
    earlier: StateAt,
    later: StateAt,
    partitions: ReadonlyMap<PartitionId, Partition>,
    losses: Losses,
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
        isExact("group", either.name, last) ? either.offsets : [],
      ];
      const offsets = [...new Map(layers.flat().map((one) => [one.partition, one])).values()]
        .filter(({ partition }) => partitions.has(partition))
        .map((one) => ({ ...one, offset: within(one.partition, one.offset) }));
      return { ...either, timestamp, offsets: offsets.sort((a, b) => a.partition - b.partition) };
    });
    return { cursors, groups };
  }

  /** The state of a user's machine at the cut is unknown, so it must replay all records. */
  #checkMachine(startOffset: Offset): void {
    if (startOffset === 0 || this.#later.takeMachine().length === 0) return;
    const time = new Date(this.#later.committed.timestamp).toISOString();
    const what = `the backup has the state machine as of ${time}, and its first records are trimmed`;
    throw new CommandError(`--until: ${what}; restore an older backup`, EXIT.usage);
  }
}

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
function replayed(known: readonly Topic[], changes: readonly EntryHead[], firstId: number) {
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
