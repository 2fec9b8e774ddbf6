// Appends from admission to answer. An append waits for Raft's verdict, a duplicate for the commit
// of its original, and a refusal for the commit of the entry that is its reason. Each request is
// answered exactly once.

import { assert } from "../../base/assert.ts";
import type { Fault } from "../../base/faults.ts";
import { AGEING_LEVEL } from "../../base/features.ts";
import {
  DEFAULT_PARTITION,
  type Instant,
  type LogIndex,
  NEVER,
  NO_TERM,
  type Offset,
  type RequestId,
  type Term,
} from "../../base/ids.ts";
import { draftIn, isClientControl, makesRoom } from "../../entries/control.ts";
import { type Draft, FRAME_HEADER_BYTES } from "../../entries/entry.ts";
import { BATCH_BYTES_MAX } from "../../entries/topics.ts";
import type { ProducerEpoch } from "../../entries/transactions.ts";
import { type Answer, type ClientRequest, DEFAULT_PLACE } from "../../ports/client-requests.ts";
import type { Verdict } from "../../raft/protocol.ts";
import type { AcceptedBatch } from "../../state/recent-batches.ts";
import type { PlacedBatch } from "../../state/state.ts";
import type { FoundPartition, TopicRefusal } from "../../state/topic-state.ts";
import type { Clocks } from "../clocks.ts";
import type { DeclaredTopics } from "../duties/declared-topics.ts";
import type { DiskGuard } from "../duties/disk-guard.ts";
import type { Expiry } from "../duties/expiry.ts";
import type { Offloading } from "../offload/offloading.ts";
import type { AnswerOutput } from "../output.ts";
import type { NodeOptions } from "../protocol.ts";
import type { Replica } from "../replica.ts";

export type AppendRequest = Extract<ClientRequest, { kind: "append" }>;

const OVERLOADED: Fault = { code: "overloaded", what: "appends", retryAfterMs: 50 };
/** Room is made in small steps, and a large commit of offsets may need several. */
const ROOM_TRIES = 24;
/** Kafka's clients give up on a request after 30 s, and then retry it. */
const RESUME_DELAY_MS = 45_000;
const EARLIER_BATCHES: Fault = {
  code: "overloaded",
  what: "a new leader waits for this producer's earlier batches",
  retryAfterMs: 1000,
};

/** The first entry that a trim of a topic keeps, in the log of the leader of `term`. */
interface Kept {
  readonly from: LogIndex;
  readonly term: Term;
}

/** Waits until an index is committed, or until leadership is lost. */
interface Waiter {
  readonly requestId: RequestId;
  readonly index: LogIndex;
  readonly committed: Answer;
  /** The answer when leadership is lost first. */
  readonly lost: Answer;
}

export class Appends {
  /** Requests that wait for the clocks or for a read, and their answer if leadership is lost. */
  readonly #searching = new Map<RequestId, () => Fault>();
  /** The appends that wait for the voters' clocks, in order. */
  readonly #held: AppendRequest[] = [];
  /** Proposed, without a verdict. A change of a transaction has the epoch for its answer. */
  readonly #proposed = new Map<RequestId, ProducerEpoch | undefined>();
  readonly #waiters = new Map<RequestId, Waiter>();
  readonly #options: NodeOptions;
  readonly #replica: Replica;
  readonly #diskGuard: DiskGuard;
  readonly #clocks: Pick<Clocks, "stamp" | "mustWait" | "leadershipChangedAt">;
  readonly #output: AnswerOutput;
  readonly #expiry: Pick<Expiry, "makeRoom">;
  readonly #offloading: Pick<Offloading, "refusalFor">;
  readonly #declared: Pick<DeclaredTopics, "makeWay">;

  constructor(
    options: NodeOptions,
    replica: Replica,
    diskGuard: DiskGuard,
    clocks: Pick<Clocks, "stamp" | "mustWait" | "leadershipChangedAt">,
    output: AnswerOutput,
    expiry: Pick<Expiry, "makeRoom">,
    offloading: Pick<Offloading, "refusalFor">,
    declared: Pick<DeclaredTopics, "makeWay">,
  ) {
    this.#declared = declared;
    this.#offloading = offloading;
    this.#expiry = expiry;
    this.#output = output;
    this.#clocks = clocks;
    this.#options = options;
    this.#replica = replica;
    this.#diskGuard = diskGuard;
  }

  get size(): number {
    return this.#searching.size + this.#proposed.size + this.#waiters.size;
  }

