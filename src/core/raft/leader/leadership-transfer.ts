// How a leader gives leadership to another voter (thesis, 3.10): because an operator asked for it,
// because the leader was removed, or because it is not fit to lead. This file chooses the successor
// and tells it to stand for election. transfer.ts tracks the transfer, which outlives this leader.

import {
  after,
  type Instant,
  type MemberId,
  type Micros,
  NEVER,
  type Term,
} from "../../base/ids.ts";
import type { RaftMessage } from "../protocol.ts";
import type { Server } from "../server.ts";
import type { PeerTable } from "./peers.ts";
import type { Transfer } from "./transfer.ts";

/**
 * A voter that has declined is chosen again only if there is no other, for this many times
 * electionTimeoutMax. By then its corrupt entries may be restored, or its disk may work again.
 */
const DECLINED_TIMEOUTS = 16;

export class LeadershipTransfer {
  readonly #server: Server;
  readonly #peers: PeerTable;
  readonly #term: Term;
  /** The heartbeat round in which the successor was last asked to stand for election. */
  #askedRound = 0;

  constructor(server: Server, peers: PeerTable) {
    this.#server = server;
    this.#peers = peers;
    this.#term = server.term;
  }

  /** When this server's disk counts as hung, if another server could lead. */
  get deadline(): Instant {
    const { transfers, disk } = this.#server;
    return transfers.current === null && this.#peers.hasVoters ? disk.deadline : NEVER;
  }

  /** Begins a transfer on request, to `wanted` or to the voter with the longest log. */
  request(now: Instant, transferId: number, wanted: MemberId | null): void {
    const { transfers, membership, outbox, self } = this.#server;
    const to = wanted ?? this.#peers.mostCaughtUp(now);
    if (transfers.current !== null) {
      outbox.transferVerdict({ kind: "aborted", transferId, why: "transferring" });
    } else if (to === null || !membership.voters.includes(to) || !this.#mayLead(to)) {
      outbox.transferVerdict({ kind: "aborted", transferId, why: "not-a-voter" });
    } else if (to !== self && !this.#peers.answers(now, to)) {
      outbox.transferVerdict({ kind: "aborted", transferId, why: "does-not-answer" });
    } else {
      this.#begin(now, transferId, to);
      if (to === self) transfers.complete();
    }
  }

  /**
   * Begins a transfer because this server should not lead any longer, if there is another voter. If
   * the transfer fails, this server steps down.
   */
  handOver(now: Instant): void {
    const isFree = this.#server.transfers.current === null;
    const successor = isFree ? this.#peers.mostCaughtUp(now) : null;
    if (successor !== null) this.#begin(now, null, successor);
  }

  /**
   * The successor cannot lead. A requested transfer fails, and this server keeps leading. If the
   * leader itself wants to hand over, it tries the next voter; if there is none, the transfer times
   * out.
   */
  declined(now: Instant, from: MemberId): void {
    const { transfers, options } = this.#server;
    const peer = this.#peers.get(from);
    if (peer === undefined || transfers.current?.to !== from) return;
    peer.declined(after(now, (DECLINED_TIMEOUTS * options.electionTimeoutMax) as Micros));
    if (transfers.current.transferId !== null) {
      transfers.decline();
      return;
    }
    const next = this.#peers.mostCaughtUp(now);
    if (next === null || this.#peers.get(next)?.mayBeSuccessor(now) !== true) return;
    transfers.abort("cannot-lead");
    this.#begin(now, null, next);
  }

  /**
   * Tells the successor to stand for election once it has the whole log, and repeats that in each
   * round. The leader accepts no proposals meanwhile, so the successor stays up to date.
   *
   * For the first half of the transfer's time it also waits until every entry is committed, so that
   * their proposals are answered. Not for longer: this leader may be unable to send the other
   * voters what they need, and then only the successor can commit the entries.
   */
  maybeTell(now: Instant, { to, until }: Transfer, round: number): void {
    const { log, commitIndex, outbox, options } = this.#server;
    if (this.#askedRound === round) return;
    const { lastIndex } = log;
    if (this.#peers.get(to)?.matchIndex !== lastIndex) return;
    const half = (options.electionTimeoutMax / 2) as Micros;
    if (commitIndex < lastIndex && after(now, half) < until) return;
    this.#askedRound = round;
    const message: RaftMessage = { kind: "timeout-now", term: this.#term, lastIndex };
    outbox.send({ kind: "message", to, message });
  }

  #mayLead(to: MemberId): boolean {
    return to === this.#server.self || this.#peers.mayLead(to);
  }

  #begin(now: Instant, transferId: number | null, to: MemberId): void {
    const until = after(now, this.#server.options.electionTimeoutMax);
    this.#server.transfers.begin({ transferId, to, term: this.#term, until });
    this.#askedRound = 0;
  }
}
