// One pass of compaction: reads the partitions that compaction.ts has chosen, and notes the latest
// record of each key. It stops at a record that is too young, at an open transaction, and when the
// keys fill its memory.

import { type LogIndex, NO_INDEX, type Offset, type PartitionId } from "../../base/ids.ts";
import type { LogSizes } from "../../base/log-sizes.ts";
import type { Entry, EntryHead } from "../../entries/entry.ts";
import type { StepReads } from "../../entries/step-reads.ts";
import { workOfRecords } from "../../log/pace.ts";
import type { Packing } from "../../ports/packing.ts";
import type { State } from "../../state/state.ts";
import type { TopicEntry } from "../../state/topic.ts";
import type { Outcomes } from "../replica/outcomes.ts";
import type { Begin } from "../task.ts";
import { LatestRecords } from "./latest-records.ts";

/** Memory for keys. What does not fit is compacted the next time. */
const KEYS_BYTES_MAX = 128 * 1024 * 1024;

export type Moment = Pick<EntryHead, "index" | "timestamp">;

export interface ChosenPartition {
  readonly id: PartitionId;
  readonly topic: TopicEntry;
  readonly from: Offset;
  /** Tombstones in entries before this one may be removed. */
  readonly deletionsBefore: LogIndex;
}

/** How far a pass has read a partition. */
export interface ReadPartition extends ChosenPartition {
  /** Records before this offset were read. */
  end: Offset;
  /** Entries up to this one are read. */
  lastIndex: LogIndex;
  /** The last of them with records of this partition. */
  lastRead: LogIndex;
  /** "held": the next records may not be compacted yet. "rest": their keys did not fit. */
  state: "reading" | "whole" | "held" | "rest" | "failed";
  held: Moment | null;
  /** It has failed because this node still gets entries from a peer, which other events report. */
  awaitsPeer?: boolean;
}

/** What all passes of a node share. */
export interface PassSources {
  readonly replica: { readonly state: State };
  readonly outcomes: Outcomes;
  readonly reads: StepReads;
  readonly packing: Packing | null;
  readonly sizes: LogSizes;
}

export class CompactionPass {
  /** What the log may remove. */
  readonly latest: LatestRecords;
  readonly partitions: ReadPartition[] = [];
  /**
   * A durable checkpoint must cover this entry before `latest` is used. In an older state, a record
   * could be replaced by one whose transaction is still open, and a restore would abort that.
   */
  decidedBy: LogIndex = NO_INDEX;
  readonly #sources: PassSources;
  readonly #chosen: readonly ChosenPartition[];
  readonly #began: Moment;
  #isMemoryFull = false;

  constructor(sources: PassSources, chosen: readonly ChosenPartition[], began: Moment) {
    const { outcomes, packing, sizes } = sources;
    const isAborted = (head: EntryHead): boolean => outcomes.abortedRangeOf(head) !== null;
    this.latest = new LatestRecords(packing, isAborted, sizes.blockRecords);
    this.#sources = sources;
    this.#chosen = chosen;
    this.#began = began;
  }

  get deletionsBefore(): ReadonlyMap<PartitionId, LogIndex> {
    return new Map(this.partitions.map(({ id, deletionsBefore }) => [id, deletionsBefore]));
  }

  /** Whether it has read only a part of a partition, because its keys fill the memory. */
  get isPartial(): boolean {
    return this.partitions.at(-1)?.state === "rest";
  }

  /**
   * The reads of the pass, up to the entry `upTo`, which a checkpoint covers. The caller makes each
   * before it takes the next. The result of a read is the work that it has done.
   */
  *reads(upTo: LogIndex): Generator<Begin<number>, void> {
    for (const chosen of this.#chosen) {
      const unread = { end: chosen.from, lastIndex: NO_INDEX, lastRead: NO_INDEX, held: null };
      const partition: ReadPartition = { ...chosen, ...unread, state: "reading" };
      this.latest.begin(chosen.id, chosen.from, chosen.deletionsBefore);
      while (partition.state === "reading") yield this.#nextRead(partition, upTo);
      this.partitions.push(partition);
      // Memory is full, so the other partitions wait for the next pass.
      if (partition.state === "rest") return;
    }
  }

  #nextRead(partition: ReadPartition, upTo: LogIndex): Begin<number> {
    const { replica, outcomes, reads } = this.#sources;
    const { keptFrom: since, startOffset } = replica.state.topics.committedRecords(partition.id);
    const offset = Math.max(partition.end, startOffset) as Offset;
    const from = { kind: "partition", partition: partition.id, offset, since } as const;
    return (now, then) =>
      outcomes.read(now, { from, lastIndex: upTo, bytesMax: reads.bytes }, (read) => {
        const entries = read.kind === "entries" ? read.entries : [];
        const step = read.kind === "entries" ? reads.stepOf(entries) : [];
        if (entries.some(({ transaction }) => transaction !== undefined))
          this.decidedBy = replica.state.committed.index;
        partition.state = read.kind === "failed" ? "failed" : this.#take(partition, step, upTo);
        partition.awaitsPeer = read.kind === "failed" && read.fault.code === "not-serving";
        then(step.reduce((work, entry) => work + workOfRecords(entry), 0));
      });
  }

  /** Takes entries that were read, in order; none if there are no more. */
  #take(
    partition: ReadPartition,
    entries: readonly Entry[],
    upTo: LogIndex,
  ): ReadPartition["state"] {
    const { replica, sizes } = this.#sources;
    if (this.#isMemoryFull && entries.length > 0) {
      this.latest.noteLaterRecords(partition.id);
      return "rest";
    }
    for (const entry of entries) {
      if (isHeld(entry, partition, replica.state, this.#began)) {
        partition.held = { index: entry.index, timestamp: entry.timestamp };
        partition.lastIndex = (entry.index - 1) as LogIndex;
        return "held";
      }
      if (!this.latest.add(entry)) return "failed";
      partition.end = endOf(entry);
      partition.lastIndex = entry.index;
      partition.lastRead = entry.index;
      this.#isMemoryFull = this.latest.bytes > (sizes.keysBytesMax ?? KEYS_BYTES_MAX);
    }
    if (entries.length > 0) return "reading";
    partition.lastIndex = upTo;
    return "whole";
  }
}

/** Whether an entry of the partition may not be compacted yet. */
export function isHeld(
  { index, timestamp }: Moment,
  { id, topic }: Pick<ChosenPartition, "id" | "topic">,
  state: State,
  present: Moment,
): boolean {
  // After log time was set back, earlier entries have times in the future.
  const time = index <= present.index ? Math.min(timestamp, present.timestamp) : timestamp;
  if (time > present.timestamp - topic.settings.compactAfterMs) return true;
  return index >= (state.topics.ranges.firstOpen(id)?.index ?? Infinity);
}

function endOf({ partition }: Entry): Offset {
  return ((partition?.offset ?? 0) + (partition?.count ?? 0)) as Offset;
}
