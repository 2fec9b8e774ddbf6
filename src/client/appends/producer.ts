// Appends records without duplicates and in order. One batch is in flight at a time and is retried
// until its outcome is known; appends that wait meanwhile become the next batch.
//
// An attempt without an answer may have been carried out. It is repeated with the same sequence,
// and the server answers a duplicate with the offset of the original. If the outcome is still
// unknown at the deadline, the append fails with that error, and the next batch begins a new epoch:
// once it is in the log, the earlier batch can no longer be appended after it.

import { gzipSync } from "node:zlib";
import { type AppendResponse, encodeAppendRequest } from "../../api/proto/cairn-append.ts";
import type { TopicTarget, TransactionStamp } from "../../api/proto/rpc-messages.ts";
import {
  encodeBatch,
  type NewRecord,
  TRANSIENT_EPOCH_MIN,
} from "../../core/entries/record-batch.ts";
import { onAbort } from "../abort-signals.ts";
import { callOptions, maybeCount, maybeText, wrong } from "../arguments.ts";
import type { AppendResult } from "../calls.ts";
import type { ClientTime } from "../client-time.ts";
import { UNSENT } from "../connection/channel.ts";
import type { Route, Routes } from "../connection/routes.ts";
import { CairnError, remedyOf } from "../errors.ts";
import {
  AppendQueue,
  type AppendWaiter,
  Batch,
  NO_CONDITIONS,
  PendingAppend,
  WaitingBytes,
} from "./append-queue.ts";
import { EncodedRecords } from "./encoded-records.ts";
import {
  Acknowledged,
  describeLoss,
  expectedSequence,
  factsOfLoss,
  findLoss,
  fingerprintOf,
  type Loss,
  type ProducerSession,
} from "./lost-records.ts";

export interface ProducerOptions {
  /** From the call of an append until it fails. */
  readonly timeoutMs: number;
  /** How much longer the first attempt may take if `timeoutMs` is too short for it. */
  readonly graceMs: number;
  /** The timeout of one attempt. */
  readonly attemptTimeoutMs: number;
  /** Waiting appends are joined up to these bounds; a larger single append is sent alone. */
  readonly batchBytesMax: number;
  readonly batchRecordsMax: number;
  /** How long a batch that is not full waits for more appends. */
  readonly lingerMs: number;
  /** With more bytes of appends waiting, further ones are refused. */
  readonly queueBytesMax: number;
  readonly compression: "none" | "gzip";
}

/** The conditions of an append. By default it has none. */
export interface AppendOptions {
  /**
   * Appends only if the partition ends exactly here, and else rejects with "end-offset-mismatch".
   * Such an append is sent in a batch of its own.
   */
  readonly expectedEndOffset?: number;
  /**
   * The token of the partition's fence. With another one, or none, an append to a fenced partition
   * rejects with "fenced-off". An append with a token is sent in a batch of its own.
   */
  readonly fencingToken?: string;
  /**
   * Makes the append safe to repeat, also from another process. Within the topic's
   * `idempotencyWindowMs`, a repeat stores nothing and gets the first result, and the same key with other
   * records rejects with "idempotency-key-reused". 1 to 255 bytes. Such an append is a call of its own:
   * it is not compressed, and not ordered with other appends.
   */
  readonly idempotencyKey?: string;
  /** Stops waiting. Records that were sent may be in the log: see `isOutcomeUnknown`. */
  readonly signal?: AbortSignal;
}

export const APPEND_OPTIONS = ["expectedEndOffset", "fencingToken", "idempotencyKey"] as const;

/** Counts since the client was created. */
export interface ProducerCounts {
  /** Attempts whose outcome was not known when they ended. */
  readonly unknownOutcomes: number;
  /** Attempts after the first, of any batch. */
  readonly retries: number;
  /** Batches that a retry found in the log: without a sequence each would be there twice. */
  readonly duplicates: number;
  /** Batches that were acknowledged. */
  readonly batches: number;
  /** The records in those batches. */
  readonly records: number;
}

/** What the producers of one client have in common. */
export interface Totals {
  readonly waiting: WaitingBytes;
  readonly counts: { -readonly [Name in keyof ProducerCounts]: number };
}

