// What a leader sends to one peer, and what it makes of the replies: a probe at a time until the
// logs match, then a window of appends, and a snapshot if the entries are trimmed.

import type { MemberId } from "../../../../src/core/base/ids.ts";
import type { AppendReply } from "../../../../src/core/raft/leader/leader.ts";
import type {
  Conflict,
  PeerStatus,
  RaftOptions,
  Send,
} from "../../../../src/core/raft/protocol.ts";
import { demand, demandSame } from "../../expectations.ts";
import type { KnownLog } from "./known-log.ts";

export class PeerModel {
  readonly id: MemberId;
  mode: PeerStatus["mode"] = "probe";
  matchIndex = 0;
  nextIndex: number;
  isFull = false;
  isUnread = false;
  contactAt: number;
  /** The newest round that it has answered. */
  round = 0;
  /** The highest commit index that it could learn, and the highest that its reads wait for. */
  toldCommit = 0;
  readIndex = 0;
  loss = 0;
  /** The no-op for its loss; null until there is one. */
  recoveryIndex: number | null = null;
  /** The leader must ask whether the last append has arrived. */
  isAskDue = false;
  readonly #options: RaftOptions;
  readonly #log: KnownLog;
  /** The last index of each unanswered append. */
  #flights: number[] = [];
  #arrivedIndex = 0;
  #snapshotIndex = 0;
  #waitingSince = 0;
  /** The leader's rounds in which the match has last risen, a loss began, and one began or ended. */
  #matchRound = 0;
  #lossRound = 0;
  #changeRound = 0;

  constructor(id: MemberId, options: RaftOptions, log: KnownLog, now: number) {
    this.id = id;
    this.#options = options;
    this.#log = log;
    this.nextIndex = log.lastIndex + 1;
    this.contactAt = now;
  }

  get status(): object {
    const { id: peer, mode, matchIndex, nextIndex, isFull, inFlight } = this;
    const isMending = this.loss !== 0;
    return {
      peer,
      mode,
      matchIndex,
      nextIndex,
      isFull,
      inFlight,
      isMending,
      bytesInFlight: this.#bytesInFlight,
    };
  }

  get inFlight(): number {
    return this.mode === "snapshot" ? 1 : this.#flights.length;
  }

