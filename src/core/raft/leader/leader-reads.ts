// Linearizable reads at the leader (thesis, 6.4). Before a read the leader must know that it still
// leads; otherwise another leader may have committed something newer. So a read waits until a
// majority has answered a heartbeat round that began after the read arrived. All reads that arrive
// between two rounds share one.

import { assert } from "../../base/assert.ts";
import { earlier, type Instant, type LogIndex, type MemberId, NEVER } from "../../base/ids.ts";
import type { WaitingRead } from "../forwarded-reads.ts";

/** A read of this server's host, or a request of another server for all its waiting reads. */
export type ReadRequester =
  | ({ readonly kind: "here" } & WaitingRead)
  | { readonly kind: "peer"; readonly peer: MemberId; readonly sequence: number };

interface Batch {
  readonly round: number;
  readonly readIndex: LogIndex;
  readonly readers: readonly ReadRequester[];
}

export class LeaderReads {
  /** Arrived after the latest round began. */
  #fresh: ReadRequester[] = [];
  /** Ascending by round. */
  #batches: Batch[] = [];
  #waiting = 0;
  /** No waiting read has an earlier deadline. */
  #deadline: Instant = NEVER;

  get waiting(): number {
    return this.#waiting;
  }

  get deadline(): Instant {
    return this.#deadline;
  }

  /** Whether a read waits for the next round to begin. */
  get needRound(): boolean {
    return this.#fresh.length > 0;
  }

  add(reader: ReadRequester): void {
    this.#fresh.push(reader);
    this.#waiting += 1;
    if (reader.kind === "here") this.#deadline = earlier(this.#deadline, reader.deadline);
  }

  /**
   * The leader begins a round. `readIndex` is at least the index of every entry committed so far,
   * by this leader or an earlier one.
   */
  roundBegan(round: number, readIndex: LogIndex): void {
    if (this.#fresh.length === 0) return;
    this.#batches.push({ round, readIndex, readers: this.#fresh });
    this.#fresh = [];
  }

  /** Answers the reads whose round a majority has confirmed and whose readIndex is committed. */
  release(
    confirmedRound: number,
    commitIndex: LogIndex,
    answer: (reader: ReadRequester, readIndex: LogIndex) => void,
  ): void {
    let released = 0;
    for (const { round, readIndex, readers } of this.#batches) {
      if (round > confirmedRound || readIndex > commitIndex) break;
      for (const reader of readers) answer(reader, readIndex);
      this.#waiting -= readers.length;
      released += 1;
    }
    if (released > 0) this.#batches.splice(0, released);
    if (this.#waiting === 0) this.#deadline = NEVER;
  }

  /** Removes and returns the host's reads whose deadline has passed. */
  takeLate(now: Instant): WaitingRead[] {
    if (now < this.#deadline) return [];
    const late: WaitingRead[] = [];
    const isInTime = (reader: ReadRequester): boolean => {
      if (reader.kind === "peer" || now < reader.deadline) return true;
      late.push(reader);
      return false;
    };
    this.#fresh = this.#fresh.filter(isInTime);
    this.#batches = this.#batches
      .map((each) => ({ ...each, readers: each.readers.filter(isInTime) }))
      .filter(({ readers }) => readers.length > 0);
    this.#waiting -= late.length;
    this.#deadline = NEVER;
    for (const reader of this.#all()) {
      if (reader.kind === "here") this.#deadline = earlier(this.#deadline, reader.deadline);
    }
    return late;
  }

  /** Removes and returns all reads. */
  takeAll(): ReadRequester[] {
    const all = this.#all();
    this.#batches = [];
    this.#fresh = [];
    this.#waiting = 0;
    this.#deadline = NEVER;
    return all;
  }

  /** See Raft.check. */
  check(): void {
    if (this.#waiting + this.#batches.length + this.#fresh.length === 0) return;
    const readers = this.#all();
    assert(readers.length === this.#waiting, "waiting reads are counted", this.#waiting);
    assert(this.#batches.length <= this.#waiting, "only rounds with a read are kept");
    const isTimed = (each: ReadRequester): boolean =>
      each.kind === "peer" || each.deadline >= this.deadline;
    assert(readers.every(isTimed), "no read has a deadline before the first one");
  }

  #all(): ReadRequester[] {
    return this.#batches.flatMap(({ readers }) => readers).concat(this.#fresh);
  }
}
