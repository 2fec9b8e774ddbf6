// Write the records that a RecordWalker finds into one batch, in Kafka's format or in Cairn's.

import { allocateInSlab } from "../../base/encoding/slab.ts";
import { varintLength } from "../../base/encoding/varint.ts";
import {
  KAFKA_HEAD_BYTES,
  KAFKA_PREFIX_BYTES,
  PLAIN_HEAD,
  writeKafkaHead,
} from "../kafka-batch.ts";
import { BATCH_TAGS } from "../record-batch.ts";
import type { RecordSink, RecordWalker } from "./record-walker.ts";
import { OUTPUT_AT, ROWS_AT, WORKSPACE } from "./workspace.ts";

// PERF: V8 treats a module's own constants as fixed, but not imported ones.
const BYTES = WORKSPACE;
const TAGS = BATCH_TAGS;
/** A loop copies fewer bytes faster than a call. */
const LOOP_BYTES_MAX = 16;
const FOUR_GROUPS = 1 << 28;
/** The tag and the length in front of the values of Cairn's format. */
const VALUES_FIELD_BYTES_MAX = 4;

export interface BatchWriter extends RecordSink {
  readonly count: number;
  /** The size of the batch as it is sent, or slightly more. */
  readonly bytes: number;
  /** The largest distance between a record's time and the batch's. */
  readonly timeDeltaMsMax: number;
  /** Keeps the records that were added so far. */
  keep(): void;
  /** Returns a copy of the batch, with only the records that were kept. */
  finish(): Uint8Array;
}

export class KafkaWriter implements BatchWriter {
  count = 0;
  timeDeltaMsMax = 0;
  #at: number = OUTPUT_AT + KAFKA_HEAD_BYTES;
  #baseTime = Number.NaN;
  #maxTime = Number.NEGATIVE_INFINITY;
  readonly #kept = { count: 0, at: 0, maxTime: Number.NaN };

  get bytes(): number {
    return KAFKA_PREFIX_BYTES + this.#at - OUTPUT_AT;
  }

