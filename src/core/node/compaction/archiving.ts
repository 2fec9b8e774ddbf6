// Decides when the log moves segments to the archive and merges its files (src/core/log/archive). Each
// member does this on its own, in rounds: adopt, read the keys of compacted topics, merge. While
// its disk is nearly full, a round takes seconds instead of a minute.

import { assert, assertAtMost } from "../../base/assert.ts";
import {
  after,
  earlier,
  type Instant,
  type LogIndex,
  type MemberId,
  type Micros,
  millis,
  NEVER,
  NO_INDEX,
  type PartitionId,
} from "../../base/ids.ts";
import { ownerOf } from "../../entries/entry.ts";
import { compactWithinMs } from "../../entries/topics.ts";
import type { StartOf } from "../../log/archive/summary.ts";
import type { LogOutput } from "../../log/protocol.ts";
import { codecIndexOf } from "../../state/pack-policy.ts";
import { startsIn } from "../../state/starts.ts";
import type { NodeContext } from "../context.ts";
import type { Duty, Pressure } from "../duty.ts";
import type { Links } from "../links/links.ts";
import type { Live } from "../live.ts";
import { pause, resultOf, type Task, TaskRunner } from "../task.ts";
import { COMPACTED_MAX, encodeCompacted } from "../wire/compaction-wire.ts";
import type { PeerPayload } from "../wire/wire.ts";
import { Compacting } from "./compaction.ts";
import type { CompactionPass } from "./compaction-pass.ts";

const ROUND: Micros = millis(60_000);
/** How often within a round the duty looks whether the log has finished a step. */
const POLLS = 60;
/** The rest between two rounds is this many times shorter while the disk is nearly full. */
const HURRY = 30;
/** The active segment is sealed after this many rounds in which it has had dead records. */
const SEAL_ROUNDS = 5;
/** Trimmed records that are still in the log need rounds for a seal, a checkpoint and an adoption. */
const FREEING_ROUNDS = 3;
/** A file that is mostly live is copied once it has had dead records for this many rounds. */
const DEAD_ROUNDS = 1440;
/** Trimmed records of `default` that a start finds may have waited in many runs, so they go sooner. */
const FOUND_DEAD_ROUNDS = 30;
/** The waits of tombstones are saved whenever the uptime has grown by this share. */
const SAVE_SHARE = 1 / 4;
/** A file is packed this many rounds after its last entry. */
const COLD_ROUNDS = 60;
/** A leader keeps its log for this many rounds for followers that are catching up. */
const FOLLOWER_ROUNDS = 15;

type Ways = Pick<Links, "routeTo" | "send">;

/** Tells the archive which records must stay on the disk: those after `keptAfter`. Null if any may go. */
interface Kept {
  readonly keptAfter: LogIndex | null;
}

export class Archiving implements Duty {
  readonly #context: NodeContext;
  readonly #links: Ways;
  readonly #kept: Kept;
  readonly #compacting: Compacting;
  readonly #round: Micros;
  readonly #runner: TaskRunner;
  /** When the next round begins; NEVER during one. */
  #next: Instant = NEVER;
  /** The commit index at each of the last rounds, oldest first. */
  #commits: LogIndex[] = [];
  #matches = new Map<MemberId, LogIndex>();
  /** Up to this entry the log may have trims that the state has not counted. */
  #uncountedTo = NO_INDEX;
  /** The segment after `sealedIndex` has waited for this many rounds. */
  #waiting = { sealedIndex: NO_INDEX, rounds: 0 };
  /** The archive's generation when this node last began to count how far it has compacted. */
  #generation = 0;
  /** The archive's end at the last merge; null if another merge is needed anyway. */
  #mergedTo: LogIndex | null = null;
  /** `codecIndexOf` the state at the last merge. */
  #codecIndex: LogIndex | null = null;
  /** The first segment, which begins at `offset`, has had trimmed records of `default` for too long. */
  #trimmed = { offset: 0, overdueAt: NEVER };
  #passAt = 0 as Instant;
  #startedAt = 0 as Instant;
  #saveWaitsAt = 0 as Instant;
  #hasFailed = false;
  #pressure: Pressure = "plenty";
  /** The last trim when this round began; null if a pin holds it up. */
  #roundTrimIndex: number | null = null;
  /** The same for the last FREEING_ROUNDS rounds that no pin has held up, newest first. */
  #freedTrimIndexes: readonly number[] = [];

