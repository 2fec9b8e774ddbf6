// Admits a batch of records. PERF: nearly every request takes this path.

import { type Fault, isFault } from "../../../base/faults.ts";
import type { Instant } from "../../../base/ids.ts";
import { draftIn } from "../../../entries/control.ts";
import type { Draft } from "../../../entries/entry.ts";
import { DEFAULT_PLACE } from "../../../ports/client-requests.ts";
import { IdleRows } from "../../../state/idle-rows.ts";
import type { PlacedBatch } from "../../../state/state.ts";
import type { Leadership } from "../../gate.ts";
import type { AppendAdmission, AppendParts, ClientAppend } from "./admission.ts";
import type { AppendAnswers } from "./answers.ts";

/** Kafka's clients give up on a request after 30 s, and then retry it. */
const RESUME_DELAY_MS = 45_000;
const EARLIER_BATCHES: Fault = {
  code: "overloaded",
  what: "a new leader waits for this producer's earlier batches",
  retryAfterMs: 1000,
};

export class RecordAdmission {
  readonly #parts: AppendParts;
  readonly #admission: AppendAdmission;
  readonly #answers: AppendAnswers;

  constructor(parts: AppendParts, admission: AppendAdmission, answers: AppendAnswers) {
    this.#parts = parts;
    this.#admission = admission;
    this.#answers = answers;
  }

  request(now: Instant, leadership: Leadership, request: ClientAppend): void {
    const { draft, topic = DEFAULT_PLACE } = request;
    if (topic.partition !== null || draft.producerId === 0) {
      this.#admit(now, leadership, request);
      return;
    }
    const found = this.#admission.findPartition(now, request);
    if (found === null) return;
    const stamped = this.#admission.stamped(now, draft);
    const originals = this.#parts.replica.state.possibleOriginals(topic, stamped);
    this.#place(now, leadership, request, originals, found.ordinal);
  }

  #admit(now: Instant, leadership: Leadership, request: ClientAppend): void {
    const { offloading, diskGuard, handover } = this.#parts;
    const { requestId } = request;
    const stamped = this.#admission.stamped(now, request.draft);
    const found = this.#admission.findPartition(now, request);
    if (found === null) return;
    const draft = draftIn(stamped, found.id, found.endOffset, found.keptFrom, false);
    if (this.#mayHaveOvertaken(now, request, draft)) {
      this.#answers.refuse(requestId, EARLIER_BATCHES);
      return;
    }
    if (!this.#admission.isNew(now, request, draft, found)) return;
    const noSpace =
      offloading.refusalFor(found.topicId) ??
      diskGuard.admitRecords(now, draft.bytes.length, handover);
    if (noSpace !== null) this.#answers.refuse(requestId, noSpace);
    else if (!this.#answers.propose(now, leadership, requestId, draft, found))
      diskGuard.releaseRecords(draft.bytes.length);
  }

  /**
   * Chooses the partition of a batch that is placed by its key. A retry must go where its original went,
   * even if the key hashes to another partition now. Each partition has its own sequence numbers, so each
   * candidate's body is read and compared. If none is the original, the batch goes to `ordinal`.
   */
  #place(
    now: Instant,
    leadership: Leadership,
    request: ClientAppend,
    [candidate, ...others]: readonly PlacedBatch[],
    ordinal: number,
  ): void {
    const { requestId, draft, topic = DEFAULT_PLACE } = request;
    const admitTo = (at: Instant, partition: number): void =>
      this.#admit(at, leadership, { ...request, topic: { ...topic, partition } });
    if (candidate === undefined) {
      admitTo(now, ordinal);
      return;
    }
    const { partition, offset, index } = candidate;
    const from = { kind: "partition", partition, offset, since: index } as const;
    const place = { from, lastIndex: index, bytesMax: 1 };
    this.#admission.read(now, leadership, request, place, (read, then) => {
      if (read.kind === "failed") this.#answers.refuse(requestId, read.fault);
      else if (read.entries[0]?.bodyCrc === draft.bodyCrc) admitTo(then, candidate.ordinal);
      else this.#place(then, leadership, request, others, ordinal);
    });
  }

  /**
   * Whether this batch may have overtaken an earlier one of its producer. An unknown producer that does not
   * begin at sequence 0 has usually expired, and may resume. But after a failover its first batch may still
   * wait at the old leader. If this one were stored, the retry of that batch would be refused for good.
   * A batch of a transaction is not delayed, because the transaction would time out, and can be aborted.
   */
  #mayHaveOvertaken(now: Instant, { mayResume, transaction }: ClientAppend, draft: Draft): boolean {
    if (mayResume !== true || transaction !== undefined || draft.sequence === 0) return false;
    const { options, clocks, replica } = this.#parts;
    const { resumeDelayMs = RESUME_DELAY_MS } = options;
    if (now - clocks.leadershipChangedAt >= resumeDelayMs * 1000) return false;
    const { state } = replica;
    // The old leader may have removed itself.
    const { members, leftToOperator } = state.membership;
    return (members.length > 1 || leftToOperator !== undefined) && !state.knowsProducerOf(draft);
  }

  /**
   * Answers an append whose idempotency key is in the log and has not expired. Returns false
   * for any other.
   */
  maybeTakeRepeat(now: Instant, request: ClientAppend): boolean {
    const { requestId, draft, topic = DEFAULT_PLACE } = request;
    const { gate, replica } = this.#parts;
    if (draft.idempotency === undefined || gate.enter() === null) return false;
    const { state } = replica;
    const first = state.keys.get(draft.idempotency.keyHash);
    const { timestamp } = this.#admission.stamped(now, draft);
    if (first === undefined || new IdleRows(state, timestamp).keys.isOver(first)) return false;
    const partition = state.topics.latest(topic.name)?.partitions.indexOf(first.partition) ?? -1;
    if (partition < 0) return false;
    if (first.digest === draft.idempotency.digest)
      this.#answers.duplicate(requestId, first, partition, first.partitions);
    else {
      const fault: Fault = { code: "idempotency-key-reused", partition, offset: first.offset };
      this.#answers.refuseAsLeader(now, requestId, { fault, dependsOn: first.index });
    }
    return true;
  }

  /**
   * Answers the retry of a batch that is in the log, which needs no timestamp and so no clocks. If it were
   * held, a loss of leadership would refuse it as "not stored", although its original may still commit.
   */
  maybeTakeRetry(request: ClientAppend): boolean {
    const { requestId, draft, topic = DEFAULT_PLACE } = request;
    if (draft.kind !== "records" || draft.producerId === 0 || topic.partition === null)
      return false;
    const { state } = this.#parts.replica;
    const found = state.topics.lastPartition(topic, request);
    if (isFault(found)) return false;
    const placed = draftIn(draft, found.id, found.endOffset, found.keptFrom, false);
    const admission = state.admit(placed, request);
    if (admission.kind !== "duplicate") return false;
    this.#answers.duplicate(requestId, admission.batch, found.ordinal);
    return true;
  }
}
