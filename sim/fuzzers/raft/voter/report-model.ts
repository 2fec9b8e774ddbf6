// Which logs may be elected, given what peers have reported about theirs.

import type { MemberId } from "../../../../src/core/base/ids.ts";
import {
  isVoterIn,
  type Membership,
  nameOf,
} from "../../../../src/core/entries/cluster-members.ts";
import { type EntryId, isBehind } from "../../../../src/core/entries/entry.ts";
import type { RaftEvent } from "../../../../src/core/raft/protocol.ts";
import type { VoterState } from "./voter-state.ts";

type Report = Extract<RaftEvent, { kind: "peer-log" }> & { readonly at: number };

/** The end of a voter's log counts for so many election timeouts. */
export const END_TIMEOUTS = 6;

export class ReportModel {
  /** The peers that held up the last election, and whether the wait ends by itself. */
  wait: { readonly peers: readonly MemberId[]; readonly isLimited: boolean } | null = null;
  readonly #state: VoterState;
  #reports: Report[] = [];
  readonly #removed = new Set<MemberId>();

  constructor(state: VoterState) {
    this.#state = state;
  }

  reported(report: Omit<Report, "at">): void {
    if (!this.#removed.has(report.peer)) this.#reports.push({ ...report, at: this.#state.now });
  }

  /** Reports end with the removal or the replacement of their sender. */
  membershipCommitted(before: Membership, after: Membership): void {
    const [was, is] = [before.members.map(({ id }) => id), after.members.map(({ id }) => id)];
    const added = is.filter((id) => !was.includes(id));
    const senders = this.#reports.map(({ peer }) => peer);
    const replaced = senders.filter((peer) => added.some((id) => nameOf(id) === nameOf(peer)));
    for (const id of [...was, ...replaced]) this.#removed.add(id);
    for (const id of is) this.#removed.delete(id);
    this.#reports = this.#reports.filter(({ peer }) => !this.#removed.has(peer));
  }

  admits(end: EntryId): boolean {
    const { now, options, membership } = this.#state;
    const [committed, longer]: [MemberId[], MemberId[]] = [[], []];
    for (const [peer, reports] of Map.groupBy(this.#reports, (report) => report.peer)) {
      const highest = reports.reduce((a, b) => (b.commitIndex > a.commitIndex ? b : a));
      if (end.index < highest.commitIndex && end.term <= highest.lastTerm) committed.push(peer);
      const { at, lastIndex: index, lastTerm: term } = reports[0] as Report;
      const counts = now < at + END_TIMEOUTS * options.electionTimeoutMax;
      if (counts && isVoterIn(membership, peer) && isBehind(end, { index, term }))
        longer.push(peer);
    }
    const isLimited = committed.length === 0;
    const peers = isLimited ? longer : committed;
    this.wait = peers.length === 0 ? null : { peers, isLimited };
    return this.wait === null;
  }
}
