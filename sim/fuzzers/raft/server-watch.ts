// Checks what a Raft promises in every role: when it stands for election, what it votes for and
// commits, and that it answers requests in time. leader-watch.ts checks the duties of a leader.

import { type Instant, NEVER } from "../../../src/core/base/ids.ts";
import { DISK_TIMEOUT_FACTOR } from "../../../src/core/raft/disk-health.ts";
import type {
  RaftEvent,
  RaftMessage,
  RaftOptions,
  RaftOutput,
  RaftStatus,
} from "../../../src/core/raft/protocol.ts";
import type { Raft } from "../../../src/core/raft/raft.ts";
import { demand } from "../expectations.ts";

export class ServerWatch {
  readonly #raft: Raft;
  readonly #options: RaftOptions;
  #isHung = false;
  #isHoled = false;
  #isFull = false;
  #fullUntil = 0;
  /** The writes that are not durable yet, oldest first. */
  #writes: { readonly writeId: number; readonly at: Instant }[] = [];
  /** The last append from the leader that it follows; null if its connection has closed since. */
  #contactAt: Instant | null = null;
  /** When it last voted for a candidate; null once it has heard from a leader. */
  #votedAt: Instant | null = null;
  /** The term in which the leader must be told of a heartbeat or of a first reader. */
  #owesReplyIn: number | null = null;
  /** Whether the last acknowledgement said that no client reads here. */
  #saidUnread = false;
  readonly #proposals = new Set<number>();
  /** When each unanswered read and transfer is due. */
  readonly #reads = new Map<number, number>();
  readonly #transfers = new Map<number, number>();

  constructor(raft: Raft, options: RaftOptions) {
    this.#raft = raft;
    this.#options = options;
  }

