// The appends of a client that wait to be sent, in the order of the calls. Adding, removing and
// taking one costs the same however many wait.

import { APPEND_RECORDS_MAX } from "../../api/proto/cairn-append.ts";
import type { NewRecord } from "../../core/entries/record-batch.ts";
import type { AppendResult } from "../calls.ts";
import { CairnError } from "../errors.ts";
import type { EncodedRecords } from "./encoded-records.ts";
import type { Fingerprint } from "./lost-records.ts";

/** The conditions of an append. Appends with a condition are not joined with others. */
export interface QueuedConditions {
  readonly expectedEndOffset: number | null;
  readonly fencingToken: string | null;
}

export const NO_CONDITIONS: QueuedConditions = { expectedEndOffset: null, fencingToken: null };

function ignore(): void {}

/** Gets the outcome of an append, once. */
export interface AppendWaiter {
  resolve(result: AppendResult): void;
  /** Fails the append. It gets the client's copy of the records, since the program may have changed its own. */
  reject(error: CairnError, records: EncodedRecords): void;
}

/** One call of `append`. */
export class PendingAppend {
  readonly records: EncodedRecords;
  readonly bytes: number;
  readonly conditions: QueuedConditions;
  readonly madeAt: number;
  readonly deadline: number;
  /** In the queue. */
  before: PendingAppend | null = null;
  after: PendingAppend | null = null;
  /** The batch that it was taken into; null while it waits. */
  batch: Batch | null = null;
  isSettled = false;
  readonly #waiter: AppendWaiter;

  constructor(
    records: EncodedRecords,
    conditions: QueuedConditions,
    madeAt: number,
    timeoutMs: number,
    waiter: AppendWaiter,
  ) {
    this.records = records;
    this.conditions = conditions;
    this.madeAt = madeAt;
    this.deadline = madeAt + timeoutMs;
    this.bytes = records.bytes;
    this.#waiter = waiter;
  }

  get isConditional(): boolean {
    const { expectedEndOffset, fencingToken } = this.conditions;
    return expectedEndOffset !== null || fencingToken !== null;
  }

  /** Stops listening to the abort signal. */
  settled: () => void = ignore;

  resolve(result: AppendResult): void {
    if (this.isSettled) return;
    this.isSettled = true;
    this.settled();
    this.#waiter.resolve(result);
  }

  reject(error: CairnError): void {
    if (this.isSettled) return;
    this.isSettled = true;
    this.settled();
    this.#waiter.reject(error, this.records);
  }
}

/** Appends that are sent together. */
export class Batch {
  /** Appends that settle before anything was sent are taken out. */
  appends: readonly PendingAppend[];
  /** Null before it is encoded, and when it must be encoded anew. */
  request: Buffer | null = null;
  /** The first record, as it was encoded. */
  first: Fingerprint | null = null;
  /** The current attempt was sent. */
  isSent = false;
  /** An earlier attempt may have been carried out. */
  isOutcomeUnknown = false;

  constructor(appends: readonly PendingAppend[]) {
    this.appends = appends;
    for (const append of appends) append.batch = this;
  }

  get bytes(): number {
    return this.appends.reduce((sum, append) => sum + append.bytes, 0);
  }

  get conditions(): QueuedConditions {
    return this.appends[0]?.conditions ?? NO_CONDITIONS;
  }

  get records(): EncodedRecords[] {
    return this.appends.map(({ records }) => records);
  }

  /** The deadline of the last append. The others fail at their own deadlines. */
  get deadline(): number {
    return this.appends.at(-1)?.deadline ?? 0;
  }

  /** Whether its records may be in the log. */
  get mayBeInLog(): boolean {
    return this.isSent || this.isOutcomeUnknown;
  }

  get isSettled(): boolean {
    return this.appends.every(({ isSettled }) => isSettled);
  }

  removeSettled(): void {
    if (this.mayBeInLog || !this.appends.some(({ isSettled }) => isSettled)) return;
    this.appends = this.appends.filter(({ isSettled }) => !isSettled);
    this.request = null;
  }
}

/** The approximate size of records in a request. */
export function bytesOf(records: readonly NewRecord[]): number {
  let bytes = 0;
  for (const { value, key, headers, createdMs } of records) {
    bytes += value.length + (key?.length ?? 0) + (createdMs === undefined ? 16 : 26);
    if (headers === undefined) continue;
    for (const header of headers) bytes += header.name.length + header.value.length + 8;
  }
  return bytes;
}

/** The bytes of appends that wait in all queues of a client. */
export class WaitingBytes {
  readonly #bytesMax: number;
  #counted = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Why an append of this size may not wait; null if it may. */
  refusal(bytes: number): CairnError | null {
    if (this.#counted === 0 || this.#counted + this.#shareOf(bytes) <= this.#bytesMax) return null;
    const what = `more than queueBytesMax, ${this.#bytesMax} bytes, of appends would be waiting`;
    return new CairnError("overloaded", `${what}: await some first`);
  }

  count(bytes: number, sign: 1 | -1): void {
    this.#counted += sign * this.#shareOf(bytes);
  }

  /** One append counts for at most half of the limit, so that a large one leaves room for others. */
  #shareOf(bytes: number): number {
    return Math.min(bytes, Math.max(1, Math.floor(this.#bytesMax / 2)));
  }
}

export class AppendQueue {
  readonly #waiting: WaitingBytes;
  #first: PendingAppend | null = null;
  #last: PendingAppend | null = null;
  #bytes = 0;
  #records = 0;
  #length = 0;
  #conditional = 0;

  constructor(waiting: WaitingBytes) {
    this.#waiting = waiting;
  }

  get first(): PendingAppend | null {
    return this.#first;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get records(): number {
    return this.#records;
  }

  get length(): number {
    return this.#length;
  }

  get hasConditional(): boolean {
    return this.#conditional > 0;
  }

  push(append: PendingAppend): void {
    append.before = this.#last;
    if (this.#last === null) this.#first = append;
    else this.#last.after = append;
    this.#last = append;
    this.#count(append, 1);
  }

  /** `append` must be in the queue. */
  delete(append: PendingAppend): void {
    const { before, after } = append;
    if (before === null) this.#first = after;
    else before.after = after;
    if (after === null) this.#last = before;
    else after.before = before;
    append.before = null;
    append.after = null;
    this.#count(append, -1);
  }

  /** Takes at least one append, and more while they fit and none has a condition. */
  takeBatch(bytesMax: number, recordsMax: number): Batch {
    const batch: PendingAppend[] = [];
    let bytes = 0;
    let records = 0;
    let headers = 0;
    for (let next = this.#first; next !== null; next = this.#first) {
      bytes += next.bytes;
      records += next.records.count;
      headers += next.records.headers;
      const fits = bytes <= bytesMax && records <= recordsMax && headers <= APPEND_RECORDS_MAX;
      if (batch.length > 0 && (!fits || next.isConditional)) break;
      this.delete(next);
      batch.push(next);
      if (next.isConditional) break;
    }
    return new Batch(batch);
  }

  #count({ bytes, records, isConditional }: PendingAppend, sign: 1 | -1): void {
    this.#bytes += sign * bytes;
    this.#waiting.count(bytes, sign);
    this.#records += sign * records.count;
    this.#length += sign;
    if (isConditional) this.#conditional += sign;
  }
}
