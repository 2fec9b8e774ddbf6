// Compacts topics: finds the latest record of each key by reading the partitions that have changed
// enough, and lets the log remove the others (archiving.ts). Each node does it for itself, so a
// reader may get a replaced record from one node and not from another.
//
// A record without a value is a tombstone, which deletes its key. tombstone-waits.ts says when it may go.
// A pass stops at a partition's first open transaction.

import { assert } from "../../base/assert.ts";
import {
  type Instant,
  type LogIndex,
  type MemberId,
  type Micros,
  millis,
  NO_INDEX,
  type Offset,
  type PartitionId,
  type WallMs,
} from "../../base/ids.ts";
import type { LogSizes } from "../../base/log-sizes.ts";
import { controlDraft } from "../../entries/control.ts";
import type { Entry, EntryHead } from "../../entries/entry.ts";
import { StepReads } from "../../entries/step-reads.ts";
import { compactWithinMs } from "../../entries/topics.ts";
import type { CompactionMark } from "../../log/archive/summary.ts";
import { workOfRecords } from "../../log/pace.ts";
import type { LogRead } from "../../log/protocol.ts";
import type { Packing } from "../../ports/packing.ts";
import type { Topic } from "../../state/topic.ts";
import type { Gate } from "../gate.ts";
import { Outcomes } from "../replica/outcomes.ts";
import type { Replica } from "../replica.ts";
import type { CompactionMessage } from "../wire/compaction-wire.ts";
import type { ReportNotice } from "./age-guard.ts";
import { LatestRecords } from "./latest-records.ts";
import { TombstoneWaits, type WaitingLog } from "./tombstone-waits.ts";

/** Memory for keys. What does not fit is compacted the next time. */
const KEYS_BYTES_MAX = 128 * 1024 * 1024;
const READ_BYTES = 256 * 1024;
/** A partition is compacted when it has as many new records as keys, and at least this many. */
const RECORDS_MIN = 1000;
/**
 * The longer ago the last compaction was, the fewer new records are needed. After this multiple of
 * the base interval, RECORDS_MIN does not count any more.
 */
const WAIT_FOR_RECORDS = 5;
/**
 * After this multiple of the base interval, the number of keys does not count any more either: one new
 * record is enough.
 */
const WAIT_FOR_KEYS = 1440;
/** A pass that has failed is repeated after a pause, which doubles up to this multiple of the base interval. */
const RETRY_WAIT_MAX = 60;

/** What is known of a partition. */
interface Known {
  /** When it was last compacted, or first seen. */
  readonly at: Instant;
  /** Records before this offset were read. */
  readonly end: Offset;
  readonly found: Found;
  /** Among the entries before this one, no record is left that another of them replaces. */
  readonly through: LogIndex;
  /** The pause after a failure, in multiples of the base interval; 0 if the last pass succeeded. */
  readonly retryWait: number;
  /** The last compaction ended here, because the keys did not fit into memory; else null. */
  readonly rest: { readonly from: Offset; readonly found: Found } | null;
  /** The last compaction ended at this entry, because it was too young or undecided; else null. */
  readonly held: Moment | null;
}

type Moment = Pick<EntryHead, "index" | "timestamp">;

/** What a compaction has found, from the first record on. */
interface Found {
  readonly keys: number;
  /** Tombstones, and markers of transactions. */
  readonly deletions: number;
  /** Deletions in entries before this one were removed. */
  readonly deletionsBefore: LogIndex;
  /** Everything that is replaced before this entry was removed; 0 if some could not be. */
  readonly through: LogIndex;
  /** The last entry with records that was read; 0 if there was none. */
  readonly lastRead: LogIndex;
}

/** A partition that is being compacted. */
interface Chosen {
  readonly id: PartitionId;
  readonly topic: Topic;
  readonly from: Offset;
  readonly deletionsBefore: LogIndex;
  /** Records before this offset were read. */
  end: Offset;
  /** Entries up to this one are read. */
  lastIndex: LogIndex;
  /** The last of them with records of this partition. */
  lastRead: LogIndex;
  /** "held": the next records may not be compacted yet. "rest": their keys did not fit. */
  state: "reading" | "whole" | "held" | "rest" | "failed";
  held: Moment | null;
}

