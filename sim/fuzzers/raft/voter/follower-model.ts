// What a follower does with entries and snapshots, and when it acknowledges them.

import type { MemberId } from "../../../../src/core/base/ids.ts";
import { brokenLink, type Snapshot } from "../../../../src/core/entries/entry.ts";
import type { AppendRequest } from "../../../../src/core/raft/follower.ts";
import type { ReportModel } from "./report-model.ts";
import type { VoterState } from "./voter-state.ts";

/** Its methods return whether they drop their message. */
export class FollowerModel {
  readonly #state: VoterState;
  readonly #reports: ReportModel;

  constructor(state: VoterState, reports: ReportModel) {
    this.#state = state;
    this.#reports = reports;
  }

  get matchIndex(): number {
    return Math.min(this.#state.following.verifiedIndex, this.#state.durableIndex);
  }

  appendRequested(from: MemberId, request: AppendRequest): boolean {
    const state = this.#state;
    const { log, following } = state;
    const { prevIndex, prevTerm, entries, round, mend } = request;
    const has = (index: number, term: number): boolean =>
      index < log.start.index || log.termAt(index) === term;
    const fits = has(prevIndex, prevTerm);
    const first = fits ? entries.find(({ index, term }) => !has(index, term)) : undefined;
    if (this.#diverges(fits ? (first?.index ?? Infinity) : prevIndex)) return true;
    if (first && brokenLink(log.pointAt(first.index - 1), first) !== null) return true;
    this.#contacted(from, round);
    if (first !== undefined) {
      log.entries.length = first.index - log.start.index - 1;
      log.entries.push(...entries.slice(entries.indexOf(first)));
      state.keepDurable(first.index - 1);
    }
    if (fits) {
      const verified = prevIndex + entries.length;
      this.#verified(verified, Math.min(request.commitIndex, verified));
      const waits = entries.length > 0 && verified > state.durableIndex && !state.host.isFull;
      following.owesAck ||= !waits;
    } else this.refuse(from, round, this.#findConflict(request));
    if (
      mend !== undefined &&
      mend.loss === state.loss &&
      state.loss !== 0 &&
      mend.index <= this.matchIndex
    ) {
      state.hasNewHardState ||= state.storedLoss !== 0;
      [state.isCopy, state.floor, state.storedLoss, following.owesAck] = [false, null, 0, true];
    }
    return false;
  }

  snapshotReceived(from: MemberId, round: number, { at, membership }: Snapshot): boolean {
    const state = this.#state;
    const { log, following } = state;
    const isOther = at.index >= log.start.index && log.termAt(at.index) !== at.term;
    if (isOther && this.#diverges(at.index)) return true;
    this.#contacted(from, round);
    if (isOther) {
      this.#reports.membershipCommitted(log.membershipAt(state.commitIndex), membership);
      state.keepDurable(state.commitIndex);
      [log.start, log.membership, log.entries] = [at, membership, []];
    }
    this.#verified(Math.max(at.index, state.commitIndex), at.index);
    following.owesAck ||= following.verifiedIndex <= state.durableIndex;
    return false;
  }

  refuse(to: MemberId, round: number, conflict: object | null): void {
    const { term } = this.#state;
    this.#state.owe({
      to,
      kind: "append-reply",
      term,
      round,
      matchIndex: 0,
      conflict,
      loss: this.#loss,
    });
  }

  /** One acknowledgement answers all that is due. It waits for the term and the vote. */
  maybeAcknowledge(): void {
    const { following, term, host, isHardStateDurable, due } = this.#state;
    const { leader: to, round, verifiedIndex } = following;
    if (to === null || !isHardStateDurable || !following.owesAck) return;
    const { matchIndex } = this;
    [following.owesAck, following.ackedIndex, following.saidUnread] = [
      false,
      matchIndex,
      host.isUnread,
    ];
    const extras = {
      isUnread: host.isUnread,
      loss: this.#loss,
      waitingIndex: host.isFull ? verifiedIndex : undefined,
    };
    due.push({ to, kind: "append-reply", term, round, matchIndex, conflict: null, ...extras });
  }

  get #loss(): number | undefined {
    return this.#state.loss || undefined;
  }

  /** The hint is the last entry that the leader's log can have, too. Trimmed ones have no term. */
  #findConflict({ prevIndex, prevTerm }: AppendRequest): object {
    const { log } = this.#state;
    let hintIndex = Math.min(prevIndex, log.lastIndex);
    while ((log.termAt(hintIndex) ?? 0) > prevTerm) hintIndex--;
    return { prevIndex, hintIndex, hintTerm: log.termAt(hintIndex) ?? 0 };
  }

  /** The leader has another entry at `index`. */
  #diverges(index: number): boolean {
    const { commitIndex, committedBefore, following } = this.#state;
    const isCommitted = index <= Math.max(commitIndex, committedBefore);
    following.hasDiverged ||= isCommitted;
    return isCommitted;
  }

  #contacted(leader: MemberId, round: number): void {
    const state = this.#state;
    const { following, now } = state;
    [following.leader, following.contactAt] = [leader, now];
    following.round = Math.max(following.round, round);
    state.timerAt = now + state.options.electionTimeoutMin;
  }

  #verified(index: number, commitIndex: number): void {
    const state = this.#state;
    const { log, following } = state;
    following.verifiedIndex = Math.max(following.verifiedIndex, index);
    if (commitIndex <= state.commitIndex) return;
    this.#reports.membershipCommitted(
      log.membershipAt(state.commitIndex),
      log.membershipAt(commitIndex),
    );
    [state.commitIndex, state.termsSinceCommit] = [commitIndex, 0];
  }
}
