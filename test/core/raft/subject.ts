// A single Raft under test. The test plays its clock, its disk and its peers.

import {
  at,
  draftOf,
  id,
  logOf,
  memberOf,
  optionsOf,
  term,
} from "../../../sim/fuzzers/raft/samples.ts";
import type {
  Instant,
  LogIndex,
  MemberId,
  Micros,
  Offset,
  Term,
  WriteId,
} from "../../../src/core/base/ids.ts";
import { type Membership, membershipOf } from "../../../src/core/entries/cluster-members.ts";
import {
  type Entry,
  LOG_START,
  type LogPoint,
  pointAfter,
} from "../../../src/core/entries/entry.ts";
import type {
  RaftEvent,
  RaftMessage,
  RaftOptions,
  RaftOutput,
  RaftRestored,
  ReadVerdict,
  Send,
  TransferVerdict,
  Verdict,
} from "../../../src/core/raft/protocol.ts";
import { Raft } from "../../../src/core/raft/raft.ts";

export {
  at,
  bootstrapEntry,
  draftOf,
  entriesAfter,
  id,
  logOf,
  memberOf,
  membershipEntry,
  ms,
  optionsOf,
  seal,
  term,
} from "../../../sim/fuzzers/raft/samples.ts";

export interface Situation {
  readonly voters?: readonly string[];
  readonly learners?: readonly string[];
  /** Instead of the two above: the membership at the base. */
  readonly membership?: Membership;
  readonly term?: number;
  readonly votedFor?: string;
  /** The terms of the entries, from index 1. */
  readonly log?: readonly number[];
  /** The entries themselves, instead of `log`. */
  readonly entries?: readonly Entry[];
  /** Entries up to this index are known to be committed. */
  readonly base?: number;
  /** The first index that is not trimmed. */
  readonly trimmedTo?: number;
  /** The log begins after this point. */
  readonly start?: LogPoint;
  readonly isCopy?: boolean;
  readonly options?: Partial<RaftOptions>;
}

export function restoredOf(situation: Situation): RaftRestored {
  const { voters = ["a", "b", "c"], learners = [], log = [], base = 0 } = situation;
  const all = situation.entries ?? logOf(log);
  const runs: { term: Term; firstIndex: LogIndex }[] = [];
  for (const { index, term: each } of all.slice((situation.trimmedTo ?? 1) - 1, base)) {
    if (runs.at(-1)?.term !== each) runs.push({ term: each, firstIndex: index });
  }
  const last = all[base - 1];
  return {
    hardState: {
      term: term(situation.term ?? all.at(-1)?.term ?? 0),
      votedFor: situation.votedFor === undefined ? null : id(situation.votedFor),
    },
    membership: situation.membership ?? simple(voters, learners),
    base: last === undefined ? LOG_START : pointAfter(last),
    termRuns: runs,
    isCopy: situation.isCopy ?? false,
    ...(situation.start === undefined ? {} : { start: situation.start }),
    tail: all.slice(base),
  };
}

/** A membership that is not joint. */
export function simple(voters: readonly string[], learners: readonly string[] = []): Membership {
  return membershipOf(voters.map(memberOf), learners.map(memberOf));
}

/** Messages by kind, for reading fields without casts. */
export type Of<Kind extends RaftMessage["kind"]> = Extract<RaftMessage, { kind: Kind }>;

export class Subject {
  readonly raft: Raft;
  readonly self: MemberId;
  now: Instant = 0 as Instant;
  /** Everything sent since `forget`. */
  sends: Send[] = [];
  verdicts: Verdict[] = [];
  reads: ReadVerdict[] = [];
  transfers: TransferVerdict[] = [];
  memberships: Membership[] = [];
  writes: NonNullable<RaftOutput["write"]>[] = [];
  /** If false, the test decides when a write is durable. */
  autoPersist = true;

  constructor(self = "a", situation: Situation = {}) {
    this.self = id(self);
    this.raft = new Raft(optionsOf(self, situation.options), restoredOf(situation), this.now);
  }

  get status() {
    return this.raft.status();
  }

  /** One event and its output. With autoPersist writes are durable at once. */
  step(event: RaftEvent): this {
    this.raft.step(this.now, event);
    return this.take();
  }

  take(): this {
    const output = this.raft.takeOutput();
    if (output === null) return this;
    this.sends.push(...output.sends);
    this.verdicts.push(...output.verdicts);
    this.reads.push(...output.reads);
    this.transfers.push(...output.transfers);
    if (output.membership !== null) this.memberships.push(output.membership);
    if (output.write === null) return this;
    this.writes.push(output.write);
    if (this.autoPersist) this.persist();
    return this;
  }

  /** The writes up to `writeId` are durable; by default, all of them. */
  persist(writeId = this.writes.at(-1)?.writeId ?? 0): this {
    return this.step({ kind: "persisted", writeId: writeId as WriteId });
  }