interface Job {
  readonly latest: LatestRecords;
  /** The entry up to which a checkpoint covers the log. */
  readonly upTo: LogIndex;
  readonly began: Moment;
  /** The last entry that had changed a topic. */
  readonly changedIndex: LogIndex;
  /** The transactions that were read are decided by this entry; 0 if there were none. */
  decidedBy: LogIndex;
  readonly waiting: Chosen[];
  readonly read: Chosen[];
}

/** What compaction needs of this node's replica. */
export interface CompactedLog extends WaitingLog, Pick<Replica, "read"> {
  readonly staleKeys?: Pick<Replica["staleKeys"], "has" | "caughtUp">;
  readonly logTimeSince?: Instant;
}

export class Compacting {
  readonly #replica: CompactedLog;
  readonly #gate: Gate;
  readonly #outcomes: Outcomes;
  readonly #notice: ReportNotice;
  readonly #packing: Packing | null;
  readonly #baseInterval: Micros;
  readonly #sizes: LogSizes;
  readonly #reads: StepReads;
  #known = new Map<PartitionId, Known>();
  readonly #tombstones: TombstoneWaits;
  #job: Job | null = null;
  /** The end of the last segment that was sealed and committed. */
  #sealedTo = NO_INDEX;

  constructor(
    replica: CompactedLog,
    gate: Gate,
    notice: ReportNotice,
    packing: Packing | null,
    baseInterval: Micros,
    sizes: LogSizes = {},
  ) {
    this.#sizes = sizes;
    this.#reads = new StepReads(sizes.compactReadBytes ?? READ_BYTES);
    this.#replica = replica;
    this.#gate = gate;
    this.#outcomes = new Outcomes(replica);
    this.#tombstones = new TombstoneWaits(replica);
    this.#notice = notice;
    this.#packing = packing;
    this.#baseInterval = baseInterval;
  }

  /** Takes up the waits that an earlier run has saved in these marks. */
  start(marks: readonly CompactionMark[]): void {
    this.#tombstones.start(marks);
  }

  /** What the log may remove; undefined if nothing is being compacted. */
  get latest(): LatestRecords | undefined {
    return this.#job?.latest;
  }

