// Makes one attempt at a record, and decides what follows: the record is finished, is tried again
// after a pause, moves to a retry topic, becomes a dead letter, or stops the worker. outage-watch.ts
// may hold a record back from the last three.

import { AsyncResource } from "node:async_hooks";
import { isThenable } from "../arguments.ts";
import type { DeadLetters, Original } from "../dead-letters/dead-letters.ts";
import { CairnError } from "../errors.ts";
import type { OffsetCommit } from "../groups/claims.ts";
import type { Decoders } from "../groups/group-consumer.ts";
import { withLost } from "../groups/lost-signal.ts";
import type { MemberClock } from "../groups/member-ports.ts";
import type { LogRecord } from "../reads/reader.ts";
import { inRecordSpan } from "../record-traces.ts";
import type { CallLock } from "./call-lock.ts";
import { errorText, isMissingRight } from "./error-texts.ts";
import { HandlerCall, type HandlerFailure } from "./handler-call.ts";
import { type CallStart, FailureHistory, type OutageWatch } from "./outage-watch.ts";
import type { PartitionRunner } from "./partition-runner.ts";
import type { RetryTopics } from "./retry-topics.ts";
import type { Delivery, Handler, WorkPolicy } from "./worker-options.ts";
import type { WorkerStatus } from "./worker-status.ts";

export interface AttemptParts {
  readonly group: string;
  readonly clock: MemberClock;
  readonly policy: WorkPolicy;
  readonly batchTimeoutMs: number;
  readonly handler: Handler<unknown>;
  readonly decoders: Decoders<LogRecord, unknown>;
  readonly deadLetters: DeadLetters | null;
  readonly retries: RetryTopics | null;
  readonly lock: CallLock;
  readonly outages: OutageWatch;
  readonly status: WorkerStatus;
  readonly stop: AbortSignal;
  fail(error: unknown): void;
  emitWarning(code: string, what: string): void;
}

type Outcome = Parameters<PartitionRunner["settle"]>[1];
/** A record that waits for `later` needs no slot. */
type Result = Outcome | { readonly later: Promise<Outcome> };

/** What has happened to a record in this process. */
interface RetryCounts {
  failures: number;
  interruptions: number;
  readonly history: FailureHistory;
}

interface Attempt {
  readonly runner: PartitionRunner;
  /** In the runner's partition, which may belong to a retry topic. */
  readonly offset: number;
  readonly original: Original;
  readonly counts: RetryCounts;
  readonly start: CallStart;
  readonly call: HandlerCall;
  readonly delivery: Delivery;
}

const HANDLER_FAILED = "CAIRN_HANDLER_FAILED";
const BACKOFF_MS_MAX = 30_000;
/** The pause before a held record is retried. Meanwhile other calls may show whether the handler works. */
const HOLD_MS = 1000;
/**
 * A handler can itself cause the loss of its partition, for example by blocking the event loop. So a
 * record fails after this many more interrupted calls than `retries`.
 */
const SPARE_INTERRUPTIONS = 3;
/** A suspect that is retried without end must not keep interrupting all other handlers. */
const CALLS_ALONE_MAX = 10;
/** A suspect that has timed out may still kill the process, so it stays alone for a while. */
const OVERRUN_TIMEOUTS = 3;
const OVERRUN_MS_MAX = 60_000;

export class Attempts {
  readonly #parts: AttemptParts;
  /** The asynchronous context in which the program has started the worker. */
  readonly #scope = new AsyncResource("CairnWorker");
  /** By the partition's id and the offset. They outlast the loss of the partition. */
  readonly #retryCounts = new Map<number, Map<number, RetryCounts>>();

  constructor(parts: AttemptParts) {
    this.#parts = parts;
  }

  /** Another process may have finished records that failed here. */
  forgetBefore({ place }: PartitionRunner, next: number): void {
    const retryCounts = this.#retryCounts.get(place.id);
    for (const offset of retryCounts?.keys() ?? []) if (offset < next) retryCounts?.delete(offset);
  }

