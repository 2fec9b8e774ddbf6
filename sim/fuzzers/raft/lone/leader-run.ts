// Runs a leader of Raft alone. Its followers and its own disk are well, silent, full or hung, in
// any combination and for any time, while proposals, changes of members, transfers and reads
// arrive. In a cluster, healing hides a leader that is late or gives up too soon. Here all times
// are exact (leader-timing.ts). A new leader begins when the last one has stepped down.

import { freeze } from "../../../../src/core/base/encoding/bytes.ts";
import {
  type Instant,
  type MemberId,
  millis,
  NEVER,
  NO_INDEX,
  NO_TERM,
  type NodeId,
  type Offset,
  type Term,
  type WallMs,
  type WriteId,
} from "../../../../src/core/base/ids.ts";
import type { Prng } from "../../../../src/core/base/prng.ts";
import { memberId, membershipOf } from "../../../../src/core/entries/cluster-members.ts";
import { controlDraft } from "../../../../src/core/entries/control.ts";
import { type Draft, FRAME_HEADER_BYTES, LOG_START } from "../../../../src/core/entries/entry.ts";
import type {
  MembershipTarget,
  RaftEvent,
  RaftMessage,
  Send,
} from "../../../../src/core/raft/protocol.ts";
import { Raft } from "../../../../src/core/raft/raft.ts";
import { demand } from "../../expectations.ts";
import { recordsDraft } from "../../state/state-proposals.ts";
import { memberOf } from "../samples.ts";
import { LeaderKnowledge } from "./leader-knowledge.ts";
import { LeaderTiming } from "./leader-timing.ts";
import { SoloFollower } from "./solo-followers.ts";

const IDS = ["a", "b", "c", "d", "e"].map((name) => memberId(name as NodeId, "1"));
const SELF = IDS[0] as MemberId;
const TIMEOUT = millis(300);
/** More events at one instant are an endless loop. */
const EVENTS_MAX = 500;

export class LeaderRun {
  readonly #prng: Prng;
  #term: LedTerm;

  constructor(prng: Prng) {
    this.#prng = prng;
    this.#term = new LedTerm(prng);
  }

  step(): void {
    if (this.#term.isLeading) this.#term.step();
    else {
      this.#term.end();
      this.#term = new LedTerm(this.#prng);
    }
  }

  end(): void {
    this.#term.end();
  }
}

/** One server from its election until it has stepped down. */
class LedTerm {
  readonly #prng: Prng;
  readonly #known: LeaderKnowledge;
  readonly #watch: LeaderTiming;
  readonly #raft: Raft;
  readonly #followers = IDS.slice(1).map((id) => new SoloFollower(id));
  readonly #events: RaftEvent[] = [];
  /** The requests without a verdict, and by when each must have one. */
  readonly #open = new Map<number, number>();
  #requests = 0;
  #disk: "well" | "full" | "hung" = "well";
  #unwritten: WriteId | null = null;
  #isElected = false;

