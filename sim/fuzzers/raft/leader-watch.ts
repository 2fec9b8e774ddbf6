// Checks the duties of a Raft while it leads: what it accepts and commits, how much it sends and
// when, and when it gives up its role. server-watch.ts checks what holds in every role.

import type { Instant, LogIndex, MemberId } from "../../../src/core/base/ids.ts";
import type { Member } from "../../../src/core/entries/cluster-members.ts";
import { FRAME_HEADER_BYTES } from "../../../src/core/entries/entry.ts";
import type {
  PeerStatus,
  RaftEvent,
  RaftMessage,
  RaftOptions,
  RaftOutput,
  RaftRestored,
  RaftStatus,
  Send,
} from "../../../src/core/raft/protocol.ts";
import type { Raft } from "../../../src/core/raft/raft.ts";
import { demand, demandAll } from "../expectations.ts";
import { isQuorum } from "./oracle.ts";

type AppendReply = Extract<RaftMessage, { kind: "append-reply" }>;

/** What has passed between the leader and one peer in this term. */
interface Link {
  heardAt: Instant;
  sentAt: Instant;
  /** The highest commit index that the peer could learn from what it was sent. */
  sentCommit: number;
  /** According to any acknowledgement since the last one that was surely counted. */
  mayBeUnread: boolean;
  /** The last loss of entries that the peer has reported. */
  loss: number;
  /** The round in which it did. */
  lossRound: number;
  /** The round in which it last reported a loss or a recovery. */
  changedRound: number;
  /** The leader's last index when it heard of that loss. */
  lossIndex: number;
  hasReplied: boolean;
  /** The index of the last snapshot that it was sent. */
  snapshotAt: number;
}

const NEW_LINK = {
  sentCommit: 0,
  mayBeUnread: false,
  loss: 0,
  lossRound: 0,
  changedRound: 0,
  lossIndex: 0,
  hasReplied: false,
  snapshotAt: 0,
};

export class LeaderWatch {
  readonly #raft: Raft;
  readonly #options: RaftOptions;
  /** The bytes of each entry's frame, by index. */
  readonly #sizes: number[] = [];
  readonly #links = new Map<MemberId, Link>();
  /** The index of each unanswered proposal of records. */
  readonly #appended = new Map<number, LogIndex>();
  #isFull = false;
  /** The last heartbeat round that was sent. */
  #round = 0;
  #transferSince = 0;

  constructor(raft: Raft, options: RaftOptions, { tail }: RaftRestored) {
    this.#raft = raft;
    this.#options = options;
    for (const { index, bodyLength } of tail) this.#sizes[index] = FRAME_HEADER_BYTES + bodyLength;
  }