  constructor(context: NodeContext, links: Ways, kept: Kept) {
    const { replica, options, output, packing } = context;
    this.#context = context;
    this.#links = links;
    this.#kept = kept;
    this.#runner = new TaskRunner(context);
    this.#round = options.cleanAfter ?? ROUND;
    this.#compacting = new Compacting(
      replica,
      output.notice.bind(output),
      packing,
      this.#round,
      options.logSizes,
    );
  }

  get deadline(): Instant {
    if (!this.#runner.isIdle) return this.#runner.deadline;
    return this.#next === NEVER ? this.#trimmed.overdueAt : this.#next;
  }

  start(now: Instant): void {
    const { checkpoints, log } = this.#context.replica;
    this.#startedAt = now;
    this.#uncountedTo = checkpoints.index;
    this.#compacting.start(log.summary.marks);
  }

  advance(now: Instant): void {
    this.#followGeneration();
    this.#followTrimmed(now);
    if (this.#runner.isIdle && this.#next === NEVER && this.#isNeeded(now))
      this.#next = after(now, this.#restTime);
    if (now >= this.#next) {
      this.#next = NEVER;
      this.#runner.start(now, this.#runRound());
    }
    this.#runner.advance(now);
  }

  // ---- a round ----

  *#runRound(): Task<void> {
    const { replica, now } = this.#context;
    this.#followPins();
    // A pinned log adopts nothing, so the round waits for the next pause of the transfers.
    while (replica.log.merges.isRunning || this.#isHeldUp || this.#awaitsBackup)
      yield* this.#poll();
    this.#adopt(now());
    yield* this.#untilLogIsDone();
    this.#compacting.sealed(replica.log.start.index);
    const pass = this.#compacting.begin(now(), replica.log.start.index);
    if (pass !== null) yield* this.#readKeys(pass);
    else if (!this.#needsMerge(now())) return this.#rest(now());
    yield* this.#untilMergeIsSafe();
    this.#merge(now());
    yield* this.#untilLogIsDone();
    this.#finish(now());
  }

  /** Keys are read only in the archive, so that no record is removed for one that is in the log. */
  *#readKeys(pass: CompactionPass): Task<void> {
    const { replica, now } = this.#context;
    for (const read of pass.reads(replica.log.start.index)) {
      // Reading keys can take minutes, so that waits until the trimmed records are gone.
      if (this.#owesSpace(1)) this.#compacting.cancel();
      if (this.#compacting.pass !== pass) return;
      const begunAt = now();
      const work = yield* resultOf(read);
      const restTime = Math.max(replica.log.periodOf(work), now() - begunAt);
      yield* this.#poll(Math.min(this.#round, restTime) as Micros);
    }
  }

  /**
   * A checkpoint must cover the transactions that were read. The disk may have no room for it, so after
   * a round the merge goes on without compaction.
   */
  *#untilMergeIsSafe(): Task<void> {
    const { replica, now } = this.#context;
    const { log, checkpoints } = replica;
    for (const readAt = now(); ; yield* this.#poll()) {
      if (this.#owesSpace(1)) this.#compacting.cancel();
      if (log.merges.isRunning || replica.isPinned || this.#awaitsBackup) continue;
      const decidedBy = this.#compacting.pass?.decidedBy ?? NO_INDEX;
      if (decidedBy <= log.checkpointIndex) return;
      if (checkpoints.index < decidedBy) checkpoints.take();
      if (now() - readAt >= this.#round) this.#compacting.cancel();
    }
  }

  *#untilLogIsDone(): Task<void> {
    do yield* this.#poll();
    while (this.#context.replica.log.merges.isRunning);
  }

  *#poll(time = Math.ceil(this.#round / POLLS) as Micros): Task<void> {
    yield* pause(time);
    this.#followPins();
  }

  #followPins(): void {
    const { replica, duties, now } = this.#context;
    if (replica.isPinned) this.#roundTrimIndex = null;
    if (this.#isHeldUp) duties.notify("onPinsInTheWay", now(), "disk-full");
  }

  // ---- when a round is due ----

  #followTrimmed(now: Instant): void {
    const { state, log } = this.#context.replica;
    const { baseOffset: offset } = log.merges.firstSegment;
    const rounds = now - this.#startedAt < this.#round ? FOUND_DEAD_ROUNDS : DEAD_ROUNDS;
    if (state.startOffset <= offset) this.#trimmed.overdueAt = NEVER;
    else if (this.#trimmed.offset !== offset || this.#trimmed.overdueAt === NEVER)
      this.#trimmed = { offset, overdueAt: after(now, (rounds * this.#round) as Micros) };
  }

  onPressure(now: Instant, pressure: Pressure): void {
    // The last merge has left files that are now worth a copy.
    if (this.#pressure === "plenty") {
      this.#mergedTo = null;
      this.#oweAnotherRound();
    }
    this.#pressure = pressure;
    if (this.#runner.isIdle && this.#isNeeded(now))
      this.#next = earlier(this.#next, this.#isUrgent ? now : after(now, this.#restTime));
  }

  /**
   * A full single node waits for no follower. Control entries may use up its headroom meanwhile, and
   * each restart would begin the wait again.
   */
  get #isUrgent(): boolean {
    const { members } = this.#context.replica.state.membership;
    return this.#pressure === "full" && members.length === 1;
  }

  get #restTime(): Micros {
    return this.#pressure === "plenty" ? this.#round : this.#shortRestTime;
  }

  /** Followers have at least an election timeout to get a segment before it leaves the log. */
  get #shortRestTime(): Micros {
    const short = Math.max(
      Math.ceil(this.#round / HURRY),
      this.#context.options.electionTimeoutMin,
    );
    return Math.min(this.#round, short) as Micros;
  }

  /** Whether records are refused, and fewer than `rounds` have followed the last trim or deletion. */
  #owesSpace(rounds: number): boolean {
    const freedIndex = this.#freedTrimIndexes[rounds - 1] ?? 0;
    return this.#pressure === "full" && freedIndex < this.#lastTrimIndex;
  }

  /** Keeps pins from holding up a full disk until one more round has finished. */
  #oweAnotherRound(): void {
    this.#freedTrimIndexes = this.#freedTrimIndexes.slice(0, FREEING_ROUNDS - 1);
  }

  /** Whether a pin may keep removed records on a full disk. */
  get #isHeldUp(): boolean {
    return this.#context.replica.isPinned && this.#owesSpace(FREEING_ROUNDS);
  }

  /** Whether a merge could free records that wait for a backup. The next backup ends that. */
  get #awaitsBackup(): boolean {
    return this.#context.replica.log.start.index > (this.#kept.keptAfter ?? Infinity);
  }

  /** Trims alone keep a log in proportion if it has nothing but records of the default topic. */
  #isNeeded(now: Instant): boolean {
    const { state, log } = this.#context.replica;
    if (state.topics.isUsed || log.origin.index < log.start.index) return true;
    if (now >= this.#trimmed.overdueAt || this.#pressure === "full") return true;
    const [start, sealedEnd] = [log.start, log.merges.activeSegment.before];
    return sealedEnd.index - start.index > 2 * Math.max(0, sealedEnd.endOffset - start.endOffset);
  }

  onMessage(_now: Instant, from: MemberId, payload: PeerPayload): void {
    if (payload.kind === "compacted") this.#compacting.received(from, payload.message);
  }

  onLogOutput(_now: Instant, { refilled, hasFoundCorrupt }: LogOutput): void {
    if (refilled !== null || hasFoundCorrupt) this.#mergedTo = null;
  }

  /** Frames of a peer may bring back records that this node had removed. The others must know at once. */
  #followGeneration(): void {
    const { generation } = this.#context.replica.log.merges;
    if (generation === this.#generation) return;
    this.#generation = generation;
    this.#tell(this.#compacting.progress.map(([id]) => [id, NO_INDEX]));
    this.#compacting.reset();
    this.#mergedTo = null;
  }

  // ---- the steps of a round ----

  get #lastTrimIndex(): LogIndex {
    return Math.max(
      this.#context.replica.state.topics.lastTrimIndex,
      this.#uncountedTo,
    ) as LogIndex;
  }

  #adopt(now: Instant): void {
    const { replica } = this.#context;
    const { log, state, checkpoints } = replica;
    this.#roundTrimIndex = replica.isPinned ? null : this.#lastTrimIndex;
    this.#maybeSeal(now);
    // Only what a checkpoint covers is adopted, and only what it knows to be dead is removed.
    if (checkpoints.index < Math.max(this.#lastTrimIndex, log.merges.activeSegment.before.index))
      checkpoints.request();
    replica.stepLog(now, {
      kind: "adopt",
      upTo: this.#adoptable(),
      trimIndex: this.#lastTrimIndex,
    });
    if (log.room === "full" && !replica.hasMachine) {
      // There may be no room for that checkpoint. A state machine may still need the records.
      const { index: at } = state.committed;
      replica.stepLog(now, { kind: "free", at, startOf: startsIn(state.encodeCommitted()) });
    }
  }

  /** Entries stay in the log for a round, for followers and for the comparison of digests. */
  #adoptable(): LogIndex {
    const { state, raft, log } = this.#context.replica;
    const [oldest = NO_INDEX] = this.#commits;
    let upTo: number = this.#isUrgent ? state.committed.index : (this.#commits.at(-1) ?? NO_INDEX);
    const followers = raft?.status().peers ?? [];
    for (const { peer: id, matchIndex } of followers) {
      const isCatchingUp =
        matchIndex >= log.start.index && matchIndex > (this.#matches.get(id) ?? 0);
      if (isCatchingUp) upTo = Math.min(upTo, Math.max(matchIndex, oldest));
    }
    this.#matches = new Map(followers.map(({ peer, matchIndex }) => [peer, matchIndex]));
    this.#commits = [...this.#commits, state.committed.index].slice(-FOLLOWER_ROUNDS);
    assert(upTo <= state.committed.index, "only committed entries are archived", upTo);
    return Math.min(upTo, this.#kept.keptAfter ?? upTo) as LogIndex;
  }

  /** Nothing leaves the active segment, which a quiet cluster may not fill for years. */
  #maybeSeal(now: Instant): void {
    const { replica } = this.#context;
    const { log, state } = replica;
    const { index: sealedIndex } = log.merges.activeSegment.before;
    const startOf = (id: PartitionId) =>
      state.topics.placeOf(ownerOf(id)) === null
        ? null
        : state.topics.committedRecords(ownerOf(id)).startOffset;
    const changed = state.topics.compacted.filter(({ partitions }) =>
      partitions.some((id) => state.topics.committedRecords(id).changedIndex > sealedIndex),
    );
    // With a near deadline, waiting for the segment would take too much of it.
    const hurriedMs = (4 * SEAL_ROUNDS * this.#round) / 1000;
    const isHurried = changed.some(({ settings }) => compactWithinMs(settings) < hurriedMs);
    const hasWork =
      (this.#lastTrimIndex > sealedIndex && log.merges.activeSegment.hasDead(startOf)) ||
      log.corruptEntries.some(({ head }) => head.index > sealedIndex) ||
      changed.length > 0;
    const before = this.#waiting.sealedIndex === sealedIndex ? this.#waiting.rounds : 0;
    this.#waiting = { sealedIndex, rounds: hasWork ? before + 1 : 0 };
    const isForced = this.#mustSeal(startOf);
    if ((this.#waiting.rounds >= SEAL_ROUNDS || isHurried || isForced) && log.room === "plenty")
      replica.stepLog(now, { kind: "roll", isForced });
  }

  /** On a full disk, trimmed records leave at once, and control entries before they use up its room. */
  #mustSeal(startOf: StartOf): boolean {
    const { log } = this.#context.replica;
    if (this.#pressure !== "full") return false;
    const { activeSegment } = log.merges;
    const { workBytes = Infinity } = log.spaceFigures ?? {};
    return activeSegment.end > workBytes / 4 || activeSegment.hasDead(startOf);
  }

  /** Whether there is a reason to merge besides compaction. */
  #needsMerge(now: Instant): boolean {
    const { log } = this.#context.replica;
    const hasChanged =
      this.#mergedTo !== log.start.index || log.merges.mergedAt < Math.max(this.#lastTrimIndex, 1);
    // Old fences become dead without any entry.
    const deadMs = Math.max(
      this.#context.clocks.time(now) - log.merges.deadSince,
      (now - this.#passAt) / 1000,
    );
    const isDue = deadMs >= this.#deadMsMax;
    const hasFiles = log.origin.index < log.start.index;
    return hasFiles && (hasChanged || isDue || this.#hasFilesToPack(now));
  }

  #hasFilesToPack(now: Instant): boolean {
    const { replica, clocks } = this.#context;
    const isDue = clocks.time(now) >= replica.log.merges.packsDueAt;
    return isDue || codecIndexOf(replica.state) !== this.#codecIndex;
  }

  get #deadMsMax(): number {
    return (DEAD_ROUNDS * this.#round) / 1000;
  }

  #merge(now: Instant): void {
    const { replica, clocks, options } = this.#context;
    const { pass } = this.#compacting;
    this.#passAt = now;
    this.#mergedTo = replica.log.start.index;
    const times = { time: clocks.time(now), deadMsMax: this.#deadMsMax };
    const codecIndex = codecIndexOf(replica.state);
    const coldMs = ((options.logSizes?.coldRounds ?? COLD_ROUNDS) * this.#round) / 1000;
    this.#codecIndex = codecIndex;
    replica.stepLog(now, {
      kind: "merge",
      packs: codecIndex === null ? undefined : { coldMs, codecIndex },
      generation: this.#generation,
      compaction: pass?.latest,
      deletionsBefore: pass?.deletionsBefore ?? new Map(),
      isUrgent: this.#pressure !== "plenty",
      ...times,
    });
  }

  #finish(now: Instant): void {
    const { merges } = this.#context.replica.log;
    const isPartial = this.#compacting.pass?.isPartial === true || merges.hasMoreToPack;
    this.#compacting.finish(now, merges.compactedTo);
    this.#rest(now);
    if (merges.hasMoreToFree) this.#oweAnotherRound();
    if (isPartial && !this.#hasFailed) this.#next = after(now, this.#shortRestTime);
  }

  #rest(now: Instant): void {
    this.#next = this.#isNeeded(now) ? after(now, this.#restTime) : NEVER;
    if (this.#roundTrimIndex !== null)
      this.#freedTrimIndexes = [this.#roundTrimIndex, ...this.#freedTrimIndexes].slice(
        0,
        FREEING_ROUNDS,
      );
    this.#report(now);
    const { replica, output } = this.#context;
    replica.staleKeys.review(now);
    const fault = replica.log.merges.takeFault();
    if (fault !== null && !this.#hasFailed)
      output.notice("warn", "merge-failed", { why: fault.code });
    this.#hasFailed = fault !== null;
  }

  /** Tells the archive and the other members how far this node has compacted. */
  #report(now: Instant): void {
    const { replica } = this.#context;
    const known = new Map(replica.log.summary.marks.map(({ id, cleanTo }) => [id, cleanTo]));
    // After a start, only the archive knows.
    const progress = this.#compacting.progress.map(
      ([id, through]) => [id, Math.max(through, known.get(id) ?? 0) as LogIndex] as const,
    );
    const isWaitDue = now >= this.#saveWaitsAt;
    const untilSave = Math.ceil((now - this.#startedAt) * SAVE_SHARE);
    if (isWaitDue) this.#saveWaitsAt = after(now, untilSave as Micros);
    const marks = this.#compacting.newMarks(now, replica.log.summary.marks, isWaitDue);
    if (marks.length > 0)
      replica.stepLog(now, { kind: "compacted", marks, generation: this.#generation });
    this.#tell(progress);
  }

  #tell(progress: Compacting["progress"]): void {
    const { replica } = this.#context;
    for (const { id } of replica.state.committedMembership.members) {
      const route = id === replica.self ? null : this.#links.routeTo(id, "control");
      if (route === null) continue;
      for (let at = 0; at < progress.length; at += COMPACTED_MAX) {
        const partitions = progress.slice(at, at + COMPACTED_MAX);
        this.#links.send(
          route.link,
          encodeCompacted(route.route, { kind: "compacted", partitions }),
        );
      }
    }
  }

  checkBounds(live: Live): void {
    assertAtMost("commits of past rounds", this.#commits, FOLLOWER_ROUNDS);
    assertAtMost("trims of past rounds", this.#freedTrimIndexes, FREEING_ROUNDS);
    assertAtMost("the matches of followers", this.#matches, 2 * live.nodeCount);
    this.#compacting.checkBounds(live);
  }
}
