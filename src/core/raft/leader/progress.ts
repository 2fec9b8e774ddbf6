// What the leader knows about one peer: up to where the logs are equal, which entry to send next,
// and how much is in flight.
//
//                       the peer accepted an append
//        +---------+ ---------------------------------> +-----------+
//   ---> |  probe  |                                    | replicate |
//        +---------+ <--------------------------------- +-----------+
//         |     ^       the peer refused an append,          ^
//         |     |       or messages are being lost           |
//         |     |                                            |
//         |     | the host sent the snapshot, or gave up     | the peer acknowledged an index
//         v     |                                            | that the leader's log still has
//        +----------+                                        |
//        | snapshot | ---------------------------------------+
//        +----------+
//
// probe:     The leader does not know where the logs diverge; nextIndex is a guess. It sends one
//            append at a time, and each refusal moves nextIndex back.
// replicate: The logs are equal up to matchIndex. Several appends may be in flight, and nextIndex
//            moves ahead with each.
// snapshot:  The peer needs entries that were trimmed. The host sends it a checkpoint, and the
//            leader sends no entries meanwhile.
//
// A peer that is far behind stays in probe mode although its log matches. The leader no longer
// knows the sizes of old entries, so the host decides how many fit into an append, and only the
// reply tells where the next one begins.

import { assert, assertAtMost } from "../../base/assert.ts";
import {
  after,
  type Instant,
  type LogIndex,
  type MemberId,
  type Micros,
  NO_INDEX,
} from "../../base/ids.ts";
import { type LossState, LossTracker, type RecoveryTarget } from "../lost-entries.ts";
import type { Conflict, PeerStatus, RaftMessage, RaftOptions } from "../protocol.ts";
import type { RaftLog } from "../raft-log.ts";

type Acknowledgement = Pick<
  Extract<RaftMessage, { kind: "append-reply" }>,
  "matchIndex" | "waitingIndex"
>;

export class Progress {
  readonly peer: MemberId;
  readonly #inFlightMax: number;
  readonly #bytesInFlightMax: number;
  /** How many bytes of committed entries may wait at a peer with a full disk. */
  readonly #bytesWaitingMax: number;
  #mode: PeerStatus["mode"] = "probe";
  /**
   * Up to here the peer's log is durable and equal to the leader's. Acknowledgements raise it. It
   * falls, to 0, only if the peer has lost what it had acknowledged. For a peer that is recovering
   * from lost entries it is correct, but does not count in a majority (peers.ts).
   *
   * Invariant: matchIndex < nextIndex.
   */
  #matchIndex: LogIndex = NO_INDEX;
  /** The leader's round when matchIndex last rose. */
  #matchRound = 0;
  /** The next entry to send. */
  #nextIndex: LogIndex;
  /** Whether the peer's disk is full, according to its latest acknowledgement. */
  #isFull = false;
  /**
   * Up to here entries have arrived at the peer, durable or waiting for space on its disk. It only
   * keeps the pipeline moving, so that a trim can reach a full disk. Invariant: >= matchIndex.
   */
  #arrivedIndex: LogIndex = NO_INDEX;
  /** Probe mode: an append is in flight. */
  #probeIsOut = false;
  /** Snapshot mode: the index of the checkpoint that the host is sending. */
  #snapshotIndex: LogIndex = NO_INDEX;
  /** Replicate mode: the last index of each append in flight, ascending. */
  readonly #inFlight: LogIndex[] = [];
  /** Since when an append has been in flight without progress or another attempt. */
  #waitingSince: Instant;
  /** The highest commit index that was sent to the peer. */
  #sentCommit: LogIndex = NO_INDEX;
  #contactAt: Instant;
  #round = 0;
  /** Whether no client reads at the peer, according to its latest acknowledgement. */
  #isUnread = false;
  /** A linearizable read at the peer waits until the peer knows that this index is committed. */
  #readIndex: LogIndex = NO_INDEX;
  readonly #losses = new LossTracker();
  /**
   * This peer said that it cannot lead. Until this time other voters are preferred as successors.
   */
  #declinesUntil = 0 as Instant;

  /** The first guess for `nextIndex` is the end of the leader's log (paper, Figure 2). */
  constructor(peer: MemberId, nextIndex: LogIndex, now: Instant, options: RaftOptions) {
    const { appendsInFlightMax, appendBytesMax } = options;
    this.peer = peer;
    this.#bytesInFlightMax = options.bytesInFlightMax ?? appendsInFlightMax * appendBytesMax;
    this.#bytesWaitingMax = this.#bytesInFlightMax + 2 * options.uncommittedBytesMax;
    this.#nextIndex = nextIndex;
    this.#inFlightMax = appendsInFlightMax;
    this.#contactAt = now;
    this.#waitingSince = now;
  }

