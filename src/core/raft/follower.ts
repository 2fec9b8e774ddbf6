// The follower (paper, 5.3): accepts entries and snapshots from the leader of its term, and
// acknowledges what is both durable here and known to match the leader's log.

import {
  after,
  earlier,
  type Instant,
  type LogIndex,
  type MemberId,
  type Micros,
  NEVER,
  NO_INDEX,
} from "../base/ids.ts";
import { brokenLink, type Entry, type Snapshot } from "../entries/entry.ts";
import type { RecoveryTarget } from "./lost-entries.ts";
import type { Conflict, RaftMessage } from "./protocol.ts";
import type { Server } from "./server.ts";

export type AppendRequest = Extract<RaftMessage, { kind: "append-request" }>;

export class Follower {
  readonly kind = "follower";
  /** See Raft.hasDiverged. */
  hasDiverged = false;
  readonly #server: Server;
  /** Drawn once. Each contact with the leader moves the deadline by the same timeout. */
  readonly #timeout: Micros;
  #deadline: Instant;
  #leader: MemberId | null = null;
  /** Our log was ahead of a candidate's: see `mayStand`. */
  #hasRefusedStaleCandidate = false;
  /** The last contact with a leader; null if there was none. */
  #contactAt: Instant | null;

  /**
   * Up to here our log equals the log of this term's leader. This holds for the rest of the term:
   * the leader only appends to its log, and only the leader changes ours.
   */
  #verifiedIndex: LogIndex = NO_INDEX;
  #ackedIndex: LogIndex = NO_INDEX;
  #ackIsDue = false;
  /** Whether the last acknowledgement said that no client reads here. */
  #isUnreadToLeader = false;
  /** The newest round that has arrived. */
  #round = 0;

  /**
   * After a restart `contactAt` is `now`, because the server may have heard from a leader just
   * before.
   */
  constructor(server: Server, now: Instant, contactAt: Instant | null) {
    this.#server = server;
    this.#timeout = server.drawElectionTimeout();
    this.#deadline = after(now, server.withBackoff(this.#timeout));
    this.#contactAt = contactAt;
  }

  get leader(): MemberId | null {
    return this.#leader;
  }

  /** There is no other voter that could lead. */
  expectNoLeader(now: Instant): void {
    this.#deadline = now;
  }

  /** When to stand for election, to consider its leader gone, or for a copy to ask the voters. */
  get deadline(): Instant {
    const isTimed =
      this.#leader !== null || this.mayStand || this.#server.copiedDiskThatMayAsk !== null;
    return isTimed ? this.#deadline : NEVER;
  }

  /**
   * Whether it stands for election at its deadline. A voter does. A server that is not a voter
   * according to its own log stands only after it has refused a candidate whose log is behind its
   * own (thesis, 4.2.2). Its log may then be the only one that can win:
   *
   *   1. A leads {A, B}. It appends the membership {B} and is cut off before B has the entry.
   *   2. B stands for election. A refuses, because its own log is longer.
   *   3. If A did not stand either, there would never be a leader again.
   *
   * The same can happen to a learner whose promotion only other servers have seen.
   */
  get mayStand(): boolean {
    return this.#server.mayStand || (this.#hasRefusedStaleCandidate && this.#server.isWhole);
  }