export function noTotals(queueBytesMax: number): Totals {
  const counts = { unknownOutcomes: 0, retries: 0, duplicates: 0, batches: 0, records: 0 };
  return { waiting: new WaitingBytes(queueBytesMax), counts };
}

const EPOCH_MAX = 0xffff_ffff;
const PRODUCER_ID_END = 2 ** 48 - 1;
export function drawProducerId(): number {
  return 1 + Math.floor(Math.random() * (PRODUCER_ID_END - 1));
}

/** Every server accepts a batch of this size. Appends are not joined beyond it. */
export const JOINED_BYTES_MAX: number = 4 * 1024 * 1024;
/** An attempt gets more time for a larger batch, as if it travelled at this rate. */
const SLOW_BYTES_PER_MS = 4096;
const JOINED_BYTES_MIN = 64 * 1024;
/**
 * Late appends are failed together at this interval, because a timer for each would cost too much.
 */
const LATE_MS = 50;

/** Shared by all aborted appends; each caller gets a copy. */
const ABORTED = new CairnError("cancelled", "append: aborted, not sent");
const ABORTED_WITH_UNKNOWN_OUTCOME = unknownOutcome(
  new CairnError("cancelled", "append: aborted, sent already"),
);
const NOBODY_WAITS = new CairnError("cancelled", "nobody waits for it", { facts: UNSENT });

/** The default expiry of an idle producer. One that the log forgets sooner was lost with its records. */
const REMEMBERED_MS = 24 * 3_600_000;

export class Producer {
  readonly #routes: Routes;
  readonly #options: ProducerOptions;
  readonly #time: ClientTime;
  #id = drawProducerId();
  #epoch = TRANSIENT_EPOCH_MIN;
  #sequence = 0;
  /** The current batch is sent without producer and sequence. */
  #isPlain = false;
  readonly #acknowledged = new Acknowledged();
  #acknowledgedAt = 0;
  readonly #queue: AppendQueue;
  readonly #waiting: WaitingBytes;
  readonly #topic: { readonly topic?: TopicTarget };
  /** Supplies id and epoch, if the producer appends in transactions. */
  readonly #transactions: { readonly stamp: TransactionStamp } | undefined;
  /** The transaction in which `#sequence` counts. */
  #stamp: TransactionStamp | undefined;
  #joinedBytesMax: number;
  #stopLingering: () => void = () => undefined;
  #running = false;
  #inFlight: Batch | null = null;
  #stopAlarm: (() => void) | null = null;
  #closed: CairnError | null = null;
  readonly counts: Totals["counts"];

  /** Appends to the default topic, or to the partition that `topic` names. */
  constructor(
    routes: Routes,
    options: ProducerOptions,
    time: ClientTime,
    totals: Totals,
    topic?: TopicTarget,
    transactions?: { readonly stamp: TransactionStamp },
  ) {
    this.#transactions = transactions;
    this.#waiting = totals.waiting;
    this.counts = totals.counts;
    this.#queue = new AppendQueue(totals.waiting);
    this.#topic = topic === undefined ? {} : { topic };
    this.#routes = routes;
    this.#options = options;
    this.#time = time;
    this.#joinedBytesMax = options.batchBytesMax;
  }

  /** The offset after the last record that was acknowledged. */
  get end(): number {
    return this.#acknowledged.end;
  }