  add(record: Readonly<RecordWalker>): void {
    const { time, keyLength, headers, headerCount } = record;
    if (this.count === 0) this.#baseTime = time;
    if (time > this.#maxTime) this.#maxTime = time;
    this.timeDeltaMsMax = Math.max(this.timeDeltaMsMax, Math.abs(time - this.#baseTime));
    const timeDelta = zigzag(time - this.#baseTime);
    const offsetDelta = 2 * this.count++;
    const valueLength = record.isNull === true ? -1 : record.valueLength;
    let length = 1 + sizeOf(timeDelta) + sizeOf(offsetDelta) + sizeOf(2 * headerCount);
    length += nullableSize(keyLength) + nullableSize(valueLength);
    for (let slot = 1; slot < 4 * headerCount; slot += 2)
      length += nullableSize(headers[slot] as number);
    let at = put(this.#at, 2 * length);
    // Records have no attributes.
    BYTES[at++] = 0;
    at = put(put(at, timeDelta), offsetDelta);
    at = putNullable(at, record.keyAt, keyLength);
    at = putNullable(at, record.valueAt, valueLength);
    at = put(at, 2 * headerCount);
    for (let slot = 0; slot < 4 * headerCount; slot += 2)
      at = putNullable(at, headers[slot] as number, headers[slot + 1] as number);
    this.#at = at;
  }

  keep(): void {
    this.#kept.count = this.count;
    this.#kept.at = this.#at;
    this.#kept.maxTime = this.#maxTime;
  }

  finish(): Uint8Array {
    const { count, at, maxTime } = this.#kept;
    const body = copyOut(OUTPUT_AT, at);
    writeKafkaHead(body, {
      ...PLAIN_HEAD,
      lastOffsetDelta: count - 1,
      baseTimestamp: this.#baseTime,
      maxTimestamp: maxTime,
      count,
    });
    return body;
  }
}

export class CairnWriter implements BatchWriter {
  count = 0;
  timeDeltaMsMax = 0;
  readonly #batchTime: number;
  #rowsEnd: number = ROWS_AT;
  #valuesEnd: number = OUTPUT_AT;
  readonly #kept = { rowsEnd: 0, valuesEnd: 0 };

  /** No record's log time may be before `batchTime`. */
  constructor(batchTime: number) {
    this.#batchTime = batchTime;
  }

  get bytes(): number {
    return this.#rowsEnd - ROWS_AT + VALUES_FIELD_BYTES_MAX + this.#valuesEnd - OUTPUT_AT;
  }

  add(record: Readonly<RecordWalker>): void {
    const { time, hasOwnTime, keyLength, valueLength, isNull, headers } = record;
    const row = beginMessage(this.#rowsEnd, TAGS.row);
    let at = putTagged(row, TAGS.offsetDelta, this.count++);
    if (!hasOwnTime) {
      this.timeDeltaMsMax = Math.max(this.timeDeltaMsMax, time - this.#batchTime);
      at = putTagged(at, TAGS.timestampDelta, time - this.#batchTime);
    }
    if (keyLength >= 0) at = putBytes(at, TAGS.key, record.keyAt, keyLength);
    at = putTagged(at, TAGS.length, valueLength);
    for (let slot = 0; slot < 4 * record.headerCount; slot += 4) at = putHeader(at, headers, slot);
    if (isNull !== undefined) at = putTagged(at, TAGS.isNull, isNull ? 1 : 0);
    if (hasOwnTime) at = putTagged(at, TAGS.createdMs, time);
    this.#rowsEnd = endMessage(row, at);
    this.#valuesEnd = copy(this.#valuesEnd, record.valueAt, valueLength);
  }

  keep(): void {
    this.#kept.rowsEnd = this.#rowsEnd;
    this.#kept.valuesEnd = this.#valuesEnd;
  }

  finish(): Uint8Array {
    const { rowsEnd, valuesEnd } = this.#kept;
    const length = putTagged(rowsEnd, TAGS.values, valuesEnd - OUTPUT_AT) - ROWS_AT;
    copy(OUTPUT_AT - length, ROWS_AT, length);
    return copyOut(OUTPUT_AT - length, valuesEnd);
  }
}

// Each of the following functions that writes at `to` returns the position after what it wrote.

function putHeader(to: number, headers: Int32Array, slot: number): number {
  const start = beginMessage(to, TAGS.header);
  const length = headers[slot + 3] as number;
  let at = putBytes(start, TAGS.headerName, headers[slot] as number, headers[slot + 1] as number);
  if (length < 0) at = putTagged(at, TAGS.headerIsNull, 1);
  else at = putBytes(at, TAGS.headerValue, headers[slot + 2] as number, length);
  return endMessage(start, at);
}

/** Leaves one byte for the length of a nested message. */
function beginMessage(to: number, tag: number): number {
  BYTES[to] = tag;
  return to + 2;
}

/** Fills in the length. A message that needs more than one byte for it is moved. */
function endMessage(start: number, end: number): number {
  const length = end - start;
  if (length >= 128) BYTES.copyWithin(start - 1 + sizeOf(length), start, end);
  return put(start - 1, length) + length;
}

function putBytes(to: number, tag: number, from: number, length: number): number {
  return copy(putTagged(to, tag, length), from, length);
}

function putTagged(to: number, tag: number, value: number): number {
  BYTES[to] = tag;
  return put(to + 1, value);
}

function putNullable(to: number, from: number, length: number): number {
  return length < 0 ? put(to, 1) : copy(put(to, 2 * length), from, length);
}

function nullableSize(length: number): number {
  return length < 0 ? 1 : sizeOf(2 * length) + length;
}

/** Writes a varint. PERF: `putVarint` divides doubles for each byte. */
function put(to: number, value: number): number {
  if (value >= FOUR_GROUPS) return putLong(to, value);
  let at = to;
  let rest = value | 0;
  for (; rest >= 128; rest >>= 7) BYTES[at++] = rest | 128;
  BYTES[at] = rest;
  return at + 1;
}

function putLong(to: number, value: number): number {
  const high = Math.floor(value / FOUR_GROUPS);
  const low = (value - high * FOUR_GROUPS) | 0;
  for (let group = 0; group < 4; group++) BYTES[to + group] = (low >> (7 * group)) | 128;
  return put(to + 4, high);
}

function sizeOf(value: number): number {
  if (value < 128) return 1;
  return value < 128 * 128 ? 2 : varintLength(value);
}

function zigzag(value: number): number {
  return value < 0 ? -2 * value - 1 : 2 * value;
}

function copy(to: number, from: number, length: number): number {
  if (length > LOOP_BYTES_MAX) BYTES.copyWithin(to, from, from + length);
  else for (let nth = 0; nth < length; nth++) BYTES[to + nth] = BYTES[from + nth] as number;
  return to + length;
}

function copyOut(start: number, end: number): Uint8Array {
  const bytes = allocateInSlab(end - start);
  bytes.set(BYTES.subarray(start, end));
  return bytes;
}