  /** Between two turns, appends wait only at a leader, and only for uncommitted entries. */
  check(): void {
    const { raft, state } = this.#replica;
    assert(this.size === 0 || raft?.role === "leader", "appends wait only at a leader");
    for (const { index } of this.#waiters.values())
      assert(
        index > state.committed.index && index <= state.end.index,
        "an append waits for an uncommitted entry",
        index,
      );
  }

  /**
   * Admits an append once, against the whole log, or refuses it with the reason. Called only while
   * the node serves. `kept` is what the log has found for a trim of a topic; absent until then.
   */
  request(now: Instant, request: AppendRequest, notLeader: () => Fault, kept?: Kept): void {
    const { requestId, topic = DEFAULT_PLACE } = request;
    let { draft } = request;
    const refusal = this.#refusalOf(draft);
    if (refusal !== null) {
      this.refuse(requestId, refusal);
      return;
    }
    const replica = this.#replica;
    replica.settleEvents();
    if (replica.raft?.role !== "leader") {
      this.refuse(requestId, notLeader());
      return;
    }
    const full = makesRoom(draft) ? this.#diskGuard.trimRefusal() : this.#diskGuard.refusal();
    if (full !== null) {
      this.refuse(requestId, full);
      return;
    }
    if (this.#mustHold(draft)) {
      if (this.#maybeTakeRetry(request)) return;
      this.#searching.set(requestId, notLeader);
      this.#held.push(request);
      return;
    }
    // Admission depends on the time that the entry will get.
    const timestamp = this.#clocks.stamp(now, draft.timestamp);
    if (timestamp !== draft.timestamp) draft = { ...draft, timestamp };
    const commitIndex = replica.state.committed.index;
    const found = replica.state.topics.lastPartition(topic, request);
    if ("fault" in found) {
      this.#refuseAsLeader(now, requestId, found, notLeader);
      return;
    }
    const early = this.#declared.makeWay(now, draft, topic.name);
    if (early !== null) {
      this.refuse(requestId, early);
      return;
    }
    const { id, ordinal, localStart, endOffset } = found;
    if (topic.partition === null && draft.producerId !== 0) {
      this.#place(now, request, replica.state.possibleOriginals(topic, draft), ordinal, notLeader);
      return;
    }
    // The format of a trim of partition 0 has no first kept entry. For the others, entries of
    // another term may have replaced the one that was found.
    if (draft.kind === "trim" && id !== DEFAULT_PARTITION && kept?.term !== replica.raft.term) {
      this.#findKept(now, request, found, notLeader);
      return;
    }
    const discards = draft.kind === "trim" && replica.state.topics.offload.isIn(id);
    draft = draftIn(draft, id, endOffset, kept?.from ?? found.keptFrom, discards);
    if (draft.control?.kind === "trim" && draft.control.startOffset <= localStart) {
      draft = { ...draft, isRepeated: true };
    }
    if (this.#mayHaveOvertaken(now, request, draft)) {
      this.refuse(requestId, EARLIER_BATCHES);
      return;
    }
    let admission = replica.state.admit(draft, request);
    for (let left = ROOM_TRIES; left > 0 && admission.kind === "refused"; left--) {
      if (!this.#expiry.makeRoom(now, admission.fault)) break;
      admission = replica.state.admit(draft, request);
    }
    if (admission.kind === "duplicate") {
      this.#duplicate(requestId, admission.batch, ordinal, commitIndex);
    } else if (admission.kind === "refused") {
      this.#refuseAsLeader(now, requestId, admission, notLeader);
    } else {
      const offset = draft.control === undefined ? endOffset : null;
      const noRoom = offset === null ? null : this.#admitRecords(now, found, draft);
      if (noRoom !== null) {
        this.refuse(requestId, noRoom);
        return;
      }
      this.#proposed.set(requestId, undefined);
      replica.propose(now, draft, (verdict) => {
        this.#decided(requestId, verdict, notLeader, ordinal, offset);
      });
      if (draft.control?.kind === "transaction")
        this.#noteProducer(requestId, draft.control.change.id);
    }
  }

  /**
   * An unknown producer that does not begin at sequence 0 has usually expired, and may go on. But after
   * a failover its first batch may still wait at the old leader, and could never be stored behind this
   * one. A transaction does not wait: it would time out, and can be aborted instead.
   */
  #mayHaveOvertaken(
    now: Instant,
    { mayResume, transaction }: AppendRequest,
    draft: Draft,
  ): boolean {
    if (mayResume !== true || transaction !== undefined || draft.sequence === 0) return false;
    const { resumeDelayMs = RESUME_DELAY_MS } = this.#options;
    if (now - this.#clocks.leadershipChangedAt >= resumeDelayMs * 1000) return false;
    const { state } = this.#replica;
    // The old leader may have removed itself.
    const { members, leftToOperator } = state.membership;
    return (members.length > 1 || leftToOperator !== undefined) && !state.knowsProducerOf(draft);
  }

  /** Only an entry that makes room may overtake those that wait. */
  #mustHold(draft: Draft): boolean {
    const isUrgent = makesRoom(draft);
    return this.#clocks.mustWait(isUrgent) || (this.#held.length > 0 && !isUrgent);
  }

  /**
   * A retry of a batch that is in the log needs no time, so it is not held. A held request is refused
   * when the leadership ends, although that batch may still be committed.
   */
  #maybeTakeRetry(request: AppendRequest): boolean {
    const { requestId, draft, topic = DEFAULT_PLACE } = request;
    if (draft.kind !== "records" || draft.producerId === 0 || topic.partition === null)
      return false;
    const { state } = this.#replica;
    const found = state.topics.lastPartition(topic, request);
    if ("fault" in found) return false;
    const placed = draftIn(draft, found.id, found.endOffset, found.keptFrom, false);
    const admission = state.admit(placed, request);
    if (admission.kind !== "duplicate") return false;
    this.#duplicate(requestId, admission.batch, found.ordinal, state.committed.index);
    return true;
  }

  /** Takes the requests that need not wait for the clocks any longer, to be made again. */
  takeReleased(): AppendRequest[] {
    const released: AppendRequest[] = [];
    for (const request of this.#held.splice(0)) {
      if (this.#clocks.mustWait(makesRoom(request.draft))) this.#held.push(request);
      else if (this.#searching.delete(request.requestId)) released.push(request);
    }
    return released;
  }

  #admitRecords(now: Instant, { topicId }: FoundPartition, { bytes }: Draft): Fault | null {
    return this.#offloading.refusalFor(topicId) ?? this.#diskGuard.admitRecords(now, bytes.length);
  }

  /** The answer has the epoch that this entry has left. A later one may be another producer's. */
  #noteProducer(requestId: RequestId, id: string): void {
    const holder = this.#replica.state.transactions.latest(id);
    if (holder !== null)
      this.#proposed.set(requestId, { producerId: holder.producerId, epoch: holder.epoch });
  }

  /**
   * A majority confirms each refusal that rests on the state. A deposed leader lacks the latest
   * topics, epochs and sequences, so it would stop a healthy producer.
   */
  #refuseAsLeader(
    now: Instant,
    requestId: RequestId,
    { fault, dependsOn }: TopicRefusal,
    notLeader: () => Fault,
  ): void {
    const { state, raft } = this.#replica;
    // Only committed records can be trimmed, and a new leader does not know yet where they end.
    if (fault.code === "offset-out-of-range" && state.committed.term !== raft?.term) {
      this.refuse(requestId, OVERLOADED);
      return;
    }
    this.#searching.set(requestId, notLeader);
    this.#replica.findReadIndex(now, NEVER, (verdict) => {
      if (!this.#searching.delete(requestId)) return;
      const { index } = this.#replica.state.committed;
      if (verdict.kind === "ready")
        this.#refuseAfter(requestId, fault, dependsOn, index, notLeader());
      else this.refuse(requestId, verdict.leader === this.#replica.self ? OVERLOADED : notLeader());
    });
  }