  /** Copies the records before it returns. */
  append(records: readonly NewRecord[], options: AppendOptions): Promise<AppendResult> {
    return new Promise((resolve, reject) => {
      this.enqueue(records, options, this.#time.now(), { resolve, reject });
    });
  }

  /** As `append`, without a promise. The waiter must not call this producer. */
  enqueue(
    records: readonly NewRecord[],
    options: AppendOptions,
    now: number,
    waiter: AppendWaiter,
  ): void {
    const { expectedEndOffset = null, fencingToken = null, signal } = options;
    const isPlain = expectedEndOffset === null && fencingToken === null;
    const conditions = isPlain ? NO_CONDITIONS : { expectedEndOffset, fencingToken };
    const { timeoutMs } = this.#options;
    const append = new PendingAppend(
      new EncodedRecords(records),
      conditions,
      now,
      timeoutMs,
      waiter,
    );
    const refusal = this.#refusal(append, signal);
    if (refusal !== null) {
      append.reject(refusal);
      return;
    }
    if (signal !== undefined) append.settled = onAbort(signal, () => this.#abort(append));
    this.#queue.push(append);
    if (this.#isReadyToSend()) this.#stopLingering();
    if (this.#stopAlarm === null) this.#setAlarm();
    if (!this.#running) void this.#run();
  }

  close(error: CairnError): void {
    this.#closed = error;
    this.#stopLingering();
    this.#stopAlarm?.();
    for (let next = this.#queue.first; next !== null; next = this.#queue.first) {
      this.#queue.delete(next);
      next.reject(error);
    }
    const batch = this.#inFlight;
    for (const append of batch?.appends ?? []) {
      append.reject(batch?.mayBeInLog === true ? unknownOutcome(error) : error);
    }
  }

  #refusal({ records, bytes }: PendingAppend, signal: AbortSignal | undefined): CairnError | null {
    if (this.#closed !== null) return this.#closed;
    if (records.count === 0) return new CairnError("malformed", "append: at least one record");
    if (signal?.aborted === true) return ABORTED;
    return this.#waiting.refusal(bytes);
  }

  #abort(append: PendingAppend): void {
    const { batch } = append;
    if (batch === null) this.#queue.delete(append);
    // If the batch was not sent yet, it is sent without this append.
    append.reject(batch?.mayBeInLog === true ? ABORTED_WITH_UNKNOWN_OUTCOME : ABORTED);
  }

  #setAlarm(): void {
    const next = this.#inFlight?.appends.find(({ isSettled }) => !isSettled) ?? this.#queue.first;
    const expire = () => {
      this.#expire(null);
      this.#setAlarm();
    };
    const leftMs = (next?.deadline ?? 0) + this.#options.graceMs - this.#time.now();
    this.#stopAlarm =
      next === null ? null : (this.#time.alarm?.(Math.max(0, leftMs) + LATE_MS, expire) ?? null);
  }

  /** Rejects the appends whose deadline has passed; others in their batch may continue. */
  #expire(cause: CairnError | null): void {
    const now = this.#time.now() - (cause === null ? this.#options.graceMs : 0);
    const why = cause === null ? "" : `: ${cause.message}`;
    const batch = this.#inFlight;
    for (const append of batch?.appends ?? []) {
      if (append.deadline > now) break;
      if (append.isSettled) continue;
      const error = new CairnError("deadline-exceeded", `no answer until the deadline${why}`, {
        facts: batch?.mayBeInLog === true ? {} : UNSENT,
        cause,
      });
      append.reject(batch?.mayBeInLog === true ? unknownOutcome(error) : error);
    }
    const message = `not sent, earlier appends took until the deadline${why}`;
    const late = new CairnError("deadline-exceeded", message, { facts: UNSENT, cause });
    for (let next = this.#queue.first; next !== null; next = this.#queue.first) {
      if (next.deadline > now) break;
      this.#queue.delete(next);
      next.reject(late);
    }
  }

  async #run(): Promise<void> {
    this.#running = true;
    try {
      while (this.#queue.first !== null) {
        if (this.#options.lingerMs > 0) await this.#linger(this.#queue.first.madeAt);
        // Appends that are made together become one batch, and batches share a call.
        await this.#time.endOfTick?.();
        if (this.#queue.first === null) continue;
        const { batchRecordsMax } = this.#options;
        await this.#deliver(this.#queue.takeBatch(this.#joinedBytesMax, batchRecordsMax));
      }
    } finally {
      this.#running = false;
    }
  }

  /** Waits until the oldest append has waited for `lingerMs`, or the batch should be sent. */
  async #linger(oldestAt: number): Promise<void> {
    const leftMs = oldestAt + this.#options.lingerMs - this.#time.now();
    if (leftMs <= 0 || this.#isReadyToSend()) return;
    const stopped = new Promise<void>((resolve) => {
      this.#stopLingering = resolve;
    });
    await Promise.race([this.#time.pause(leftMs), stopped]);
    this.#stopLingering = () => undefined;
  }

  /** Whether the batch is full, or has a condition. */
  #isReadyToSend(): boolean {
    const { bytes, records, hasConditional } = this.#queue;
    const isFull = bytes >= this.#joinedBytesMax || records >= this.#options.batchRecordsMax;
    return isFull || hasConditional;
  }

  /** Returns whether the log has all of them. */
  async #deliver(batch: Batch): Promise<boolean> {
    this.#inFlight = batch;
    try {
      const response = await this.#send(batch);
      this.#checkOffset(response);
      this.#delivered(batch, response);
      return true;
    } catch (error) {
      const isKnown = error instanceof CairnError;
      // After an error in this library the log may expect another sequence.
      if (!isKnown) this.#renew();
      const isAboutOne = isKnown
        ? !error.isOutcomeUnknown && isAboutRecords(error)
        : !batch.mayBeInLog;
      if (isAboutOne && batch.appends.length > 1) {
        await this.#deliverHalves(batch);
      } else {
        for (const append of batch.appends) append.reject(error as CairnError);
        if (isKnown) this.#expire(error);
      }
      return false;
    } finally {
      this.#inFlight = null;
    }
  }

  /** One invalid append must not fail the others of a batch. */
  async #deliverHalves({ appends, bytes }: Batch): Promise<void> {
    const middle = appends.length >> 1;
    const halves = [new Batch(appends.slice(0, middle)), new Batch(appends.slice(middle))];
    let isWhole = true;
    for (const half of halves) isWhole = (await this.#deliver(half)) && isWhole;
    // No append was invalid: the server has a lower limit for a batch.
    if (isWhole) this.#joinedBytesMax = Math.max(JOINED_BYTES_MIN, Math.ceil(bytes / 2));
  }

  /** Offsets only grow, unless the log was restored from an older backup. */
  #checkOffset({ offset }: AppendResponse): void {
    const loss = this.#acknowledged.since(offset);
    if (loss === null) return;
    this.#acknowledged.forget();
    this.#renew();
    const what = `${describeLoss(loss)} are lost: the log was restored from an older backup`;
    const message = `${what}; this append is in it, at offset ${offset}`;
    const facts = { ...factsOfLoss(loss), offset: `${offset}` };
    throw new CairnError("records-lost", message, { facts, isOutcomeUnknown: true });
  }

  #delivered({ appends, first }: Batch, response: AppendResponse): void {
    const { term } = response;
    let { offset } = response;
    for (const append of appends) {
      const count = append.records.count;
      append.resolve({ offset, count, term });
      offset += count;
    }
    const count = offset - response.offset;
    this.counts.batches++;
    this.counts.records += count;
    if (response.duplicate) this.counts.duplicates++;
    if (!this.#isPlain) this.#sequence += count;
    if (first !== null && this.#stamp === undefined)
      this.#acknowledged.add(response.offset, count, first);
    this.#acknowledgedAt = this.#time.now();
  }

  /** After an attempt with an unknown outcome, no error proves that the batch is not in the log. */
  #send(batch: Batch): Promise<AppendResponse> {
    return this.#retry(batch).catch((error: unknown) => {
      throw batch.isOutcomeUnknown && error instanceof CairnError
        ? this.#failWithUnknownOutcome(error)
        : error;
    });
  }

  /** Retries until the outcome of the batch is known, or all of its appends have failed. */
  async #retry(batch: Batch): Promise<AppendResponse> {
    const route = this.#routes.toLeader();
    this.#isPlain = false;
    for (let attempt = 0; ; attempt++) {
      if (attempt > 0) this.counts.retries++;
      const outcome = await this.#attempt(route, batch);
      if (!(outcome instanceof CairnError)) return outcome;
      const remedy = remedyOf(outcome);
      if (remedy === "retry-if-idempotent") {
        batch.isOutcomeUnknown = true;
        this.counts.unknownOutcomes++;
      }
      // The client has closed the connection while the batch was on its way.
      if (outcome.code === "closed" && batch.isSent) batch.isOutcomeUnknown = true;
      batch.isSent = false;
      if (await this.#canSendAnew(batch, outcome)) continue;
      if (outcome.code === "other-cluster") throw await this.#inOtherCluster(outcome);
      const isFinal = remedy === "give-up" || (batch.isOutcomeUnknown && this.#isPlain);
      if (!isFinal && !this.#isOver(batch)) {
        this.#expire(outcome);
        await route.failed(outcome, this.#leftMs(batch, route));
        if (!this.#isOver(batch)) continue;
      } else if (attempt === 0 && remedy !== "give-up") route.timedOut();
      throw outcome;
    }
  }

  #isOver(batch: Batch): boolean {
    return this.#closed !== null || this.#time.now() >= batch.deadline || batch.isSettled;
  }

  /** Whether a refused batch can be sent again at once, with a new producer or without one. */
  async #canSendAnew(batch: Batch, outcome: CairnError): Promise<boolean> {
    if (this.#transactions !== undefined) return false;
    if (outcome.code === "sequence-gap" && this.#sequence > 0) {
      await this.#checkLog(batch, outcome);
      // Nothing is lost: the log has forgotten a producer that was idle for long. A batch that was
      // certainly not appended can be sent as a new producer's.
      if (batch.isOutcomeUnknown) return false;
      this.#renew();
    } else if (hasTooManyProducers(outcome) && !batch.isOutcomeUnknown && this.#sequence === 0) {
      // The log cannot remember one more producer, perhaps for an hour. The batch is sent without a
      // sequence, and repeated only if an attempt was certainly not carried out.
      this.#isPlain = true;
    } else {
      return false;
    }
    batch.request = null;
    return true;
  }

  /** The log expects an earlier sequence: throws if it has lost records. */
  async #checkLog({ isOutcomeUnknown }: Batch, { facts }: CairnError): Promise<void> {
    const loss = await this.#lossIn(this.#routes, Number(facts["expected"]));
    if (loss === null) return;
    this.#acknowledged.forget();
    this.#renew();
    const what = `${describeLoss(loss)} are lost: the log was restored from an older backup`;
    const message = isOutcomeUnknown ? what : `${what}; this append is not in it`;
    throw new CairnError("records-lost", message, { facts: factsOfLoss(loss) });
  }

  /** Adds to the error which acknowledged records the new cluster does not have. */
  async #inOtherCluster(error: CairnError): Promise<CairnError> {
    if (this.#acknowledged.records === 0) return error;
    const routes = this.#routes.toSuccessor();
    try {
      const { attemptTimeoutMs } = this.#options;
      const expected = await expectedSequence(routes, attemptTimeoutMs, this.#session);
      const isRemembered = this.#time.now() - this.#acknowledgedAt < REMEMBERED_MS;
      const loss = await this.#lossIn(routes, expected, isRemembered);
      if (loss === null) return error;
      const message = `${error.message}. ${describeLoss(loss)} are not in its log`;
      return new CairnError(error.code, message, {
        facts: { ...error.facts, ...factsOfLoss(loss) },
      });
    } catch (failure) {
      if (!(failure instanceof CairnError)) throw failure;
      return error;
    } finally {
      routes.close();
    }
  }

  #lossIn(routes: Routes, expected: number, mayHaveGap = false): Promise<Loss | null> {
    const { attemptTimeoutMs } = this.#options;
    return findLoss(
      routes,
      attemptTimeoutMs,
      this.#session,
      expected,
      this.#acknowledged,
      mayHaveGap,
    );
  }

  get #session(): ProducerSession {
    return { ...this.#topic, id: this.#id, epoch: this.#epoch, sequence: this.#sequence };
  }

  async #attempt(route: Route, batch: Batch): Promise<AppendResponse | CairnError> {
    try {
      await this.#routes.checked(this.#leftMs(batch, route), undefined);
      const channel = route.next();
      const response = await channel.appends.send({
        request: () => this.#requestOf(batch),
        bytes: batch.bytes,
        callBytesMax: this.#joinedBytesMax,
        timeoutMs: this.#leftMs(batch, route),
      });
      this.#routes.succeeded(channel);
      return response;
    } catch (error) {
      if (error instanceof CairnError) return error;
      throw error;
    }
  }

  /** The time for one attempt; the last one ends at the deadline. */
  #leftMs(batch: Batch, route: Route): number {
    const leftMs = batch.deadline + this.#options.graceMs - this.#time.now();
    const uploadMs = Math.max(0, batch.bytes - JOINED_BYTES_MAX) / SLOW_BYTES_PER_MS;
    const attemptMs = this.#options.attemptTimeoutMs * route.timeoutFactor();
    return Math.max(1, Math.min(leftMs, attemptMs + Math.ceil(uploadMs)));
  }

