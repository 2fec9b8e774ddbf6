// A program that appends with the client library. Each call enters the history with the outcome
// that the library reports, so the checkers find an append that was denied and is in the log.

import type { Offset } from "../../src/base/ids.ts";
import { type CairnClient, CairnError, type PartitionAppend } from "../../src/client/client.ts";
import { isCompacted } from "../clients/client-topics.ts";
import type { Call, Question, RecordId } from "../clients/history.ts";
import { keyedRecordOf, newRecordOf } from "../clients/sim-record.ts";
import type { ProgramOf } from "../plan/programs.ts";
import { type Environment, outcomeOf } from "./program-host.ts";
import { repeat, report, topicOf } from "./schedule.ts";
import type { ServedRecords } from "./served-records.ts";

/** The first attempt may take this long, even with a shorter timeout. */
const FIRST_ATTEMPT_MS = 1000;
/** After its deadline a call has this long to end. */
const LATE_MS = 150;

export class Producer {
  readonly #environment: Environment;
  readonly #planned: ProgramOf<"producer">;
  readonly #id: number;
  readonly #served: ServedRecords;
  readonly #topic: string;
  readonly #client: CairnClient;

  constructor(
    environment: Environment,
    planned: ProgramOf<"producer">,
    id: number,
    served: ServedRecords,
  ) {
    const { timeoutMs, attemptTimeoutMs, lingerMs } = planned;
    this.#environment = environment;
    this.#planned = planned;
    this.#id = id;
    this.#served = served;
    this.#topic = topicOf(planned);
    this.#client = environment.connect({ timeoutMs, attemptTimeoutMs, lingerMs });
  }

  async run(): Promise<void> {
    const appends: Promise<PartitionAppend | null>[] = [];
    await repeat(this.#environment, this.#planned, () => {
      for (let left = this.#environment.prng.between(1, this.#planned.count); left > 0; left--) {
        const append = this.#append();
        // An error is thrown below. Until then Node.js must not take it for unhandled.
        append.catch(() => undefined);
        appends.push(append);
      }
    });
    this.#checkOrder((await Promise.all(appends)).filter((result) => result !== null));
    this.#client.close();
  }

  async #append(): Promise<PartitionAppend | null> {
    const { context, prng, stage } = this.#environment;
    const { topic, bytes, abortPerMille } = this.#planned;
    const isKeyed = isCompacted(this.#topic);
    // Records with several keys would go to several partitions, and not be one append.
    const length = isKeyed ? 1 : prng.between(1, this.#planned.records);
    const ids = Array.from({ length }, () => context.nextRecord++);
    const records = ids.map((id) =>
      (isKeyed ? keyedRecordOf : newRecordOf)(context.values, id, bytes),
    );
    const over = prng.chance(abortPerMille, 1000) ? new AbortController() : null;
    if (over !== null) setTimeout(() => over.abort(null), prng.pick([1, 5, 30, 200]));
    const options = over === null ? {} : { signal: over.signal };
    const call = context.history.begin(this.#id, this.#questionOf(ids), stage.now);
    const outcome = await outcomeOf(
      topic === null
        ? this.#client.append(records, options).then((result) => ({ ...result, partition: 0 }))
        : this.#client
            .topic(this.#topic)
            .append(records, options)
            .then(([result]) => result),
    );
    const isFailed = outcome instanceof CairnError;
    if (!isFailed) this.#acknowledged(call, ids[0] as RecordId, outcome);
    else
      context.history.finish(call, outcome.isOutcomeUnknown ? "unknown" : "fail", null, stage.now);
    context.returned(call);
    this.#checkDuration(call);
    return isFailed ? null : outcome;
  }

  /** A program knows nothing of the library's producer ids and sequences. */
  #questionOf(records: readonly RecordId[]): Question {
    const rest = { records, producerId: 0, epoch: 0, sequence: 0, expectedEndOffset: null };
    if (this.#planned.topic === null) return { kind: "append", ...rest };
    return { kind: "topic-append", topic: this.#topic, partition: null, ...rest };
  }

  #acknowledged(call: Call, record: RecordId, { offset, count, partition }: PartitionAppend): void {
    const { context, stage } = this.#environment;
    const ack = this.#served.acks.get(record);
    if (ack === undefined) {
      const first = `the library acknowledged record ${record}`;
      report(this.#environment, "lost-write", first, "no node has acknowledged it");
      return;
    }
    const { kind, index, term, duplicate, requestId } = ack;
    const facts = { kind, offset: offset as Offset, index, term, duplicate };
    call.answeredAs = requestId;
    context.history.finish(call, "ok", facts, stage.now);
    context.topicEnds.set(`${this.#topic}/${partition}`, (offset + count) as Offset);
  }

  #checkDuration({ id, start, end }: Call): void {
    const { topic, timeoutMs } = this.#planned;
    // Looking up a topic is a call of its own.
    const limitMs = (topic === null ? 1 : 2) * (Math.max(FIRST_ATTEMPT_MS, timeoutMs) + LATE_MS);
    if (end - start <= limitMs * 1000) return;
    const first = `call ${id}, an append, took ${end - start} us`;
    report(this.#environment, "call-ends", first, `its timeout is ${timeoutMs} ms`);
  }

  /** The appends to a partition are in the order of the calls, even if these overlap. */
  #checkOrder(results: readonly PartitionAppend[]): void {
    const ends: number[] = [];
    for (const { partition, offset, count } of results) {
      if (offset < (ends[partition] ?? 0)) {
        const first = `an append to ${this.#topic}/${partition} ends at offset ${ends[partition]}`;
        const second = `a later one of the same client is at offset ${offset}`;
        report(this.#environment, "nonmonotonic-send", first, second);
      }
      ends[partition] = offset + count;
    }
  }
}
