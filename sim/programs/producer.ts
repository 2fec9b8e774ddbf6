// A program that appends with the client library. Each call enters the history with the outcome
// that the library reports, so the checkers find an append that was denied and is in the log.

import { type CairnClient, CairnError, type PartitionAppend } from "../../src/client/client.ts";
import { isCompacted } from "../clients/client-topics.ts";
import type { HistoryCall } from "../clients/history.ts";
import type { ProgramOf } from "../plan/programs.ts";
import { outcomeOf, type ProgramEnvironment } from "./program-host.ts";
import { repeat, report, topicOf } from "./schedule.ts";
import { ProgramSend } from "./send.ts";
import type { ServedRecords } from "./served-records.ts";

/** The first attempt may take this long, even with a shorter timeout. */
const FIRST_ATTEMPT_MS = 1000;
/** After its deadline a call has this long to end. */
const LATE_MS = 150;

export class ProducerProgram {
  readonly #environment: ProgramEnvironment;
  readonly #planned: ProgramOf<"producer">;
  readonly #id: number;
  readonly #served: ServedRecords;
  readonly #topic: string;
  readonly #client: CairnClient;

  constructor(
    environment: ProgramEnvironment,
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
    this.#client.destroy();
  }

  async #append(): Promise<PartitionAppend | null> {
    const { prng } = this.#environment;
    const { topic, bytes, abortPerMille } = this.#planned;
    const isKeyed = isCompacted(this.#topic);
    // Records with several keys would go to several partitions, and not be one append.
    const count = isKeyed ? 1 : prng.between(1, this.#planned.records);
    const send = new ProgramSend(this.#environment, this.#served, this.#id, {
      topic: this.#topic,
      partition: null,
      count,
      bytes,
    });
    const { records, call } = send;
    const over = prng.chance(abortPerMille, 1000) ? new AbortController() : null;
    if (over !== null) setTimeout(() => over.abort(null), prng.pick([1, 5, 30, 200]));
    const options = over === null ? {} : { signal: over.signal };
    const outcome = await outcomeOf(
      topic === null
        ? this.#client.append(records, options).then((result) => ({ ...result, partition: 0 }))
        : this.#client
            .topic(this.#topic)
            .append(records, options)
            .then(([result]) => result),
    );
    const isFailed = outcome instanceof CairnError;
    if (isFailed) send.failed(outcome.isOutcomeUnknown ? "unknown" : "fail");
    else send.acknowledged(outcome.offset, outcome.partition);
    this.#checkDuration(call);
    return isFailed ? null : outcome;
  }

  #checkDuration({ id, start, end }: HistoryCall): void {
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
