// Makes one attempt at a record, and decides what follows: the record is finished, is tried again
// after a pause, moves to a retry topic, becomes a dead letter, or stops the worker. outage-watch.ts
// and lost-dependencies.ts may hold a record back from the last three.

import { AsyncResource } from "node:async_hooks";
import { isThenable } from "../arguments.ts";
import type { DeadLetters, Original } from "../dead-letters/dead-letters.ts";
import { CairnError } from "../errors.ts";
import type { OffsetCommit } from "../groups/claims.ts";
import type { Decoders } from "../groups/group-consumer.ts";
import { withLost } from "../groups/lost-signal.ts";
import type { MemberClock } from "../groups/member-ports.ts";
import { type ClientTask, enterStep } from "../open-tasks.ts";
import type { LogRecord } from "../reads/reader.ts";
import { inRecordSpan } from "../record-traces.ts";
import type { CallLock } from "./call-lock.ts";
import { findRetryLater, findUnreachable, isMissingRight } from "./error-kinds.ts";
import { errorText } from "./error-texts.ts";
import { HandlerCall, type HandlerFailure } from "./handler-call.ts";
import type { LostDependencies } from "./lost-dependencies.ts";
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
  readonly dependencies: LostDependencies;
  readonly status: WorkerStatus;
  readonly stop: AbortSignal;
  readonly task: ClientTask;
  fail(error: unknown): void;
  emitWarning(code: string, what: string): void;
}

type Outcome = Parameters<PartitionRunner["settle"]>[1];
/** A record that waits for `later` needs no slot. */
type Result = Outcome | { readonly later: Promise<Outcome> };

/** Whose fault a failure is. A `cause` names a dependency that cannot be reached. */
type Blame = "record" | "unknown" | { readonly cause: unknown };