  /** Whether it has committed entries without knowing that. */
  get isUninformed(): boolean {
    return Math.min(this.matchIndex, this.#log.commitIndex) > this.toldCommit;
  }

  /** Whether the reply is from before the latest loss or recovery. */
  isOutdated({ loss = 0, round }: AppendReply): boolean {
    const since = loss === 0 ? this.#lossRound : this.#changeRound;
    return (loss === 0 || loss !== this.loss) && since > 0 && round <= since;
  }

  /** The leader is in `round`. Returns whether the reply shows a loss that the peer has not noticed. */
  replied(now: number, round: number, reply: AppendReply): boolean {
    this.#noteLoss(round, reply.loss ?? 0);
    [this.contactAt, this.round] = [now, Math.max(this.round, reply.round)];
    const { conflict } = reply;
    const hasLost =
      conflict !== null && conflict.prevIndex <= this.matchIndex && reply.round > this.#matchRound;
    if (hasLost) this.matchIndex = 0;
    if (conflict === null) this.#acknowledged(now, round, reply);
    else this.#refused(conflict);
    this.#maybeRetry(now);
    return hasLost;
  }

  unreachable(now: number): void {
    if (this.mode === "replicate") this.#probe();
    else this.snapshotEnded(now);
  }

  /** The snapshot counts as a probe that was sent at `sentAt`. */
  snapshotEnded(sentAt: number): void {
    if (this.mode !== "snapshot") return;
    this.#probe();
    [this.#flights, this.#waitingSince] = [[0], sentAt];
  }

  /** `sends` are the entries and snapshots of one output. */
  checkSends(now: number, sends: readonly Exclude<Send, { kind: "message" }>[]): void {
    const log = this.#log;
    const facts = { peer: this.id };
    for (const send of sends) {
      demand(this.#maySend(), "a leader sends no more than its window allows", facts);
      const [prevIndex, isPipelined] = [this.nextIndex - 1, this.mode === "replicate"];
      if (prevIndex < log.startIndex) {
        demandSame("what a peer behind the log's start gets", send, {
          kind: "snapshot",
          at: log.startIndex,
        });
        this.#probe();
        [this.mode, this.#snapshotIndex] = ["snapshot", log.startIndex];
        continue;
      }
      let { lastIndex } = log;
      while (
        isPipelined &&
        lastIndex > this.nextIndex &&
        log.countBytes(prevIndex, lastIndex) > this.#options.appendBytesMax
      )
        lastIndex--;
      const { commitIndex } = log;
      demandSame("the append", send, {
        prevIndex,
        prevTerm: log.termAt(prevIndex),
        lastIndex,
        isPipelined,
        commitIndex,
      });
      if (this.#flights.length === 0) this.#waitingSince = now;
      this.#flights.push(lastIndex);
      if (!isPipelined) continue;
      this.nextIndex = lastIndex + 1;
      this.toldCommit = Math.max(this.toldCommit, Math.min(commitIndex, lastIndex));
    }
    demand(!this.#maySend(), "a leader sends all that its window allows", facts);
  }

  get #bytesInFlight(): number {
    const isPipelined = this.mode === "replicate" && this.#flights.length > 0;
    return isPipelined ? this.#log.countBytes(this.#arrivedIndex, this.nextIndex - 1) : 0;
  }

  /** Without the sizes of the next entries, the pipeline runs empty and probing begins. */
  #maySend(): boolean {
    const log = this.#log;
    if (this.nextIndex > log.lastIndex) return false;
    if (this.mode === "replicate" && this.nextIndex <= log.floor && this.inFlight === 0)
      this.#probe(this.nextIndex);
    if (this.mode !== "replicate" || this.nextIndex <= log.floor) return this.inFlight === 0;
    const { appendsInFlightMax, appendBytesMax, uncommittedBytesMax } = this.#options;
    const { bytesInFlightMax = appendsInFlightMax * appendBytesMax } = this.#options;
    const committed = log.countBytes(
      this.matchIndex,
      Math.min(log.commitIndex, this.nextIndex - 1),
    );
    if (this.isFull && committed >= bytesInFlightMax + 2 * uncommittedBytesMax) return false;
    return this.inFlight < appendsInFlightMax && this.#bytesInFlight < bytesInFlightMax;
  }

  #noteLoss(round: number, loss: number): void {
    if (loss === this.loss) return;
    [this.loss, this.recoveryIndex, this.#changeRound] = [loss, null, round];
    if (loss === 0) return;
    [this.#lossRound, this.matchIndex] = [round, 0];
    if (this.mode === "replicate" || this.inFlight === 0)
      this.#probe(Math.min(this.nextIndex, this.#log.lastIndex));
  }

  #acknowledged(
    now: number,
    round: number,
    { matchIndex, waitingIndex, isUnread }: AppendReply,
  ): void {
    if (matchIndex > this.matchIndex)
      [this.matchIndex, this.#matchRound, this.#waitingSince] = [matchIndex, round, now];
    [this.isFull, this.isUnread] = [waitingIndex !== undefined, isUnread === true];
    const arrived = Math.max(this.matchIndex, waitingIndex ?? 0);
    if (this.mode === "snapshot") {
      if (this.matchIndex < this.#snapshotIndex) return;
      this.#probe();
      if (this.matchIndex >= this.#log.startIndex) this.mode = "replicate";
    } else if (this.mode === "probe") {
      const isConfirmed = this.inFlight === 0 && matchIndex === this.nextIndex - 1;
      if (arrived < this.nextIndex && !isConfirmed) return;
      this.#probe(arrived + 1);
      [this.mode, this.#arrivedIndex] = ["replicate", arrived];
    } else {
      [this.#arrivedIndex, this.nextIndex] = [arrived, Math.max(this.nextIndex, arrived + 1)];
      this.#flights = this.#flights.filter((lastIndex) => lastIndex > arrived);
      // Entries that had waited for room count as an append again.
      if (this.inFlight === 0 && this.nextIndex > arrived + 1)
        [this.#flights, this.#waitingSince] = [[this.nextIndex - 1], now];
    }
  }

  /** Only the refusal of an append that may be in flight counts. Its hint skips whole terms. */
  #refused({ prevIndex, hintIndex, hintTerm }: Conflict): void {
    const isProbing = this.mode === "probe" && this.inFlight > 0;
    const isSent = isProbing ? prevIndex === this.nextIndex - 1 : prevIndex < this.nextIndex;
    if (this.mode === "snapshot" || prevIndex <= this.matchIndex || !isSent) return;
    let mayMatch: number = hintIndex;
    while (hintTerm > 0 && this.#log.termAt(mayMatch) > hintTerm) mayMatch--;
    this.#probe(Math.max(Math.min(mayMatch + 1, prevIndex), this.matchIndex + 1));
  }

  /** The first reply after a heartbeat interval without progress shows that an append may be lost. */
  #maybeRetry(now: number): void {
    if (this.#flights.length === 0 || now < this.#waitingSince + this.#options.heartbeatInterval)
      return;
    this.#waitingSince = now;
    if (this.mode === "probe") this.#flights = [];
    else if (this.nextIndex <= this.#log.startIndex) this.#probe();
    else this.isAskDue = true;
  }

  #probe(nextIndex = this.matchIndex + 1): void {
    [this.mode, this.#flights, this.#arrivedIndex, this.nextIndex] = [
      "probe",
      [],
      this.matchIndex,
      nextIndex,
    ];
  }
}
