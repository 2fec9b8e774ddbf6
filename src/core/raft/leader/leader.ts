// The leader (paper, 5.3 and 5.4): appends proposals to the log, replicates them, commits what a
// majority has on disk, and steps down if no majority answers. One object leads one term.
//
// Its parts: peers.ts knows who is replicated to and what a majority has reached, replication.ts
// sends, leader-reads.ts confirms linearizable reads, leadership-transfer.ts gives leadership to another
// server.

import { assert } from "../../base/assert.ts";
import { EMPTY_BYTES } from "../../base/encoding/bytes.ts";
import {
  after,
  earlier,
  type Instant,
  isCount,
  type LogIndex,
  type MemberId,
  type Micros,
  NEVER,
  type Term,
  type WallMs,
} from "../../base/ids.ts";
import { isJoint, isVoterIn, type Membership } from "../../entries/cluster-members.ts";
import { controlDraft, freesSpace } from "../../entries/control.ts";
import { type Draft, type Entry, FRAME_HEADER_BYTES, logTimeOf } from "../../entries/entry.ts";
import type { Tally, VoteReply } from "../candidate.ts";
import type { WaitingRead } from "../forwarded-reads.ts";
import type { MembershipTarget, PeerStatus, RaftMessage, Refusal, Verdict } from "../protocol.ts";
import type { Server } from "../server.ts";
import { LeaderReads, type ReadRequester } from "./leader-reads.ts";
import { LeadershipTransfer } from "./leadership-transfer.ts";
import { changeTo, leaveJoint } from "./membership-change.ts";
import { PeerTable } from "./peers.ts";
import type { Progress } from "./progress.ts";
import { Replication } from "./replication.ts";

export type AppendReply = Extract<RaftMessage, { kind: "append-reply" }>;
type Committed = Extract<Verdict, { kind: "committed" }>;

/** Each leader's first entry. Committing it commits everything before it (paper, section 8). */
const NOOP: Draft = {
  kind: "noop",
  codec: 0,
  critical: false,
  count: 0,
  timestamp: 0 as WallMs,
  bodyCrc: 0,
  rawLength: 0,
  producerId: 0,
  epoch: 0,
  sequence: 0,
  bytes: EMPTY_BYTES,
};

/**
 * A trim may exceed uncommittedBytesMax by this share, because the uncommitted entries may be
 * waiting for the disk space that the trim frees.
 */
const TRIM_EXCESS = 1 / 8;
/** Several trims fit, however small the limit is. */
const TRIM_EXCESS_BYTES_MIN = 1024;

export class Leader {
  readonly kind = "leader";
  readonly leader: MemberId;
  readonly #server: Server;
  /** The term that it was elected for, and the term of every entry that it appends. */
  readonly #term: Term;
  /** The first entry of this term. */
  readonly #firstIndex: LogIndex;
  readonly #peers: PeerTable;
  readonly #replication: Replication;
  readonly #handover: LeadershipTransfer;
  readonly #reads = new LeaderReads();
  /** Answers to proposals, ascending by index. Each is given once its entry is committed. */
  #pending: Committed[] = [];
  /** The proposal that began the current joint configuration; answered when it ends. */
  #changeId: number | null = null;
  /** A membership was appended, or an earlier leader may not have completed a change. */
  #isChanging = true;
  #roundIsDue = true;
  #nextHeartbeat: Instant;
  #nextStallCheck: Instant;
  /** When a heartbeat round found this leader stuck. The next "deadline" event decides. */
  #stuckAt = NEVER;

  /** `server` is in the term that `votes` are for, and its own vote is durable. */
  constructor(server: Server, votes: Tally<"vote">, now: Instant) {
    assert(votes.hasGranted(server.self), "a leader has voted for itself");
    assert(server.journal.isHardStateDurable, "a leader's term is durable before it leads");
    this.leader = server.self;
    this.#server = server;
    this.#term = server.term;
    this.#firstIndex = (server.log.lastIndex + 1) as LogIndex;
    this.#nextHeartbeat = now;
    this.#nextStallCheck = after(now, server.options.heartbeatInterval);
    this.#peers = new PeerTable(server, this.#firstIndex, now);
    this.#replication = new Replication(server, this.#peers);
    this.#handover = new LeadershipTransfer(server, this.#peers);
    server.stalls.reset();
    this.#append(NOOP);
  }

