// Linearizable reads of a member's own machine (thesis, 6.4). A read takes these steps:
//
//   1. It waits for the next round. All reads that wait together share it.
//   2. In the round, the leader confirms its commit index with a quorum, and this member reaches it.
//   3. The machine applies the entries up to there.
//   4. If the machine's time to wake may have come, it applies a tick (commands/submitter.ts).
//   5. The query runs, between two turns of the node.

import { statusOf } from "../api/service/fault-status.ts";
import { CairnError } from "../client/errors.ts";
import { RequestAttempts } from "./attempts.ts";
import type { Submitter } from "./commands/submitter.ts";
import type { OwnNode } from "./own-node.ts";
import { WaitingCall, type WaitingCalls, type WaitOptions } from "./waiting-calls.ts";

class Read extends WaitingCall {
  readonly query: () => unknown;
  /** The number of this member's last batch when the read began. */
  readonly lastBatch: number;
  /** The entry that the machine must have applied; null until it is known. */
  index: number | null = null;
  readonly #attempts: RequestAttempts;

  constructor(query: () => unknown, lastBatch: number, attempts: RequestAttempts) {
    super();
    this.query = query;
    this.lastBatch = lastBatch;
    this.#attempts = attempts;
  }

  giveUp(error: CairnError): void {
    if (error.code !== "deadline-exceeded") this.reject(error);
    else {
      const why = `not up to date within ${this.timeoutMs} ms${this.#attempts.obstacle}`;
      this.reject(new CairnError(error.code, why));
    }
  }
}

export class MachineReads {
  readonly attempts: RequestAttempts;
  readonly #node: OwnNode;
  readonly #calls: WaitingCalls;
  readonly #submitter: Submitter | null;
  #unasked: Read[] = [];
  #confirmed: Read[] = [];
  #isAsking = false;
  /** Reads that have ended are dropped when the list has grown to this length. */
  #sweepAt = 0;

  constructor(node: OwnNode, calls: WaitingCalls, submitter: Submitter | null) {
    this.#node = node;
    this.#calls = calls;
    this.#submitter = submitter;
    this.attempts = new RequestAttempts(node, () => void this.#ask());
  }

  read(query: () => unknown, options: WaitOptions): Promise<unknown> {
    const read = new Read(query, this.#submitter?.lastBatch ?? 0, this.attempts);
    if (!this.#calls.add(read, options)) return read.promise;
    if (this.#unasked.push(read) > this.#sweepAt) {
      this.#unasked = this.#unasked.filter(isWaiting);
      this.#sweepAt = 2 * this.#unasked.length + 1024;
    }
    this.attempts.schedule();
    return read.promise;
  }

  async #ask(): Promise<void> {
    if (this.#isAsking) return;
    const reads = this.#unasked.splice(0).filter(isWaiting);
    if (reads.length === 0) return;
    this.#isAsking = true;
    const fault = await this.#node.requests.catchUp();
    this.#isAsking = false;
    if (fault !== null) {
      this.#unasked = reads.concat(this.#unasked).filter(isWaiting);
      if (this.#unasked.length > 0) this.attempts.failed(statusOf(fault).message);
      return;
    }
    this.attempts.succeeded();
    this.#confirmed = this.#confirmed.concat(reads);
    this.advance();
    if (this.#unasked.length > 0) this.attempts.schedule();
  }

  /** Answers the confirmed reads for which the machine is ready. */
  advance(): void {
    if (this.#confirmed.length === 0) return;
    const { commitIndex, appliedIndex, isIncomplete, owesMarkers } = this.#node.progress();
    const timeKnownBefore = isIncomplete ? 0 : (this.#submitter?.timeKnownBefore() ?? Infinity);
    for (const read of this.#confirmed) {
      // A machine gets a transaction's records at its markers, which follow the decision.
      if (!owesMarkers) read.index ??= commitIndex;
      if (read.isSettled || isIncomplete || appliedIndex < (read.index ?? Infinity)) continue;
      if (read.lastBatch >= timeKnownBefore) this.#awaitTick(read);
      else answer(read);
    }
    this.#confirmed = this.#confirmed.filter(isWaiting);
  }

  #awaitTick(read: Read): void {
    const why =
      "the machine is overdue, because 1,000 calls of its wake have not moved wakeAtMs on";
    if (this.#submitter?.isStuck) read.reject(new CairnError("malformed", `read: ${why}`));
    else this.#submitter?.tickAfter(read.lastBatch);
  }
}

function isWaiting({ isSettled }: Read): boolean {
  return !isSettled;
}

function answer(read: Read): void {
  try {
    read.resolve(read.query());
  } catch (error) {
    read.reject(error);
  }
}
