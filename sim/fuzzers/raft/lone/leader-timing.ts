// Checks each step of a leader that runs alone against what it knows: it does each duty in time
// and no sooner, refuses a request exactly if there is a reason, and chooses the best successor.

import { type MemberId, NEVER } from "../../../../src/core/base/ids.ts";
import { isJoint } from "../../../../src/core/entries/cluster-members.ts";
import { freesSpace } from "../../../../src/core/entries/control.ts";
import type { Draft } from "../../../../src/core/entries/entry.ts";
import type {
  MembershipTarget,
  RaftEvent,
  RaftOutput,
  RaftStatus,
  Send,
} from "../../../../src/core/raft/protocol.ts";
import { demand, demandSame } from "../../expectations.ts";
import type { LeaderKnowledge } from "./leader-knowledge.ts";

/** A follower without readers may learn of a commit so many times later. */
const NO_READERS_DELAY_FACTOR = 25;
/** A leader may step down after this many election timeouts without a commit. */
const STALL_TIMEOUTS = 8;
/** A trim may exceed the limit of uncommitted bytes by this share, or by these bytes. */
const [TRIM_EXCESS, TRIM_EXCESS_BYTES] = [1 / 8, 1024];

export class LeaderTiming {
  readonly #known: LeaderKnowledge;
  /** The successor that was asked to stand for election. */
  #told: MemberId | null = null;

  constructor(known: LeaderKnowledge) {
    this.#known = known;
  }

  /** The event has ended the leadership. */
  resigned(event: RaftEvent, before: RaftStatus): void {
    const known = this.#known;
    if (event.kind === "received" && event.message.term > before.term) return;
    if (known.now >= known.lostAt(before.membership)) return;
    if (known.now >= known.waitingSince + STALL_TIMEOUTS * known.options.electionTimeoutMin) return;
    const hasFailed = before.transferTo !== null && this.#isUnfit(before);
    demand(hasFailed, "a leader steps down only without a majority, or if it is stuck or unfit");
  }

  /** The server leads after the event. `deadline` is its next alarm. */
  led(
    event: RaftEvent,
    before: RaftStatus,
    raft: RaftStatus,
    output: RaftOutput | null,
    deadline: number,
  ): void {
    this.#checkRefusal(event, before, output);
    if (raft.transferTo !== before.transferTo) this.#checkSuccessor(event, before, raft);
    for (const send of output?.sends ?? []) this.#sent(send, raft);
    const { transferTo, commitIndex, lastIndex } = raft;
    const successor = transferTo === null ? undefined : this.#known.peers.get(transferTo);
    if (successor?.matchIndex === lastIndex && commitIndex === lastIndex)
      demand(this.#told === transferTo, "a successor with the whole log is asked to take over");
    if (!raft.isVoter && raft.membership === raft.committedMembership)
      demand(transferTo !== null, "a leader that is no voter any more hands over");
    this.#checkAlarm(raft, deadline);
  }

  #isUnfit({ isVoter }: RaftStatus): boolean {
    return !isVoter || this.#known.now >= this.#known.stuckAt;
  }

  #checkSuccessor(event: RaftEvent, before: RaftStatus, raft: RaftStatus): void {
    const { transferTo, membership } = raft;
    this.#told = null;
    if (transferTo === null) return;
    if (event.kind !== "transfer-requested" && before.transferTo === null)
      demand(this.#isUnfit(raft), "a leader hands over by itself only if it is unfit");
    const isNamed = event.kind === "transfer-requested" && event.to !== null;
    const rank = this.#known.rankOf(transferTo);
    const better = membership.voters.find((id) => this.#known.rankOf(id) > rank);
    demand(membership.voters.includes(transferTo), "a successor is a voter", { transferTo });
    demand(isNamed || better === undefined, "the best voter takes over", { transferTo, better });
  }

  #sent(send: Send, raft: RaftStatus): void {
    const peer = this.#known.peers.get(send.to);
    demand(peer !== undefined, "a leader sends only to its peers", { sendTo: send.to });
    if (send.kind === "entries")
      peer.toldCommit = Math.max(peer.toldCommit, Math.min(send.commitIndex, send.lastIndex));
    if (send.kind !== "message") return;
    const { message } = send;
    if (message.kind === "timeout-now") {
      const isReady = send.to === raft.transferTo && peer.matchIndex === raft.lastIndex;
      demand(isReady, "only a successor with the whole log is asked to take over", {
        sendTo: send.to,
      });
      this.#told = send.to;
    } else if (message.kind === "append-request") {
      peer.heartbeatAt = this.#known.now;
      peer.toldCommit = Math.max(peer.toldCommit, Math.min(message.commitIndex, message.prevIndex));
      demandSame("whether the message has trims", message.startOffset !== undefined, peer.isFull);
    }
  }