  get mode(): PeerStatus["mode"] {
    return this.#mode;
  }

  get matchIndex(): LogIndex {
    return this.#matchIndex;
  }

  get nextIndex(): LogIndex {
    return this.#nextIndex;
  }

  get sentCommit(): LogIndex {
    return this.#sentCommit;
  }

  /** The peer's last reply in this term; before the first, the start of the term. */
  get contactAt(): Instant {
    return this.#contactAt;
  }

  get isFull(): boolean {
    return this.#isFull;
  }

  /** Whether only its disk holds the peer up, and no entries or snapshot that are still on their way. */
  get lacksOnlyRoom(): boolean {
    return this.#isFull && this.#appendsInFlight() === 0;
  }

  get isUnread(): boolean {
    return this.#isUnread;
  }

  /** The newest round the peer has answered. */
  get round(): number {
    return this.#round;
  }

  status(log: RaftLog): PeerStatus {
    return {
      peer: this.peer,
      mode: this.#mode,
      matchIndex: this.#matchIndex,
      nextIndex: this.#nextIndex,
      inFlight: this.#appendsInFlight(),
      bytesInFlight: this.#bytesInFlight(log),
      isMending: this.isRecovering,
      isFull: this.#isFull,
    };
  }

  /** Whether `status` would return an object equal to `before`. */
  hasStatus(before: PeerStatus, log: RaftLog): boolean {
    return (
      before.matchIndex === this.#matchIndex &&
      before.nextIndex === this.#nextIndex &&
      before.inFlight === this.#appendsInFlight() &&
      before.bytesInFlight === this.#bytesInFlight(log) &&
      before.mode === this.#mode &&
      before.isMending === this.isRecovering &&
      before.isFull === this.#isFull &&
      before.peer === this.peer
    );
  }

  #appendsInFlight(): number {
    if (this.#mode === "snapshot") return 1;
    return this.#mode === "probe" ? Number(this.#probeIsOut) : this.#inFlight.length;
  }

