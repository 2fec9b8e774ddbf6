// Checks that a Raft and its writes describe the same log, and that a follower acknowledges only
// what it has compared with the log of its leader.

import type { LogIndex, Term } from "../../../src/core/base/ids.ts";
import type { LogWrite } from "../../../src/core/entries/entry.ts";
import type {
  RaftEvent,
  RaftOutput,
  RaftRestored,
  RaftStatus,
} from "../../../src/core/raft/protocol.ts";
import type { Raft } from "../../../src/core/raft/raft.ts";
import { demand } from "../expectations.ts";

export class LogWatch {
  readonly #raft: Raft;
  /** The terms of the tail and of all entries that were written since, by index. */
  readonly #terms: Term[] = [];
  /** Null for a copy, which draws a number that only its messages show. */
  readonly #loss: number | undefined | null;
  /** Up to here the log is known to equal that of the leader of the current term. */
  #verified = 0;

  constructor(raft: Raft, { base, tail, hardState, isCopy }: RaftRestored) {
    this.#raft = raft;
    this.#loss = isCopy === true ? null : hardState.loss;
    for (const { index, term } of [base, ...tail]) this.#terms[index] = term;
  }

  afterStep(event: RaftEvent, before: RaftStatus): void {
    const raft = this.#raft;
    if (raft.term !== before.term) this.#verified = 0;
    if (event.kind === "trimmed" || event.kind === "refilled") {
      const { index, term } = event.base;
      const isOvertaken = event.kind === "trimmed" && raft.startIndex > index;
      const isStart = raft.startIndex === index && raft.termAt(index) === term;
      demand(isStart || isOvertaken, "the log starts where the host says");
    } else if (event.kind === "snapshot-received" && event.term === raft.term) {
      this.#verified = Math.max(this.#verified, event.snapshot.at.index, before.commitIndex);
    }
    if (event.kind !== "received" || raft.dropped > before.dropped) return;
    const { message } = event;
    if (message.kind !== "append-request" || message.term !== raft.term) return;
    const { prevIndex, prevTerm, entries, mend } = message;
    const has = (index: LogIndex, term: Term): boolean =>
      index <= raft.startIndex || raft.termAt(index) === term;
    if (has(prevIndex, prevTerm)) {
      const hasAll = entries.every(({ index, term }) => has(index, term));
      demand(hasAll, "a follower takes the entries that fit to its log");
      this.#verified = Math.max(this.#verified, prevIndex + entries.length);
    }
    if (!before.isMending || raft.hasLostEntries) return;
    const held = Math.min(this.#verified, raft.status().durableIndex);
    const isRecovered =
      mend !== undefined && mend.loss === (this.#loss ?? mend.loss) && mend.index <= held;
    demand(isRecovered, "a recovery ends once the entries of its target are durable");
  }

  afterOutput(output: RaftOutput | null): void {
    const { lastIndex, lastTerm, term } = this.#raft.status();
    if (output?.write) this.#written(output.write);
    const isSame = lastIndex === this.#terms.length - 1 && lastTerm === this.#terms.at(-1);
    demand(isSame, "the log ends where its writes end");
    for (const send of output?.sends ?? []) {
      if (send.kind !== "message" || send.message.kind !== "append-reply") continue;
      const { matchIndex, waitingIndex = 0 } = send.message;
      const isVerified = Math.max(matchIndex, waitingIndex) <= this.#verified;
      if (send.message.term === term) demand(isVerified, "only verified entries count");
    }
  }

  #written({ install, truncateFrom, entries }: LogWrite): void {
    const terms = this.#terms;
    if (install !== undefined) {
      terms.length = 0;
      terms[install.at.index] = install.at.term;
    }
    if (truncateFrom !== null) {
      const isInside = truncateFrom > (install?.at.index ?? 0) && truncateFrom <= terms.length;
      demand(isInside, "a truncation begins in the log");
      terms.length = truncateFrom;
    }
    for (const { index, term } of entries) {
      const isNext = index === terms.length && this.#raft.termAt(index) === term;
      demand(isNext, "a write has the next entries of the log");
      terms.push(term);
    }
  }
}
