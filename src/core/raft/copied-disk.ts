// How a server whose disk is a copy counts again. The original may have voted and acknowledged
// entries after the copy was made, so the copy starts like a server that lost entries, and a leader
// can end that (lost-entries.ts). But if most voters were moved to new disks, there is no leader.
// The copy then asks all voters, twice:
//
//   1. For their terms. It enters the term after the highest, with its vote spent. The original
//      cannot have voted in a later term, because a candidate is at most one term ahead of a majority.
//   2. For the ends of their logs. They enter the new term before they answer, so no earlier leader
//      can complete a majority with an acknowledgement of the original.
//
// From then on it counts, but votes for no log that is behind the newest answer. It stays a copy
// until its durable log has reached that floor. "All voters" are those of the newest log among the
// answers, because the copy's own list may be outdated.
// test/suites/model has a counterexample for each of these rules.

import { assert, assertAtMost } from "../base/assert.ts";
import type { MemberId, Term } from "../base/ids.ts";
import { MEMBERS_MAX } from "../entries/cluster-members.ts";
import { type EntryId, isBehind } from "../entries/entry.ts";
import type { RaftMessage } from "./protocol.ts";

export type CopyRequest = Extract<RaftMessage, { kind: "copy-request" }>;
export type CopyReply = Extract<RaftMessage, { kind: "copy-reply" }>;

/** Where a log ends, and its voters there. */
export type LogEnd = Pick<CopyReply, "lastIndex" | "lastTerm" | "voters">;

export class CopiedDisk {
  /** Matches replies to this start's requests. Not persisted, because the same image can return twice. */
  readonly recoveryNonce: number;
  readonly #self: MemberId;
  /** The term that step 1 has entered; null before. */
  #fence: Term | null = null;
  /** The result of step 2; null before. */
  #floor: EntryId | null = null;
  readonly #answers = new Map<MemberId, LogEnd>();
  /** Servers that the copy's own log may not list: they have spoken to it, or an answer names them. */
  readonly #known = new Set<MemberId>();

  constructor(self: MemberId, recoveryNonce: number) {
    this.#self = self;
    this.recoveryNonce = recoveryNonce;
  }

  get isFenced(): boolean {
    return this.#fence !== null;
  }

  get floor(): EntryId | null {
    return this.#floor;
  }

  heardOf(server: MemberId): void {
    if (this.#known.size < MEMBERS_MAX) this.#known.add(server);
  }

  /** Counts a reply, unless it is from before this start or this step. */
  replied(from: MemberId, reply: CopyReply): void {
    if (reply.loss !== this.recoveryNonce || reply.term < (this.#fence ?? 0)) return;
    this.#answers.set(from, reply);
    for (const voter of reply.voters) this.heardOf(voter);
  }

  /** The servers to ask. `own` is the copy's log. */
  addressees(own: LogEnd): MemberId[] {
    return [...new Set([...own.voters, ...this.#known])].filter((id) => id !== this.#self);
  }

  /** The voters whose answers are missing. */
  awaited(own: LogEnd): MemberId[] {
    return this.#newest(own).voters.filter((id) => id !== this.#self && !this.#answers.has(id));
  }

  /** False while all logs are empty: they name no voters. */
  hasAllAnswers(own: LogEnd): boolean {
    return this.#newest(own).voters.length > 0 && this.awaited(own).length === 0;
  }

  /** Ends step 1. The server has entered `term`. */
  fence(own: LogEnd, term: Term): void {
    assert(this.#fence === null && this.hasAllAnswers(own), "all voters have named their terms");
    this.#fence = term;
    this.#answers.clear();
  }

  /**
   * Ends step 2. The step is repeated while there is no leader, because the newest log may end in
   * entries that its server loses in a crash. No candidate could reach that floor.
   */
  setFloor(own: LogEnd): void {
    assert(this.#fence !== null && this.hasAllAnswers(own), "all voters have named their logs");
    // The copy's own log sets a floor too, because its last entries may not be durable yet.
    this.#floor = lastOf(this.#newest(own));
    this.#answers.clear();
  }

  #newest(own: LogEnd): LogEnd {
    let newest = own;
    for (const answer of this.#answers.values()) {
      if (isBehind(lastOf(newest), lastOf(answer))) newest = answer;
    }
    return newest;
  }

  checkBounds(): void {
    for (const servers of [this.#answers, this.#known])
      assertAtMost("servers that a copy knows", servers, MEMBERS_MAX);
  }
}

const lastOf = ({ lastIndex, lastTerm }: LogEnd): EntryId => ({ index: lastIndex, term: lastTerm });