  receive(from: string, message: RaftMessage): this {
    return this.step({ kind: "received", from: id(from), message });
  }

  propose(proposalId: number, bodyLength = 8): this {
    return this.step({ kind: "proposed", proposalId, draft: draftOf(proposalId, bodyLength) });
  }

  change(proposalId: number, voters: readonly string[], learners: readonly string[] = []): this {
    const target = { voters: voters.map(memberOf), learners: learners.map(memberOf) };
    return this.step({ kind: "membership-proposed", proposalId, target });
  }

  transfer(transferId: number, to: string | null): this {
    return this.step({ kind: "transfer-requested", transferId, to: to === null ? null : id(to) });
  }

  /** Time passes, with one deadline event at its end. */
  elapse(span: Micros): this {
    this.now = (this.now + span) as Instant;
    return this.step({ kind: "deadline" });
  }

  /** Time passes until the deadline. */
  untilDeadline(): this {
    return this.elapse((this.raft.deadline - this.now) as Micros);
  }

  /** Time passes without a reply until the leader steps down. */
  untilItStepsDown(): this {
    for (let rounds = 0; rounds < 50 && this.raft.role === "leader"; rounds++) this.untilDeadline();
    if (this.raft.role === "leader") throw new Error(`${this.self} leads without a quorum`);
    return this;
  }

  forget(): this {
    this.sends = [];
    this.verdicts = [];
    this.reads = [];
    this.transfers = [];
    this.memberships = [];
    this.writes = [];
    return this;
  }

  /** The messages of one kind that were sent, with their receivers. */
  sent<Kind extends RaftMessage["kind"]>(kind: Kind): (Of<Kind> & { to: string })[] {
    const found: (Of<Kind> & { to: string })[] = [];
    for (const send of this.sends) {
      if (send.kind === "message" && send.message.kind === kind) {
        found.push({ ...(send.message as Of<Kind>), to: send.to });
      }
    }
    return found;
  }

  appends(): Extract<Send, { kind: "entries" }>[] {
    return this.sends.filter((send) => send.kind === "entries");
  }

  /** Wins an election with the votes of `supporters`. */
  lead(...supporters: string[]): this {
    this.untilDeadline();
    for (const from of supporters) this.grant(from, true);
    for (const from of supporters) this.grant(from, false);
    if (this.raft.role !== "leader") throw new Error(`${this.self} is ${this.raft.role}`);
    return this;
  }

  grant(from: string, preVote: boolean): this {
    const asked = preVote ? this.raft.term + 1 : this.raft.term;
    return this.receive(from, { kind: "vote-reply", term: term(asked), granted: true, preVote });
  }

  /** An acknowledgement of the current term, by default for the latest round. */
  ack(from: string, matchIndex: number, round = this.round, isUnread = false): this {
    return this.receive(from, {
      kind: "append-reply",
      term: this.raft.term,
      round,
      matchIndex: at(matchIndex),
      conflict: null,
      isUnread,
    });
  }

  refuse(from: string, prevIndex: number, hintIndex: number, hintTerm: number): this {
    return this.receive(from, {
      kind: "append-reply",
      term: this.raft.term,
      round: this.round,
      matchIndex: at(0),
      conflict: { prevIndex: at(prevIndex), hintIndex: at(hintIndex), hintTerm: term(hintTerm) },
    });
  }

  /** The latest round that was sent since `forget`; 1 if there was none. */
  get round(): number {
    let newest = 1;
    for (const send of this.sends) {
      if (send.kind === "entries") newest = Math.max(newest, send.round);
      else if (send.kind === "message" && send.message.kind === "append-request")
        newest = Math.max(newest, send.message.round);
    }
    return newest;
  }

  peer(name: string) {
    const found = this.status.peers.find(({ peer }) => peer === name);
    if (found === undefined) throw new Error(`no peer ${name}`);
    return found;
  }
}

/** The append of a leader of `leaderTerm` with the entries of `log` after `prevIndex`. */
export function appendRequest(
  leaderTerm: number,
  log: readonly Entry[],
  prevIndex: number,
  changes: Partial<Of<"append-request">> = {},
): Of<"append-request"> {
  return {
    kind: "append-request",
    term: term(leaderTerm),
    prevIndex: at(prevIndex),
    prevTerm: log[prevIndex - 1]?.term ?? term(0),
    commitIndex: at(0),
    round: 1,
    entries: log.slice(prevIndex),
    ...changes,
  };
}

export function voteRequest(
  asked: number,
  lastIndex: number,
  lastTerm: number,
  preVote = false,
  transfer = false,
): Of<"vote-request"> {
  return {
    kind: "vote-request",
    term: term(asked),
    lastIndex: at(lastIndex),
    lastTerm: term(lastTerm),
    preVote,
    transfer,
  };
}

export const offset = (number: number): Offset => number as Offset;
