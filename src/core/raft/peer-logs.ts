// What peers have reported about their logs. A disk that was rolled back to a snapshot looks intact
// to its server, so a majority of such servers could elect a leader that lacks committed entries:
//
//   A   1 2 3 4 5    reports commit index 4, and that its log ends at 5
//   B   1 2          rolled back
//   C   1 2          rolled back
//
// Here B and C vote only for A. Both rules below only withhold votes, so they cannot harm safety, and
// no server waits for a peer that has not reported.
//
//   1. A log must reach each reported commit index. While no disk has lost entries, every log that
//      can win an election does, so this rule needs no time limit.
//   2. A log must not be behind that of a voter, because a voter that has crashed no longer knows
//      which of its entries are committed. They may not be, and the voter may be unable to lead. So
//      this holds only for a while after the voter's first report. It also holds if the voter is
//      down, because it may be restarting with the only copy.
//
// A report ends when this server commits the removal or replacement of its sender. It does not end
// merely because the membership lacks the sender: that membership may have been rolled back, too.

import { assertAtMost, assertOnlyLive } from "../base/assert.ts";
import {
  after,
  type Instant,
  type LogIndex,
  type MemberId,
  type Micros,
  type Term,
} from "../base/ids.ts";
import { isVoterIn, MEMBERS_MAX, type Membership, nameOf } from "../entries/cluster-members.ts";
import { type EntryId, isBehind } from "../entries/entry.ts";
import type { RaftEvent } from "./protocol.ts";

/** Rule 2 lasts this many times electionTimeoutMax. A voter may let two pass before it stands. */
const LOG_END_TIMEOUTS = 6;

type Report = Extract<RaftEvent, { kind: "peer-log" }>;

interface PeerLog {
  /** The highest reported commit index, and the term in which the peer's log ended then. */
  commitIndex: LogIndex;
  lastTerm: Term;
  /** The end of the log in the first report, and until when it counts. */
  readonly end: EntryId;
  readonly endCountsUntil: Instant;
}

export class PeerLogs {
  /** The peer for whose log an election was last held up; null once there is a leader. */
  awaited: MemberId | null = null;
  /** Whether only rule 2 held it up, so that the wait ends by itself. */
  isWaitLimited = false;
  readonly #logs = new Map<MemberId, PeerLog>();
  /** Former members, oldest first. One that still runs would report again. */
  readonly #removed = new Set<MemberId>();
  readonly #logEndTime: Micros;

  constructor(electionTimeoutMax: Micros) {
    this.#logEndTime = (LOG_END_TIMEOUTS * electionTimeoutMax) as Micros;
  }

  reported(now: Instant, { peer, commitIndex, lastIndex, lastTerm }: Report): void {
    if (this.#removed.has(peer)) return;
    const known = this.#logs.get(peer);
    if (known === undefined) {
      const [oldest] = this.#logs.keys();
      if (oldest !== undefined && this.#logs.size === MEMBERS_MAX) this.#logs.delete(oldest);
      const end = { index: lastIndex, term: lastTerm };
      const endCountsUntil = after(now, this.#logEndTime);
      this.#logs.set(peer, { commitIndex, lastTerm, end, endCountsUntil });
    } else if (commitIndex > known.commitIndex) {
      known.commitIndex = commitIndex;
      known.lastTerm = lastTerm;
    }
  }

  /** Forgets the peers that a committed change of the membership has removed or replaced. */
  membershipCommitted(before: Membership, now: Membership): void {
    const added = now.members.filter(({ id }) => !lists(before, id));
    for (const { id } of added) this.#removed.delete(id);
    for (const peer of [...this.#logs.keys(), ...before.members.map(({ id }) => id)]) {
      if (lists(now, peer)) continue;
      const isReplaced = added.some(({ id }) => nameOf(id) === nameOf(peer));
      if (lists(before, peer) || isReplaced) this.#forget(peer);
    }
  }

  #forget(peer: MemberId): void {
    this.#logs.delete(peer);
    const [oldest = peer] = this.#removed.add(peer);
    if (this.#removed.size > MEMBERS_MAX) this.#removed.delete(oldest);
  }

  /** Whether a log that ends at `last` may be elected. If not, `awaited` names the reason. */
  admit(now: Instant, last: EntryId, membership: Membership): boolean {
    this.awaited = null;
    this.isWaitLimited = true;
    for (const [peer, log] of this.#logs) {
      // A log of a later term has diverged already, and the peer could never get its vote.
      const lacksCommit = last.index < log.commitIndex && last.term <= log.lastTerm;
      const countsEnd = now < log.endCountsUntil && isVoterIn(membership, peer);
      if (lacksCommit || (countsEnd && isBehind(last, log.end))) this.awaited = peer;
      if (lacksCommit) {
        this.isWaitLimited = false;
        break;
      }
    }
    return this.awaited === null;
  }

  checkBounds(): void {
    assertAtMost("logs of peers", this.#logs, MEMBERS_MAX);
    assertOnlyLive("logs of peers", this.#logs.keys(), (peer) => !this.#removed.has(peer));
    assertAtMost("removed peers", this.#removed, MEMBERS_MAX);
  }
}

function lists({ members }: Membership, peer: MemberId): boolean {
  return members.some(({ id }) => id === peer);
}
