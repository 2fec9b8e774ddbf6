// When a leader that cannot commit steps down. The model outlives a term, as the doublings do.

import { millis, NEVER } from "../../../../src/core/base/ids.ts";
import type { RaftOptions, RaftStatus } from "../../../../src/core/raft/protocol.ts";
import type { KnownLog } from "./known-log.ts";
import type { PeerModel } from "./peer-model.ts";

const TIMEOUTS = 8;
const QUIET = millis(600_000);

export interface StallStanding {
  /** The other voters. */
  readonly voters: readonly PeerModel[];
  readonly own: Pick<RaftStatus, "durableIndex"> & { readonly isFull: boolean };
  /** The entry whose commit is next. */
  readonly nextCommit: number;
}

export class StallModel {
  readonly #options: RaftOptions;
  readonly #log: KnownLog;
  #progress: number | null = null;
  #since = 0;
  #doublings = 0;
  #lastStallAt: number = NEVER;

  constructor(options: RaftOptions, log: KnownLog) {
    this.#options = options;
    this.#log = log;
  }

  restart(): void {
    this.#progress = null;
  }

  resigned(): void {
    this.#doublings++;
  }

  isStuck(now: number, { voters, own, nextCommit }: StallStanding): boolean {
    const log = this.#log;
    const waitsForRoom =
      (own.isFull && own.durableIndex < nextCommit) ||
      voters.some((peer) => peer.isFull && peer.inFlight === 0 && peer.matchIndex < nextCommit);
    const isExcused =
      nextCommit > log.lastIndex || waitsForRoom || voters.every(({ loss }) => loss > 0);
    if (isExcused) {
      this.restart();
      return false;
    }
    const held = [own.durableIndex, ...voters.map(({ matchIndex }) => matchIndex)];
    const progress = held.reduce(
      (sum, index) => sum + Math.min(index, nextCommit),
      log.commitIndex,
    );
    if (progress !== this.#progress) [this.#progress, this.#since] = [progress, now];
    // Each byte of the largest entry that is on its way gets a microsecond.
    const ends = [
      own.durableIndex,
      ...voters.map((peer) => (peer.mode === "probe" ? peer.nextIndex - 1 : peer.matchIndex)),
    ];
    const sizes = ends.map((end) => (end < nextCommit ? log.countBytes(end, end + 1) : 0));
    const timeout = TIMEOUTS * this.#options.electionTimeoutMin + Math.max(...sizes);
    if (now >= this.#lastStallAt + QUIET) this.#doublings = 0;
    if (now >= this.#since + timeout) this.#lastStallAt = now;
    return now >= this.#since + timeout * 2 ** this.#doublings;
  }
}
