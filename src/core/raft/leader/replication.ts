// What a leader sends to its peers (paper, 5.3): heartbeats, entries, checkpoints for peers that
// are too far behind, and new commit indexes that no entries carry. progress.ts decides which
// entries each peer needs next.

import {
  after,
  earlier,
  type Instant,
  type LogIndex,
  type MemberId,
  type Micros,
  NEVER,
  NO_INDEX,
  NO_TERM,
  type Term,
} from "../../base/ids.ts";
import type { RecoveryTarget } from "../lost-entries.ts";
import type { RaftMessage } from "../protocol.ts";
import type { Server } from "../server.ts";
import type { PeerTable } from "./peers.ts";
import type { Progress } from "./progress.ts";

/**
 * A peer without readers learns of a commit after this many times commitNoticeDelay. Under a steady
 * load it learns of it earlier, from the next entries, so that a first reader there is not far
 * behind.
 */
const NO_READERS_DELAY_FACTOR = 25;

export class Replication {
  readonly #server: Server;
  readonly #peers: PeerTable;
  readonly #term: Term;
  /** Counts heartbeat rounds. Replies repeat it, so the leader knows what they answer. */
  #round = 0;
  /** Since when a peer has needed a commit notice; NEVER if none does. */
  #uninformedSince: Instant = NEVER;
  #deadline: Instant = NEVER;

  constructor(server: Server, peers: PeerTable) {
    this.#server = server;
    this.#peers = peers;
    this.#term = server.term;
  }

  get round(): number {
    return this.#round;
  }

  /** When to send the next commit index, unless entries or a heartbeat carry it before. */
  get deadline(): Instant {
    return this.#deadline;
  }

  /** Sends a heartbeat to every peer. */
  beginRound(): void {
    this.#round += 1;
    for (const peer of this.#peers) this.#sendHeartbeat(peer);
  }

  /**
   * Sends each peer the entries that may be sent now, and the commit index if it has waited long
   * enough.
   */
  flush(now: Instant): void {
    this.#deadline = NEVER;
    for (const peer of this.#peers) {
      this.#replicate(now, peer);
      if (!this.#needsCommitNotice(peer)) continue;
      this.#uninformedSince = earlier(this.#uninformedSince, now);
      const due = after(this.#uninformedSince, this.#noticeDelayOf(peer));
      if (now >= due) this.#sendHeartbeat(peer);
      else this.#deadline = earlier(this.#deadline, due);
    }
    if (this.#deadline === NEVER) this.#uninformedSince = NEVER;
  }

  /**
   * A linearizable read at the peer `to` proceeds once the peer knows that `readIndex` is
   * committed. Tells it at once, or as soon as it has the entries.
   */
  readWaits(to: MemberId, readIndex: LogIndex): void {
    const peer = this.#peers.get(to);
    if (peer === undefined) return;
    peer.readWaits(readIndex);
    if (peer.hasWaitingRead && this.#needsCommitNotice(peer)) this.#sendHeartbeat(peer);
  }

  #noticeDelayOf({ isUnread, hasWaitingRead }: Progress): Micros {
    const { commitNoticeDelay = 0 as Micros } = this.#server.options;
    if (hasWaitingRead) return 0 as Micros;
    return isUnread ? ((NO_READERS_DELAY_FACTOR * commitNoticeDelay) as Micros) : commitNoticeDelay;
  }

  /** Whether the peer has committed entries and was not notified of the commit yet. */
  #needsCommitNotice({ matchIndex, sentCommit }: Progress): boolean {
    return Math.min(matchIndex, this.#server.commitIndex) > sentCommit;
  }

  /** Asks whether the last append has arrived. If it has not, the peer refuses. */
  askPipeline(peer: Progress): void {
    this.#sendEmpty(peer, (peer.nextIndex - 1) as LogIndex, this.#server.commitIndex);
  }

  /**
   * A heartbeat refers only to entries that the peer is known to have. So it may overtake appends
   * that are in flight, and the peer can answer it at once. It carries the whole commit index:
   * the peer commits only what matches, but a peer that has restarted must learn that it is behind.
   */
  #sendHeartbeat(peer: Progress): void {
    const { commitIndex } = this.#server;
    const known = Math.min(peer.matchIndex, commitIndex) as LogIndex;
    this.#sendEmpty(peer, peer.matchIndex, commitIndex, this.#peers.recoveryTargetOf(peer));
    peer.commitSent(known);
  }

  #replicate(now: Instant, peer: Progress): void {
    const { log, options, outbox, commitIndex } = this.#server;
    while (peer.mayAppend(log, commitIndex)) {
      if (peer.needsSnapshot(log.startIndex)) {
        this.#sendSnapshot(peer);
        break;
      }
      const prevIndex = (peer.nextIndex - 1) as LogIndex;
      const prevTerm = log.termAt(prevIndex);
      // Without the term of the entry before the log's first one, no append can be built.
      if (prevTerm === null) return;
      const bytesMax = options.appendBytesMax;
      const isPipelined = peer.mode === "replicate";
      const lastIndex = isPipelined ? log.lastWithin(prevIndex, bytesMax) : log.lastIndex;
      outbox.send({
        kind: "entries",
        to: peer.peer,
        term: this.#term,
        prevIndex,
        prevTerm,
        lastIndex,
        bytesMax,
        isPipelined,
        commitIndex,
        round: this.#round,
      });
      peer.appendSent(now, lastIndex, commitIndex);
    }
  }

  #sendSnapshot(peer: Progress): void {
    const { log, outbox } = this.#server;
    const at = log.startIndex;
    outbox.send({ kind: "snapshot", to: peer.peer, term: this.#term, round: this.#round, at });
    peer.snapshotSent(at);
  }

  #sendEmpty(
    { peer, isFull }: Progress,
    prevIndex: LogIndex,
    commitIndex: LogIndex,
    mend: RecoveryTarget | null = null,
  ): void {
    const { log, outbox, options } = this.#server;
    const prevTerm = log.termAt(prevIndex);
    const message: RaftMessage = {
      kind: "append-request",
      term: this.#term,
      // If the entry is trimmed, it is committed, and referring to the empty log is enough.
      prevIndex: prevTerm === null ? NO_INDEX : prevIndex,
      prevTerm: prevTerm ?? NO_TERM,
      commitIndex,
      round: this.#round,
      entries: [],
    };
    const withTarget = mend === null ? message : { ...message, mend };
    const complete = isFull ? { ...withTarget, ...options.committedTrims?.() } : withTarget;
    outbox.send({ kind: "message", to: peer, message: complete });
  }
}