  /** A duty that the alarm does not fulfil stays due, and the run finds that it rings for ever. */
  #checkAlarm(raft: RaftStatus, deadline: number): void {
    const { now, options, peers, stuckAt } = this.#known;
    const demandAlarm = (dueAt: number, rule: string, peer?: MemberId) => {
      const facts = { now, dueAt, deadline, ...(peer && { peer }) };
      demand(deadline <= Math.max(now, Math.min(dueAt, NEVER)), rule, facts);
    };
    const { membership, commitIndex, transferTo, self } = raft;
    demandAlarm(this.#known.lostAt(membership), "a leader without a majority steps down in time");
    if (transferTo === null && membership.voters.some((id) => id !== self))
      demandAlarm(stuckAt, "a leader with a hung disk hands over in time");
    for (const [id, peer] of peers) {
      demandAlarm(peer.heartbeatAt + options.heartbeatInterval, "heartbeats are sent in time", id);
      const isInformed = Math.min(peer.matchIndex, commitIndex) <= peer.toldCommit;
      peer.uninformedSince = isInformed ? NEVER : Math.min(peer.uninformedSince, now);
      const delay = options.commitNoticeDelay * (peer.isUnread ? NO_READERS_DELAY_FACTOR : 1);
      demandAlarm(peer.uninformedSince + delay, "a peer learns of a commit in time", id);
    }
  }

  #checkRefusal(event: RaftEvent, before: RaftStatus, output: RaftOutput | null): void {
    if (event.kind === "transfer-requested") {
      const verdict = output?.transfers.find((each) => each.transferId === event.transferId);
      const why = verdict?.kind === "aborted" ? verdict.why : null;
      demandSame("the refusal of a transfer", why, this.#againstTransfer(event.to, before));
    }
    if (event.kind !== "proposed" && event.kind !== "membership-proposed") return;
    const verdict = output?.verdicts.find((each) => each.proposalId === event.proposalId);
    const why = verdict?.kind === "refused" ? verdict.why : null;
    const isAppended = (output?.write?.entries.length ?? 0) > 0;
    demand(why === null || !isAppended || before.transferTo !== null, "a refusal appends nothing");
    const reasons =
      event.kind === "proposed"
        ? this.#againstDraft(event.draft, before)
        : this.#againstChange(event.target, before);
    demand(reasons.includes(why), "a proposal is refused exactly for a reason", { why, reasons });
  }

  #againstTransfer(wanted: MemberId | null, raft: RaftStatus): string | null {
    const { transferTo, membership, self } = raft;
    if (transferTo !== null) return "transferring";
    const voters = membership.voters.filter((id) =>
      wanted === null ? id !== self : id === wanted,
    );
    if (voters.length === 0) return "not-a-voter";
    const answers = voters.some((id) => {
      const peer = this.#known.peers.get(id);
      return peer === undefined || this.#known.answers(peer);
    });
    return answers ? null : "does-not-answer";
  }

  /** The possible answers; null stands for acceptance. */
  #againstDraft(draft: Draft, raft: RaftStatus): (string | null)[] {
    const waiting = this.#known.bytesBetween(raft.commitIndex, raft.lastIndex);
    let bytesMax = this.#known.options.uncommittedBytesMax;
    if (freesSpace(draft) && draft.isRepeated !== true && waiting > 0) {
      const first = this.#known.bytesBetween(raft.commitIndex, raft.commitIndex + 1);
      bytesMax = Math.max(bytesMax, first) + Math.max(bytesMax * TRIM_EXCESS, TRIM_EXCESS_BYTES);
    }
    const isOver = waiting + draft.bytes.length > bytesMax;
    const reasons = [
      ...(waiting > 0 && isOver ? ["overloaded"] : []),
      ...(raft.transferTo === null ? [] : ["transferring"]),
    ];
    return reasons.length > 0 ? reasons : [null];
  }

  #againstChange({ voters }: MembershipTarget, raft: RaftStatus): (string | null)[] {
    const { membership, committedMembership, commitIndex, transferTo } = raft;
    const known = this.#known;
    if (transferTo !== null) return ["transferring"];
    if (commitIndex === 0) return ["not-ready"];
    if (membership !== committedMembership || isJoint(membership)) return ["change-in-progress"];
    const states = voters.map(({ id }) => {
      const peer = known.peers.get(id);
      if (id === raft.self ? known.isFull : peer?.isFull) return "full";
      return peer === undefined || known.answers(peer) ? "ready" : "silent";
    });
    const ready = states.filter((state) => state === "ready").length;
    if (states.includes("full") && 2 * ready <= voters.length) return ["not-caught-up"];
    let isUnsure = false;
    for (const { id } of voters) {
      const peer = known.peers.get(id);
      isUnsure ||= peer?.hasAnswered === false;
      if (peer === undefined || !membership.learners.includes(id)) continue;
      const lacks = known.bytesBetween(peer.matchIndex, commitIndex);
      if (!known.answers(peer) || lacks > known.options.appendBytesMax) return ["not-caught-up"];
      isUnsure ||= raft.peers.some((each) => each.peer === id && each.mode !== "replicate");
    }
    return isUnsure ? [null, "not-caught-up"] : [null];
  }
}
