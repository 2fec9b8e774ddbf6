// The model of a server that does not lead. It hands each event to the rules of its subject, and
// compares the server's state and output with theirs. src/core/raft/README.md states the rules.

import { type Instant, type MemberId, NEVER } from "../../../../src/core/base/ids.ts";
import type {
  RaftEvent,
  RaftMessage,
  RaftOptions,
  RaftOutput,
  RaftRestored,
} from "../../../../src/core/raft/protocol.ts";
import type { Raft } from "../../../../src/core/raft/raft.ts";
import { demand, demandAll, demandSame } from "../../expectations.ts";
import type { HostLog } from "../host-log.ts";
import { CopyModel } from "./copy-model.ts";
import { ElectionModel } from "./election-model.ts";
import { FollowerModel } from "./follower-model.ts";
import { ReadModel } from "./read-model.ts";
import { ReportModel } from "./report-model.ts";
import { DRAWN_LOSS, type Letter, VoterState } from "./voter-state.ts";

/** A copy draws a number that no count of losses reaches. */
const DRAWN_LOSS_MIN = 2 ** 31;

export class VoterModel {
  readonly state: VoterState;
  readonly copy: CopyModel;
  readonly reads: ReadModel;
  readonly #reports: ReportModel;
  readonly #election: ElectionModel;
  readonly #follower: FollowerModel;
  #dropped = 0;
  /** What the outputs have said so far. */
  readonly #reported: Pick<RaftOutput, "membership"> & { commitIndex: number };

  constructor(options: RaftOptions, restored: RaftRestored, log: HostLog) {
    const { hardState, base, committed = base, isCopy = false } = restored;
    const state = new VoterState(options, log);
    [state.term, state.votedFor, state.storedLoss] = [
      hardState.term,
      hardState.votedFor,
      hardState.loss ?? 0,
    ];
    [state.isCopy, state.commitIndex] = [isCopy, base.index];
    if (log.termAt(committed.index) === committed.term) state.committedBefore = committed.index;
    state.become("follower");
    // After a restart it may just have heard from a leader.
    if (!options.isNew) state.following.contactAt = 0;
    if (state.isOnlyVoter || (options.isNew && state.isVoter)) state.timerAt = 0;
    this.state = state;
    this.copy = new CopyModel(state);
    this.reads = new ReadModel(state);
    this.#reports = new ReportModel(state);
    this.#election = new ElectionModel(state, this.#reports);
    this.#follower = new FollowerModel(state, this.#reports);
    this.#reported = { membership: state.membership, commitIndex: base.index };
  }

  /** A malformed message is only counted. */
  drop(): void {
    this.#dropped++;
  }

  step(event: RaftEvent): void {
    const { state } = this;
    const { following, host } = state;
    if (event.kind === "received")
      this.#dropped += Number(this.#receive(event.from, event.message));
    else if (event.kind === "snapshot-received") {
      const { from, term, round, snapshot } = event;
      const take = (): boolean => this.#follower.snapshotReceived(from, round, snapshot);
      this.#dropped += Number(from === state.options.self || this.#follow(from, term, take));
    } else if (event.kind === "deadline") this.#timePassed();
    else if (event.kind === "persisted" || event.kind === "hard-state-persisted") {
      state.persisted(event.writeId, event.kind === "persisted");
      this.copy.maybeCatchUp();
      following.owesAck ||= this.#follower.matchIndex > following.ackedIndex;
      this.#election.persisted();
    } else if (event.kind === "read-requested") this.reads.requested(event.readId, event.deadline);
    else if (event.kind === "peer-log") this.#reports.reported(event);
    else if (event.kind === "trimmed") {
      if (event.base.index > state.log.start.index) state.log.trim(event.base.index);
    } else if (event.kind === "records-withheld") host.isWithheld = event.isWithheld;
    else if (event.kind === "corrupt-entries") {
      host.isHoled = event.hasSome;
      if (event.hasSome && state.role !== "follower") state.become("follower");
    } else if (event.kind === "disk-full") {
      host.isFull = event.isFull;
      following.owesAck ||= following.leader !== null;
    } else if (event.kind === "readers") {
      host.isUnread = !event.hasSome;
      const mayBeLate = following.saidUnread && state.log.lastIndex > state.commitIndex;
      following.owesAck ||= event.hasSome && mayBeLate;
    } else if (event.kind === "peer-unreachable" && event.peer === following.leader) {
      const { lostLeaderDivisor, electionTimeoutMin } = state.options;
      if (lostLeaderDivisor === undefined) return;
      following.contactAt = -NEVER;
      state.timerAt = Math.min(state.timerAt, state.now + electionTimeoutMin / lostLeaderDivisor);
    }
  }

  check(raft: Raft, output: RaftOutput | null): void {
    const { state, reads } = this;
    const write = output?.write ?? null;
    demand(
      state.hasNewHardState === (write?.hardState != null),
      "a term or vote is written when it changes",
    );
    if (state.role === "leader") {
      state.log.entries.push(...(write?.entries ?? []));
      reads.elected();
    } else this.#checkMessages(output);
    if (write !== null) state.written(write);
    demandSame("the answers to reads", sortAsText(output?.reads ?? []), sortAsText(reads.verdicts));
    [state.due, reads.verdicts] = [[], []];
    const reported = this.#reported;
    const isNews = output?.membership !== reported.membership;
    demand(isNews, "a membership is reported only if it has changed");
    Object.assign(
      reported,
      output && {
        commitIndex: output.commitIndex,
        membership: output.membership ?? reported.membership,
      },
    );
    const { membership, commitIndex } = state;
    const isReported = reported.membership === membership && reported.commitIndex === commitIndex;
    demand(isReported, "the output has each commit and each membership");
    this.#checkStatus(raft);
  }