/** What has happened to a record in this process. */
interface RetryCounts {
  /** Its quick retries. They start again after an outage. */
  failures: number;
  allFailures: number;
  /** How often it was held. */
  holds: number;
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
/**
 * The pause before a held record is retried, which grows by a quarter each time. Meanwhile other calls may
 * show whether the handler works.
 */
const HOLD_MS_MIN = 1000;
const HOLD_MS_MAX = 5000;
/** A record that has more retries than this is held for its dependency before they are over. */
const BLIP_FAILURES_MAX = 3;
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
    const { lock, clock, outages, dependencies, status } = this.#parts;
    const { crashes } = runner;
    const start = outages.begin();
    try {
      const attempt = this.#prepare(runner, record, start);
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
      outages.succeeded(start, counts.history);
      dependencies.succeeded(counts);
      return this.#finished(attempt);
    } catch (error) {
      return this.#stopWith(error);
    } finally {
      outages.ended(start);
    }
  }

  #prepare(runner: PartitionRunner, record: LogRecord, start: CallStart): Attempt {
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
      allFailures: 0,
      holds: 0,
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
      stopping: this.#parts.stop,
    };
    const delivery = withLost(facts, () => call.lost);
    return { runner, offset, original, counts, start, call, delivery };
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
    return this.#scope.runInAsyncScope(() => {
      enterStep({ task: this.#parts.task, run: attempt.call });
      return this.#handle(attempt);
    });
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

  #finished({ runner, offset, counts }: Attempt, outcome: Outcome = "finished"): Outcome {
    this.#parts.dependencies.release(counts);
    this.#parts.status.recordFinished(counts);
    this.#retryCounts.get(runner.place.id)?.delete(offset);
    return outcome;
  }

  #stopWith(error: unknown): Outcome {
    this.#parts.fail(error);
    return "left";
  }

  async #failed(attempt: Attempt, failure: HandlerFailure | null): Promise<Result> {
    const { dependencies, status, stop } = this.#parts;
    const { runner, offset, counts, call, delivery } = attempt;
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
    status.recordFailed(counts, error, delivery.topic);
    const later = findRetryLater(error);
    if (later !== undefined) {
      dependencies.release(counts);
      return { later: retryAfter(runner, later.delayMs) };
    }
    this.#report(error, delivery);
    // Every record would fail in the same way.
    if (isMissingRight(error)) throw error;
    const blame = await this.#blame(call, error);
    if (blame === "record") return this.#giveUp(attempt, error);
    return this.#retryOrSetAside(attempt, error, blame);
  }

  /** Finds out what an error says. The program's word counts before the default rule. */
  async #blame(call: HandlerCall, error: unknown): Promise<Blame> {
    if (invalid.has(error as object)) return "record";
    const { policy } = this.#parts;
    const ask = (name: "isOutage" | "isRetryable") => {
      const answer = policy[name]?.(error);
      return isThenable(answer) ? call.inTime(name, answer) : answer;
    };
    const cause = findUnreachable(error);
    if (policy.isOutage !== undefined && (await ask("isOutage"))) return { cause: cause ?? error };
    if (!((await ask("isRetryable")) ?? true)) return "record";
    return policy.isOutage === undefined && cause !== undefined ? { cause } : "unknown";
  }

  #retryOrSetAside(attempt: Attempt, error: unknown, blame: Exclude<Blame, "record">): Result {
    const { policy, retries, deadLetters, outages, dependencies } = this.#parts;
    const { runner, original, counts, start } = attempt;
    // A dependency that comes back may first fail in other ways, so the quick retries start again.
    if (blame === "unknown" && dependencies.release(counts)) counts.failures = 0;
    this.#countFailure(attempt);
    const hasDelay = retries?.hasDelayFor(original) === true;
    const isSpent = counts.failures >= policy.retries || original.delays > 0;
    const awaitsDependency =
      blame !== "unknown" &&
      !hasDelay &&
      (isSpent || counts.allFailures > BLIP_FAILURES_MAX) &&
      dependencies.holds(counts, { ...blame, error, atMs: start.atMs }, runner.ending);
    const stays = !isSpent || outages.holds(start, counts.history, error) || awaitsDependency;
    // Without a place for the record, a turn would stop the worker.
    const mayTakeTurn =
      (isSpent || counts.allFailures > policy.retries) &&
      (hasDelay || (deadLetters !== null && !awaitsDependency));
    const source = original.delays > 0 ? "retries" : "topic";
    if (stays && !(mayTakeTurn && outages.takeTurn(source)))
      return { later: isSpent ? hold(attempt) : this.#backOff(attempt) };
    if (!retries?.hasDelayFor(original)) return this.#giveUp(attempt, error);
    return this.#postpone(retries, attempt, error, false);
  }

  #countFailure({ start, counts, delivery: { topic, partition, offset } }: Attempt): void {
    counts.allFailures++;
    this.#parts.outages.failed(start, counts.history, `${topic}/${partition}@${offset}`);
  }

  #postpone(retries: RetryTopics, attempt: Attempt, error: unknown, wasPoison: boolean): Result {
    const { runner, offset, original, delivery } = attempt;
    const retry = { ...original, attempts: delivery.attempt, wasPoison };
    const claim = () => this.#claim(runner, offset);
    return this.#moved(attempt, "delayed", retries.postpone(runner.batch, claim, retry, error));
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
    const ms = Math.min(doubledMs, Math.max(backoffMs, BACKOFF_MS_MAX));
    return retryAfter(runner, withJitter(ms), verdict);
  }
}

function hold({ runner, counts }: Attempt): Promise<Outcome> {
  const ms = Math.min(HOLD_MS_MIN * 1.25 ** counts.holds++, HOLD_MS_MAX);
  return retryAfter(runner, withJitter(ms));
}

/** Shortens a pause a little, so that records do not retry in step. */
function withJitter(ms: number): number {
  return ms * (1 - Math.random() / 4);
}

/** Waits for `ms`, and for `verdict`. */
async function retryAfter(
  runner: PartitionRunner,
  ms: number,
  verdict: Promise<void> | null = null,
): Promise<Outcome> {
  await runner.pause(Math.max(1, ms));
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