  /** The entries before which `latest` removes tombstones. */
  get deletionsBefore(): ReadonlyMap<PartitionId, LogIndex> {
    return new Map(this.#job?.read.map(({ id, deletionsBefore }) => [id, deletionsBefore]));
  }

  /** Whether all partitions that were chosen have been read. */
  get isRead(): boolean {
    return this.#job === null || this.#job.waiting.length === 0;
  }

  /**
   * A durable checkpoint must cover this entry before `latest` is used. In an older state, a record
   * could be replaced by one whose transaction is still open, and a restore would abort that.
   */
  get decidedBy(): LogIndex {
    return this.#job?.decidedBy ?? NO_INDEX;
  }

  /** Whether this pass has read only a part of a partition, because its keys fill the memory. */
  get isPartial(): boolean {
    return this.#job?.read.at(-1)?.state === "rest";
  }

  /** Ends the pass without a result. */
  cancel(): void {
    this.#job = null;
  }

  /** The log was replaced, or has older entries than before. */
  reset(): void {
    this.#job = null;
    this.#known.clear();
    this.#tombstones.keep(new Set());
  }

  /** A segment that ends with `last` is sealed and committed, so the log can clean it. */
  sealed(last: LogIndex): void {
    this.#sealedTo = last;
  }

  /** Chooses the partitions that are worth it; false if there are none. */
  begin(now: Instant, upTo: LogIndex = NO_LIMIT): boolean {
    const { state } = this.#replica;
    const topics = state.topics.compacted;
    if (topics.length === 0) this.reset();
    const ids = new Set(topics.flatMap(({ partitions }) => partitions));
    for (const id of this.#known.keys()) if (!ids.has(id)) this.#known.delete(id);
    this.#tombstones.keep(ids);
    const waiting = topics.flatMap((topic) =>
      topic.partitions.flatMap((id) => this.#choose(now, topic, id, upTo) ?? []),
    );
    if (waiting.length === 0) return false;
    // Not all may fit into memory, so those that have waited longest come first.
    const since = ({ id }: Chosen) => this.#known.get(id)?.at ?? now;
    waiting.sort((a, b) => since(a) - since(b));
    this.#job = {
      latest: new LatestRecords(
        this.#packing,
        (head) => this.#outcomes.abortedRangeOf(head) !== null,
        this.#sizes.blockRecords,
      ),
      decidedBy: NO_INDEX,
      upTo: NO_INDEX,
      began: this.#present(now),
      changedIndex: state.topics.topicsChangedIndex,
      waiting,
      read: [],
    };
    return true;
  }

  /** The commit index, and log time plus the time for which it has stood still. */
  #present(now: Instant): Moment {
    const { state, logTimeSince = now } = this.#replica;
    const { index, timestamp } = state.committed;
    return { index, timestamp: (timestamp + Math.floor((now - logTimeSince) / 1000)) as WallMs };
  }

  /** Whether an entry of the partition may not be compacted yet. */
  #isHeld({ index, timestamp }: Moment, id: PartitionId, topic: Topic, present: Moment): boolean {
    // After log time was set back, earlier entries have times in the future.
    const time = index <= present.index ? Math.min(timestamp, present.timestamp) : timestamp;
    if (time > present.timestamp - topic.settings.compactAfterMs) return true;
    return index >= (this.#replica.state.topics.ranges.firstOpen(id)?.index ?? NO_LIMIT);
  }

  /**
   * The estimated share of the unread records that a pass could compact now. If all of them counted,
   * a topic with `compactAfterMs` would be read again in every round.
   */
  #shareOfOld(now: Instant, topic: Topic, id: PartitionId, { held, at }: Known): number {
    if (held === null) return 1;
    if (this.#isHeld(held, id, topic, this.#present(now))) return 0;
    const lag = millis(topic.settings.compactAfterMs);
    return now - at >= lag ? 1 : (now - at) / lag;
  }

  #choose(now: Instant, topic: Topic, id: PartitionId, upTo: LogIndex): Chosen | null {
    const { startOffset, endOffset } = this.#replica.state.topics.committedRecords(id);
    const known = this.#known.get(id) ?? firstSight(now, startOffset);
    this.#known.set(id, known);
    const deletionsBefore = this.#tombstones.advance(now, topic, id, known.through);
    const { found, rest } = known;
    const due = deletionsBefore > found.deletionsBefore ? found.deletions : 0;
    // The last pass could not clean the active segment. Once that is sealed, it counts as a change.
    const left = known.through < found.lastRead && found.lastRead <= this.#sealedTo ? 1 : 0;
    const added = known.through < upTo ? endOffset - Math.max(known.end, startOffset) : 0;
    const changes = Math.max(0, added) * this.#shareOfOld(now, topic, id, known) + due + left;
    const waited = (now - known.at) / this.#baseInterval;
    // The first pass after a start may be the last before the next stop, so it must remove tombstones.
    const isEarly = waited < WAIT_FOR_RECORDS && this.#tombstones.awaitsReports(id);
    const isEnough =
      changes > 0 &&
      !isEarly &&
      changes >= changesPerKey(topic) * found.keys * (1 - waited / WAIT_FOR_KEYS) &&
      changes >= (this.#sizes.compactRecordsMin ?? RECORDS_MIN) * (1 - waited / WAIT_FOR_RECORDS);
    const mayCatchUp = known.through < upTo || known.end >= endOffset;
    const isUrgent =
      known.retryWait > 0
        ? waited >= known.retryWait
        : mayCatchUp && this.#replica.staleKeys?.has(id) === true;
    // The other half of the deadline is for sealing, adopting and merging.
    const isOverdue =
      changes > 0 &&
      known.retryWait === 0 &&
      (now - known.at) / 1000 >= compactWithinMs(topic.settings) / 2;
    if (!isEnough && !isOverdue && !isUrgent && rest === null) return null;
    const from = Math.max(rest?.from ?? 0, startOffset) as Offset;
    const unread = { end: from, lastIndex: NO_INDEX, lastRead: NO_INDEX, held: null };
    return { id, topic, from, deletionsBefore, ...unread, state: "reading" };
  }

  /**
   * Reads a little more of the partitions, up to the entry `upTo`, which a checkpoint covers; calls
   * `then` afterwards, with the work that it has done.
   */
  read(now: Instant, upTo: LogIndex, then: (now: Instant, work: number) => void): void {
    if (this.#job?.upTo === NO_INDEX) this.#job = { ...this.#job, upTo };
    const job = this.#job;
    const next = job?.waiting[0];
    if (job === null || next === undefined) {
      then(now, 0);
      return;
    }
    const { keptFrom: since, startOffset } = this.#replica.state.topics.committedRecords(next.id);
    if (next.end === next.from) job.latest.begin(next.id, next.from, next.deletionsBefore);
    const offset = Math.max(next.end, startOffset) as Offset;
    const from = { kind: "partition", partition: next.id, offset, since } as const;
    const place = { from, lastIndex: job.upTo, bytesMax: this.#reads.bytes };
    this.#outcomes.read(now, place, (read, at) => {
      const step = read.kind === "entries" ? this.#reads.stepOf(read.entries) : [];
      if (this.#job === job) this.#hasRead(job, next, read, step);
      then(
        at,
        step.reduce((work, entry) => work + workOfRecords(entry), 0),
      );
    });
  }

  #hasRead(job: Job, chosen: Chosen, read: LogRead, step: readonly Entry[]): void {
    const { keysBytesMax = KEYS_BYTES_MAX } = this.#sizes;
    const { committed } = this.#replica.state;
    const isHeld = (entry: Entry) => this.#isHeld(entry, chosen.id, chosen.topic, job.began);
    if (
      read.kind === "entries" &&
      read.entries.some(({ transaction }) => transaction !== undefined)
    )
      job.decidedBy = committed.index;
    chosen.state =
      read.kind === "failed" ? "failed" : take(job, chosen, step, isHeld, keysBytesMax);
    if (chosen.state === "reading") return;
    job.waiting.shift();
    job.read.push(chosen);
    // Memory is full, so the other partitions wait for the next pass.
    if (chosen.state === "rest") job.waiting.length = 0;
  }

  /** The log has removed what it could, in all entries up to `cleanedTo`. */
  finish(now: Instant, cleanedTo: LogIndex): void {
    const job = this.#job;
    this.#job = null;
    if (job === null) return;
    for (const { id, topic, end, lastIndex, lastRead, state, held, deletionsBefore } of job.read) {
      const before = this.#known.get(id);
      if (before === undefined) continue;
      const { rest } = before;
      // The next part removes what it replaces in this one, too, so a clean part sets no limit.
      const isCleanPart = state === "rest" && cleanedTo >= lastIndex;
      const cleanTo = isCleanPart ? NO_LIMIT : earlierOf(cleanedTo, lastIndex);
      const found: Found = {
        keys: job.latest.keysOf(id) + (rest?.found.keys ?? 0),
        deletions: job.latest.deletionsOf(id) + (rest?.found.deletions ?? 0),
        deletionsBefore: earlierOf(deletionsBefore, rest?.found.deletionsBefore),
        through: earlierOf(cleanTo, rest?.found.through),
        lastRead: Math.max(lastRead, rest?.found.lastRead ?? 0) as LogIndex,
      };
      const hasFailed = state === "failed" || found.through < lastIndex;
      const retryWait = hasFailed ? Math.min(2 * before.retryWait + 1, RETRY_WAIT_MAX) : 0;
      if (state === "rest") this.#known.set(id, { ...before, rest: { from: end, found } });
      else if (state === "failed") {
        const unread = { ...before.found, lastRead: NO_INDEX };
        this.#known.set(id, { ...before, at: now, end, found: unread, retryWait, rest: null });
        const place = this.#replica.state.topics.placeOf(id);
        const why = "this node cannot read its records; it is tried again later";
        this.#notice("warn", "compaction-failed", { ...place, offset: end, why });
      } else {
        const through = Math.max(before.through, found.through) as LogIndex;
        this.#known.set(id, { at: now, end, found, through, retryWait, rest: null, held });
        const { endOffset } = this.#replica.state.topics.committedRecords(id);
        if (!hasFailed && (state === "held" || end >= endOffset))
          this.#replica.staleKeys?.caughtUp(id);
        if (rest === null && topic.settings.cleanup === "compact") this.#trim(now, job, id);
      }
    }
  }

  /** The log can begin later if the oldest records are all replaced. The leader proposes it. */
  #trim(now: Instant, job: Job, id: PartitionId): void {
    const leadership = this.#gate.isLeading ? this.#gate.enter() : null;
    const { state } = this.#replica;
    if (leadership === null || state.topics.topicsChangedIndex !== job.changedIndex) return;
    const first = job.latest.firstOf(id);
    const { startOffset } = state.topics.committedRecords(id);
    if (first === null || first.offset <= startOffset) return;
    assert(
      first.index <= state.committed.index,
      "a committed record stays after the trim",
      first.index,
    );
    const partition = { id, keptFrom: first.index };
    const trim = { kind: "trim", startOffset: first.offset, partition } as const;
    leadership.propose(now, controlDraft(trim, 0 as WallMs));
  }