  /** Called when the request is sent. */
  #requestOf(batch: Batch): Buffer {
    batch.removeSettled();
    if (batch.request === null) {
      const { records } = batch;
      const first = records[0]?.decode(1)[0];
      if (first === undefined) throw NOBODY_WAITS;
      batch.first = fingerprintOf(first);
      batch.request = this.#encode(records, batch.conditions);
    }
    batch.isSent = true;
    return batch.request;
  }

  #encode(records: readonly EncodedRecords[], conditions: Batch["conditions"]): Buffer {
    const stamp = this.#transactions?.stamp;
    if (stamp !== this.#stamp) [this.#stamp, this.#sequence] = [stamp, 0];
    const producerId = this.#isPlain ? 0 : this.#id;
    const epoch = this.#isPlain ? 0 : this.#epoch;
    const sequence = this.#isPlain ? 0 : this.#sequence;
    const gzip = this.#options.compression === "gzip" ? compress(records) : null;
    const request = { producerId, epoch, sequence, ...this.#topic, ...conditions, ...stamp };
    if (gzip === null) return EncodedRecords.request(records, request);
    return encodeAppendRequest({ records: [], gzip, ...request });
  }

  #failWithUnknownOutcome(error: CairnError): CairnError {
    this.#sequence = 0;
    if (++this.#epoch > EPOCH_MAX) this.#renew();
    return unknownOutcome(error);
  }

  #renew(): void {
    this.#id = drawProducerId();
    this.#epoch = TRANSIENT_EPOCH_MIN;
    this.#sequence = 0;
  }
}