  #checkStatus(raft: Raft): void {
    const { state } = this;
    const { role, term, votedFor, following, end, durableIndex, electionDeadline, isCopy } = state;
    const leader = role === "leader" ? state.options.self : following.leader;
    const [lastIndex, lastTerm] = [end.index, end.term];
    demandSame("the status", raft.status(), {
      role,
      term,
      votedFor,
      leader,
      lastIndex,
      lastTerm,
      durableIndex,
    });
    demandSame("the server", raft, {
      dropped: this.#dropped,
      electionDeadline,
      knownCommitIndex: Math.max(state.commitIndex, state.committedBefore),
      hasLostEntries: state.loss !== 0,
      isDiskCopied: isCopy,
      hasDiverged: following.hasDiverged,
    });
    if (role !== "leader")
      demandAll(
        {
          callsNoQuorumFull: raft.isQuorumFull === false,
          callsNobodySilent: !raft.isSilent(state.now as Instant, state.options.self),
        },
        "only a leader judges its peers",
      );
    const isAsking = state.mayAskVoters && state.floor === null && leader === null;
    demandSame(
      "the voters that a copy awaits",
      raft.awaitedVoters,
      isAsking ? this.copy.missing : [],
    );
    const { wait } = this.#reports;
    const isNamed =
      wait?.peers.includes(raft.awaitedPeer as MemberId) && raft.isWaitLimited === wait.isLimited;
    demand(
      isNamed ?? raft.awaitedPeer === null,
      "a server names the report that holds up an election",
      { wait },
    );
    if (role === "leader") return;
    const readsDue = this.reads.deadline;
    const due = Math.min(electionDeadline, readsDue ?? NEVER);
    demand(
      readsDue === null ? raft.deadline === due : raft.deadline <= due,
      "the deadline covers the election timer and each read",
    );
  }

  #checkMessages(output: RaftOutput | null): void {
    const sent = (output?.sends ?? []).map((send): Letter => {
      demand(send.kind === "message", "only a leader sends entries");
      const { to, message } = send;
      const loss = "loss" in message ? (message.loss ?? 0) : 0;
      if (loss < DRAWN_LOSS_MIN) return { to, ...message };
      this.copy.drawnLoss = loss;
      return { to, ...message, loss: DRAWN_LOSS };
    });
    const request = sent.find(({ kind }) => kind === "read-request");
    this.reads.maybeAsk(request?.["sequence"] as number | undefined);
    this.#follower.maybeAcknowledge();
    const byReceiver = (a: Letter, b: Letter): number => Number(a.to > b.to) - Number(a.to < b.to);
    demandSame("the messages", sent.sort(byReceiver), this.state.due.sort(byReceiver));
  }

  #timePassed(): void {
    const { state } = this;
    this.reads.timePassed();
    if (state.now < state.electionDeadline) return;
    this.#election.timedOut();
    if (state.mayAskVoters && !state.isFitVoter) this.copy.ask();
  }

  /** Returns whether the message is dropped. */
  #receive(from: MemberId, message: RaftMessage): boolean {
    const { state } = this;
    const { kind, term } = message;
    const isMember = state.membership.members.some(({ id }) => id === from);
    const isLeader = from === state.following.leader && term <= state.term;
    const isReply = kind === "vote-reply" || kind === "append-reply" || kind === "read-reply";
    if (from === state.options.self || (isReply && !isMember && !isLeader)) return true;
    if (term > state.term && this.#raisesTerm(message)) state.enterTerm(term, "follower");
    if (kind === "timeout-now") return this.#election.toldToStand(from, message);
    if (kind === "append-request") {
      if (term === state.term) this.#election.leaderFound();
      const mend = message.mend?.loss === this.copy.drawnLoss && {
        mend: { ...message.mend, loss: DRAWN_LOSS },
      };
      return this.#follow(from, term, () =>
        this.#follower.appendRequested(from, { ...message, ...mend }),
      );
    }
    if (kind === "vote-request") {
      this.copy.known.add(from);
      this.#election.voteRequested(from, message);
    } else if (kind === "vote-reply") this.#election.voteReplied(from, message);
    else if (kind === "copy-request") this.copy.requested(from, message);
    else if (kind === "copy-reply") this.copy.replied(from, message);
    else if (kind === "read-reply") this.reads.replied(message);
    else if (kind === "read-request")
      state.owe({
        to: from,
        kind: "read-reply",
        term: state.term,
        sequence: message.sequence,
        readIndex: null,
      });
    return false;
  }

  #raisesTerm(message: RaftMessage): boolean {
    const { kind } = message;
    const { hearsLeader } = this.state;
    if (kind === "vote-request") return !message.preVote && (message.transfer || !hearsLeader);
    if (kind === "vote-reply") return !message.preVote || !message.granted;
    if (kind === "copy-request" || kind === "copy-reply") return !hearsLeader;
    return kind !== "timeout-now" && kind !== "read-request";
  }

  /** Refuses an earlier leader, and drops a second one. `take` returns whether it drops. */
  #follow(from: MemberId, term: number, take: () => boolean): boolean {
    const { state } = this;
    if (term < state.term) {
      this.#follower.refuse(from, 0, null);
      return false;
    }
    if (term > state.term) state.enterTerm(term, "follower");
    else if (state.role !== "follower") state.become("follower");
    return (state.following.leader ?? from) !== from || take();
  }
}

function sortAsText(values: readonly object[]): string[] {
  return values.map((value) => JSON.stringify(value)).sort();
}
