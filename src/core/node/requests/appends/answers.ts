// Keeps appends until their answer. An append waits for Raft's verdict, a duplicate for the commit of
// its original, and a refusal for the commit of the entry that is its reason.

import { assert, assertOnlyLive } from "../../../base/assert.ts";
import type { Fault } from "../../../base/faults.ts";
import {
  type Instant,
  type LogIndex,
  NEVER,
  type Offset,
  type RequestId,
} from "../../../base/ids.ts";
import type { Draft } from "../../../entries/entry.ts";
import type { ProducerEpoch } from "../../../entries/transactions.ts";
import type { Answer } from "../../../ports/client-requests.ts";
import type { Verdict } from "../../../raft/protocol.ts";
import type { AcceptedBatch } from "../../../state/recent-batches.ts";
import type { FoundPartition, TopicRefusal } from "../../../state/topic-state.ts";
import type { Leadership } from "../../gate.ts";
import type { Live } from "../../live.ts";
import type { AnswerOutput } from "../../output.ts";
import type { Replica } from "../../replica.ts";

export const OVERLOADED: Fault = { code: "overloaded", what: "appends", retryAfterMs: 50 };
const UNKNOWN: Fault = { code: "outcome-unknown" };

/** Waits until an index is committed, or until leadership is lost. */
interface Waiter {
  readonly index: LogIndex;
  readonly committed: Answer;
  /** The answer when leadership is lost first. */
  readonly lost: Fault;
}

export class AppendAnswers {
  readonly #replica: Replica;
  readonly #output: AnswerOutput;
  readonly #notLeader: () => Fault;
  /** Requests that wait for the clocks or for a read. Nothing of them is in the log. */
  readonly #suspended = new Set<RequestId>();
  /** Proposals that await Raft's verdict. For a change of a transaction, the value is the epoch to answer with. */
  readonly #proposed = new Map<RequestId, ProducerEpoch | undefined>();
  readonly #waiters = new Map<RequestId, Waiter>();

  constructor(replica: Replica, output: AnswerOutput, notLeader: () => Fault) {
    this.#replica = replica;
    this.#output = output;
    this.#notLeader = notLeader;
  }

  get size(): number {
    return this.#suspended.size + this.#proposed.size + this.#waiters.size;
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

  /** Proposes a draft that the state has admitted to that partition. Returns false if Raft refuses it. */
  propose(
    now: Instant,
    leadership: Leadership,
    requestId: RequestId,
    draft: Draft,
    { ordinal, endOffset }: FoundPartition,
  ): boolean {
    const offset = draft.control === undefined ? endOffset : null;
    this.#proposed.set(requestId, undefined);
    const isProposed = leadership.proposeForClient(now, draft, (verdict) => {
      this.#decided(requestId, verdict, ordinal, offset);
    });
    if (draft.control?.kind === "transaction")
      this.#noteProducer(requestId, draft.control.change.id);
    return isProposed;
  }

  /** Saves the producer's epoch right after this entry. By the commit, another producer may have raised it. */
  #noteProducer(requestId: RequestId, id: string): void {
    const holder = this.#replica.state.transactions.latest(id);
    if (holder !== null)
      this.#proposed.set(requestId, { producerId: holder.producerId, epoch: holder.epoch });
  }

  /** `first`: the offset of the first record in its partition; null for a control entry. */
  #decided(requestId: RequestId, verdict: Verdict, partition: number, first: Offset | null): void {
    const producer = this.#proposed.get(requestId);
    if (!this.#proposed.delete(requestId)) return;
    switch (verdict.kind) {
      case "committed": {
        const { index, term } = verdict;
        this.#output.answer({
          kind: "appended",
          requestId,
          partition,
          offset: first ?? verdict.offset,
          index,
          term,
          durableAt: this.#replica.durableAt(index),
          duplicate: false,
          producer,
        });
        return;
      }
      case "refused":
        this.refuse(requestId, verdict.why === "overloaded" ? OVERLOADED : this.#notLeader());
        return;
      case "unknown":
        this.refuse(requestId, UNKNOWN);
    }
  }

  /** The batch is in the log already; the answer waits until the original is committed. */
  duplicate(
    requestId: RequestId,
    { index, term, offset }: Pick<AcceptedBatch, "index" | "term" | "offset">,
    partition: number,
    splitAmong?: number,
  ): void {
    const place = {
      offset,
      index,
      term,
      durableAt: null,
      partition,
      ...(splitAmong && { splitAmong }),
    };
    const committed: Answer = { kind: "appended", requestId, ...place, duplicate: true };
    this.#answerAfter(requestId, { index, committed, lost: UNKNOWN });
  }

  refuse(requestId: RequestId, fault: Fault): void {
    this.#output.answer({ kind: "fault", requestId, fault });
  }

  /**
   * Refuses a request because of the state, once a quorum has confirmed that this node still leads. A deposed
   * leader lacks the latest topics, epochs and sequences, so its refusal could stop a healthy producer.
   */
  refuseAsLeader(now: Instant, requestId: RequestId, { fault, dependsOn }: TopicRefusal): void {
    const { state, raft } = this.#replica;
    // Only committed records can be trimmed, and a new leader does not know yet where they end.
    if (fault.code === "offset-out-of-range" && state.committed.term !== raft?.term) {
      this.refuse(requestId, OVERLOADED);
      return;
    }
    this.suspend(requestId);
    this.#replica.findReadIndex(now, NEVER, (verdict) => {
      if (!this.resume(requestId)) return;
      const committed: Answer = { kind: "fault", requestId, fault };
      // Nothing of this request is in the log, so if leadership is lost it was not carried out.
      const lost = this.#notLeader();
      if (verdict.kind === "ready")
        this.#answerAfter(requestId, { index: dependsOn, committed, lost });
      else this.refuse(requestId, verdict.leader === this.#replica.self ? OVERLOADED : lost);
    });
  }

  #answerAfter(requestId: RequestId, waiter: Waiter): void {
    if (waiter.index <= this.#replica.state.committed.index) this.#output.answer(waiter.committed);
    else this.#waiters.set(requestId, waiter);
  }

  /** The request waits before its admission. It is refused if the leadership ends meanwhile. */
  suspend(requestId: RequestId): void {
    this.#suspended.add(requestId);
  }

  /** False if the request has been answered meanwhile. */
  resume(requestId: RequestId): boolean {
    return this.#suspended.delete(requestId);
  }

  /** Everything up to `index` is committed, while this node leads. */
  committed(index: LogIndex): void {
    if (this.#waiters.size === 0) return;
    for (const [requestId, waiter] of this.#waiters) {
      if (waiter.index > index) continue;
      this.#waiters.delete(requestId);
      this.#output.answer(waiter.committed);
    }
  }

  /** Refuses all requests that wait. The next leader may still commit the entries that they waited for. */
  leadershipLost(): void {
    for (const [requestId, { lost }] of this.#waiters) this.refuse(requestId, lost);
    this.#waiters.clear();
    for (const requestId of this.#suspended) this.refuse(requestId, this.#notLeader());
    this.#suspended.clear();
  }

  /** The node stops: no verdict will come. */
  abandon(): void {
    for (const requestId of this.#proposed.keys()) this.refuse(requestId, UNKNOWN);
    this.#proposed.clear();
  }

  checkBounds(live: Live): void {
    const requests = [...this.#suspended, ...this.#proposed.keys(), ...this.#waiters.keys()];
    assertOnlyLive("appends", requests, live.isOpen);
  }
}