/** The log remembers as many producers as it can, all of them active lately. */
function hasTooManyProducers({ code, facts }: CairnError): boolean {
  return code === "overloaded" && facts["what"] === "producers";
}

/** Other appends in the same batch may be valid. */
function isAboutRecords(error: CairnError): boolean {
  return error.code === "record-too-large" || error.code === "malformed";
}

/** Smaller batches do not get smaller with gzip. */
const COMPRESSED_BYTES_MIN = 256;

/** Null when compression does not make the batch smaller. */
function compress(appends: readonly EncodedRecords[]): Uint8Array | null {
  // PERF: this loop is several times as fast as `flatMap`.
  const records: NewRecord[] = [];
  for (const append of appends) for (const record of append.decode()) records.push(record);
  const plain = encodeBatch(records);
  if (plain.length < COMPRESSED_BYTES_MIN) return null;
  const gzip = gzipSync(plain, { level: 1 });
  return gzip.length < plain.length ? gzip : null;
}

/** An error after which the records may be in the log. */
function unknownOutcome(error: CairnError): CairnError {
  const message = `outcome unknown, the records may be in the log: ${error.message}`;
  const { facts, code } = error;
  // A program must act on these codes, so they stay.
  const isKept = ["closed", "cancelled", "records-lost", "other-cluster"].includes(code);
  const known = isKept ? code : "outcome-unknown";
  return new CairnError(known, message, { facts, isOutcomeUnknown: true, cause: error });
}

/** The checked options of an append. */
export function appendOptions<Options extends AppendOptions>(
  options: Options,
  known: readonly (keyof Options & string)[] = APPEND_OPTIONS,
): AppendOptions {
  const given = callOptions("append", options, known);
  const { expectedEndOffset, fencingToken, idempotencyKey: key, signal } = given;
  // PERF: most appends have no condition.
  if (expectedEndOffset === undefined && fencingToken === undefined && key === undefined)
    return given;
  const end = maybeCount("append: expectedEndOffset", expectedEndOffset);
  const token = maybeText("append: fencingToken", fencingToken);
  // UTF-8 would give all lone surrogates the same bytes.
  if (key !== undefined && (typeof key !== "string" || !key.isWellFormed()))
    throw wrong("append: idempotencyKey", "text", key);
  return {
    ...(key === undefined ? {} : { idempotencyKey: key }),
    ...(end === undefined ? {} : { expectedEndOffset: end }),
    ...(token === undefined ? {} : { fencingToken: token }),
    ...(signal === undefined ? {} : { signal }),
  };
}