  /**
   * How far this node has compacted each partition, for the other members. After a reset that is 0,
   * and the others must know it.
   */
  get progress(): CompactionMessage["partitions"] {
    return [...this.#known].map(([id, { through }]) => [id, through]);
  }

  received(from: MemberId, message: CompactionMessage): void {
    this.#tombstones.received(from, message);
  }

  /**
   * The marks that tell the archive more than its `saved` ones. The time that tombstones have waited
   * is only added if `isWaitDue`, because it changes in every round.
   */
  newMarks(now: Instant, saved: readonly CompactionMark[], isWaitDue: boolean): CompactionMark[] {
    const marks = new Map(saved.map((mark) => [mark.id, mark]));
    return [...this.#known].flatMap(([id, { through: cleanTo, found }]) => {
      const mark = marks.get(id);
      const [old, wait] = [mark?.wait, this.#tombstones.toSave(now, id)];
      const isWaiting = found.deletions > 0 && (old?.before ?? NO_INDEX) <= found.lastRead;
      const isSetBack = old !== undefined && wait !== null && wait.through < old.through;
      if (wait !== null && (isSetBack || (isWaiting && isWaitDue)))
        return { id, cleanTo, purgedTo: NO_INDEX, wait };
      return cleanTo > (mark?.cleanTo ?? NO_INDEX) ? { id, cleanTo, purgedTo: NO_INDEX } : [];
    });
  }
}

const NO_LIMIT = Number.MAX_SAFE_INTEGER as LogIndex;
const NOTHING: Found = {
  keys: 0,
  deletions: 0,
  deletionsBefore: NO_INDEX,
  through: NO_INDEX,
  lastRead: NO_INDEX,
};

/** Kafka's ratio is the share of new records in all, so its default of 0.5 is one for each key. */
function changesPerKey({ settings }: Topic): number {
  const ratio = Math.min(Number(settings["kafka.min.cleanable.dirty.ratio"] ?? 0.5), 0.99);
  return ratio / (1 - ratio);
}

function firstSight(at: Instant, end: Offset): Known {
  return { at, end, found: NOTHING, through: NO_INDEX, retryWait: 0, rest: null, held: null };
}

function earlierOf(index: LogIndex, other = index): LogIndex {
  return index < other ? index : other;
}

/** Takes entries that were read, in order; none if there are no more. */
function take(
  job: Job,
  chosen: Chosen,
  entries: readonly Entry[],
  isHeld: (entry: Entry) => boolean,
  keysBytesMax: number,
): Chosen["state"] {
  for (const entry of entries) {
    if (isHeld(entry)) {
      chosen.held = { index: entry.index, timestamp: entry.timestamp };
      chosen.lastIndex = (entry.index - 1) as LogIndex;
      return "held";
    }
    if (!job.latest.add(entry)) return "failed";
    chosen.end = endOf(entry);
    chosen.lastIndex = entry.index;
    chosen.lastRead = entry.index;
  }
  // The last batch of a part stays, and the next part would not know that it is aborted.
  if (job.latest.bytes > keysBytesMax && !job.latest.endsAborted(chosen.id)) return "rest";
  if (entries.length > 0) return "reading";
  chosen.lastIndex = job.upTo;
  return "whole";
}

function endOf({ partition }: Entry): Offset {
  return ((partition?.offset ?? 0) + (partition?.count ?? 0)) as Offset;
}
