// One transaction, from the program's function to its outcome. It is committed only if the function
// and all of its appends have succeeded. Only an unanswered commit leaves the outcome unknown.

import type { NewRecord } from "../../core/entries/record-batch.ts";
import { aborted, unlessAborted } from "../abort-signals.ts";
import { copyRecords } from "../appends/encoded-records.ts";
import { appendOptions } from "../appends/producer.ts";
import type { TopicAppendOptions, TopicAppendResult } from "../appends/topic-appends.ts";
import { maybeCount, type RecordInput, recordsOf, topicName } from "../arguments.ts";
import { CairnError, remedyOf, unknownOutcome } from "../errors.ts";
import type { OffsetCommit } from "../groups/claims.ts";
import { warnOfIgnored } from "../options.ts";
import type { Topic } from "../topics.ts";
import { type TypedRecordInput, TypedTopic } from "../typed-topic.ts";
import type { Session } from "./session.ts";

/** What the function of a transaction appends with. */
export interface Transaction {
  /**
   * Returns a topic whose appends belong to this transaction. It can be any topic but `default`.
   */
  topic(name: string | Topic): TransactionTopic<RecordInput>;
  /** The same, for a typed topic. */
  topic<Value, Input, Key = string>(
    topic: TypedTopic<Value, Input, Key>,
  ): TransactionTopic<TypedRecordInput<Input, Key>>;
}

/** A topic within a transaction. Get it with `tx.topic(name)`. */
export interface TransactionTopic<Input> {
  /** As `Topic.append`. The commit waits for it. If it fails, the transaction is aborted. */
  append(records: readonly Input[], options?: Options): Promise<TopicAppendResult>;
}

type Options = Omit<TopicAppendOptions, "signal" | "idempotencyKey">;
const OPTIONS = ["partition", "expectedEndOffset", "fencingToken"] as const;

export class TransactionRun {
  /** Final once `run` has settled. */
  outcome: "committed" | "aborted" | "unknown" = "aborted";
  readonly #session: Session;
  readonly #claim: OffsetCommit | null;
  /** Each settles with its append, and never rejects. */
  readonly #pending = new Set<Promise<unknown>>();
  /** Aborted with the first failure. */
  readonly #failed = new AbortController();
  /** Settles when all earlier appends are queued. A schema may be asynchronous. */
  #queued: Promise<unknown> = Promise.resolve();
  /** How many appends wait for their turn. */
  #waiting = 0;
  #hasAppended = false;
  #isClosed = false;

  constructor(session: Session, claim: OffsetCommit | null) {
    this.#session = session;
    this.#claim = claim;
  }

  /** Whether the program's function has ended, or no longer counts. */
  get isOver(): boolean {
    return this.#isClosed;
  }

  async run<Result>(
    work: (tx: Transaction) => Result | Promise<Result>,
    signal: AbortSignal | undefined,
  ): Promise<Result> {
    if (signal?.aborted) throw aborted(signal);
    let result: Result;
    try {
      result = await unlessAborted(this.#perform(work), signal);
    } catch (error) {
      this.#isClosed = true;
      this.#failed.abort(error);
      // An append that is still queued must not become part of the session's next transaction.
      await Promise.all(this.#pending);
      if (this.#hasAppended) await this.#session.abort();
      throw notCommitted(error);
    }
    if (this.#hasAppended || this.#claim !== null) await this.#commit();
    this.outcome = "committed";
    return result;
  }

  async #perform<Result>(work: (tx: Transaction) => Result | Promise<Result>): Promise<Result> {
    const topic = (to: string | TypedTopic<unknown>) => ({
      append: (records: readonly RecordInput[], options: Options = {}) => {
        return this.#track(() => this.#append(to, records, options));
      },
    });
    const result = await work({ topic } as Transaction);
    while (this.#pending.size > 0) await Promise.all(this.#pending);
    this.#isClosed = true;
    this.#failed.signal.throwIfAborted();
    return result;
  }

  #track(append: () => Promise<TopicAppendResult>): Promise<TopicAppendResult> {
    if (this.#isClosed)
      return Promise.reject(new CairnError("transaction-state", "append: the transaction is over"));
    const appended = append();
    const settled: Promise<unknown> = appended
      .catch((error) => this.#failed.abort(error))
      .then(() => this.#pending.delete(settled));
    this.#pending.add(settled);
    return appended;
  }

  async #append(
    to: string | TypedTopic<unknown>,
    records: readonly RecordInput[],
    options: Options,
  ): Promise<TopicAppendResult> {
    const isTyped = to instanceof TypedTopic;
    const appends = this.#session.appendsTo(topicName("topic: name", to));
    const conditions = appendOptions(options, OPTIONS);
    if (conditions.signal)
      warnOfIgnored('append has no option "signal" in a transaction (the transaction has)');
    const partition = maybeCount("append: partition", options?.partition);
    const check = (given: readonly RecordInput[]): NewRecord[] => recordsOf("append", given);
    const { signal } = this.#failed;
    const place = partition === undefined ? {} : { partition };
    const given = { ...conditions, ...place, signal };
    const send = (checked: readonly NewRecord[]): Promise<TopicAppendResult> => {
      signal.throwIfAborted();
      this.#hasAppended = true;
      return appends.append(checked, given);
    };
    if (isTyped) return this.#inTurn(to.encode(records).then(check), send);
    if (this.#waiting === 0) return send(check(records));
    return this.#inTurn(Promise.resolve(copyRecords(check(records))), send);
  }

  /** Sends the records after those of all earlier appends. */
  async #inTurn(
    checked: Promise<readonly NewRecord[]>,
    send: (records: readonly NewRecord[]) => Promise<TopicAppendResult>,
  ): Promise<TopicAppendResult> {
    const { signal } = this.#failed;
    this.#queued = Promise.allSettled([this.#queued, checked]).then(() => undefined);
    this.#waiting++;
    try {
      // Waits abortably, because a codec may hang, and aborting the transaction waits for this append.
      await unlessAborted(this.#queued, signal).catch(() => undefined);
      signal.throwIfAborted();
      return send(await checked);
    } finally {
      this.#waiting--;
    }
  }

  async #commit(): Promise<void> {
    const [session, claim] = [this.#session, this.#claim];
    let isOutcomeUnknown = false;
    for (;;) {
      try {
        return await session.commit(claim?.offsets() ?? null);
      } catch (failure) {
        const error = failure as CairnError;
        isOutcomeUnknown ||= error.isOutcomeUnknown;
        if (await claim?.mayRetry(error)) continue;
        // An abort also fences a commit that is still on its way. It needs a cluster that answers.
        const isAborted = remedyOf(error) === "give-up" && (await session.abort());
        if (isAborted || !isOutcomeUnknown) throw notCommitted(error);
        this.outcome = "unknown";
        throw unknownOutcome(error);
      }
    }
  }
}

/** No reader gets the records of an aborted transaction, whatever became of its appends. */
export function notCommitted(error: unknown): unknown {
  if (!(error instanceof CairnError)) return error;
  const { code, facts, retryAfterMs } = error;
  if (code !== "producer-fenced" && !error.isOutcomeUnknown) return error;
  const why =
    code === "producer-fenced"
      ? "its timeoutMs has passed, or an operator ended it"
      : "a call failed";
  const known = code === "outcome-unknown" ? "unreachable" : code;
  const message = `the transaction was aborted: ${why} (${error.message})`;
  return new CairnError(known, message, { facts, retryAfterMs, cause: error });
}