  /** Never rejects. */
  async make(runner: PartitionRunner, record: LogRecord): Promise<Result> {
    const { lock, clock, outages, status } = this.#parts;
    const { crashes } = runner;
    try {
      const attempt = this.#prepare(runner, record);
      const refused = this.#maybeRefuse(attempt);
      if (refused !== null) return refused;
      const { offset, original, counts } = attempt;
      const isSuspect = original.wasPoison === true || crashes.isSuspect(offset);
      const isAlone = isSuspect && counts.failures < CALLS_ALONE_MAX;
      const { isSearching } = crashes;
      const noted = isSearching && !isAlone ? crashes.noteCall(offset) : null;
      if (noted !== null) await runner.until(noted);
      const hasLock = noted === null && !isAlone && lock.tryShared();
      if (!hasLock && !(await this.#awaitLock(attempt, isAlone))) return "left";
      const calledAt = isSearching ? clock.now() : 0;
      runner.calls.add(attempt.call);
      const failure = await attempt.call.run(() => this.#handleInScope(attempt));
      if (isSearching) crashes.callEnded(clock.now() - calledAt);
      if (attempt.call.overrun !== null) crashes.callAbandoned(attempt.call.overrun);
      if (isAlone) await this.#unmark(attempt);
      runner.calls.delete(attempt.call);
      lock.release();
      if (failure !== null || attempt.call.mayHaveQuit) return await this.#failed(attempt, failure);
      status.count("done");
      outages.succeeded(attempt.start, counts.history);
      return this.#finished(attempt);
    } catch (error) {
      return this.#stopWith(error);
    }
  }

  #prepare(runner: PartitionRunner, record: LogRecord): Attempt {
    const { clock, batchTimeoutMs, retries, outages } = this.#parts;
    const [{ id, topic, partition }, { offset }] = [runner.place, record];
    const original = retries?.originalOf(topic, record) ?? {
      topic,
      partition,
      partitionId: id,
      record,
      attempts: 0,
      delays: 0,
    };
    const counts = this.#retryCounts.get(id)?.get(offset) ?? {
      failures: 0,
      interruptions: 0,
      history: new FailureHistory(),
    };
    if (outages.hasMetOutage(counts.history)) counts.failures = 0;
    const call = new HandlerCall(clock, batchTimeoutMs, () => this.#claim(runner, offset));
    const facts = {
      topic: original.topic,
      partition: original.partition,
      offset: original.record.offset,
      attempt: original.attempts + counts.failures + 1,
    };
    const delivery = withLost(facts, () => call.lost);
    return { runner, offset, original, counts, start: outages.begin(id), call, delivery };
  }

  /** Moves a record that must not run. Null if it may. */
  #maybeRefuse(attempt: Attempt): Result | null {
    const { policy, retries, deadLetters, outages, emitWarning } = this.#parts;
    const { runner, offset, original, counts, delivery } = attempt;
    if (original.isOrphan) {
      const what = `a retry in ${runner.place.topic} from before ${original.topic} was deleted and created again`;
      const remedy = "delete a group's retry topics together with their source";
      emitWarning("CAIRN_RETRY_TOPIC", `has found ${what}; ${remedy}`);
      // A record of the new topic may have the same offset, and the handler cannot tell them apart.
      if (deadLetters !== null) return this.#giveUp(attempt, new Error(`this is ${what}`));
    }
    const isPoison = runner.crashes.isPoison(offset);
    if (!isPoison && counts.interruptions < policy.retries + SPARE_INTERRUPTIONS) return null;
    const error = isPoison
      ? new Error("the process died twice while it handled only this record")
      : interruptedTooOften(counts);
    if (!isPoison) {
      this.#countFailure(attempt);
      if (outages.holds(attempt.start, counts.history, error)) return null;
    }
    this.#report(error, delivery);
    if (!retries?.hasDelayFor(original)) return this.#giveUp(attempt, error);
    return this.#postpone(retries, attempt, error, isPoison);
  }

  /** False if the runner ends first. */
  async #awaitLock({ runner, offset, original }: Attempt, isAlone: boolean): Promise<boolean> {
    const { lock } = this.#parts;
    if (!(await lock.take(isAlone, runner.ending))) return false;
    if (isAlone) await runner.until(runner.crashes.mark(offset, original.wasPoison === true));
    if (!runner.ending.aborted) return true;
    if (isAlone) void runner.crashes.unmark();
    lock.release();
    return false;
  }

