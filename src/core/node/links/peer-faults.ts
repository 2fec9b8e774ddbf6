// Counts messages that no correct peer sends, and logs them at most once a minute for each peer, so
// that a faulty peer cannot fill the disk with log lines.

import { assertAtMost } from "../../base/assert.ts";
import { after, type Instant, type Micros, millis } from "../../base/ids.ts";

/** Time between two log lines about one peer. */
export const QUIET_TIME: Micros = millis(60_000);

/** Peers that are counted separately; one more replaces the peer whose last log line is oldest. */
const PEERS_MAX = 256;

interface Record {
  loggedAt: Instant;
  count: number;
  untold: number;
}

/** How often since the first message, and since the last log line. */
export interface FaultCount {
  readonly count: number;
  readonly untold: number;
}

export class PeerFaults {
  /** In the order of `loggedAt`. */
  readonly #peers = new Map<string, Record>();

  /** Counts a message. Returns what to log, or null if this peer was logged recently. */
  count(now: Instant, peer: string): FaultCount | null {
    const known = this.#peers.get(peer);
    if (known !== undefined && now < after(known.loggedAt, QUIET_TIME)) {
      known.count++;
      known.untold++;
      return null;
    }
    const counted = { count: (known?.count ?? 0) + 1, untold: known?.untold ?? 0 };
    this.#peers.delete(peer);
    for (const longestAgo of this.#peers.keys()) {
      if (this.#peers.size < PEERS_MAX) break;
      this.#peers.delete(longestAgo);
    }
    this.#peers.set(peer, { loggedAt: now, count: counted.count, untold: 0 });
    return counted;
  }

  checkBounds(): void {
    assertAtMost("faulty peers", this.#peers, PEERS_MAX);
  }
}
