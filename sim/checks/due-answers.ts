// Checks the answers to producers: an append is answered as soon as its entry is committed, and is
// not refused when its entry is in the log. A change of members is answered at the latest when its
// leader stops to lead.

import type { Answer, ClientRequest } from "../../src/base/client-requests.ts";
import type { EntryHead } from "../../src/base/entry.ts";
import {
  after,
  type Instant,
  type LogIndex,
  type Micros,
  millis,
  type NodeId,
  type RequestId,
} from "../../src/base/ids.ts";
import type { RaftStatus } from "../../src/raft/protocol.ts";
import type { Computer } from "../observe/observer.ts";
import type { CommittedLog } from "./committed-log.ts";
import { type Lineage, printOf } from "./lineage.ts";
import type { Report } from "./violation.ts";

/** A node that does not lead any more answers changes of members within this time and few turns. */
const CHANGE_PATIENCE: Micros = millis(1000);
const TURNS_MIN = 10;

interface OpenChange {
  /** Requests that may still stand before it in the mailbox. Each turn takes one at least. */
  ahead: number;
  /** Turns without leadership, and when the first was. */
  turns: number;
  since: Instant;
}

/** An append without an answer. */
interface OpenAppend {
  /** Null for an append that cannot be recognized in the log. */
  readonly batch: Batch | null;
  /** The name of that batch. PERF: made once, because it is looked up after every turn. */
  readonly key: string | null;
  /** The node has taken it from its mailbox. */
  isTaken: boolean;
  /** The append's entry, if it was in the log already: then the request is a repeated one. */
  original: EntryHead | null;
  /** An uncommitted entry of a later epoch of its producer, for which the refusal waits; or 0. */
  fencedAt: number;
}

/** A node has answered that an append is not in the log, although its entry was there. */
interface Refusal {
  readonly node: NodeId;
  readonly code: string;
  readonly original: EntryHead;
}

type Batch = Pick<EntryHead, "producerId" | "epoch" | "sequence">;

export class DueAnswers {
  readonly #lineage: Lineage;
  readonly #committed: CommittedLog;
  readonly #report: Report;
  readonly #now: () => Instant;
  readonly #open = new Map<NodeId, Map<RequestId, OpenAppend>>();
  /** Changes of members without an answer. */
  readonly #changes = new Map<NodeId, Map<RequestId, OpenChange>>();
  /** The committed entry of each batch. */
  readonly #indexOf = new Map<string, LogIndex>();
  #indexed = 0;
  readonly #refusals: Refusal[] = [];

  constructor(lineage: Lineage, committed: CommittedLog, report: Report, now: () => Instant) {
    this.#now = now;
    this.#lineage = lineage;
    this.#committed = committed;
    this.#report = report;
  }

  /** A node that has crashed does not answer its earlier requests. */
  wentDown(node: NodeId): void {
    this.#open.delete(node);
    this.#changes.delete(node);
  }

  offered({ name, host }: Computer, request: ClientRequest): void {
    if (request.kind === "change-membership") {
      const changes = this.#changes.get(name) ?? new Map<RequestId, OpenChange>();
      const change = { ahead: host?.mail()["client-write"] ?? 0, turns: 0, since: this.#now() };
      this.#changes.set(name, changes.set(request.requestId, change));
    }
    if (request.kind !== "append") return;
    // The answer to a trim of a topic may take longer, because the node first reads its disk.
    if (request.draft.kind === "trim" && request.topic !== undefined) return;
    const open = this.#open.get(name) ?? new Map<RequestId, OpenAppend>();
    // Each partition of a topic has producers of its own.
    const isKnown = request.draft.producerId !== 0 && request.topic === undefined;
    const batch = isKnown ? request.draft : null;
    const key = batch === null ? null : nameOfBatch(batch);
    const append: OpenAppend = { batch, key, isTaken: false, original: null, fencedAt: 0 };
    this.#open.set(name, open.set(request.requestId, append));
  }

  afterTurn(node: Computer): void {
    this.#checkChanges(node);
    this.#checkAppends(node);
  }

  #checkChanges({ name, raft }: Computer): void {
    const changes = this.#changes.get(name);
    if (changes === undefined || raft === null) return;
    const now = this.#now();
    for (const change of changes.values()) {
      if (change.ahead-- > 0) continue;
      if (raft.role === "leader") change.turns = 0;
      if (change.turns === 0) change.since = now;
      if (raft.role !== "leader") change.turns++;
      // A paused node has no turns.
      if (change.turns < TURNS_MIN || now < after(change.since, CHANGE_PATIENCE)) continue;
      const first = `${name} is ${raft.role}, and can change no members`;
      const second = "an operator still waits there for the answer to a change of members";
      this.#report({ property: "answer-prompt", facts: [first, second], node: name });
      return;
    }
  }