  /**
   * Replicate mode: the bytes between what has arrived and what is sent next. It is computed from
   * the indexes because a counter that is incremented and decremented could leak (etcd/raft
   * a370b6f).
   */
  #bytesInFlight(log: RaftLog): number {
    if (this.#inFlight.length === 0) return 0;
    return log.knownBytesBetween(this.#arrivedIndex, (this.#nextIndex - 1) as LogIndex);
  }

  /**
   * Whether so many bytes wait for space on the peer's disk that no more are sent. Uncommitted entries
   * do not count: they have their own limit, and the trim that frees space may be the last of them.
   */
  #waitsForRoom(log: RaftLog, commitIndex: LogIndex): boolean {
    if (!this.#isFull || commitIndex <= this.#matchIndex) return false;
    const last = Math.min(commitIndex, this.#nextIndex - 1) as LogIndex;
    return log.knownBytesBetween(this.#matchIndex, last) >= this.#bytesWaitingMax;
  }

  /** The peer lost entries and does not count in any majority until it has recovered. */
  get isRecovering(): boolean {
    return this.#losses.isRecovering;
  }

  get recoveryTarget(): RecoveryTarget | null {
    return this.#losses.target;
  }

  /** The leader has appended the no-op for the peer's latest loss. */
  setRecoveryTarget(index: LogIndex): void {
    this.#losses.setTarget(index);
  }

  /** Notes what a reply says about lost entries: see LossTracker.replied. */
  updateLoss(loss: number, replied: number, round: number, lastIndex: LogIndex): LossState {
    const state = this.#losses.replied(loss, replied, round);
    if (state === "lost") this.#forgetMatch(lastIndex);
    return state;
  }

  /**
   * A probe will show where the peer's log ends now. It begins where the log was believed to end,
   * and at an existing entry: otherwise nothing would be sent before the next proposal.
   */
  #forgetMatch(lastIndex: LogIndex): void {
    this.#matchIndex = NO_INDEX;
    if (this.#mode === "snapshot" || this.#probeIsOut) return;
    const nextIndex = Math.min(this.#nextIndex, lastIndex);
    this.#becomeProbe();
    this.#nextIndex = Math.max(nextIndex, 1) as LogIndex;
  }

  /** The peer said that it cannot lead. */
  declined(until: Instant): void {
    this.#declinesUntil = until;
  }

  /** Whether it has not declined lately. */
  mayBeSuccessor(now: Instant): boolean {
    return now >= this.#declinesUntil;
  }

  /** Whether a linearizable read at the peer waits for a higher commit index. */
  get hasWaitingRead(): boolean {
    return this.#readIndex > this.#sentCommit;
  }

  readWaits(readIndex: LogIndex): void {
    if (readIndex > this.#readIndex) this.#readIndex = readIndex;
  }

  setUnread(isUnread: boolean): void {
    this.#isUnread = isUnread;
  }

  /** Any reply of this term: the peer still followed this leader when `round` reached it. */
  answered(now: Instant, round: number): void {
    this.#contactAt = now;
    if (round > this.#round) this.#round = round;
  }

  /**
   * Whether an append may be sent now. Goes back to probe mode if the sizes of the next entries are
   * no longer known: see the top of this file.
   */
  mayAppend(log: RaftLog, commitIndex: LogIndex): boolean {
    if (this.#nextIndex > log.lastIndex || this.#mode === "snapshot") return false;
    if (this.#mode === "probe") return !this.#probeIsOut;
    if (log.isRecent((this.#nextIndex - 1) as LogIndex)) {
      if (this.#inFlight.length >= this.#inFlightMax) return false;
      if (this.#waitsForRoom(log, commitIndex)) return false;
      return this.#bytesInFlight(log) < this.#bytesInFlightMax;
    }
    if (this.#inFlight.length > 0) return false;
    const arrived = this.#arrivedIndex;
    this.#becomeProbe();
    // Entries that wait for space there have arrived. Sending them again would send nothing new.
    this.#nextIndex = (arrived + 1) as LogIndex;
    return true;
  }

  /** An append with entries up to `lastIndex` and this `commitIndex` is sent. */
  appendSent(now: Instant, lastIndex: LogIndex, commitIndex: LogIndex): void {
    if (this.#mode === "probe") {
      this.#probeIsOut = true;
      this.#waitingSince = now;
      return;
    }
    assert(lastIndex >= this.#nextIndex, "an append goes forward", lastIndex, this.#nextIndex);
    if (this.#inFlight.length === 0) this.#waitingSince = now;
    this.#inFlight.push(lastIndex);
    this.#nextIndex = (lastIndex + 1) as LogIndex;
    this.commitSent(Math.min(commitIndex, lastIndex) as LogIndex);
  }

  commitSent(commitIndex: LogIndex): void {
    if (commitIndex > this.#sentCommit) this.#sentCommit = commitIndex;
  }

  /** Whether the next entry to send is trimmed: the leader's log begins after `startIndex`. */
  needsSnapshot(startIndex: LogIndex): boolean {
    return this.#nextIndex <= startIndex;
  }

  /** The host is asked to send the checkpoint at `index`. */
  snapshotSent(index: LogIndex): void {
    this.#becomeProbe();
    this.#mode = "snapshot";
    this.#snapshotIndex = index;
  }

  /**
   * The host has sent the snapshot or has given up. The peer's next acknowledgement tells what it
   * has. If none arrives, the leader tries again as if a probe sent at `since` had been lost.
   */
  snapshotEnded(since: Instant): void {
    if (this.#mode !== "snapshot") return;
    this.#becomeProbe();
    this.#probeIsOut = true;
    this.#waitingSince = since;
  }

  /**
   * The peer's log is durable up to `matchIndex`; entries up to `waitingIndex` wait for space. The
   * leader is in `round`, and its log begins after `startIndex`. Returns whether matchIndex rose.
   */
  acknowledged(
    now: Instant,
    round: number,
    { matchIndex, waitingIndex }: Acknowledgement,
    startIndex: LogIndex,
  ): boolean {
    const hasRisen = matchIndex > this.#matchIndex;
    if (hasRisen) {
      this.#matchIndex = matchIndex;
      this.#matchRound = round;
      this.#waitingSince = now;
    }
    this.#isFull = waitingIndex !== undefined;
    const arrived = Math.max(this.#matchIndex, waitingIndex ?? NO_INDEX) as LogIndex;
    if (this.#mode === "replicate") {
      this.#arrived(now, arrived);
    } else if (this.#mode === "snapshot") {
      this.#maybeLeaveSnapshot(startIndex);
    } else if (arrived >= this.#nextIndex || this.#confirmsNext(matchIndex)) {
      this.#becomeProbe();
      this.#mode = "replicate";
      this.#arrivedIndex = arrived;
      this.#nextIndex = (arrived + 1) as LogIndex;
    }
    return hasRisen;
  }

  /** Replicate mode: everything up to `index` has arrived. */
  #arrived(now: Instant, index: LogIndex): void {
    this.#arrivedIndex = index;
    // PERF: at most appendsInFlightMax long.
    while ((this.#inFlight[0] ?? index + 1) <= index) this.#inFlight.shift();
    if (this.#nextIndex <= index) this.#nextIndex = (index + 1) as LogIndex;
    if (this.#inFlight.length > 0 || this.#nextIndex === index + 1) return;
    // Entries that waited for space are being written now, or were lost in a crash. Treat them as
    // one append in flight; its reply will tell.
    this.#inFlight.push((this.#nextIndex - 1) as LogIndex);
    this.#waitingSince = now;
  }

  /**
   * Detects a peer that lost durable entries without noticing: it refuses an index that it had
   * acknowledged before the refused request was sent. Within a term nothing else removes entries.
   * Then matchIndex falls to 0. Returns whether that happened.
   *
   *   1. In the leader's round 4 the peer acknowledges entries up to 9.
   *   2. A refusal of an append after entry 7 arrives. It answers round 3, so it was sent before
   *      step 1 and proves nothing.
   *   3. A heartbeat of round 5 refers to entry 9 and is refused. Entry 9 is gone.
   */
  maybeLost({ prevIndex }: Conflict, round: number): boolean {
    if (prevIndex > this.#matchIndex || round <= this.#matchRound) return false;
    this.#matchIndex = NO_INDEX;
    return true;
  }

  /**
   * The peer refused an append. Moves nextIndex back over all entries that cannot match, given the
   * hint and the terms in our own log (paper, 5.3). While a probe is in flight, refusals of other
   * appends are ignored.
   */
  refused({ prevIndex, hintIndex, hintTerm }: Conflict, log: RaftLog): void {
    if (this.#mode === "snapshot") return;
    if (prevIndex <= this.#matchIndex || prevIndex >= this.#nextIndex) return;
    if (this.#probeIsOut && prevIndex !== this.#nextIndex - 1) return;
    const mayMatch = hintTerm > 0 ? log.lastAtMost(hintIndex, hintTerm).index : hintIndex;
    this.#becomeProbe();
    // Below what was refused, above what is known to match.
    const next = Math.max(Math.min(mayMatch + 1, prevIndex), this.#matchIndex + 1);
    this.#nextIndex = next as LogIndex;
  }

  /**
   * Messages to the peer are being lost. From now on one append at a time is sent, until the peer
   * replies.
   */
  unreachable(now: Instant): void {
    if (this.#mode === "replicate") this.#becomeProbe();
    else this.snapshotEnded(now);
  }

  /**
   * The peer replies, but an append has been in flight for longer than `timeout` and may be lost.
   * A probe is sent again. In replicate mode ("pipeline") the caller asks the peer whether the last
   * append has arrived. If the entries of that append are trimmed by now, this question cannot be
   * asked, and a new probe begins.
   */
  retryStuck(now: Instant, timeout: Micros, startIndex: LogIndex): "probe" | "pipeline" | null {
    if (!this.#probeIsOut && this.#inFlight.length === 0) return null;
    if (now < after(this.#waitingSince, timeout)) return null;
    this.#waitingSince = now;
    if (this.#mode === "replicate") {
      if (!this.needsSnapshot(startIndex)) return "pipeline";
      this.#becomeProbe();
    }
    this.#probeIsOut = false;
    return "probe";
  }

  /**
   * The peer may have received another checkpoint than the one being sent. Any checkpoint will do
   * from which the leader's log continues.
   */
  #maybeLeaveSnapshot(startIndex: LogIndex): void {
    if (this.#matchIndex < this.#snapshotIndex) return;
    this.#becomeProbe();
    if (!this.needsSnapshot(startIndex)) this.#mode = "replicate";
  }

  /** Whether an acknowledgement confirms the guess for nextIndex, with no probe in flight. */
  #confirmsNext(matchIndex: LogIndex): boolean {
    return !this.#probeIsOut && matchIndex === this.#nextIndex - 1;
  }

  #becomeProbe(): void {
    this.#mode = "probe";
    this.#probeIsOut = false;
    this.#inFlight.length = 0;
    this.#arrivedIndex = this.#matchIndex;
    this.#nextIndex = (this.#matchIndex + 1) as LogIndex;
  }

  checkBounds(): void {
    assertAtMost(
      "appends in flight",
      this.#inFlight,
      this.#mode === "replicate" ? this.#inFlightMax : 0,
    );
  }
}
