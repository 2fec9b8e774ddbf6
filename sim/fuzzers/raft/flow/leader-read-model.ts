// Linearizable reads at a leader, of its host and of its peers. Each is answered as soon as a
// majority has answered the next round, and its index is committed.

import { type MemberId, NEVER } from "../../../../src/core/base/ids.ts";
import type { RaftOptions } from "../../../../src/core/raft/protocol.ts";

interface Read {
  /** The host's id, or the number of the peer's request. */
  readonly id: number;
  readonly reader: MemberId;
  readonly deadline: number;
  round?: number;
  readIndex?: number;
}

export class LeaderReadModel {
  readonly #options: RaftOptions;
  #reads: Read[] = [];
  /** The read index of each read that is to be answered now; null for a refusal. */
  readonly answers: Map<number, number | null> = new Map();

  constructor(options: RaftOptions) {
    this.#options = options;
  }

  get needsRound(): boolean {
    return this.#reads.some(({ round }) => round === undefined);
  }

  get deadline(): number {
    return Math.min(NEVER, ...this.#reads.map(({ deadline }) => deadline));
  }

  requested(read: Read): void {
    if (this.#reads.length < this.#options.readsWaitingMax) this.#reads.push(read);
    else this.answers.set(read.id, null);
  }

  timePassed(now: number): void {
    this.#answer(
      ({ deadline }) => deadline <= now,
      () => null,
    );
  }

  roundBegan(round: number, readIndex: number): void {
    for (const read of this.#reads)
      if (read.round === undefined) Object.assign(read, { round, readIndex });
  }

  /** Returns the reads that are answered. */
  release(confirmedRound: number, commitIndex: number): Read[] {
    const isReady = ({ round = NEVER, readIndex = 0 }: Read): boolean =>
      round <= confirmedRound && readIndex <= commitIndex;
    return this.#answer(isReady, ({ readIndex = 0 }) => readIndex);
  }

  #answer(isDue: (read: Read) => boolean, answer: (read: Read) => number | null): Read[] {
    const due = this.#reads.filter(isDue);
    for (const read of due) this.answers.set(read.id, answer(read));
    this.#reads = this.#reads.filter((read) => !isDue(read));
    return due;
  }
}
