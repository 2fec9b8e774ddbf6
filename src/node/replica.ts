// The replica of one node: log, Raft and state kept equal. Raft's decisions become writes to the
// log and changes of the state here, in the one order that is safe. Everything else that Raft says
// goes to the node.

import { assert } from "../base/assert.ts";
import type { TopicPlace } from "../base/client-requests.ts";
import { type Membership, memberId, NO_MEMBERS } from "../base/cluster-members.ts";
import { controlDraft, makesRoom } from "../base/control.ts";
import { EMPTY_BYTES, type FrozenBytes } from "../base/encoding/bytes.ts";
import {
  type Draft,
  type Entry,
  type EntryHead,
  type HardState,
  headOf,
  LOG_START,
  type LogPoint,
  type SegmentDigest,
  type Snapshot,
} from "../base/entry.ts";
import type { Fault } from "../base/faults.ts";
import type { Founding } from "../base/founding.ts";
import {
  after,
  earlier,
  type Instant,
  type LogIndex,
  type MemberId,
  type Micros,
  NEVER,
  NO_INDEX,
  type Offset,
  type Term,
  type WallMs,
  type WriteId,
} from "../base/ids.ts";
import type { Prng } from "../base/prng.ts";
import { sealFrame } from "../log/format/frame.ts";
import { Log } from "../log/log.ts";
import type {
  IncompleteLog,
  LogBase,
  LogEvent,
  LogOpened,
  LogOutput,
  LogRead,
  LogRoom,
  LogStatus,
  WantedEntries,
} from "../log/protocol.ts";
import type { CorruptEntry } from "../log/repair/corrupt-entries.ts";
import type { Retained, RetentionLimits } from "../log/retention/retention.ts";
import { further, NO_TOPICS, type Trimmed, UNTRIMMED } from "../log/retention/trimmed.ts";
import { DISK_PATIENCE_TIMEOUTS } from "../raft/disk-health.ts";
import type { AppendRequest } from "../raft/follower.ts";
import type {
  MembershipTarget,
  RaftEvent,
  RaftOptions,
  RaftOutput,
  RaftRestored,
  ReadVerdict,
  TransferVerdict,
  Verdict,
} from "../raft/protocol.ts";
import { Raft } from "../raft/raft.ts";
import { keptFromIn, startOffsetIn } from "../state/checkpoint.ts";
import { encodeStateAt, State, type StateAt } from "../state/state.ts";
import { NOTHING_KEPT } from "../state/topic.ts";
import type { FoundPartition } from "../state/topic-state.ts";
import type { ReplicaMemory } from "./memory.ts";
import { incomingBytesMax } from "./peers/wire/snapshot-wire.ts";
import type { NodeOptions } from "./protocol.ts";
import { hasOtherVoters, mayRepair } from "./repair/repairable.ts";
import { Pending, type Then } from "./replica/pending.ts";
import { reserveBytesOf, uncommittedBytesMaxOf } from "./replica/reserve.ts";
import { SyncTimes } from "./replica/sync-times.ts";

/**
 * A log that is trimmed by age has this many segments within the limit, so that records stay no
 * more than an eighth longer.
 */
const SEGMENTS_IN_AGE = 8;
const SEGMENT_AGE_MS_LEAST = 10_000;

function segmentAgeOf({ retentionMs }: NodeOptions): { readonly segmentAgeMsMax?: number } {
  if (retentionMs === null) return {};
  const part = Math.floor(retentionMs / SEGMENTS_IN_AGE);
  return { segmentAgeMsMax: Math.max(SEGMENT_AGE_MS_LEAST, part) };
}

/** The term of the first entry; every election has a later one. */
export const FOUNDING_TERM = 1 as Term;

/** The first entry of a log. Its time is 0, because log time never runs backwards. */
export function foundingEntry(membership: Membership): Entry {
  const draft = controlDraft({ kind: "membership", membership }, 0 as WallMs);
  const head = headOf(draft, 1 as LogIndex, FOUNDING_TERM, LOG_START);
  return { ...head, frame: sealFrame(head, draft.bytes) };
}

/** The first entry of the cluster on its way to the disk. */
interface FirstWrite {
  readonly entry: Entry;
  readonly hardState: HardState;
  readonly writeId: number;
}

/** The state that results from entries, encoded as a checkpoint without a user's state machine. */
export interface EncodedState {
  /** The index of the last of these entries. */
  readonly index: LogIndex;
  readonly bytes: FrozenBytes;
}

/** Which entries to read from the log, and how many bytes of them. */
export type ReadPlace = Omit<Extract<LogEvent, { kind: "read" }>, "kind" | "readId">;
/** Which part of the base checkpoint's state to read. */
export type BasePlace = Omit<Extract<LogEvent, { kind: "read-base-part" }>, "kind" | "readId">;

