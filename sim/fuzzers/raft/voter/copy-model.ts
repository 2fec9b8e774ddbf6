// How a server with a copied disk and no leader asks all voters, first for their terms and then for
// their logs, and how it answers the same questions of others.

import type { MemberId } from "../../../../src/core/base/ids.ts";
import { type EntryId, isBehind } from "../../../../src/core/entries/entry.ts";
import type { CopyReply, CopyRequest, LogEnd } from "../../../../src/core/raft/copied-disk.ts";
import { DRAWN_LOSS, type VoterState } from "./voter-state.ts";

export class CopyModel {
  /** The number that the copy has drawn, once a message has shown it. */
  drawnLoss: number | null = null;
  /** Servers that have spoken to it, or that an answer names. */
  readonly known: Set<MemberId> = new Set();
  readonly #state: VoterState;
  readonly #answers = new Map<MemberId, LogEnd>();
  /** The term that it has entered after the first answers; 0 before. */
  #fence = 0;

  constructor(state: VoterState) {
    this.#state = state;
  }

  /** The voters of the newest log that have not answered. */
  get missing(): MemberId[] {
    const { self } = this.#state.options;
    return this.#newest().voters.filter((id) => id !== self && !this.#answers.has(id));
  }

  ask(): void {
    const state = this.#state;
    const { term, end, voters, options } = state;
    const request = { term, loss: DRAWN_LOSS, lastIndex: end.index, lastTerm: end.term };
    for (const to of new Set([...voters, ...this.known]))
      if (to !== options.self) state.owe({ to, kind: "copy-request", ...request });
    this.#count();
  }

  requested(to: MemberId, request: CopyRequest): void {
    const state = this.#state;
    const { term, end, voters } = state;
    if (state.hearsLeader) return;
    this.known.add(to);
    if (state.isWhole && isBehind(readEnd(request), end)) state.refuseStaleCandidate();
    const own = { lastIndex: end.index, lastTerm: end.term, voters };
    state.owe({ to, kind: "copy-reply", term, loss: request.loss, ...own });
  }

  replied(from: MemberId, reply: CopyReply): void {
    if (!this.#state.mayAskVoters || this.#state.hearsLeader) return;
    if (reply.loss === this.drawnLoss && reply.term >= this.#fence) {
      this.#answers.set(from, reply);
      for (const voter of reply.voters) this.known.add(voter);
    }
    this.#count();
  }

  /** It is no copy any more once its term and a log that reaches the floor are durable. */
  maybeCatchUp(): void {
    const state = this.#state;
    if (state.floor === null || !state.isHardStateDurable) return;
    const { durableIndex, log } = state;
    const durable = { index: durableIndex, term: log.termAt(durableIndex) ?? 0 } as EntryId;
    if (state.reachesFloor(durable)) [state.isCopy, state.floor] = [false, null];
  }

  #count(): void {
    const state = this.#state;
    const newest = this.#newest();
    if (newest.voters.length === 0 || this.missing.length > 0) return;
    this.#answers.clear();
    if (this.#fence === 0) {
      this.#fence = state.term + 1;
      state.enterTerm(this.#fence, "follower", state.options.self);
      this.ask();
      return;
    }
    state.floor = readEnd(newest);
    this.maybeCatchUp();
    if (state.role === "follower" && state.isOnlyVoter && state.isWhole) state.timerAt = state.now;
  }

  #newest(): LogEnd {
    const { end, voters } = this.#state;
    const own: LogEnd = { lastIndex: end.index, lastTerm: end.term, voters };
    return this.#answers.values().reduce((a, b) => (isBehind(readEnd(a), readEnd(b)) ? b : a), own);
  }
}

export function readEnd({ lastIndex, lastTerm }: Omit<LogEnd, "voters">): EntryId {
  return { index: lastIndex, term: lastTerm };
}
