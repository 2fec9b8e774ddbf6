// The model of one term of a leader whose members stay the same: its rounds, commits, heartbeats
// and transfers, and when it steps down. peer-model.ts has the appends.

import { type MemberId, NEVER } from "../../../../src/core/base/ids.ts";
import type { AppendReply } from "../../../../src/core/raft/leader/leader.ts";
import type {
  RaftEvent,
  RaftMessage,
  RaftOptions,
  RaftOutput,
  RaftStatus,
} from "../../../../src/core/raft/protocol.ts";
import { demand, demandSame } from "../../expectations.ts";
import type { KnownLog } from "./known-log.ts";
import { LeaderReadModel } from "./leader-read-model.ts";
import { PeerModel } from "./peer-model.ts";
import type { StallModel } from "./stall-model.ts";

/** A peer without readers learns of a commit so many times later. */
const NO_READERS_DELAY_FACTOR = 25;

export interface TermSetting {
  readonly options: RaftOptions;
  readonly log: KnownLog;
  readonly stalls: StallModel;
  readonly own: { durableIndex: RaftStatus["durableIndex"]; isFull: boolean };
}

export class TermModel {
  readonly peers: readonly PeerModel[];
  readonly firstIndex: number;
  round = 0;
  /** The entries that the leader must append for peers with a loss. */
  noops = 0;
  transfer: { readonly to: MemberId; readonly since: number; toldIn: number } | null = null;
  readonly #setting: TermSetting;
  readonly #term: number;
  readonly #voters: readonly PeerModel[];
  readonly #reads: LeaderReadModel;
  #now: number;
  #isRoundDue = true;
  #roundAt = 0;
  #stallCheckAt: number;
  #isStuck = false;
  /** Since when some peer has needed to learn of a commit. */
  #uninformedSince: number = NEVER;
  #abort: string | null = null;
  #dropped: number;

  /** The log does not have the term's first entry yet. */
  constructor(setting: TermSetting, { term, membership, dropped }: RaftStatus, now: number) {
    const { options, log, stalls } = setting;
    const others = membership.members.filter(({ id }) => id !== options.self);
    this.peers = others.map(({ id }) => new PeerModel(id, options, log, now));
    this.firstIndex = log.lastIndex + 1;
    this.#setting = setting;
    this.#term = term;
    this.#voters = this.peers.filter(({ id }) => membership.voters.includes(id));
    this.#reads = new LeaderReadModel(options);
    this.#now = now;
    this.#stallCheckAt = now;
    this.#dropped = dropped;
    stalls.restart();
  }

  answers({ contactAt }: PeerModel): boolean {
    return this.#now < contactAt + this.#setting.options.electionTimeoutMin;
  }

  /** `isDue`: the leader's deadline has come. Returns why it must step down, if it must. */
  step(now: number, event: RaftEvent, isDue: boolean): "silence" | "stall" | null {
    const { options, stalls } = this.#setting;
    this.#now = now;
    const peer = this.peers.find(({ id }) => id === ("peer" in event ? event.peer : null));
    if (event.kind === "deadline" || event.kind === "beat") {
      const isAlone = now >= this.#silenceEndsAt;
      if (event.kind === "deadline" && isDue) {
        if (isAlone) return "silence";
        if (this.#checkStall()) return "stall";
        this.#reads.timePassed(now);
      }
      this.#isRoundDue = !isAlone && now >= this.#roundAt + options.heartbeatInterval;
    } else if (event.kind === "received") this.#received(event.from, event.message);
    else if (event.kind === "read-requested")
      this.#reads.requested({
        id: event.readId,
        reader: options.self,
        deadline: event.deadline ?? NEVER,
      });
    else if (event.kind === "peer-unreachable") peer?.unreachable(now);
    else if (event.kind === "snapshot-ended")
      // A peer gets an election timeout to install it.
      peer?.snapshotEnded(
        event.ok ? now + options.electionTimeoutMax - options.heartbeatInterval : now,
      );
    else if (event.kind === "snapshot-advanced" && this.#voters.includes(peer as PeerModel))
      stalls.restart();
    else if (event.kind === "persisted") this.#commit();
    else if (event.kind === "snapshot-received") this.#dropped++;
    const isLate = now >= (this.transfer?.since ?? NEVER) + options.electionTimeoutMax;
    if (isLate && event.kind !== "proposed") this.#endTransfer("timed-out");
    return null;
  }