/** What clients may read here: committed records that were not trimmed. */
export interface Readable {
  readonly commitIndex: LogIndex;
  readonly startOffset: Offset;
  readonly endOffset: Offset;
}

/** The same of a topic's partition. */
export type ReadablePartition = Readable &
  Pick<FoundPartition, "id" | "keptFrom" | "isCompacted" | "isGapless">;

/** Gets Raft's output twice: when it is taken, and when its writes and commits are performed. */
export interface RaftListener {
  beforeOutput(raft: Raft, output: RaftOutput): void;
  afterOutput(raft: Raft, output: RaftOutput, hasCommitted: boolean): void;
  /**
   * Called in order for each entry that is committed, except records of the default topic. `before`
   * is the point before it.
   */
  entryCommitted(head: EntryHead, before: LogPoint): void;
  /** A checkpoint is on its way to the log. */
  checkpointTaken(): void;
  /** The cluster that the leader named in its hello; null when it named none. */
  foundingOf(leader: MemberId): Founding | null;
  /** A snapshot has replaced the whole log. */
  stateReplaced(state: State): void;
}

export class Replica {
  readonly #options: NodeOptions;
  readonly #prng: Prng;
  /** The same as `#log`, for the node, which performs the log's output. */
  readonly log: Pick<Log, "isAwaited" | "takeOutput" | "waitingSince">;
  readonly #log: Log;
  readonly #listener: RaftListener;
  #state: State;
  /** Null while the log is not open, and while the first entry is being written. */
  #raft: Raft | null = null;
  /** Null until the directory says which instance this is. */
  #self: MemberId | null = null;
  #now = 0 as Instant;
  #firstWrite: FirstWrite | null = null;
  /**
   * The cluster that the log belongs to; null for an empty log, and for one without an identity.
   */
  #founding: Founding | null = null;
  #isFoundingWritten = true;
  /** As the directory names it. */
  #clusterId: string;
  /** The last write handed to the log, and the last durable one. */
  #lastWriteId = 0;
  #persistedId = 0;
  /**
   * Added to the number of a write of Raft, which counts from 1 again after each start, while the
   * log continues to count.
   */
  #writeIdBase = 0;
  /** The kind of events that Raft got since its output was last taken; see `consult`. */
  #pendingKind: "nothing" | "proposals" | "events" = "nothing";
  readonly #syncTimes = new SyncTimes();
  /** Requests to the log and to Raft that have no result yet. */
  readonly #pending = new Pending();
  #checkpointDue = false;
  #checkpointIndex: LogIndex = NO_INDEX;
  /** The state of a checkpoint that waits until the user's state machine has applied as much. */
  #awaited: StateAt | null = null;
  /** A checkpoint with the user's state machine that waits until its entries are durable here. */
  #held: Extract<LogEvent, { kind: "checkpoint" }> | null = null;
  /** The user's state machine may have applied the entries up to here. */
  #applicableIndex = NO_INDEX;
  /** Whether a user's own state machine applies the log. */
  readonly hasMachine: boolean;
  readonly #diskPatience: Micros;
  /** Raft knows that the disk no longer answers. */
  #isDiskHung = false;
  readonly #committed: (head: EntryHead, before: LogPoint) => void;
  /** An entry was committed that may let the log delete something. */
  #mayTrim = false;
  /** The last entry without which the cluster cannot continue; see blockedUrgentIndex. */
  #urgentIndex = NO_INDEX;
  /** The last entry that frees space, such as a trim. */
  #freeingIndex = NO_INDEX;
  /** The log was requested to drop the records before this offset. */
  #trimmedOffset = 0 as Offset;
  /** The log keeps the entries from here on, because topics need them; null without topics. */
  #keptFrom: LogIndex | null = null;
  /**
   * The value of #keptFrom that the log was last notified of. It is never after the committed
   * entries.
   */
  #notifiedFrom = NO_INDEX;
  /** The term whose leader has told the log of trims that may not be committed; or null. */
  #announcedIn: Term | null = null;
  #announced = UNTRIMMED;
  /** When log time last changed; after a start, when the log was opened. */
  #logTimeSince = 0 as Instant;
  /** The last entry that a leader has reported as committed since the start. */
  #leaderCommit = NO_INDEX;
  #isPinned = false;