  #checkAppends({ name, host, raft }: Computer): void {
    const open = this.#open.get(name);
    if (open === undefined || open.size === 0 || host === null || raft === null) return;
    const isEmpty = host.mail()["client-write"] === 0;
    if (isEmpty && (raft.role !== "leader" || raft.commitIndex === raft.lastIndex)) {
      const first = `${name} is ${raft.role}, and has committed ${raft.commitIndex} of ${raft.lastIndex} entries`;
      const second = "an append waits there, although there is nothing to wait for";
      this.#report({ property: "answer-prompt", facts: [first, second], node: name });
      return;
    }
    for (const append of open.values()) {
      if (!append.isTaken && !isEmpty) continue;
      const { batch, key } = append;
      if (!append.isTaken && batch !== null) this.#take(append, batch, raft);
      append.isTaken = true;
      const index = key === null ? null : this.#committedAt(key);
      if (index === null || Math.max(index, append.fencedAt) > raft.commitIndex) continue;
      const first = `${name} has committed ${this.#committed.describe(index)}`;
      const second = "the client that appended it still waits for the answer";
      this.#report({ property: "answer-prompt", facts: [first, second], node: name });
      return;
    }
  }

  answered({ name }: Computer, answer: Answer): void {
    this.#changes.get(name)?.delete(answer.requestId);
    const open = this.#open.get(name);
    const original = open?.get(answer.requestId)?.original ?? null;
    open?.delete(answer.requestId);
    if (answer.kind !== "fault" || original === null) return;
    const { code } = answer.fault;
    if (code !== "outcome-unknown") this.#refusals.push({ node: name, code, original });
  }

  atEnd(): void {
    for (const { node, code, original } of this.#refusals) {
      const { index, term } = original;
      if (this.#committed.at(index)?.term !== term) continue;
      const first = `${node} had ${printOf(original)} in its log when it was asked to append that again, and answered ${code}`;
      const second = `it is in the log: ${this.#committed.describe(index)}`;
      this.#report({ property: "refusal-final", facts: [first, second], node });
      return;
    }
  }

  #take(append: OpenAppend, { producerId, epoch, sequence }: Batch, raft: RaftStatus): void {
    const find = (isIt: (head: EntryHead) => boolean) =>
      this.#findUncommitted(raft, (head) => head.producerId === producerId && isIt(head));
    append.original = find((head) => head.epoch === epoch && head.sequence === sequence);
    append.fencedAt = find((head) => head.epoch > epoch)?.index ?? 0;
  }

  /** The last such batch in the uncommitted part of a node's log. */
  #findUncommitted(
    { lastIndex, lastTerm, commitIndex }: RaftStatus,
    isIt: (head: EntryHead) => boolean,
  ) {
    for (let index = lastIndex; index > commitIndex; index--) {
      const term = this.#lineage.termAt(index, lastTerm);
      const head = term === null ? null : this.#lineage.find(index, term);
      if (head !== null && hasBatch(head) && isIt(head)) return head;
    }
    return null;
  }

  #committedAt(batch: string): LogIndex | null {
    while (this.#indexed < this.#committed.lastIndex) {
      const head = this.#committed.at(++this.#indexed as LogIndex);
      if (head !== null && hasBatch(head)) this.#indexOf.set(nameOfBatch(head), head.index);
    }
    return this.#indexOf.get(batch) ?? null;
  }
}

function hasBatch({ producerId, partition }: EntryHead): boolean {
  return producerId !== 0 && partition === undefined;
}

function nameOfBatch({ producerId, epoch, sequence }: Batch): string {
  return `${producerId}/${epoch}/${sequence}`;
}