  transferBegan(to: MemberId): void {
    this.transfer = { to, since: this.#now, toldIn: 0 };
  }

  /** The log has the output's entries already. */
  check(status: RaftStatus, output: RaftOutput | null, deadline: number): void {
    const { log } = this.#setting;
    const isNewRound = this.#isRoundDue || this.#reads.needsRound;
    if (isNewRound) this.#beginRound();
    const sends = output?.sends ?? [];
    const messages = sends.flatMap((send) =>
      send.kind === "message" ? [{ to: send.to, ...send.message }] : [],
    );
    const confirmedRound = this.#findReached(this.round, (peer) => peer.round);
    const released = this.#reads.release(confirmedRound, log.commitIndex);
    let isAnyUninformed = false;
    for (const peer of this.peers) {
      const heartbeats = messages.filter(
        ({ to, kind }) => to === peer.id && kind === "append-request",
      );
      const asked = peer.isAskDue ? [this.#describeAppend(peer.nextIndex - 1)] : [];
      const expected = [...asked, ...(isNewRound ? [this.#beat(peer)] : [])];
      peer.isAskDue = false;
      peer.checkSends(
        this.#now,
        sends.flatMap((send) => (send.kind !== "message" && send.to === peer.id ? [send] : [])),
      );
      if (this.#isNoticeDue(peer)) expected.push(this.#beat(peer));
      isAnyUninformed ||= peer.isUninformed;
      for (const { reader, readIndex = 0 } of released)
        if (reader === peer.id) peer.readIndex = Math.max(peer.readIndex, readIndex);
      if (peer.isUninformed && peer.readIndex > peer.toldCommit) expected.push(this.#beat(peer));
      demandSame(`the heartbeats to ${peer.id}`, heartbeats, expected);
    }
    if (!isAnyUninformed) this.#uninformedSince = NEVER;
    const peers = this.peers.map((peer) => peer.status);
    const transferTo = this.transfer?.to ?? null;
    demandSame("the status", status, {
      commitIndex: log.commitIndex,
      dropped: this.#dropped,
      transferTo,
      peers,
    });
    this.#checkReads(messages, output);
    this.#checkTransfer(messages, output);
    this.#checkDeadline(deadline);
  }

  #checkDeadline(deadline: number): void {
    const duties = {
      "the next heartbeat": this.#roundAt + this.#setting.options.heartbeatInterval,
      "the first timeout of a read": this.#reads.deadline,
      "the end of its wait for a majority": this.#silenceEndsAt,
    };
    for (const [duty, dueAt] of Object.entries(this.#isStuck ? { "a stall": this.#now } : duties))
      demand(deadline <= dueAt, `the deadline covers ${duty}`, { now: this.#now, dueAt, deadline });
  }

  get #silenceEndsAt(): number {
    return (
      this.#findReached(NEVER, (peer) => peer.contactAt) + this.#setting.options.electionTimeoutMax
    );
  }

  /** What a majority has reached. Peers with a loss do not count. */
  #findReached(own: number, reachedBy: (peer: PeerModel) => number): number {
    const values = [own, ...this.#voters.map((peer) => (peer.loss === 0 ? reachedBy(peer) : 0))];
    return values.sort((a, b) => a - b)[(values.length - 1) >> 1] ?? 0;
  }

  get #heldIndex(): number {
    return this.#findReached(this.#setting.own.durableIndex, (peer) => peer.matchIndex);
  }

  #commit(): void {
    const { log } = this.#setting;
    if (this.#heldIndex >= this.firstIndex)
      log.commitIndex = Math.max(log.commitIndex, this.#heldIndex);
  }

  #checkStall(): boolean {
    const { log, stalls, own } = this.#setting;
    const nextCommit = Math.max(log.commitIndex + 1, this.firstIndex);
    this.#stallCheckAt = this.#now;
    this.#isStuck =
      this.transfer === null &&
      stalls.isStuck(this.#now, { voters: this.#voters, own, nextCommit });
    return this.#isStuck;
  }

  #beginRound(): void {
    const { log, options } = this.#setting;
    [this.#isRoundDue, this.#roundAt] = [false, this.#now];
    if (this.#now >= this.#stallCheckAt + options.heartbeatInterval) this.#checkStall();
    this.#reads.roundBegan(++this.round, Math.max(log.commitIndex, this.firstIndex));
  }

  #received(from: MemberId, message: RaftMessage): void {
    const peer = this.peers.find(({ id }) => id === from);
    if (message.kind === "read-request") {
      const { sequence: id, term } = message;
      if (term === this.#term) this.#reads.requested({ id, reader: from, deadline: NEVER });
      else this.#reads.answers.set(id, null);
    } else if (message.term !== this.#term) return;
    else if (message.kind === "append-reply" && peer !== undefined) this.#replied(peer, message);
    else if (message.kind === "vote-reply" && message.preVote && !message.granted) {
      if (this.transfer?.to === from) this.#endTransfer("cannot-lead");
    }
  }

  #replied(peer: PeerModel, reply: AppendReply): void {
    const { log } = this.#setting;
    const isBeyond =
      reply.conflict === null &&
      Math.max(reply.matchIndex, reply.waitingIndex ?? 0) > log.lastIndex;
    if (isBeyond || reply.round > this.round) {
      this.#dropped++;
      return;
    }
    if (peer.isOutdated(reply)) return;
    this.#dropped += Number(peer.replied(this.#now, this.round, reply));
    this.#commit();
    if (peer.loss > 0 && this.transfer === null && peer.recoveryIndex === null)
      peer.recoveryIndex = log.lastIndex + ++this.noops;
  }

  #endTransfer(why: string): void {
    [this.transfer, this.#abort] = [null, why];
  }

  /** A notice waits for entries that could carry it, unless a read waits for it. */
  #isNoticeDue(peer: PeerModel): boolean {
    if (!peer.isUninformed) return false;
    const { commitNoticeDelay = 0 } = this.#setting.options;
    this.#uninformedSince = Math.min(this.#uninformedSince, this.#now);
    const delay = commitNoticeDelay * (peer.isUnread ? NO_READERS_DELAY_FACTOR : 1);
    return peer.readIndex > peer.toldCommit || this.#now >= this.#uninformedSince + delay;
  }

  /** Describes the peer's next heartbeat, and notes what that tells it. */
  #beat(peer: PeerModel): object {
    const { loss, recoveryIndex: index, matchIndex } = peer;
    peer.toldCommit = Math.max(
      peer.toldCommit,
      Math.min(matchIndex, this.#setting.log.commitIndex),
    );
    const mend = index !== null && index <= this.#heldIndex ? { loss, index } : undefined;
    return { ...this.#describeAppend(matchIndex), mend, round: this.round };
  }

  /** An append without entries refers to the empty log if its entry is trimmed. */
  #describeAppend(index: number): object {
    const { log } = this.#setting;
    const prevTerm = log.termAt(index);
    return { prevIndex: prevTerm === 0 ? 0 : index, prevTerm, commitIndex: log.commitIndex };
  }

  #checkReads(messages: readonly RaftMessage[], output: RaftOutput | null): void {
    const here = (output?.reads ?? []).map((read) => [
      read.readId,
      read.kind === "ready" ? read.readIndex : null,
    ]);
    const forwarded = messages.flatMap((each) =>
      each.kind === "read-reply" ? [[each.sequence, each.readIndex]] : [],
    );
    demandSame(
      "the answers to reads",
      [...here, ...forwarded].sort(),
      [...this.#reads.answers].sort(),
    );
    this.#reads.answers.clear();
  }

  /** For half of its time, a transfer also waits for the commit of all entries. */
  #checkTransfer(messages: readonly RaftMessage[], output: RaftOutput | null): void {
    const { log, options } = this.#setting;
    const { transfer, round } = this;
    if (this.#abort !== null)
      demandSame("the end of a transfer", output?.transfers.at(-1), { why: this.#abort });
    this.#abort = null;
    const successor = this.peers.find(({ id }) => id === transfer?.to);
    const isHalfOver = 2 * (this.#now - (transfer?.since ?? 0)) >= options.electionTimeoutMax;
    const isReady =
      successor?.matchIndex === log.lastIndex && (isHalfOver || log.commitIndex === log.lastIndex);
    const isDue = transfer !== null && isReady && transfer.toldIn < round;
    if (isDue) transfer.toldIn = round;
    const isTold = messages.some(({ kind }) => kind === "timeout-now");
    demand(isTold === isDue, "the leader asks a ready successor to stand once a round");
  }
}