  constructor(
    options: NodeOptions,
    prng: Prng,
    instanceId: string,
    listener: RaftListener,
    hasMachine: boolean,
  ) {
    this.hasMachine = hasMachine;
    this.#diskPatience = diskPatienceOf(options);
    this.#options = options;
    this.#prng = prng;
    this.#listener = listener;
    this.#committed = (head, before) => {
      // PERF: nearly all entries end here.
      if (head.kind === "records") return;
      this.#mayTrim = true;
      listener.entryCommitted(head, before);
    };
    this.#state = State.empty(options.producersMax);
    const { name: nodeName, clusterId, segmentBytesMax, indexEntriesMax } = options;
    const { isClusterIdDerived = false } = options;
    this.#clusterId = clusterId;
    const { preallocateBytes, cacheBytesMax } = options;
    const identity = { clusterId, nodeName, instanceId };
    const reserveBytes = reserveBytesOf(options);
    const sizes = { segmentBytesMax, indexEntriesMax, preallocateBytes, cacheBytesMax };
    const ages = segmentAgeOf(options);
    const incoming = { incomingBytesMax: incomingBytesMax(options.snapshotPartBytes) };
    const mayRepairLog = (left: IncompleteLog) => mayRepair(options.producersMax, left);
    const mayRepairOnline = () => hasOtherVoters(this.#state.membership, this.#self);
    const repair = {
      mayRepair: mayRepairLog,
      mayRepairOnline,
      replaysRecords: hasMachine,
      startOffsetIn,
      keptFromIn,
    };
    const whole = { ...sizes, ...ages, ...incoming, reserveBytes, ...repair };
    const pieces = { sizes: options.logSizes, backlogBytesMax: options.backlogBytesMax };
    this.#log = new Log({ identity, isClusterIdDerived, ...whole, ...pieces });
    this.log = this.#log;
  }

  get raft(): Raft | null {
    return this.#raft;
  }

  get state(): State {
    return this.#state;
  }

  get self(): MemberId | null {
    return this.#self;
  }