  /** A call that has timed out and still runs keeps its mark, until its record is finished. */
  async #unmark({ runner, call }: Attempt): Promise<void> {
    const overrunMs = Math.min(OVERRUN_TIMEOUTS * this.#parts.batchTimeoutMs, OVERRUN_MS_MAX);
    if (call.overrun !== null) await runner.until(call.overrun, overrunMs);
    // While the mark is stored, a crash in any other call would count against this record.
    if (call.overrun === null) await runner.until(runner.crashes.unmark());
  }

  #claim(runner: PartitionRunner, offset: number): OffsetCommit {
    if (this.#parts.policy.order === "partition") return runner.batch.claim(offset + 1);
    const why = "its commit would pass earlier records that are still running";
    const error = new CairnError(
      "malformed",
      `transaction: consumes does not work with order "key": ${why}`,
    );
    this.#parts.fail(error);
    throw error;
  }

  /** Each call gets a copy of the worker's context, so `enterWith` reaches no other call. */
  #handleInScope(attempt: Attempt): unknown {
    return this.#scope.runInAsyncScope(newScope).runInAsyncScope(this.#handle, this, attempt);
  }

  #handle({ original: { topic, record }, delivery, call }: Attempt): unknown {
    const { group, handler, decoders } = this.#parts;
    const handle = (item: unknown) => {
      // The call may have been abandoned while the codec was at work.
      call.throwIfAborted();
      return inRecordSpan(group, topic, record, () => handler(item, delivery));
    };
    // Each attempt decodes again, because the last one may have modified the value.
    const decoded = decoders.get(topic)?.decode(record);
    return decoded === undefined ? handle(record) : decoded.then(handle, markInvalid);
  }

  #finished({ runner, offset }: Attempt, outcome: Outcome = "finished"): Outcome {
    this.#retryCounts.get(runner.place.id)?.delete(offset);
    return outcome;
  }

  #stopWith(error: unknown): Outcome {
    this.#parts.fail(error);
    return "left";
  }

  async #failed(attempt: Attempt, failure: HandlerFailure | null): Promise<Result> {
    const { policy, retries, outages, status, stop } = this.#parts;
    const { runner, offset, original, counts, call, delivery } = attempt;
    const { batch, place } = runner;
    if (batch.isFinished(offset)) {
      // A transaction has committed the record. Another attempt would double its effect.
      status.count("done");
      if (failure !== null) this.#report(failure.error, delivery);
      return this.#finished(attempt);
    }
    this.#retryCounts.set(
      place.id,
      (this.#retryCounts.get(place.id) ?? new Map()).set(offset, counts),
    );
    // A stop or a lost partition may be the cause, so the record is not blamed.
    if (failure === null || call.isInterrupted || stop.aborted) {
      counts.interruptions++;
      return "left";
    }
    const { error } = failure;
    this.#report(error, delivery);
    // Every record would fail in the same way.
    if (isMissingRight(error)) throw error;
    if (!(await this.#isRetryable(call, error))) return this.#giveUp(attempt, error);
    this.#countFailure(attempt);
    if (counts.failures < policy.retries && original.delays === 0)
      return { later: this.#backOff(attempt) };
    if (outages.holds(attempt.start, counts.history, error))
      return { later: retryAfter(runner, HOLD_MS) };
    if (!retries?.hasDelayFor(original)) return this.#giveUp(attempt, error);
    return this.#postpone(retries, attempt, error, false);
  }

  #countFailure({ start, counts, delivery: { topic, partition, offset } }: Attempt): void {
    this.#parts.outages.failed(start, counts.history, `${topic}/${partition}@${offset}`);
  }

  #postpone(retries: RetryTopics, attempt: Attempt, error: unknown, wasPoison: boolean): Result {
    const { runner, offset, original, delivery } = attempt;
    const retry = { ...original, attempts: delivery.attempt, wasPoison };
    const claim = () => this.#claim(runner, offset);
    return this.#moved(attempt, "delayed", retries.postpone(runner.batch, claim, retry, error));
  }

  async #isRetryable(call: HandlerCall, error: unknown): Promise<boolean> {
    if (invalid.has(error as object)) return false;
    const answer = this.#parts.policy.isRetryable?.(error);
    return (isThenable(answer) ? await call.inTime("isRetryable", answer) : answer) ?? true;
  }

  #report(error: unknown, delivery: Delivery): void {
    const { policy, status, emitWarning } = this.#parts;
    const { topic, partition, offset } = delivery;
    status.count("failed");
    if (policy.onError === undefined)
      emitWarning(
        HANDLER_FAILED,
        `failed at record ${offset} of ${topic}/${partition}: ${errorText(error)}`,
      );
    watchCallback(this.#parts, "onError", policy.onError?.(error, delivery));
  }

  #giveUp(attempt: Attempt, error: unknown): Result {
    const { deadLetters, retries } = this.#parts;
    if (deadLetters === null) throw error;
    const { runner, original, delivery } = attempt;
    const move = async () => {
      await retries?.expectReplay(original.topic, runner.batch.lost);
      return deadLetters(runner.batch, { ...original, attempts: delivery.attempt }, error);
    };
    return this.#moved(attempt, "dead", move());
  }

  #moved(attempt: Attempt, as: "delayed" | "dead", isDurable: Promise<boolean>): Result {
    const settle = (isMoved: boolean) => {
      if (!isMoved) return "left";
      this.#parts.status.count(as);
      return this.#finished(attempt, "moved");
    };
    return { later: isDurable.then(settle, (error) => this.#stopWith(error)) };
  }

  #backOff({ runner, counts, start }: Attempt): Promise<Outcome> {
    const { backoffMs } = this.#parts.policy;
    const verdict = this.#parts.outages.awaitVerdict(start, counts.history, runner.ending);
    const doubledMs = backoffMs * 2 ** Math.min(counts.failures++, 30);
    return retryAfter(runner, Math.min(doubledMs, Math.max(backoffMs, BACKOFF_MS_MAX)), verdict);
  }
}