  afterStep(now: Instant, event: RaftEvent, before: RaftStatus): void {
    if (event.kind === "disk-full") this.#isFull = event.isFull;
    const after = this.#raft.status();
    if (after.role !== "leader") return;
    if (before.role !== "leader") {
      this.#links.clear();
      this.#round = 0;
      this.#sizes[after.lastIndex] = FRAME_HEADER_BYTES;
    }
    if (after.peers !== before.peers) this.#followPeers(now, after);
    if (before.role !== "leader") return;
    if (event.kind === "proposed") this.#proposed(event, before, after);
    if (event.kind === "received" && event.message.kind === "append-reply") {
      this.#replied(now, event.from, event.message, before, after);
    }
    if (event.kind === "deadline") {
      const since = now - this.#options.electionTimeoutMax;
      const isHeard = (id: MemberId): boolean =>
        id === after.self || (this.#links.get(id)?.heardAt ?? now) > since;
      demand(isQuorum(after.membership, isHeard), "a leader needs replies of a majority");
    }
    // The end of a transfer may also append a membership.
    const isAccepted = before.transferTo === null && after.lastIndex > before.lastIndex;
    if (event.kind === "membership-proposed" && isAccepted) {
      this.#changeAccepted(now, event.target.voters, before);
    }
    this.#checkTransfer(now, event, before, after);
    if (after.commitIndex > before.commitIndex) {
      const isHeld = this.#isHeld({ ...after, membership: before.membership }, after.commitIndex);
      const isChanged = after.lastIndex > before.lastIndex;
      demand(isHeld || isChanged, "a commit counts only servers with complete logs");
    }
  }

  afterOutput(now: Instant, output: RaftOutput | null): void {
    for (const { index, frame } of output?.write?.entries ?? []) this.#sizes[index] = frame.length;
    for (const { proposalId } of output?.verdicts ?? []) this.#appended.delete(proposalId);
    if (this.#raft.role !== "leader") return;
    const status = this.#raft.status();
    for (const index of this.#appended.values()) {
      demand(index > status.commitIndex, "a proposal is answered when it is committed");
    }
    const [sends, round] = [output?.sends ?? [], this.#round];
    for (const send of sends) this.#sent(now, send, status);
    if (this.#round > round) this.#checkSuccessorIsTold(now, sends, status);
    for (const peer of status.peers) this.#checkPeer(now, peer, status);
    if (status.peers.some(({ isMending }) => isMending)) return;
    const hasRoom = (id: MemberId): boolean =>
      !(id === status.self ? this.#isFull : peerOf(status, id)?.isFull);
    const isQuorumFull = !isQuorum(status.membership, hasRoom);
    demand(this.#raft.isQuorumFull === isQuorumFull, "a leader knows if a majority has room");
  }

  #followPeers(now: Instant, status: RaftStatus): void {
    for (const id of this.#links.keys()) if (!peerOf(status, id)) this.#links.delete(id);
    for (const { peer } of status.peers) {
      if (this.#links.has(peer)) continue;
      this.#links.set(peer, { ...NEW_LINK, heardAt: now, sentAt: now });
    }
  }

  #proposed(
    { proposalId, draft }: Extract<RaftEvent, { kind: "proposed" }>,
    before: RaftStatus,
    after: RaftStatus,
  ): void {
    const waiting = this.#bytesBetween(before.commitIndex, before.lastIndex);
    const fits = waiting === 0 || waiting + draft.bytes.length <= this.#options.uncommittedBytesMax;
    const isAppended = after.lastIndex > before.lastIndex;
    const isRight = isAppended === (fits && before.transferTo === null);
    demand(isRight, "a leader accepts a proposal unless it is overloaded or hands over");
    if (!isAppended) return;
    this.#sizes[after.lastIndex] = draft.bytes.length;
    this.#appended.set(proposalId, after.lastIndex);
  }

  #replied(
    now: Instant,
    from: MemberId,
    reply: AppendReply,
    before: RaftStatus,
    after: RaftStatus,
  ): void {
    const [link, was, peer] = [this.#links.get(from), peerOf(before, from), peerOf(after, from)];
    if (!link || !was || !peer) return;
    if (reply.term !== after.term) {
      const isSame = peer.matchIndex === was.matchIndex && peer.nextIndex === was.nextIndex;
      demand(isSame, "a leader ignores the replies of an earlier term");
      return;
    }
    link.heardAt = now;
    link.mayBeUnread ||= reply.isUnread === true;
    if (after.dropped > before.dropped) return;
    const { conflict, matchIndex, waitingIndex = 0 } = reply;
    const { loss } = link;
    if (!this.#checkLoss(link, reply, was, peer)) return;
    if (link.loss !== loss) link.lossIndex = before.lastIndex;
    link.hasReplied ||= reply.round > 0;
    if (link.loss === 0) demand(peer.matchIndex >= was.matchIndex, "a reply revokes nothing");
    const isProgress = peer.matchIndex > was.matchIndex || (was.isMending && !peer.isMending);
    const isOwn = this.#raft.termAt(peer.matchIndex) === after.term;
    if (isProgress && isOwn && after.lastIndex === before.lastIndex) {
      const isLate = peer.matchIndex > after.commitIndex && this.#isHeld(after, peer.matchIndex);
      demand(!isLate, "a leader commits what a majority has");
    }
    if (conflict !== null) return;
    link.mayBeUnread = reply.isUnread === true;
    const kept = peer.isMending ? Math.min(was.matchIndex, peer.matchIndex) : was.matchIndex;
    const isCounted = peer.matchIndex === Math.max(kept, matchIndex);
    demand(isCounted, "a leader counts what is acknowledged");
    demand(peer.isFull === "waitingIndex" in reply, "a leader knows which disks are full");
    if (peer.mode === "replicate" && waitingIndex >= peer.nextIndex - 1) {
      demand(peer.inFlight === 0, "entries that wait for room have arrived");
    }
    if (was.mode === "snapshot" && peer.matchIndex < link.snapshotAt) {
      demand(peer.mode === "snapshot", "a leader waits for its snapshot");
    }
  }

  /** Returns false if the reply is outdated: see lost-entries.ts. */
  #checkLoss(link: Link, reply: AppendReply, was: PeerStatus, peer: PeerStatus): boolean {
    const { loss = 0, round, matchIndex } = reply;
    const isNew = loss > 0 && (loss !== link.loss || !was.isMending);
    const isEarlier = isNew && link.loss > 0 && round <= link.changedRound;
    if (loss === 0 ? link.loss > 0 && round <= link.lossRound : isEarlier) {
      const isSame = peer.matchIndex === was.matchIndex && peer.isMending === was.isMending;
      demand(isSame, "a reply from before a loss or a recovery changes nothing");
      return false;
    }
    demand(peer.isMending === loss > 0, "a leader knows which peers recover");
    if (isNew || peer.isMending !== was.isMending) link.changedRound = this.#round;
    if (!isNew) return true;
    link.loss = loss;
    link.lossRound = this.#round;
    demand(peer.matchIndex <= matchIndex, "a leader forgets what a peer has lost");
    const isAsked = peer.nextIndex <= this.#raft.lastIndex || peer.mode !== "probe";
    demand(isAsked, "a leader asks where the log of such a peer ends");
    return true;
  }

  #changeAccepted(now: Instant, voters: readonly Member[], before: RaftStatus): void {
    const { appendBytesMax, electionTimeoutMin } = this.#options;
    let uncertain = 0;
    for (const { id } of voters) {
      const [link, peer] = [this.#links.get(id), peerOf(before, id)];
      if (link === undefined || peer === undefined) continue;
      if (peer.isMending || !link.hasReplied) uncertain += 1;
      if (!before.membership.learners.includes(id)) continue;
      const isNear = this.#bytesBetween(peer.matchIndex, before.commitIndex) <= appendBytesMax;
      const isHeard = now < link.heardAt + electionTimeoutMin;
      demandAll({ isNear, isHeard, hasWholeLog: !peer.isMending }, "a new voter has caught up");
    }
    demand(uncertain * 2 < voters.length, "most new voters have complete logs");
  }

  #checkTransfer(now: Instant, event: RaftEvent, before: RaftStatus, after: RaftStatus): void {
    const { transferTo, self } = after;
    const isSame = transferTo === before.transferTo;
    demand(transferTo !== self, "a transfer to the leader itself is complete");
    demand(isSame || event.kind !== "proposed", "a proposal does not end a transfer");
    if (!isSame) this.#transferSince = now;
    if (before.transferTo !== null) return;
    if (event.kind === "transfer-requested" && transferTo !== null) {
      const heardAt = this.#links.get(transferTo)?.heardAt ?? now;
      const isHeard = now < heardAt + this.#options.electionTimeoutMin;
      demand(isHeard, "a transfer goes to a voter that answers");
    }
    const isUnfit =
      (event.kind === "disk-hung" && event.isHung) ||
      (event.kind === "corrupt-entries" && event.hasSome);
    if (isUnfit && this.#hasSuccessor(after)) {
      demand(transferTo !== null, "a leader that is not fit hands over");
    }
  }

  /** In the second half of a transfer, each round tells a successor that has the whole log. */
  #checkSuccessorIsTold(now: Instant, sends: readonly Send[], status: RaftStatus): void {
    const { transferTo, lastIndex, isVoter } = status;
    if (transferTo === null || !isVoter) return;
    const { electionTimeoutMax } = this.#options;
    const age = now - this.#transferSince;
    if (age * 2 < electionTimeoutMax || age >= electionTimeoutMax) return;
    const isTold = sends.some((send) => "message" in send && send.message.kind === "timeout-now");
    const isReady = peerOf(status, transferTo)?.matchIndex === lastIndex;
    demand(isTold || !isReady, "a successor with the whole log gets timeout-now");
  }

  #sent(now: Instant, send: Send, status: RaftStatus): void {
    const link = this.#links.get(send.to);
    if (link === undefined) return;
    // A round that began before the peer was added reaches it first with entries.
    if (send.kind !== "message") this.#round = Math.max(this.#round, send.round);
    if (send.kind === "snapshot") link.snapshotAt = send.at;
    else if (send.kind === "entries") {
      link.sentCommit = Math.max(link.sentCommit, Math.min(send.commitIndex, send.lastIndex));
      const peer = peerOf(status, send.to);
      if (peer?.mode !== "replicate") return;
      const { appendBytesMax, appendsInFlightMax, bytesInFlightMax } = this.#options;
      const bytes = this.#bytesBetween(send.prevIndex, send.lastIndex);
      const isSmall = bytes <= appendBytesMax || send.lastIndex === send.prevIndex + 1;
      demand(isSmall, "an append keeps its limit of bytes");
      const hadRoom =
        peer.bytesInFlight - bytes < (bytesInFlightMax ?? appendsInFlightMax * appendBytesMax);
      const isLast = send.lastIndex === peer.nextIndex - 1;
      demand(hadRoom || !isLast, "the bytes in flight keep their limit");
    } else if (send.message.kind === "append-request") {
      const { round, mend } = send.message;
      this.#round = Math.max(this.#round, round);
      const isSafe = mend === undefined || this.#isHeld(status, mend.index);
      demand(isSafe, "a recovery ends only when a majority has its target");
      demand(
        mend === undefined || mend.index > link.lossIndex,
        "the target is newer than the loss",
      );
      link.sentAt = now;
      // A heartbeat refers to the empty log if the peer's last entry is trimmed.
      const matched = send.message.prevIndex || (peerOf(status, send.to)?.matchIndex ?? 0);
      link.sentCommit = Math.max(link.sentCommit, Math.min(send.message.commitIndex, matched));
    }
  }

  #checkPeer(now: Instant, peer: PeerStatus, { commitIndex, lastIndex }: RaftStatus): void {
    const { appendsInFlightMax, heartbeatInterval, commitNoticeDelay = 0 } = this.#options;
    const { deadline } = this.#raft;
    const { sentAt, sentCommit, mayBeUnread } = this.#links.get(peer.peer) as Link;
    demand(peer.inFlight <= appendsInFlightMax, "the appends in flight keep their limit");
    const isIdle = peer.inFlight === 0 && !peer.isFull;
    demand(!isIdle || peer.nextIndex > lastIndex, "an idle peer is sent what it lacks");
    demand(deadline <= sentAt + heartbeatInterval, "the deadline covers each heartbeat");
    if (mayBeUnread || Math.min(peer.matchIndex, commitIndex) <= sentCommit) return;
    demand(deadline <= now + commitNoticeDelay, "a peer with readers learns of commits");
  }

  #isHeld(status: RaftStatus, index: number): boolean {
    return isQuorum(status.membership, (id) => {
      if (id === status.self) return status.durableIndex >= index;
      const peer = peerOf(status, id);
      return peer !== undefined && !peer.isMending && peer.matchIndex >= index;
    });
  }

  #hasSuccessor({ peers, membership }: RaftStatus): boolean {
    return peers.some(({ peer, isMending }) => !isMending && membership.voters.includes(peer));
  }

  /** The bytes of the entries (after, last]. */
  #bytesBetween(after: number, last: number): number {
    let bytes = 0;
    for (let index = after + 1; index <= last; index++) bytes += this.#sizes[index] ?? 0;
    return bytes;
  }
}

function peerOf({ peers }: RaftStatus, id: MemberId): PeerStatus | undefined {
  return peers.find(({ peer }) => peer === id);
}