  /**
   * Our log is ahead of a candidate's. If we are not a voter, the voters have one more timeout to
   * elect one of themselves.
   */
  refusedStaleCandidate(now: Instant): void {
    if (this.#hasRefusedStaleCandidate || this.#server.mayStand) return;
    this.#hasRefusedStaleCandidate = true;
    this.#deadline = after(now, this.#timeout);
  }

  /**
   * Whether there was contact with a leader within the minimum election timeout. Then a candidate
   * is refused, because probably only its own connection to the leader is broken (paper, section 6;
   * thesis, 4.2.3).
   */
  hasLiveLeader(now: Instant): boolean {
    return (
      this.#contactAt !== null &&
      now < after(this.#contactAt, this.#server.options.electionTimeoutMin)
    );
  }

  /**
   * AppendEntries of this term. If no correct leader would send the request, it returns the reason
   * and has no effect.
   */
  appendRequested(now: Instant, from: MemberId, request: AppendRequest): string | null {
    if (this.#leader !== null && this.#leader !== from) return "a second leader in this term";
    const { log } = this.#server;
    const matches = this.#matches(request);
    if (!matches && this.#server.isCommitted(request.prevIndex))
      return this.#diverge("contradicts");
    const known = matches ? this.#knownEntries(request) : 0;
    const first = matches ? request.entries[known] : undefined;
    if (first !== undefined) {
      if (this.#server.isCommitted(first.index)) return this.#diverge("replaces");
      const broken = brokenLink(log.pointAt((first.index - 1) as LogIndex), first);
      if (broken !== null) return broken;
    }
    this.#contacted(now, from, request.round);
    if (!matches) this.#refuse(from, request);
    else this.#accept(request, known);
    if (request.mend !== undefined) this.#maybeRecover(request.mend);
    return null;
  }

  /**
   * A complete snapshot from this term's leader. If our log has the snapshot's last entry already,
   * nothing is replaced and later entries stay (paper, section 7).
   */
  snapshotReceived(now: Instant, from: MemberId, round: number, snapshot: Snapshot): string | null {
    if (this.#leader !== null && this.#leader !== from) return "a second leader in this term";
    const server = this.#server;
    const { at } = snapshot;
    const here = server.log.termAt(at.index);
    const isKnown = at.index <= server.commitIndex;
    if (server.isCommitted(at.index) && here !== null && here !== at.term)
      return this.#diverge("contradicts");
    this.#contacted(now, from, round);
    if (isKnown) {
      // The leader has every committed entry, so the logs are equal up to our commit index.
      this.#verify(server.commitIndex);
    } else if (here === at.term) {
      this.#verify(at.index);
      server.maybeCommit(at.index);
    } else {
      server.install(snapshot);
      this.#verify(at.index);
    }
    if (this.#verifiedIndex <= server.journal.durableIndex) this.#ackIsDue = true;
    return null;
  }

  /**
   * A connection closed. If it was the leader's, the leader has probably crashed, so there is no
   * need to wait for the whole timeout. If it is alive after all, its next message restores the
   * timeout, and servers that still hear it refuse a needless candidate.
   */
  peerUnreachable(now: Instant, peer: MemberId): void {
    const { lostLeaderDivisor } = this.#server.options;
    if (lostLeaderDivisor === undefined || peer !== this.#leader) return;
    this.#contactAt = null;
    const wait = Math.ceil(this.#timeout / lostLeaderDivisor) as Micros;
    this.#deadline = earlier(this.#deadline, after(now, wait));
  }

  /** A write is durable: entries may wait for their acknowledgement. */
  persisted(): void {
    if (this.#matchIndex() > this.#ackedIndex) this.#ackIsDue = true;
  }

  /**
   * The disk is full, or has free space again. The leader must know: it keeps sending entries to a full
   * disk, because one of them may be the trim that frees space.
   */
  diskRoomChanged(): void {
    if (this.#leader !== null) this.#ackIsDue = true;
  }

  /**
   * Clients read here again. If there are entries that may have been committed without our
   * knowledge, an acknowledgement now tells the leader to announce commits promptly. Otherwise the
   * next acknowledgement is early enough.
   */
  readersReturned(): void {
    const { log, commitIndex } = this.#server;
    if (this.#isUnreadToLeader && log.lastIndex > commitIndex) this.#ackIsDue = true;
  }

  /**
   * Sends at most one acknowledgement, for everything received since the last, and one request for
   * all waiting reads.
   */
  flush(now: Instant): void {
    const { journal, outbox, term, reads } = this.#server;
    if (this.#leader === null || !journal.isHardStateDurable) return;
    const sequence = reads.maybeAsk(now, term);
    if (sequence !== null) {
      const message: RaftMessage = { kind: "read-request", term, sequence };
      outbox.send({ kind: "message", to: this.#leader, message });
    }
    if (!this.#ackIsDue) return;
    this.#ackIsDue = false;
    this.#ackedIndex = this.#matchIndex();
    this.#isUnreadToLeader = this.#server.hasNoReaders;
    const answer = this.#server.answer({
      kind: "append-reply",
      term,
      round: this.#round,
      matchIndex: this.#ackedIndex,
      conflict: null,
      isUnread: this.#isUnreadToLeader,
    });
    const { isFull } = this.#server.disk;
    const message = isFull ? { ...answer, waitingIndex: this.#verifiedIndex } : answer;
    outbox.send({ kind: "message", to: this.#leader, message });
  }

  /**
   * Ends the recovery from lost entries once the log has what the leader demands (lost-entries.ts).
   * A target for an earlier loss does not count. No reply leaves before the new state is durable.
   */
  #maybeRecover({ loss, index }: RecoveryTarget): void {
    const ours = this.#server.loss;
    if (ours === 0 || loss !== ours || this.#matchIndex() < index) return;
    this.#server.recovered();
    this.#ackIsDue = true;
  }

  #diverge(how: "contradicts" | "replaces"): string {
    this.hasDiverged = true;
    return `${how} a committed entry`;
  }

  #verify(index: LogIndex): void {
    if (index > this.#verifiedIndex) this.#verifiedIndex = index;
  }

  #contacted(now: Instant, leader: MemberId, round: number): void {
    this.#leader = leader;
    this.#contactAt = now;
    this.#deadline = after(now, this.#timeout);
    if (round > this.#round) this.#round = round;
  }

  /**
   * Whether our log has the entry before the new ones. Trimmed entries are committed: they match.
   */
  #matches({ prevIndex, prevTerm }: AppendRequest): boolean {
    const term = this.#server.log.termAt(prevIndex);
    if (term === null) return prevIndex <= this.#server.commitIndex;
    return term === prevTerm;
  }

  /** How many of the entries our log has already. The next one is new or replaces another. */
  #knownEntries({ entries, prevIndex }: AppendRequest): number {
    const { log } = this.#server;
    if (prevIndex === log.lastIndex) return 0;
    for (let at = 0; at < entries.length; at++) {
      const { index, term } = entries[at] as Entry;
      if (index > log.lastIndex) return at;
      const here = log.termAt(index);
      if (here !== null && here !== term) return at;
    }
    return entries.length;
  }

  /**
   * Appends the entries after the first `known`. Truncates the log only at a conflicting entry: the
   * request may be a late one, and entries after it may be acknowledged already (paper, 5.3).
   */
  #accept({ prevIndex, entries, commitIndex }: AppendRequest, known: number): void {
    const server = this.#server;
    const first = entries[known];
    if (first !== undefined && first.index <= server.log.lastIndex) server.truncate(first.index);
    for (let at = known; at < entries.length; at++) server.append(entries[at] as Entry);

    const verified = (prevIndex + entries.length) as LogIndex;
    this.#verify(verified);
    // Not up to our last index: entries after `verified` may be from an earlier leader.
    server.maybeCommit(Math.min(commitIndex, verified) as LogIndex);
    // Heartbeats are answered at once, entries when they are durable. If the disk is full, the
    // answer says that they wait.
    const isDurable = verified <= server.journal.durableIndex;
    if (entries.length === 0 || isDurable || server.disk.isFull) this.#ackIsDue = true;
  }

  #refuse(from: MemberId, { prevIndex, prevTerm, round }: AppendRequest): void {
    const { log, term } = this.#server;
    const hint = log.lastAtMost(prevIndex, prevTerm);
    const conflict: Conflict = { prevIndex, hintIndex: hint.index, hintTerm: hint.term };
    const reply = { kind: "append-reply", term, round, matchIndex: NO_INDEX, conflict } as const;
    this.#server.sendWhenDurable(from, this.#server.answer(reply));
  }

  /** What may be acknowledged: durable here, and equal to the leader's log. */
  #matchIndex(): LogIndex {
    return Math.min(this.#verifiedIndex, this.#server.journal.durableIndex) as LogIndex;
  }
}