  afterStep(now: Instant, event: RaftEvent, before: RaftStatus): void {
    const after = this.#raft.status();
    this.#note(now, event);
    const isStuck = this.#isStuck(now);
    demand(this.#raft.isDiskStuck === isStuck, "a disk counts as hung if it is");
    demand(after.isHoled === this.#isHoled, "the status reports corrupt entries");
    const isStanding = after.role === "candidate" || after.role === "pre-candidate";
    if (isStanding) demand(!this.#isHoled, "a candidate has no corrupt entries");
    if (isStanding && before.role === "follower") {
      demand(!isStuck, "a server whose disk hangs does not stand");
      const hasWaited =
        this.#votedAt === null || now >= this.#votedAt + this.#options.electionTimeoutMin;
      demand(hasWaited, "a server that has voted waits a whole timeout");
    }
    if (after.leader !== null) this.#votedAt = null;
    if (event.kind === "received" && after.dropped === before.dropped) {
      this.#received(now, event.message, before, after);
    }
    if (event.kind === "deadline" && before.role === "follower") this.#timePassed(now, after);
    if (after.role !== "follower" || after.leader === null) this.#contactAt = null;
    if (event.kind === "readers" && event.hasSome && this.#saidUnread) {
      if (after.lastIndex > after.commitIndex) this.#owesReplyIn = after.term;
    }
    if (this.#contactAt !== null && after.term === before.term) return;
    this.#saidUnread = false;
    if (this.#contactAt === null) this.#owesReplyIn = null;
  }

  afterOutput(now: Instant, output: RaftOutput | null): void {
    const { role, deadline, term } = this.#raft;
    if (output !== null) this.#noteOutput(now, output);
    if (role !== "leader") demand(this.#proposals.size === 0, "only a leader owes verdicts");
    for (const due of this.#reads.values()) {
      demand(deadline <= due, "the deadline covers each read");
      demand(due !== NEVER || role === "leader", "only a leader keeps a read without one");
    }
    for (const due of this.#transfers.values()) {
      demand(deadline <= due, "the deadline covers a transfer");
    }
    if (this.#writes.length === 0) {
      demand(this.#owesReplyIn !== term, "a follower answers its leader at once");
    }
    if (this.#contactAt !== null) {
      const latest = this.#contactAt + this.#options.electionTimeoutMax;
      demand(deadline <= latest, "a follower notices that its leader is silent");
    }
  }

  #note(now: Instant, event: RaftEvent): void {
    if (event.kind === "disk-hung") this.#isHung = event.isHung;
    else if (event.kind === "corrupt-entries") this.#isHoled = event.hasSome;
    else if (event.kind === "disk-full") {
      if (this.#isFull) this.#fullUntil = now;
      this.#isFull = event.isFull;
    } else if (event.kind === "persisted") {
      this.#writes = this.#writes.filter(({ writeId }) => writeId > event.writeId);
    } else if (event.kind === "proposed" || event.kind === "membership-proposed") {
      this.#proposals.add(event.proposalId);
    } else if (event.kind === "read-requested") {
      this.#reads.set(event.readId, event.deadline ?? NEVER);
    } else if (event.kind === "transfer-requested") {
      this.#transfers.set(event.transferId, now + this.#options.electionTimeoutMax);
    } else if (event.kind === "snapshot-received") this.#contactAt = null;
    else if (event.kind === "peer-unreachable" && event.peer === this.#raft.leader) {
      if (this.#options.lostLeaderDivisor !== undefined) this.#contactAt = null;
    }
  }

  #noteOutput(now: Instant, { write, verdicts, reads, transfers, sends }: RaftOutput): void {
    if (write !== null) this.#writes.push({ writeId: write.writeId, at: now });
    for (const { proposalId } of verdicts) this.#proposals.delete(proposalId);
    for (const { readId } of reads) this.#reads.delete(readId);
    for (const { transferId } of transfers) this.#transfers.delete(transferId);
    for (const send of sends) {
      if (send.kind !== "message" || send.message.kind !== "append-reply") continue;
      const { isUnread, waitingIndex } = send.message;
      this.#owesReplyIn = null;
      // Refusals report neither.
      if (isUnread === undefined) continue;
      this.#saidUnread = isUnread;
      demand(isUnread === this.#raft.hasNoReaders, "an acknowledgement reports readers");
      const isReported = waitingIndex !== undefined;
      demand(isReported === this.#isFull, "an acknowledgement reports a full disk");
    }
  }

  #isStuck(now: Instant): boolean {
    const oldest = this.#writes[0];
    if (this.#isHung || this.#isFull || oldest === undefined) return this.#isHung;
    const { electionTimeoutMax, diskPatience } = this.#options;
    const timeout = diskPatience ?? DISK_TIMEOUT_FACTOR * electionTimeoutMax;
    return now >= Math.max(oldest.at, this.#fullUntil) + timeout;
  }

  #hearsLeader(now: Instant): boolean {
    return this.#contactAt !== null && now < this.#contactAt + this.#options.electionTimeoutMin;
  }

  #timePassed(now: Instant, { leader }: RaftStatus): void {
    if (this.#contactAt === null) return;
    if (this.#hearsLeader(now)) demand(leader !== null, "a follower keeps a live leader");
    if (now < this.#contactAt + this.#options.electionTimeoutMax) return;
    demand(leader === null, "a follower forgets a silent leader");
  }

  #received(now: Instant, message: RaftMessage, before: RaftStatus, after: RaftStatus): void {
    if (message.kind === "vote-request") {
      const isSame = after.term === before.term && after.votedFor === before.votedFor;
      const isLed = before.role === "leader" || this.#hearsLeader(now);
      // A server that may not stand gives a stale candidate one more timeout (follower.ts).
      const mayStand =
        after.isVoter && !after.isHoled && !after.isMending && !this.#raft.isDiskCopied;
      if (!mayStand && (!isLed || message.transfer)) this.#contactAt = null;
      const hasCaughtUp = !isLed && after.term === message.term - 1 && after.votedFor === null;
      if (message.preVote) demand(isSame || hasCaughtUp, "a pre-vote begins no new term");
      else if (isLed && !message.transfer) demand(isSame, "a live leader is not deposed");
      if (isSame || after.votedFor === null) return;
      this.#votedAt = now;
      const lead = message.lastTerm - before.lastTerm || message.lastIndex - before.lastIndex;
      demand(lead >= 0, "a vote goes to a log that is not behind");
    } else if (message.kind === "copy-request" || message.kind === "copy-reply") {
      const isLed = before.role === "leader" || this.#hearsLeader(now);
      if (isLed) demand(after.term === before.term, "a copy does not depose a live leader");
      else this.#contactAt = null;
    } else if (message.kind === "append-request" && message.term === after.term) {
      this.#contactAt = now;
      const { prevIndex, prevTerm, entries, commitIndex } = message;
      if (entries.length === 0) this.#owesReplyIn = after.term;
      const here = this.#raft.termAt(prevIndex);
      const matches = here === null ? prevIndex <= before.commitIndex : here === prevTerm;
      const allowed = matches ? Math.min(commitIndex, prevIndex + entries.length) : 0;
      const isRight = after.commitIndex === Math.max(before.commitIndex, allowed);
      demand(isRight, "a follower commits what the leader has committed and verified");
      const isKept = after.lastIndex === before.lastIndex && after.lastTerm === before.lastTerm;
      if (isKept) demand(after.durableIndex === before.durableIndex, "known entries stay");
    }
  }
}