  constructor(prng: Prng) {
    this.#prng = prng;
    const options: LeaderKnowledge["options"] = {
      self: SELF,
      electionTimeoutMin: millis(150),
      electionTimeoutMax: TIMEOUT,
      heartbeatInterval: millis(prng.pick([70, 100])),
      diskPatience: millis(prng.pick([300, 300, 500])),
      commitNoticeDelay: millis(prng.pick([0, 1, 5])),
      appendBytesMax: 1000,
      appendsInFlightMax: prng.pick([1, 4]),
      uncommittedBytesMax: 2000,
      readsWaitingMax: 2,
      committedTrims: () => ({ startOffset: 0 as Offset }),
      prng: prng.fork("raft"),
      seal: (_, bytes) => freeze(bytes),
    };
    this.#known = new LeaderKnowledge(options);
    this.#watch = new LeaderTiming(this.#known);
    const members = IDS.slice(0, prng.between(3, 5)).map(memberOf);
    const voters = members.splice(0, prng.pick([2, 3, 3, 3, 4, 5]));
    const hardState = { term: NO_TERM, votedFor: null };
    const restored = { hardState, base: LOG_START, termRuns: [], tail: [] };
    const membership = membershipOf(voters, members);
    this.#raft = new Raft(options, { ...restored, membership }, 0 as Instant);
    if (prng.chance(1, 2)) for (const each of this.#followers) this.#maybeAfflict(each);
    this.#pass(this.#raft.deadline);
    demand(this.#isElected, "a candidate with all votes leads");
  }

  get isLeading(): boolean {
    return this.#raft.role === "leader";
  }

  step(): void {
    const prng = this.#prng;
    const what = prng.below(32);
    if (what < 7)
      this.#give({ kind: "proposed", proposalId: this.#ask(NEVER), draft: drawDraft(prng) });
    else if (what < 13) this.#maybeAfflict(prng.pick(this.#followers));
    else if (what < 15) this.#changeDisk();
    else if (what < 17) {
      const [proposalId, target] = [this.#ask(NEVER), this.#drawTarget()];
      this.#give({ kind: "membership-proposed", proposalId, target });
    } else if (what < 19) {
      const to = prng.chance(1, 2) ? null : prng.pick(IDS);
      this.#give({ kind: "transfer-requested", transferId: this.#ask(TIMEOUT), to });
    } else if (what === 19) {
      const within = millis(prng.pick([10, 200]));
      const deadline = (this.#known.now + within) as Instant;
      this.#give({ kind: "read-requested", readId: this.#ask(within), deadline });
    } else if (what === 20) this.#give({ kind: "peer-unreachable", peer: prng.pick(IDS) });
    else this.#pass(millis(prng.pick([1, 30, 100, 150, 400])));
    this.#pass(0);
  }

  /** Another leader appears, and every request gets its verdict. */
  end(): void {
    if (this.isLeading) this.#give(this.#takeover(IDS[1] as MemberId));
    this.#pass(TIMEOUT);
    demand(this.#open.size === 0, "a former leader has answered every request");
  }

  #ask(within: number): number {
    this.#open.set(++this.#requests, this.#known.now + within);
    return this.#requests;
  }

  #maybeAfflict(follower: SoloFollower): void {
    const prng = this.#prng;
    follower.condition = prng.pick(["well", "well", "silent", "full", "full", "hung", "hung"]);
    follower.isUnread = prng.chance(1, 3);
  }

  #changeDisk(): void {
    const wasFull = this.#disk === "full";
    this.#disk = this.#prng.pick(["well", "well", "full", "hung"]);
    if (wasFull !== (this.#disk === "full")) this.#give({ kind: "disk-full", isFull: !wasFull });
    this.#maybeWrite();
  }

  #maybeWrite(): void {
    if (this.#unwritten === null || this.#disk !== "well") return;
    this.#events.unshift({ kind: "persisted", writeId: this.#unwritten });
    this.#unwritten = null;
  }

  /** Only members get a vote, as in a node. */
  #drawTarget(): MembershipTarget {
    const prng = this.#prng;
    const ids = this.#raft.status().membership.members.map(({ id }) => id);
    const voters = prng.shuffled(ids).slice(0, prng.between(1, 5));
    const learners = IDS.filter((id) => !voters.includes(id) && prng.chance(2, 3));
    return { voters: voters.map(memberOf), learners: learners.map(memberOf) };
  }

  #pass(span: number): void {
    const known = this.#known;
    const until = known.now + span;
    for (let count = 0; this.#events.length > 0 || this.#raft.deadline <= until; count++) {
      if (this.#events.length === 0 && this.#raft.deadline > known.now)
        [known.now, count] = [this.#raft.deadline, 0];
      demand(count < EVENTS_MAX, "an alarm does not ring for ever, and messages come to an end");
      this.#give(this.#events.shift() ?? { kind: "deadline" });
    }
    known.now = until;
  }

  #give(event: RaftEvent): void {
    const [raft, known] = [this.#raft, this.#known];
    const before = raft.status();
    known.learn(event, before);
    raft.step(known.now as Instant, event);
    const output = raft.takeOutput();
    const after = raft.status();
    // The only voter is elected again after it was deposed.
    if (after.role === "leader" && after.term === 1) {
      this.#isElected = true;
      known.follow(before, after, output);
      this.#watch.led(event, before, after, output, raft.deadline);
    } else if (before.role === "leader" && before.term === 1) this.#watch.resigned(event, before);
    for (const { proposalId } of output?.verdicts ?? []) this.#answered(proposalId);
    for (const { transferId } of output?.transfers ?? []) this.#answered(transferId);
    for (const { readId } of output?.reads ?? []) this.#answered(readId);
    for (const dueAt of this.#open.values())
      demand(raft.deadline <= dueAt, "a transfer or a read ends within its time limit");
    this.#unwritten = output?.write?.writeId ?? this.#unwritten;
    this.#maybeWrite();
    if (after.term <= 1) for (const send of output?.sends ?? []) this.#deliver(send);
  }

  #answered(id: number): void {
    demand(this.#open.delete(id), "a request has one verdict", { id });
  }

  #deliver(send: Send): void {
    const from = send.to;
    const reply = (message: RaftMessage) => this.#events.push({ kind: "received", from, message });
    const message = send.kind === "message" ? send.message : null;
    if (message?.kind === "vote-request" && !this.#isElected)
      reply({ kind: "vote-reply", term: message.term, granted: true, preVote: message.preVote });
    const follower = this.#followers.find(({ id }) => id === from);
    const answer = follower?.answer(send) ?? null;
    if (answer !== null) reply(answer);
    if (message?.kind !== "timeout-now") return;
    const what = this.#prng.below(6);
    if (what === 0) this.#events.push(this.#takeover(from));
    if (what > 3) reply({ kind: "vote-reply", term: message.term, granted: false, preVote: true });
  }

  #takeover(from: MemberId): RaftEvent {
    const term = (this.#raft.term + 1) as Term;
    const empty = { prevIndex: NO_INDEX, prevTerm: NO_TERM, commitIndex: NO_INDEX, entries: [] };
    return {
      kind: "received",
      from,
      message: { kind: "append-request", term, round: 1, ...empty },
    };
  }
}

function drawDraft(prng: Prng): Draft {
  const trim = controlDraft({ kind: "trim", startOffset: 0 as Offset }, 0 as WallMs);
  if (prng.chance(1, 3)) return prng.chance(1, 2) ? trim : { ...trim, isRepeated: true };
  const bytes = new Uint8Array(FRAME_HEADER_BYTES + prng.pick([10, 600, 900, 1850, 2500]));
  return { ...recordsDraft(0 as WallMs, {}), bytes };
}