  /** Whether the log is empty, and no founding entry is on its way. */
  get isEmpty(): boolean {
    if (this.#firstWrite !== null || this.#founding !== null) return false;
    return this.#raft?.lastIndex === NO_INDEX;
  }

  /** A first entry that is still on its way to the disk does not count. */
  get hasLog(): boolean {
    return this.#founding !== null || (this.#raft?.lastIndex ?? NO_INDEX) !== NO_INDEX;
  }

  get founding(): Founding | null {
    return this.#founding;
  }

  /** The name that members give their cluster; 32 hex digits. */
  get clusterId(): string {
    return this.#founding?.clusterId ?? this.#clusterId;
  }

  get deadline(): Instant {
    return earlier(this.#raft?.deadline ?? NEVER, this.#logDeadline);
  }

  get #logDeadline(): Instant {
    return earlier(this.#log.deadline, this.#diskDeadline());
  }

  alarm(now: Instant): void {
    if (this.#logDeadline <= now) this.stepLog(now, { kind: "deadline" });
    if ((this.#raft?.deadline ?? NEVER) <= now) this.consult(now, { kind: "deadline" });
  }

  /** How much room the disk has left. */
  get room(): LogRoom {
    return this.#log.room;
  }

  get durableIndex(): LogIndex {
    return this.#log.durableIndex;
  }

  /** Since when at the latest this node has had an entry with the time of the last one. */
  get logTimeSince(): Instant {
    return this.#logTimeSince;
  }

  /** The index before the log's first entry. */
  get startsAfter(): LogIndex {
    return this.#log.startsAfter;
  }

  /** The point before the log's first entry. */
  get start(): LogPoint {
    return this.#log.start;
  }

  /** The furthest trims that this node was told of while its disk was full. Some may be lost. */
  get announced(): Trimmed {
    return further(this.#announced, this.#log.notedTrim);
  }

  /** Whether files at the start of the log are lost. */
  get lacksStart(): boolean {
    return this.#log.lacksStart;
  }

  /** The entries that a peer is to send next to fill the start; null when none are missing. */
  get wanted(): WantedEntries | null {
    return this.#log.wanted;
  }

  /** Entries whose bodies are damaged on this disk. */
  get corruptEntries(): readonly CorruptEntry[] {
    return this.#log.corruptEntries;
  }

  /**
   * The last entry that waits for room on a full disk and blocks the cluster: a new leader's first
   * entry, or a change of the members. Null when there is none.
   */
  get blockedUrgentIndex(): LogIndex | null {
    const index = this.#urgentIndex;
    if (this.#log.room !== "full" || index > this.#state.end.index) return null;
    // Raft's value, which does not include unfinished writes.
    const durableIndex = this.#raft?.status().durableIndex ?? NO_INDEX;
    return index > durableIndex && this.#state.committed.index <= durableIndex ? index : null;
  }

  /** Whether an entry that frees space is not committed yet. */
  get isFreeing(): boolean {
    return this.#freeingIndex > this.#state.committed.index;
  }

  get scrubPasses(): number {
    return this.#log.scrubPasses;
  }

  /** Whether there are sealed segments to scrub. */
  get hasSealed(): boolean {
    return this.#log.hasSealed;
  }

  /** The digest of the segment that ends with `last`; null when no segment does. */
  segmentDigest(last: LogIndex): SegmentDigest | null {
    return this.#log.segmentDigest(last);
  }

  digestOf(first: LogIndex, last: LogIndex): number | null {
    return this.#log.digestOf(first, last);
  }

  /** How far the retention limits allow a trim at the time `now`, and when they will allow more. */
  retained(limits: RetentionLimits, now: WallMs): Retained {
    return this.#log.retained(limits, now);
  }

  get readable(): Readable {
    const { committed, startOffset } = this.#state;
    return { commitIndex: committed.index, startOffset, endOffset: committed.endOffset };
  }

  /** What clients may read of a topic here; or why there is nothing. */
  readablePartition(topic: TopicPlace): ReadablePartition | Fault {
    const { committed } = this.#state;
    const found = this.#state.topics.committedPartition(topic);
    if ("fault" in found) return found.fault;
    const { id, startOffset, endOffset, keptFrom, isCompacted, isGapless } = found;
    const { index: commitIndex } = committed;
    return { id, startOffset, endOffset, keptFrom, isCompacted, isGapless, commitIndex };
  }

  /**
   * Whether the cluster may have committed entries that this node does not have as committed yet.
   * Then records can be missing here because of a trim or deletion that is still to come: the
   * leader removes them from its log, and sends what is left.
   */
  get isBehind(): boolean {
    // After a start, this node no longer knows what a leader had reported before.
    if (this.#leaderCommit === NO_INDEX && this.#raft?.role !== "leader") return true;
    const { index, term } = this.#state.committed;
    return index < this.#leaderCommit || term !== this.#raft?.term;
  }

  // ---- requests whose results come back to the caller ----

  /** Reads entries of this node's own log. */
  read(now: Instant, place: ReadPlace, then: Then<LogRead>): void {
    this.stepLog(now, { kind: "read", readId: this.#pending.add(then), ...place });
  }

  /** The entries, if they are all in memory; else null. */
  readResident(from: LogIndex, lastIndex: LogIndex, bytesMax: number): readonly Entry[] | null {
    return this.#log.readResident(from, lastIndex, bytesMax);
  }

  /** Asks which checkpoint the log begins with. */
  readBase(now: Instant, then: Then<LogBase>): void {
    this.stepLog(now, { kind: "read-base", readId: this.#pending.add(then) });
  }

  readBasePart(now: Instant, place: BasePlace, then: Then<LogBase>): void {
    this.stepLog(now, { kind: "read-base-part", readId: this.#pending.add(then), ...place });
  }

  /** Keeps the files of entries from `from` on, also when they are trimmed; null releases them. */
  pin(from: LogIndex | null): void {
    this.#isPinned = from !== null;
    this.stepLog(this.#now, { kind: "pin", from });
  }

  /** Whether a backup is reading the log. */
  get isPinned(): boolean {
    return this.#isPinned;
  }

  proposeMembership(now: Instant, target: MembershipTarget, then: Then<Verdict>): void {
    const proposalId = this.#pending.add(then);
    this.consult(now, { kind: "membership-proposed", proposalId, target });
  }

  /** Finds an index that includes everything committed by now (Raft thesis, 6.4). */
  findReadIndex(now: Instant, deadline: Instant, then: Then<ReadVerdict>): void {
    const readId = this.#pending.add(then);
    const time = deadline === NEVER ? {} : { deadline };
    this.consult(now, { kind: "read-requested", readId, ...time });
  }

  /** `to` null: the member with the longest log. */
  transferLeadership(now: Instant, to: MemberId | null, then: Then<TransferVerdict>): void {
    this.consult(now, { kind: "transfer-requested", transferId: this.#pending.add(then), to });
  }

  /** The log has finished a read. */
  settleRead(now: Instant, read: LogRead | LogBase): void {
    this.#pending.settle(read.readId, read, now);
  }

  /** Raft has decided on proposals, transfers and reads. */
  settleVerdicts(now: Instant, { verdicts, transfers, reads }: RaftOutput): void {
    for (const verdict of verdicts) this.#pending.settle(verdict.proposalId, verdict, now);
    for (const verdict of transfers) this.#pending.settle(verdict.transferId, verdict, now);
    for (const verdict of reads) this.#pending.settle(verdict.readId, verdict, now);
  }

  committedState(): EncodedState {
    return { index: this.#state.committed.index, bytes: this.#state.encodeCommitted() };
  }

  latestState(): EncodedState {
    return { index: this.#state.end.index, bytes: this.#state.encodeLatest() };
  }

  /** Null unless Raft runs on an open log. */
  memory(): ReplicaMemory | null {
    const [log, raft] = [this.#log.memory(), this.#raft];
    if (log === null || raft === null) return null;
    const { end, committed } = this.#state;
    const { checkpointAwaits } = this;
    return { log, raft, end, committed, pendingCount: this.#pending.size, checkpointAwaits };
  }

  logStatus(): LogStatus {
    return this.#log.status();
  }

  stepLog(now: Instant, event: LogEvent): void {
    this.#now = now;
    this.#log.step(now, event);
    if (event.kind === "disk-done" && this.#isDiskHung) this.#reportDisk(false);
    else if (event.kind === "deadline" && now >= this.#diskDeadline()) this.#reportDisk(true);
  }

  /** When the disk has been silent for too long, reads included; NEVER once Raft knows. */
  #diskDeadline(): Instant {
    const since = this.#isDiskHung ? NEVER : this.#log.waitingSince;
    return since === NEVER ? NEVER : after(since, this.#diskPatience);
  }

  #reportDisk(isHung: boolean): void {
    this.#isDiskHung = isHung;
    this.consult(this.#now, { kind: "disk-hung", isHung });
  }

  /** Restores the state that recovery found. False: the log does not name its members. */
  maybeRestore(now: Instant, opened: LogOpened): boolean {
    this.#now = now;
    this.#logTimeSince = now;
    const { checkpoint, hardState, tail, identity, committed } = opened;
    // The node crashed before the first entry was durable, so no other node knows of that founding.
    const isVoid = opened.end.index === NO_INDEX && hardState.loss === undefined;
    this.#founding = isVoid ? null : opened.founding;
    this.#clusterId = identity.clusterId;
    if (checkpoint !== null) {
      const restored = State.restore(this.#options.producersMax, checkpoint.at, checkpoint.state);
      assert(restored !== null, "a checkpoint with a good checksum is of a known version");
      this.#state = restored;
      this.#checkpointIndex = checkpoint.at.index;
    }
    const base = this.#state.committed;
    for (const head of tail) this.#state.append(head);
    if (opened.end.index > 0 && this.#state.membership.members.length === 0) return false;
    const termRuns = opened.termRuns.filter(({ firstIndex }) => firstIndex <= base.index);
    const membership = this.#state.committedMembership;
    this.#follow(membership);
    this.#self = memberId(this.#options.name, identity.instanceId);
    this.#startRaft({ hardState, membership, base, committed, start: opened.base, termRuns, tail });
    this.#maybeTrim();
    return true;
  }

  /** Raft is stopped: no vote, no acknowledgement, no verdict from here on. */
  stop(): void {
    this.performRaft();
    this.#raft = null;
    this.#firstWrite = null;
  }

  // ---- Raft ----

  /**
   * Gives Raft an event. Proposals are in the state before Raft's output is taken, other events
   * after. One output therefore never mixes the two: the state would otherwise contain a tail that
   * the log never had.
   */
  consult(now: Instant, event: RaftEvent): void {
    this.#now = now;
    const raft = this.#raft;
    if (raft === null) return;
    const kind = event.kind === "proposed" ? "proposals" : "events";
    if (this.#pendingKind !== "nothing" && this.#pendingKind !== kind) this.performRaft();
    this.#pendingKind = kind;
    raft.step(this.#now, event);
    if (this.#announcedIn !== null && this.#announcedIn !== raft.term) this.#forgetAnnounced();
    if (event.kind === "received") this.#heard(raft, event);
  }

  #heard(raft: Raft, { from, message }: Extract<RaftEvent, { kind: "received" }>): void {
    if (message.kind !== "append-request") return;
    if (raft.leader !== from || raft.term !== message.term) return;
    if (message.commitIndex > this.#leaderCommit) this.#leaderCommit = message.commitIndex;
    this.#maybeFreeDisk(message);
  }

  /**
   * On a full disk the entry that trims may itself wait for room. The leader therefore sends its
   * start offset and the first entry that topics need, and a full log drops what is before them.
   */
  #maybeFreeDisk(message: AppendRequest): void {
    if (message.startOffset === undefined || this.#log.room !== "full") return;
    const { startOffset: before, keptFrom } = message;
    const kept = keptFrom === undefined ? {} : { keptFrom };
    this.#announcedIn = message.term;
    this.#announced = further(this.#announced, { offset: before, keptFrom: keptFrom ?? NO_TOPICS });
    this.#log.step(this.#now, { kind: "trim", before, ...kept });
  }

  /**
   * The next leader may not have the trims that the last one has announced. The log must not remove
   * more for them, perhaps much later; lost-trims.ts handles what it has removed already.
   */
  #forgetAnnounced(): void {
    this.#announcedIn = null;
    this.#log.step(this.#now, { kind: "forget-trims" });
    this.#trimsCleared();
    this.#maybeTrim();
  }

  /** Raft got events whose results are not in the state yet. */
  get hasPendingEvents(): boolean {
    return this.#pendingKind !== "nothing";
  }

  /** Brings the state up to date, so that the next request is admitted against the whole log. */
  settleEvents(): void {
    if (this.#pendingKind === "events") this.performRaft();
  }

  /** Proposes a draft that was admitted; Raft may still refuse it. */
  propose(now: Instant, draft: Draft, then: Then<Verdict>): void {
    const proposalId = this.#pending.add(then);
    const raft = this.#raft;
    assert(raft !== null, "only a leader is asked to propose");
    const before = raft.lastIndex;
    this.consult(now, { kind: "proposed", proposalId, draft });
    if (raft.lastIndex === before) return;
    const { timestamp } = this.#state.end;
    this.#state.append(headOf(draft, raft.lastIndex, raft.term, this.#state.end));
    if (this.#state.end.timestamp !== timestamp) this.#logTimeSince = now;
  }

  /** Performs Raft's output; false when there was nothing to do. */
  performRaft(): boolean {
    const raft = this.#raft;
    this.#pendingKind = "nothing";
    const output = raft?.takeOutput() ?? null;
    if (raft === null) return false;
    if (output === null) {
      // Raft has no output when a leader's own fsync ends after the commit, or for an idle single
      // node. A regular checkpoint still waits for entries in flight, to cover its whole segment.
      const isIdle = this.#checkpointableIndex === this.#state.end.index;
      return (isIdle || this.#log.awaitsCheckpoint) && this.#maybeCheckpoint();
    }
    this.#listener.beforeOutput(raft, output);
    const { index } = this.#state.committed;
    this.#performWrite(output);
    if (output.commitIndex > this.#state.committed.index) this.#commit(output.commitIndex);
    // Readers wait for new records, whether they come with entries or with a snapshot.
    const hasCommitted = this.#state.committed.index > index;
    if (this.#mayTrim || this.#keptFrom === NOTHING_KEPT) this.#maybeTrim();
    this.#listener.afterOutput(raft, output, hasCommitted);
    this.#maybeCheckpoint();
    this.#state.release(this.#checkpointableIndex);
    return true;
  }

  #commit(index: LogIndex): void {
    this.#state.commit(index, this.#committed);
    if (this.#founding === null) this.#follow(this.#state.committedMembership);
    const { incomingIndex } = this.#log;
    // The log caught up by entries before the snapshot was complete.
    if (incomingIndex !== NO_INDEX && incomingIndex <= index) {
      this.#log.step(this.#now, { kind: "forget-received" });
    }
  }

  /**
   * When this node's own disk had the entry; null when it does not have it, or that is long ago.
   */
  durableAt(index: LogIndex): Instant | null {
    return this.#syncTimes.durableAt(index);
  }

  /** The log now begins after `base`. */
  trimmed(now: Instant, base: LogPoint): void {
    this.consult(now, { kind: "trimmed", base });
  }

  /** The peers have sent the missing start of the log. */
  refilled(now: Instant, { base, termRuns }: NonNullable<LogOutput["refilled"]>): void {
    this.consult(now, { kind: "refilled", base, termRuns });
  }

  /** A segment was sealed. */
  rolled(): void {
    this.#checkpointDue = true;
  }

  persisted(now: Instant, writeId: WriteId): void {
    this.#now = now;
    this.#persistedId = writeId;
    this.#syncTimes.persisted(now, writeId);
    if (this.#firstWrite?.writeId === writeId) this.#becomeFounded(this.#firstWrite);
    else if (this.#firstWrite === null) {
      const own = (writeId - this.#writeIdBase) as WriteId;
      this.consult(now, { kind: "persisted", writeId: own });
    }
  }

  /** A vote or a term can be durable before the entries ahead of it, which wait for room. */
  hardStatePersisted(now: Instant, writeId: WriteId): void {
    const own = (writeId - this.#writeIdBase) as WriteId;
    if (own > 0) this.consult(now, { kind: "hard-state-persisted", writeId: own });
  }

  #performWrite({ write }: RaftOutput): void {
    if (write === null) return;
    const { timestamp } = this.#state.end;
    if (write.install !== undefined) this.#install(write.install);
    if (write.truncateFrom !== null) this.#state.truncate(write.truncateFrom);
    if (this.#freeingIndex > this.#state.end.index) this.#freeingIndex = NO_INDEX;
    for (const entry of write.entries) {
      if (entry.index > this.#state.end.index) this.#state.append(entry);
      if (entry.kind === "noop" || entry.kind === "membership") this.#urgentIndex = entry.index;
      else if (makesRoom(entry)) this.#freeingIndex = entry.index;
    }
    if (this.#state.end.timestamp !== timestamp) this.#logTimeSince = this.#now;
    const writeId = (write.writeId + this.#writeIdBase) as WriteId;
    this.#lastWriteId = writeId;
    const last = write.entries.at(-1);
    if (last !== undefined) this.#syncTimes.wrote(writeId, last.index);
    const { hardState, install, truncateFrom, entries } = write;
    if (last !== undefined) this.#joinLeader();
    const founding = this.#isFoundingWritten ? null : this.#founding;
    this.#isFoundingWritten = true;
    const own = {
      writeId,
      hardState,
      truncateFrom,
      entries,
      ...(founding === null ? {} : { founding }),
      ...(install === undefined ? {} : { install }),
    };
    this.#log.step(this.#now, { kind: "write", write: own });
  }

  /**
   * A log without a cluster joins the leader's cluster with the first write that it takes. The
   * entries do not show it, because a restored cluster begins with entries of an older one.
   */
  #joinLeader(): void {
    const leader = this.#raft?.leader ?? null;
    if (this.#founding !== null || leader === null || leader === this.#self) return;
    this.#founding = this.#listener.foundingOf(leader);
    this.#isFoundingWritten = this.#founding === null;
  }

  /** A log from before identities existed gets one when the entry that names it is committed. */
  #follow({ founding }: Membership): void {
    if (this.#founding !== null || founding === undefined) return;
    this.#founding = founding;
    this.#isFoundingWritten = false;
  }

  /** The snapshot replaces the log, and so the state. */
  #install({ at, state }: Snapshot): void {
    const restored = State.restore(this.#options.producersMax, at, state);
    assert(restored !== null, "a snapshot is checked before Raft gets it");
    this.#state = restored;
    this.#mayTrim = true;
    this.#joinLeader();
    this.#follow(restored.committedMembership);
    this.#checkpointIndex = at.index;
    this.#awaited = null;
    this.#held = null;
    // Installing a snapshot clears the log's trims.
    this.#trimsCleared();
    this.#listener.stateReplaced(restored);
  }

  /** The log knows of no trims any more, so the committed ones have to be sent again. */
  #trimsCleared(): void {
    this.#trimmedOffset = 0 as Offset;
    this.#keptFrom = null;
  }

  /** A trim is committed: the log may delete what no reader can ask for any more. */
  #maybeTrim(): void {
    this.#mayTrim = false;
    const { startOffset: before } = this.#state;
    const { keptFrom } = this.#state.topics;
    const next = (this.#state.committed.index + 1) as LogIndex;
    const hasChanged = before > this.#trimmedOffset || keptFrom !== this.#keptFrom;
    if (!hasChanged && !this.#mayDropMore(next)) return;
    this.#trimmedOffset = before;
    this.#keptFrom = keptFrom;
    this.#notifiedFrom = next;
    const kept = keptFrom === null ? {} : { keptFrom: Math.min(keptFrom, next) as LogIndex };
    this.#log.step(this.#now, { kind: "trim", before, ...kept });
  }

  /**
   * Whether more files may be removed although nothing was trimmed: while no record of a topic is
   * kept, the log needs no committed entry of topics.
   */
  #mayDropMore(next: LogIndex): boolean {
    if (this.#keptFrom !== NOTHING_KEPT || next <= this.#notifiedFrom) return false;
    return this.#notifiedFrom <= this.#log.lastDroppableIndex;
  }

  /**
   * The last entry that is committed and durable here. A slow or full disk still gets checkpoints
   * up to there: without them its log could not be trimmed.
   */
  get #checkpointableIndex(): LogIndex {
    return Math.min(this.#state.committed.index, this.#log.durableIndex) as LogIndex;
  }

  /** True if a checkpoint was begun. */
  #maybeCheckpoint(): boolean {
    const isDue = this.#checkpointDue || this.#log.awaitsCheckpoint;
    if (!isDue || this.#awaited !== null || this.#held !== null) return false;
    // The user's state machine may already have applied entries that are not durable here. A disk
    // that is always behind would never get a checkpoint if this waited for it.
    const index = Math.max(this.#checkpointableIndex, this.#applicableIndex) as LogIndex;
    if (index <= this.#checkpointIndex) return false;
    this.#checkpointDue = false;
    this.#checkpointIndex = index;
    this.#awaited = this.#state.stateAt(index);
    if (!this.hasMachine) this.finishCheckpoint(EMPTY_BYTES);
    return true;
  }

  /** The last entry of the newest checkpoint, which may not be durable yet. */
  get checkpointIndex(): LogIndex {
    return this.#checkpointIndex;
  }

  /** Takes a checkpoint soon, unless nothing was committed since the last one. */
  requestCheckpoint(): void {
    this.#checkpointDue = true;
  }

  /** Takes a checkpoint at once, even if entries are in flight. */
  takeCheckpoint(): void {
    this.requestCheckpoint();
    this.#maybeCheckpoint();
  }

  /** Whether the log is freeing space now. */
  get isCleaning(): boolean {
    return this.#log.isCleaning;
  }

  /** How often the log has freed what it can, from its beginning to its end. */
  get cleanPasses(): number {
    return this.#log.cleanPasses;
  }

  /** The last entry up to which the last pass has removed everything that it should; or 0. */
  get cleanedTo(): LogIndex {
    return this.#log.cleanedTo;
  }

  /** The index at which a checkpoint waits for the user's state machine; null if none waits. */
  get checkpointAwaits(): LogIndex | null {
    return this.#awaited?.at.index ?? null;
  }

  /**
   * The last entry that the user's state machine may apply now. It stays near the disk: a machine
   * cannot go back, so on a full disk no checkpoint could cover the segments between the two.
   */
  applyUpTo(): LogIndex {
    if (this.#awaited !== null) return this.#awaited.at.index;
    const isNear = this.#log.backlogBytes <= this.#options.segmentBytesMax / 2;
    const index = isNear ? this.#state.committed.index : this.#checkpointableIndex;
    if (index > this.#applicableIndex) this.#applicableIndex = index;
    return this.#applicableIndex;
  }

  /** `machine` is the user's state machine as of `checkpointAwaits`. */
  finishCheckpoint(machine: FrozenBytes): void {
    const awaited = this.#awaited;
    assert(awaited !== null, "a checkpoint is finished once");
    this.#awaited = null;
    const state = encodeStateAt(awaited, machine);
    this.#held = { kind: "checkpoint", at: awaited.at, state };
    this.maybeWriteCheckpoint();
  }

  /** Hands a finished checkpoint to the log once the entries that it covers are durable. */
  maybeWriteCheckpoint(): void {
    const held = this.#held;
    if (held === null || held.at.index > this.#log.durableIndex) return;
    this.#held = null;
    this.#log.step(this.#now, held);
    this.#listener.checkpointTaken();
  }

  #startRaft(restored: RaftRestored): void {
    const self = this.#self;
    assert(self !== null, "this node has its member id");
    this.#writeIdBase = this.#lastWriteId;
    this.#raft = new Raft(this.#raftOptions(self), restored, this.#now);
  }

  #raftOptions(self: MemberId): RaftOptions {
    return {
      ...this.#options,
      self,
      diskPatience: this.#diskPatience,
      uncommittedBytesMax: uncommittedBytesMaxOf(this.#options),
      startOffset: (index) => this.#state.startOffsetAt(index),
      keptFrom: (index) => this.#state.keptFromAt(index),
      prng: this.#prng,
      seal: sealFrame,
    };
  }

  // ---- founding ----

  /** Writes the first entry of a new cluster. Only for an empty log. */
  found(membership: Membership): void {
    const raft = this.#raft;
    assert(raft !== null && this.isEmpty, "only an empty log founds a cluster");
    this.performRaft();
    if (this.#lastWriteId > this.#persistedId) return;
    const { term, votedFor } = raft.status();
    const hardState = { term: Math.max(term, FOUNDING_TERM) as Term, votedFor };
    const entry = foundingEntry(membership);
    // Raft does not exist until the entry is durable: nothing is answered before.
    this.#raft = null;
    const writeId = ++this.#lastWriteId as WriteId;
    this.#firstWrite = { entry, hardState, writeId };
    const { founding } = membership;
    const write = { writeId, hardState, truncateFrom: null, entries: [entry] };
    const named = founding === undefined ? write : { ...write, founding };
    this.#log.step(this.#now, { kind: "write", write: named });
  }

  #becomeFounded({ entry, hardState }: FirstWrite): void {
    this.#firstWrite = null;
    const { control } = entry;
    if (control?.kind === "membership") this.#founding = control.membership.founding ?? null;
    this.#state.append(entry);
    const restored = { membership: NO_MEMBERS, base: LOG_START, termRuns: [], tail: [entry] };
    this.#startRaft({ hardState, ...restored });
  }
}

function diskPatienceOf({ diskPatience, electionTimeoutMax }: NodeOptions): Micros {
  return diskPatience ?? ((DISK_PATIENCE_TIMEOUTS * electionTimeoutMax) as Micros);
}
