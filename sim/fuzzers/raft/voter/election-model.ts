// When a server stands for election, when it wins or gives up, and whom it gives its vote.

import type { MemberId } from "../../../../src/core/base/ids.ts";
import { isBehind } from "../../../../src/core/entries/entry.ts";
import type { RaftMessage } from "../../../../src/core/raft/protocol.ts";
import { isQuorum } from "../oracle.ts";
import { readEnd } from "./copy-model.ts";
import type { ReportModel } from "./report-model.ts";
import type { VoterState } from "./voter-state.ts";

type Message<Kind> = Extract<RaftMessage, { kind: Kind }>;

/** A server that withholds records lets so many timeouts pass. */
const DEFERRED_TIMEOUTS = 2;

export class ElectionModel {
  readonly #state: VoterState;
  readonly #reports: ReportModel;
  readonly #granted = new Set<MemberId>();
  readonly #refused = new Set<MemberId>();
  #deferred = 0;

  constructor(state: VoterState, reports: ReportModel) {
    this.#state = state;
    this.#reports = reports;
  }

  leaderFound(): void {
    this.#deferred = 0;
    this.#reports.wait = null;
  }

  timedOut(): void {
    const state = this.#state;
    const { isWithheld, isStuck } = state.host;
    const defers = isWithheld && !state.isOnlyVoter && this.#deferred++ < DEFERRED_TIMEOUTS;
    if (state.mayStand && !defers && !isStuck) this.#stand("pre-candidate", false);
    else state.become("follower");
  }

  voteRequested(to: MemberId, request: Message<"vote-request">): void {
    const state = this.#state;
    const { preVote, term } = request;
    const end = readEnd(request);
    const isHeard = request.transfer || !state.hearsLeader;
    const isFree = term > state.term || (term === state.term && (state.votedFor ?? to) === to);
    const isStale = isBehind(end, state.end);
    const isComplete = state.loss === 0 && !isStale && state.reachesFloor(end);
    const granted = isHeard && isFree && isComplete && this.#reports.admits(end);
    if (granted && !preVote && state.votedFor === null) {
      [state.votedFor, state.hasNewHardState] = [to, true];
      state.become("follower");
    }
    if (granted && term - 1 > state.term) state.enterTerm(term - 1, "follower");
    if (isHeard && isStale) state.refuseStaleCandidate();
    state.owe({ to, kind: "vote-reply", term: granted ? term : state.term, granted, preVote });
  }

  /** Only a reply that can answer this round counts, and a refusal never takes back a vote. */
  voteReplied(from: MemberId, { term, granted, preVote }: Message<"vote-reply">): void {
    const state = this.#state;
    const isAsked = state.role === (preVote ? "pre-candidate" : "candidate");
    if (isAsked && this.#granted.has(state.options.self)) {
      if (!granted) this.#refused.add(from);
      else if (term === state.term + Number(preVote)) this.#granted.add(from);
    }
    this.count();
  }

  /** Returns whether no correct leader sends this request. */
  toldToStand(to: MemberId, { term, lastIndex }: Message<"timeout-now">): boolean {
    const state = this.#state;
    if (term !== state.term || to !== state.following.leader) return false;
    const hasEntry = (lastIndex === 0 ? 0 : state.log.termAt(lastIndex)) === term;
    if (hasEntry && lastIndex === state.log.lastIndex && !state.isVoter) return true;
    if (!state.isFitVoter || state.host.isStuck || state.host.isWithheld)
      state.owe({ to, kind: "vote-reply", term, granted: false, preVote: true });
    else if (hasEntry) this.#stand("candidate", true);
    return false;
  }

  /** A candidate's own vote counts once it is durable. */
  persisted(): void {
    if (this.#state.isHardStateDurable) this.#granted.add(this.#state.options.self);
    this.count();
  }

  count(): void {
    const state = this.#state;
    if (state.role !== "candidate" && state.role !== "pre-candidate") return;
    const { membership, end } = state;
    const mayGrant = (id: MemberId): boolean => this.#granted.has(id) || !this.#refused.has(id);
    if (!isQuorum(membership, (id) => this.#granted.has(id))) {
      if (!isQuorum(membership, mayGrant)) state.become("follower");
    } else if (!this.#reports.admits(end)) state.become("follower");
    else if (state.role === "pre-candidate") this.#stand("candidate", false);
    else {
      state.become("leader");
      this.leaderFound();
    }
  }

  #stand(role: "pre-candidate" | "candidate", transfer: boolean): void {
    const state = this.#state;
    const { self } = state.options;
    const [term, preVote] = [state.term + 1, role === "pre-candidate"];
    if (preVote) state.become(role);
    else state.enterTerm(term, role, self);
    this.#granted.clear();
    this.#refused.clear();
    if (preVote) this.#granted.add(self);
    const request = {
      term,
      lastIndex: state.end.index,
      lastTerm: state.end.term,
      preVote,
      transfer,
    };
    for (const to of state.voters)
      if (to !== self) state.owe({ to, kind: "vote-request", ...request });
    this.count();
  }
}