  /**
   * The earliest of: the next heartbeat or commit notice, the deadline of a read, and the moment
   * when the silence of the majority or of the disk has lasted too long.
   */
  get deadline(): Instant {
    // Without peers there is nobody to hear from, to send to, or to hand over to.
    if (this.#peers.size === 0) return this.#reads.deadline;
    const silence = earlier(this.#quorumDeadline(), this.#handover.deadline);
    const message = earlier(this.#nextHeartbeat, this.#replication.deadline);
    return earlier(earlier(message, this.#reads.deadline), earlier(silence, this.#stuckAt));
  }

  /**
   * Whether so many disks are full that no majority has free space. Then only a trim can be committed.
   */
  get isQuorumFull(): boolean {
    const own = this.#server.disk.isFull ? 0 : 1;
    return this.#peers.reachedByQuorum(own, roomOf) === 0;
  }

  /** The last entry that every peer has. */
  get heldByAll(): LogIndex {
    let index = this.#server.log.lastIndex;
    for (const { matchIndex } of this.#peers) if (matchIndex < index) index = matchIndex;
    return index;
  }

  status(before: readonly PeerStatus[]): readonly PeerStatus[] {
    return this.#peers.status(before);
  }

  /** See Raft.check. */
  check(): void {
    const isInJoint = isJoint(this.#server.membership);
    assert(this.#changeId === null || isInJoint, "a change waits only in a joint configuration");
    const uncommitted = this.#server.log.lastIndex - this.#server.commitIndex;
    assert(this.#pending.length <= uncommitted, "only uncommitted entries await a verdict");
    this.#reads.check();
    this.#peers.check();
  }

  tracks(peer: MemberId): boolean {
    return this.#peers.get(peer) !== undefined;
  }

  isSilent(now: Instant, peer: MemberId): boolean {
    return this.tracks(peer) && !this.#peers.answers(now, peer);
  }

  hasLiveLeader(): boolean {
    return true;
  }

  /**
   * Whether no majority has answered for electionTimeoutMax (thesis, 6.2). Another leader may have
   * been elected by now, and clients would wait here for nothing.
   */
  hasLostQuorum(now: Instant): boolean {
    return now >= this.#quorumDeadline();
  }

  /**
   * Whether no voter has come closer to the next commit for too long (stalls.ts). Full disks are no
   * reason to step down, because only a leader can commit the trim that frees space.
   */
  isStuck(now: Instant): boolean {
    const { log, journal, commitIndex, stalls, transfers, options } = this.#server;
    this.#nextStallCheck = after(now, options.heartbeatInterval);
    this.#stuckAt = NEVER;
    if (transfers.current !== null) return false;
    const isIdle = commitIndex === log.lastIndex;
    if (isIdle || !this.#peers.hasVoters || this.#peers.needsFullDisk(this.#nextCommit)) {
      stalls.reset();
      return false;
    }
    const { progress, bytes } = this.#peers.progressTowards(this.#nextCommit, journal.durableIndex);
    return stalls.isStuck(now, commitIndex + progress, bytes);
  }

  get #nextCommit(): LogIndex {
    return Math.max(this.#server.commitIndex + 1, this.#firstIndex) as LogIndex;
  }

  /** Only a voter's snapshot leads to a commit. */
  snapshotAdvanced(peer: MemberId): void {
    if (isVoterIn(this.#server.membership, peer)) this.#server.stalls.reset();
  }

  /**
   * Begins a heartbeat round if one is due. Without a majority it does not: the servers that still
   * hear this leader must be free to elect another.
   */
  beat(now: Instant): void {
    if (now >= this.#nextHeartbeat && !this.hasLostQuorum(now)) this.#roundIsDue = true;
    // A beat moves the deadline, so a host may go for ever without a "deadline" event.
    this.#peers.timePassed(now);
  }

  timePassed(now: Instant): void {
    this.beat(now);
    if (now >= this.#handover.deadline) this.#handover.handOver(now);
    for (const { readId } of this.#reads.takeLate(now)) {
      this.#server.outbox.readVerdict({ kind: "refused", readId, leader: this.leader });
    }
  }

  propose(proposalId: number, draft: Draft): void {
    const { log, commitIndex, options, transfers } = this.#server;
    const isTrim = freesSpace(draft);
    // Entries of earlier terms do not count for a trim: they may be waiting for the space it frees.
    const from = isTrim ? Math.max(commitIndex, this.#firstIndex - 1) : commitIndex;
    const uncommitted = log.bytesBetween(from as LogIndex, log.lastIndex);
    // Clients repeat trims that wait. These must not use up the excess before the one that helps.
    const mayExceed = isTrim && draft.isRepeated !== true;
    let bytesMax = options.uncommittedBytesMax;
    // A single draft may exceed the limit; otherwise it could never be appended. A trim may follow it.
    if (mayExceed && uncommitted > 0) {
      const firstBytes = log.bytesBetween(from as LogIndex, (from + 1) as LogIndex);
      bytesMax =
        Math.max(bytesMax, firstBytes) + Math.max(bytesMax * TRIM_EXCESS, TRIM_EXCESS_BYTES_MIN);
    }
    if (uncommitted > 0 && uncommitted + draft.bytes.length > bytesMax) {
      this.#refuse(proposalId, "overloaded");
    } else if (transfers.current !== null) {
      this.#refuse(proposalId, "transferring");
    } else {
      this.#answerWhenCommitted(proposalId, this.#append(draft));
    }
  }

  /**
   * Changes the membership (paper, section 6; thesis, 4.1). Only one change at a time, and none
   * before an entry of this term is committed: otherwise two leaders could each begin a change
   * whose majorities do not overlap (Ongaro, raft-dev 2015).
   */
  proposeMembership(now: Instant, proposalId: number, target: MembershipTarget): void {
    const { configuration, commitIndex, transfers } = this.#server;
    const refuse = (why: Refusal, what?: string): void => this.#refuse(proposalId, why, what);
    if (transfers.current !== null) refuse("transferring");
    else if (commitIndex < this.#firstIndex) refuse("not-ready");
    else if (configuration.isChanging) refuse("change-in-progress");
    else {
      const change = changeTo(configuration.effective, target);
      const behind =
        this.#peers.learnerBehind(now, target) ?? this.#peers.neededButUnfit(now, target.voters);
      if (change.kind === "invalid") refuse("invalid", change.what);
      else if (behind !== null) refuse("not-caught-up", behind);
      else this.#change(now, proposalId, change.membership);
    }
  }

  /** The proposal is answered when the final configuration is committed, not the joint one. */
  #change(now: Instant, proposalId: number, membership: Membership): void {
    const entry = this.#appendMembership(now, membership);
    if (isJoint(membership)) this.#changeId = proposalId;
    else this.#answerWhenCommitted(proposalId, entry);
  }

  /**
   * Begins a leadership transfer to `wanted`, or to the voter with the longest log if that is null
   * (thesis, 3.10).
   */
  requestTransfer(now: Instant, transferId: number, wanted: MemberId | null): void {
    this.#handover.request(now, transferId, wanted);
  }

  /**
   * Hands over leadership because this server is not fit to lead: its disk hangs, or entries are
   * corrupt.
   */
  handOver(now: Instant): void {
    this.#handover.handOver(now);
  }

  /** Either a late reply, or the chosen successor says that it cannot lead. */
  voteReplied(now: Instant, from: MemberId, { term, granted, preVote }: VoteReply): void {
    if (term === this.#term && preVote && !granted) this.#handover.declined(now, from);
  }

  /** The successor did not take over, so this server keeps leading. */
  transferAborted(now: Instant): void {
    this.#configurationCommitted(now);
  }

  requestRead(reader: ReadRequester): boolean {
    if (this.#reads.waiting >= this.#server.options.readsWaitingMax) return false;
    this.#reads.add(reader);
    return true;
  }

  /** The leader's own copy counts once it is durable, like any other. */
  persisted(now: Instant): void {
    this.#maybeCommit(now);
  }

  peerUnreachable(now: Instant, peer: MemberId): void {
    this.#peers.get(peer)?.unreachable(now);
  }

  /** The host has sent a snapshot to `peer`, or has given up (not ok). */
  snapshotEnded(now: Instant, peer: MemberId, ok: boolean): void {
    // The peer needs some time to verify and install it. Nothing is sent again before that.
    const { heartbeatInterval, electionTimeoutMax } = this.#server.options;
    const timeout = (electionTimeoutMax - heartbeatInterval) as Micros;
    this.#peers.get(peer)?.snapshotEnded(ok ? after(now, timeout) : now);
  }

  /** A reply of this term. Returns what is wrong with it if no correct peer would send it. */
  appendReplied(now: Instant, from: MemberId, reply: AppendReply): string | null {
    const peer = this.#peers.get(from);
    if (peer === undefined) return "not a peer";
    const { log, options, transfers } = this.#server;
    if (reply.round > this.#replication.round) return "the round has not begun";
    const arrived = Math.max(reply.matchIndex, reply.waitingIndex ?? 0);
    if (reply.conflict === null && arrived > log.lastIndex) return "acknowledges unknown entries";
    const { loss = 0, round } = reply;
    const lossState = peer.updateLoss(loss, round, this.#replication.round, log.lastIndex);
    if (lossState === "outdated") return null;
    peer.answered(now, reply.round);
    if (reply.conflict === null) peer.setUnread(reply.isUnread === true);
    const hasLost = reply.conflict !== null && peer.maybeLost(reply.conflict, reply.round);
    if (reply.conflict !== null) peer.refused(reply.conflict, log);
    const isProgress = reply.conflict === null && this.#acknowledged(now, peer, reply);
    // What a peer had acknowledged while it recovered counts from now on, whatever it replies.
    if (isProgress || lossState === "recovered") this.#maybeCommit(now);
    // During a transfer nothing is appended, so the no-op waits for a later reply.
    if (peer.isRecovering && peer.recoveryTarget === null && transfers.current === null) {
      peer.setRecoveryTarget(this.#append(NOOP).index);
    }
    if (peer.retryStuck(now, options.heartbeatInterval, log.startIndex) === "pipeline") {
      this.#replication.askPipeline(peer);
    }
    return hasLost ? `${from} has lost entries that it had acknowledged` : null;
  }

  #acknowledged(now: Instant, peer: Progress, reply: AppendReply): boolean {
    const { startIndex } = this.#server.log;
    return peer.acknowledged(now, this.#replication.round, reply, startIndex);
  }

  /** Sends what has become possible: a heartbeat round if one is due, entries, confirmed reads. */
  flush(now: Instant): void {
    const { commitIndex, options } = this.#server;
    if (this.#roundIsDue || this.#reads.needRound) {
      this.#roundIsDue = false;
      this.#nextHeartbeat = after(now, options.heartbeatInterval);
      // Beats and reads move the next heartbeat, so no "deadline" event may ever come for it.
      if (now >= this.#nextStallCheck && this.isStuck(now)) this.#stuckAt = now;
      this.#replication.beginRound();
      // Before our first entry is committed we may not know all that earlier leaders committed.
      const readIndex = Math.max(commitIndex, this.#firstIndex) as LogIndex;
      this.#reads.roundBegan(this.#replication.round, readIndex);
    }
    this.#replication.flush(now);
    if (this.#reads.waiting > 0) {
      const confirmed = this.#confirmedRound();
      this.#reads.release(confirmed, commitIndex, (reader, index) => this.#answer(reader, index));
    }
    const { current: transfer } = this.#server.transfers;
    if (transfer !== null) this.#handover.maybeTell(now, transfer, this.#replication.round);
  }

  /**
   * Ends the leadership and answers everything that waits. Returns the reads with time left, which
   * the next leader can answer. `successor` is the next leader, if known.
   */
  resign(successor: MemberId | null): WaitingRead[] {
    const { outbox } = this.#server;
    for (const { proposalId } of this.#pending) outbox.verdict({ kind: "unknown", proposalId });
    if (this.#changeId !== null) outbox.verdict({ kind: "unknown", proposalId: this.#changeId });
    this.#pending = [];
    this.#changeId = null;
    const withDeadline: WaitingRead[] = [];
    for (const reader of this.#reads.takeAll()) {
      if (reader.kind === "peer") continue;
      if (reader.deadline !== NEVER) withDeadline.push(reader);
      else outbox.readVerdict({ kind: "refused", readId: reader.readId, leader: successor });
    }
    return withDeadline;
  }

  #refuse(proposalId: number, why: Refusal, what?: string): void {
    const refusal = { kind: "refused", proposalId, why, leader: this.leader } as const;
    this.#server.outbox.verdict(what === undefined ? refusal : { ...refusal, what });
  }

  #answerWhenCommitted(proposalId: number, { index, term, offset }: Entry): void {
    this.#pending.push({ kind: "committed", proposalId, index, term, offset });
  }

  #answer(reader: ReadRequester, readIndex: LogIndex): void {
    const { outbox } = this.#server;
    if (reader.kind === "here") {
      outbox.readVerdict({ kind: "ready", readId: reader.readId, readIndex });
      return;
    }
    const { peer: to, sequence } = reader;
    this.#replication.readWaits(to, readIndex);
    const message: RaftMessage = { kind: "read-reply", term: this.#term, sequence, readIndex };
    outbox.send({ kind: "message", to, message });
  }

  #append(draft: Draft): Entry {
    const { log, options, term } = this.#server;
    assert(term === this.#term, "a leader appends in the term it was elected for", term);
    assert(isCount(draft.count), "a draft has a whole number of records", draft.count);
    const entry: { -readonly [Field in keyof Entry]: Entry[Field] } = {
      kind: draft.kind,
      codec: draft.codec,
      critical: draft.critical,
      index: (log.lastIndex + 1) as LogIndex,
      term: this.#term,
      prevTerm: log.lastTerm,
      offset: log.endOffset,
      count: draft.count,
      timestamp: logTimeOf(draft, log.timestamp),
      bodyLength: Math.max(0, draft.bytes.length - FRAME_HEADER_BYTES),
      bodyCrc: draft.bodyCrc,
      rawLength: draft.rawLength,
      producerId: draft.producerId,
      epoch: draft.epoch,
      sequence: draft.sequence,
      frame: EMPTY_BYTES,
    };
    // PERF: spreading it into the literal would cost more than the rest of this function.
    if (draft.control !== undefined) entry.control = draft.control;
    if (draft.partition !== undefined) entry.partition = draft.partition;
    if (draft.transaction !== undefined) entry.transaction = draft.transaction;
    if (draft.idempotency !== undefined) entry.idempotency = draft.idempotency;
    entry.frame = options.seal(entry, draft.bytes);
    this.#server.append(entry);
    return entry;
  }

  /** The membership is in force as soon as it is appended (thesis, 4.1). */
  #appendMembership(now: Instant, membership: Membership): Entry {
    this.#isChanging = true;
    const entry = this.#append(controlDraft({ kind: "membership", membership }, 0 as WallMs));
    this.#peers.follow(entry.index, now);
    return entry;
  }

  /**
   * Commits up to the last index that a majority has on disk, if that entry is of this term. An
   * entry of an earlier term may be on a majority and still be replaced (paper, Figure 8).
   */
  #maybeCommit(now: Instant): void {
    const { log, journal, outbox } = this.#server;
    const held = this.#peers.heldByQuorum(journal.durableIndex);
    if (log.termAt(held) !== this.#term || !this.#server.maybeCommit(held)) return;
    let answered = 0;
    for (const verdict of this.#pending) {
      if (verdict.index > held) break;
      outbox.verdict(verdict);
      answered += 1;
    }
    this.#pending.splice(0, answered);
    if (this.#isChanging) this.#configurationCommitted(now);
  }

  /**
   * Continues after a configuration is committed, together with an entry of this term: leaves a
   * joint configuration, even if an earlier leader began it, and hands over leadership if the
   * configuration does not include this server as a voter.
   */
  #configurationCommitted(now: Instant): void {
    const { configuration, transfers, commitIndex } = this.#server;
    if (!configuration.isCommitted || commitIndex < this.#firstIndex) return;
    this.#peers.removalCommitted(now);
    if (transfers.current !== null) return;
    if (isJoint(configuration.effective)) {
      const entry = this.#appendMembership(now, leaveJoint(configuration.effective));
      if (this.#changeId !== null) this.#answerWhenCommitted(this.#changeId, entry);
      this.#changeId = null;
    } else if (configuration.isVoter) this.#isChanging = false;
    else this.#handover.handOver(now);
  }

  /** The newest round that a majority has answered. */
  #confirmedRound(): number {
    return this.#peers.reachedByQuorum(this.#replication.round, roundOf);
  }

  #quorumDeadline(): Instant {
    const contactAt = this.#peers.reachedByQuorum(NEVER, contactAtOf) as Instant;
    return contactAt === NEVER ? NEVER : after(contactAt, this.#server.options.electionTimeoutMax);
  }
}

const roomOf = (peer: Progress): number => (peer.isFull ? 0 : 1);
const roundOf = (peer: Progress): number => peer.round;
const contactAtOf = (peer: Progress): Instant => peer.contactAt;