  /**
   * Finds the first entry that must be kept after a trim of a topic. The state does not know which
   * entry contains an offset, so the log is read. The trim's entry then tells this to every member.
   */
  #findKept(
    now: Instant,
    request: AppendRequest,
    { id: partition, localStart: startOffset, endOffset, keptFrom: since }: FoundPartition,
    notLeader: () => Fault,
  ): void {
    const { requestId, draft } = request;
    const { control } = draft;
    const { state, raft } = this.#replica;
    const { index: lastIndex } = state.end;
    const term = raft?.term ?? NO_TERM;
    const before = control?.kind === "trim" ? control.startOffset : startOffset;
    if (before >= endOffset) {
      this.request(now, request, notLeader, { from: (lastIndex + 1) as LogIndex, term });
      return;
    }
    this.#searching.set(requestId, notLeader);
    const offset = Math.max(before, startOffset) as Offset;
    const from = { kind: "partition", partition, offset, since } as const;
    this.#replica.read(now, { from, lastIndex, bytesMax: 1 }, (read, then) => {
      if (!this.#searching.delete(requestId)) return;
      const entry = read.kind === "entries" ? read.entries[0] : undefined;
      this.request(then, request, notLeader, { from: entry?.index ?? since, term });
    });
  }

  /**
   * A retry by key must reach its original, even if partitions were added since. Each partition has
   * its own sequences, so only the body tells the original from another batch.
   */
  #place(
    now: Instant,
    request: AppendRequest,
    [candidate, ...others]: readonly PlacedBatch[],
    ordinal: number,
    notLeader: () => Fault,
  ): void {
    const { requestId, draft, topic = DEFAULT_PLACE } = request;
    if (candidate === undefined) {
      this.request(now, { ...request, topic: { ...topic, partition: ordinal } }, notLeader);
      return;
    }
    this.#searching.set(requestId, notLeader);
    const { partition, offset, index } = candidate;
    const from = { kind: "partition", partition, offset, since: index } as const;
    this.#replica.read(now, { from, lastIndex: index, bytesMax: 1 }, (read, then) => {
      if (!this.#searching.delete(requestId)) return;
      if (read.kind === "failed") this.refuse(requestId, read.fault);
      else if (read.entries[0]?.bodyCrc === draft.bodyCrc)
        this.#place(then, request, [], candidate.ordinal, notLeader);
      else this.#place(then, request, others, ordinal, notLeader);
    });
  }

  #refusalOf(draft: Draft): Fault | null {
    const bytes = draft.bytes.length - FRAME_HEADER_BYTES;
    const { requestsWaitingMax } = this.#options;
    const batchBytesMax =
      draft.featureLevel === AGEING_LEVEL ? BATCH_BYTES_MAX : this.#options.batchBytesMax;
    if (!isClientControl(draft.kind) && (draft.count < 1 || draft.kind !== "records")) {
      return { code: "malformed", what: "an append holds at least one record" };
    }
    if (bytes > batchBytesMax) {
      return { code: "record-too-large", bytes, bytesMax: batchBytesMax };
    }
    // A trim is always accepted, because other appends may be waiting for the room that it makes.
    // Raft limits how many trims wait.
    if (this.size >= requestsWaitingMax && !makesRoom(draft)) return OVERLOADED;
    return null;
  }

  refuse(requestId: RequestId, fault: Fault): void {
    this.#output.answer({ kind: "fault", requestId, fault });
  }

  /** The batch is in the log already; the answer waits until the original is committed. */
  #duplicate(
    requestId: RequestId,
    { index, term, offset }: AcceptedBatch,
    partition: number,
    commitIndex: LogIndex,
  ): void {
    const place = { offset, index, term, durableAt: null, partition };
    const committed: Answer = { kind: "appended", requestId, ...place, duplicate: true };
    if (index <= commitIndex) {
      this.#output.answer(committed);
      return;
    }
    const lost: Answer = { kind: "fault", requestId, fault: { code: "outcome-unknown" } };
    this.#waiters.set(requestId, { requestId, index, committed, lost });
  }

  /** A refusal is answered only when the entry that is its reason is committed. */
  #refuseAfter(
    requestId: RequestId,
    fault: Fault,
    dependsOn: LogIndex,
    commitIndex: LogIndex,
    notLeader: Fault,
  ): void {
    const committed: Answer = { kind: "fault", requestId, fault };
    if (dependsOn <= commitIndex) {
      this.#output.answer(committed);
      return;
    }
    // Nothing of this request is in the log, so if leadership is lost it simply was not carried
    // out.
    const lost: Answer = { kind: "fault", requestId, fault: notLeader };
    this.#waiters.set(requestId, { requestId, index: dependsOn, committed, lost });
  }

  /** `first`: the offset of the first record in its partition; null for a control entry. */
  #decided(
    requestId: RequestId,
    verdict: Verdict,
    notLeader: () => Fault,
    partition: number,
    first: Offset | null,
  ): void {
    const producer = this.#proposed.get(requestId);
    if (!this.#proposed.delete(requestId)) return;
    switch (verdict.kind) {
      case "committed": {
        const { index, term } = verdict;
        const offset = first ?? verdict.offset;
        const durableAt = this.#replica.durableAt(index);
        this.#output.answer({
          kind: "appended",
          requestId,
          partition,
          offset,
          index,
          term,
          durableAt,
          duplicate: false,
          producer,
        });
        return;
      }
      case "refused":
        this.refuse(requestId, verdict.why === "overloaded" ? OVERLOADED : notLeader());
        return;
      case "unknown":
        this.refuse(requestId, { code: "outcome-unknown" });
    }
  }

  /** Everything up to `index` is committed, while this node leads. */
  committed(index: LogIndex): void {
    for (const waiter of this.#waiters.values()) {
      if (waiter.index > index) continue;
      this.#waiters.delete(waiter.requestId);
      this.#output.answer(waiter.committed);
    }
  }

  /** Leadership is lost: entries that requests wait for may be committed or not. */
  leadershipLost(): void {
    for (const waiter of this.#waiters.values()) this.#output.answer(waiter.lost);
    this.#waiters.clear();
    for (const [requestId, notLeader] of this.#searching) this.refuse(requestId, notLeader());
    this.#searching.clear();
    this.#held.length = 0;
  }

  /** The node stops: no verdict will come. */
  abandon(): void {
    for (const requestId of this.#proposed.keys())
      this.refuse(requestId, { code: "outcome-unknown" });
    this.#proposed.clear();
    this.leadershipLost();
  }
}
