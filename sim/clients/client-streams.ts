// Appends many batches at once as a simulated client. All are sent before the first answer. After a
// failure those without an answer are sent again, in the same order and with the same sequences.
// After a refusal the client first finds a node that accepts a few of them.

import { draftOf } from "../../src/core/entries/record-batch.ts";
import type { ShortAnswer } from "../cluster/requests.ts";
import type { PlannedOperation } from "../plan/plan.ts";
import type { NodeReply, RequestMaker } from "./client-path.ts";
import type { ClientQuestion, HistoryCall, RecordId } from "./history.ts";
import { ATTEMPT_MICROS, RETRY_FAULTS, type SimCaller } from "./sim-caller.ts";

type PlannedStream = Extract<PlannedOperation, { kind: "append-stream" }>;
type AppendQuestion = Extract<ClientQuestion, { kind: "append" }>;

/** The producer ids of streams begin here, above those of single appends. */
const PRODUCER_BASE = 1 << 20;
/** More than one, so that a node can refuse a batch and get the next one as leader. */
const BATCHES_AFTER_REFUSAL = 2;

interface InFlight {
  readonly call: HistoryCall;
  readonly question: AppendQuestion;
  readonly bytes: number;
  /** The answer to the last attempt; null while it is not known. */
  answer: ShortAnswer | null;
}

export class ClientStreams {
  readonly #caller: SimCaller;
  #epoch = 0;
  #sequence = 0;

  constructor(caller: SimCaller) {
    this.#caller = caller;
  }

  append(planned: PlannedStream, then: () => void): void {
    const { context, id } = this.#caller;
    const batches: InFlight[] = [];
    for (let at = 0; at < planned.batches; at++) {
      const records: RecordId[] = [];
      for (let nth = 0; nth < planned.records; nth++) records.push(context.nextRecord++);
      const question: AppendQuestion = {
        kind: "append",
        records,
        producerId: PRODUCER_BASE + id,
        epoch: this.#epoch,
        sequence: this.#sequence,
        expectedEndOffset: null,
      };
      this.#sequence += planned.records;
      const call = context.history.begin(id, question, context.timeline.now);
      batches.push({ call, question, bytes: planned.bytes, answer: null });
    }
    this.#send(batches, then);
  }

  /** Sends the first `count` batches. */
  #send(all: readonly InFlight[], then: () => void, count = all.length): void {
    const { path } = this.#caller.context;
    const batches = all.slice(0, count);
    for (const batch of all) batch.answer = null;
    let isOver = false;
    const end = () => {
      if (isOver) return;
      isOver = true;
      this.#settle(all, batches.length, then);
    };
    this.#caller.after(ATTEMPT_MICROS, end);
    const asked = batches.map((batch) => {
      batch.call.attempts++;
      const held = this.#caller.inSession(this.#maker(batch));
      const reply = (answered: NodeReply) => {
        if (isOver) return;
        held.answered(answered);
        batch.answer = answered?.answer ?? null;
        // Answers come in the order of the appends, and nothing is appended after the first
        // failure.
        const next = batches.find(({ answer }) => answer?.kind !== "appended");
        if (answered === null || next === undefined || next.answer !== null) end();
      };
      return { make: held.make, reply };
    });
    path.askInOrder(this.#caller.believedLeader(), asked);
  }

  #maker({ question, bytes }: InFlight): RequestMaker {
    const { encode } = this.#caller.context.values;
    const values = question.records.map((record) => ({ value: encode(record, bytes) }));
    return (requestId, wall) => ({
      kind: "append",
      requestId,
      draft: draftOf(values, wall, question),
      expectedEndOffset: null,
    });
  }

  /** Completes the appends before the first one without an answer, and sends the others again. */
  #settle(batches: readonly InFlight[], sentCount: number, then: () => void): void {
    const left = [...batches];
    for (let first = left[0]; first?.answer?.kind === "appended"; first = left[0]) {
      const { offset, index, term, duplicate } = first.answer;
      this.#caller.learnEnd(offset + first.question.records.length);
      const facts = { kind: "appended", offset, index, term, duplicate } as const;
      this.#caller.finish(first.call, "ok", facts, first.answer.requestId);
      left.shift();
    }
    const answer = left[0]?.answer ?? null;
    const fault = answer?.kind === "fault" ? answer.fault : null;
    const mayRetry = fault === null || RETRY_FAULTS.has(fault.code);
    if (left.length === 0) then();
    else if (batches.length - left.length === sentCount) this.#send(left, then);
    else if (mayRetry || fault.code === "outcome-unknown") {
      if (fault === null) this.#caller.tryAnotherNode();
      else this.#caller.learnFrom(fault);
      const count = fault !== null && mayRetry ? BATCHES_AFTER_REFUSAL : left.length;
      this.#caller.after(this.#caller.drawBackoff(), () => this.#send(left, then, count));
    } else {
      for (const { call } of left) {
        this.#caller.finish(call, "unknown", { kind: "fault", code: fault.code });
      }
      this.#epoch++;
      this.#sequence = 0;
      then();
    }
  }
}
