// A cluster without running nodes, for the tests of the safety checkers: statuses, entries and
// disks in a few words. The disks have exactly what a test puts on them.

import { DurabilityChecker } from "../../sim/checks/raft/durability-checker.ts";
import { type Durability, Safety } from "../../sim/checks/raft/safety.ts";
import { voteOf } from "../../sim/checks/raft/vote.ts";
import type { CheckFinding } from "../../sim/checks/violation.ts";
import { freeze } from "../../src/core/base/encoding/bytes.ts";
import type { LogIndex, MemberId, NodeId, Offset, Term, WallMs } from "../../src/core/base/ids.ts";
import { membershipOf } from "../../src/core/entries/cluster-members.ts";
import type { Entry, HardState } from "../../src/core/entries/entry.ts";
import type { RaftStatus } from "../../src/core/raft/protocol.ts";

export const N1 = "n1" as NodeId;
export const N2 = "n2" as NodeId;
export const N3 = "n3" as NodeId;

const MEMBERSHIP = membershipOf([N1, N2, N3].map((name) => ({ id: memberOf(name), address: "" })));

/** The member that goes by this name; on paper nobody has a directory, so it has no instance. */
export function memberOf(name: NodeId): MemberId {
  return name as string as MemberId;
}

/** An entry; by default one record in the middle of its term's run. */
export function entry(index: number, term: number, with_: Partial<Entry> = {}): Entry {
  return {
    kind: "records",
    codec: 0,
    critical: true,
    index: index as LogIndex,
    term: term as Term,
    prevTerm: term as Term,
    offset: (index - 1) as Offset,
    count: 1,
    timestamp: 0 as WallMs,
    bodyLength: 10,
    bodyCrc: index * 1000 + term,
    rawLength: 10,
    producerId: 0,
    epoch: 0,
    sequence: 0,
    frame: freeze(new Uint8Array(0)),
    ...with_,
  };
}

/** The first entry of a term. */
export function first(index: number, term: number, prevTerm: number): Entry {
  return entry(index, term, { prevTerm: prevTerm as Term });
}

export function status(self: NodeId, with_: StatusWords): RaftStatus {
  const { role = "follower", term, vote = null, leader = null, last = [0, 0], commit = 0 } = with_;
  const lastDropped = with_.dropped ?? null;
  return {
    self: memberOf(self),
    role,
    term: term as Term,
    votedFor: vote === null ? null : memberOf(vote),
    leader: leader === null ? null : memberOf(leader),
    lastIndex: last[0] as LogIndex,
    lastTerm: last[1] as Term,
    endOffset: last[0] as Offset,
    commitIndex: commit as LogIndex,
    durableIndex: last[0] as LogIndex,
    membership: MEMBERSHIP,
    committedMembership: MEMBERSHIP,
    isMending: false,
    isHoled: false,
    isVoter: true,
    transferTo: null,
    peers: [],
    dropped: lastDropped === null ? 0 : 1,
    lastDropped,
  };
}

interface StatusWords {
  readonly role?: RaftStatus["role"];
  readonly term: number;
  readonly vote?: NodeId | null;
  readonly leader?: NodeId | null;
  readonly last?: readonly [index: number, term: number];
  readonly commit?: number;
  /** What was wrong with a message that was dropped. */
  readonly dropped?: string;
}

const NO_VOTE: HardState = { term: 0 as Term, votedFor: null };

export class PaperCluster {
  readonly findings: CheckFinding[] = [];
  readonly safety: Safety;
  readonly promises: DurabilityChecker;
  readonly #logs = new Map<NodeId, Map<number, Term>>();
  readonly #hardStates = new Map<NodeId, HardState>();

  constructor() {
    const durability: Durability = {
      holds: (node, index, term) => this.#logs.get(node)?.get(index) === term,
      termAt: (node, index) => this.#logs.get(node)?.get(index) ?? null,
      hardState: (node) => voteOf(this.#hardStates.get(node) ?? NO_VOTE),
    };
    const report = (finding: CheckFinding) => void this.findings.push(finding);
    this.safety = new Safety(durability, report);
    this.promises = new DurabilityChecker(this.safety, durability, report);
  }

  /** Puts entries on disks for certain. */
  store(entries: readonly Entry[], ...nodes: readonly NodeId[]): void {
    for (const node of nodes) {
      const log = this.#logs.get(node) ?? new Map<number, Term>();
      this.#logs.set(node, log);
      for (const stored of entries) {
        log.set(stored.index, stored.term);
        this.safety.wrote(node, stored);
      }
    }
  }

  storeVote(node: NodeId, term: number, votedFor: NodeId | null): void {
    const member = votedFor === null ? null : memberOf(votedFor);
    this.#hardStates.set(node, { term: term as Term, votedFor: member });
  }

  look(node: NodeId, text: StatusWords, life = 1): void {
    this.safety.observe(node, life, status(node, text));
  }

  /** n1 is elected for `term` by n2, all above board, with a log that ends at `last`. */
  elect(term: number, last: readonly [number, number], commit = 0): void {
    this.storeVote(N1, term, N1);
    this.storeVote(N2, term, N1);
    this.look(N1, { role: "candidate", term, vote: N1, last, commit });
    this.promises.sent(N2, N1, voteReply(term));
    this.look(N1, { role: "leader", term, vote: N1, last, leader: N1, commit });
  }
}

export function voteReply(term: number) {
  return { kind: "vote-reply", term: term as Term, granted: true, preVote: false } as const;
}

export function voteRequest(term: number) {
  const [lastIndex, lastTerm] = [0 as LogIndex, 0 as Term];
  return {
    kind: "vote-request",
    term: term as Term,
    lastIndex,
    lastTerm,
    preVote: false,
    transfer: false,
  } as const;
}

export function appendReply(term: number, matchIndex: number) {
  return {
    kind: "append-reply",
    term: term as Term,
    round: 0,
    matchIndex: matchIndex as LogIndex,
    conflict: null,
  } as const;
}

export function appendRequest(
  term: number,
  prev: readonly [number, number],
  entries: readonly Entry[],
  commit = 0,
) {
  return {
    kind: "append-request",
    term: term as Term,
    prevIndex: prev[0] as LogIndex,
    prevTerm: prev[1] as Term,
    commitIndex: commit as LogIndex,
    round: 0,
    entries,
  } as const;
}