/** Waits for up to `ms`, and for `verdict`. Jitter keeps records from retrying in step. */
async function retryAfter(
  runner: PartitionRunner,
  ms: number,
  verdict: Promise<void> | null = null,
): Promise<Outcome> {
  await runner.pause(Math.max(1, ms * (1 - Math.random() / 4)));
  if (verdict !== null) await verdict;
  return runner.ending.aborted ? "left" : "again";
}

/** Stops the worker if a callback of the program rejects. The worker does not wait for it. */
export function watchCallback(
  { stop, fail, emitWarning }: Pick<AttemptParts, "stop" | "fail" | "emitWarning">,
  name: "onError" | "onState",
  result: unknown,
): void {
  if (!isThenable(result)) return;
  Promise.resolve(result).catch((failure) => {
    if (stop.aborted)
      emitWarning(HANDLER_FAILED, `has an ${name} that failed: ${errorText(failure)}`);
    else fail(failure);
  });
}

const newScope = () => new AsyncResource("CairnHandler");

/** The errors of records that fail their codec or schema, which no retry can fix. */
const invalid = new WeakSet<object>();

/** An asynchronous codec may only have failed to reach its registry. */
function markInvalid(error: CairnError): never {
  if (error.facts["codec"] !== "rejected") invalid.add(error);
  throw error;
}

function interruptedTooOften({ interruptions }: RetryCounts): CairnError {
  const what = `the partition was lost during ${interruptions} calls of the handler for this record`;
  const why = "it may block the event loop for longer than sessionTimeoutMs";
  return new CairnError("partition-not-owned", `${what}; ${why}`);
}
