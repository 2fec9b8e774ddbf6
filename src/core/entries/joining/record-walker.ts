// Walks over the records of a batch in the workspace, in either format, without an object for each.
// It knows only what producers usually write. At anything else it gives up, and the entries take the
// general way (entry-records.ts).

import { getU64 } from "../../base/encoding/bytes.ts";
import { KAFKA_HEAD_BYTES } from "../kafka-batch.ts";
import { BATCH_TAGS, CREATED_MS_MAX } from "../record-batch.ts";
import { JOINED_FRAME_BYTES_MAX } from "./joined-batch.ts";
import { WORKSPACE, WORKSPACE_VIEW } from "./workspace.ts";

// PERF: V8 treats a module's own constants as fixed, but not imported ones.
const BYTES = WORKSPACE;
const VIEW = WORKSPACE_VIEW;
const TAGS = BATCH_TAGS;

// Fields in the head of a Kafka body.
const KAFKA_BASE_TIME = 6;
const KAFKA_COUNT = 36;

/** The length of a key or a header's value that is null. */
const NULL_LENGTH = -1;

export interface RecordSink {
  add(record: Readonly<RecordWalker>): void;
}

/** The public fields describe the current record. Positions are in the workspace. */
export class RecordWalker {
  /** In milliseconds since 1970. */
  time: number = Number.NaN;
  /** Whether the producer gave the time. Otherwise it is the log's. */
  hasOwnTime = false;
  keyAt = 0;
  keyLength = 0;
  valueAt = 0;
  valueLength = 0;
  /** As in RecordExtras. */
  isNull: boolean | undefined = undefined;
  headerCount = 0;
  /** Four numbers for each header: the position and length of its name, and those of its value. */
  readonly headers: Int32Array = new Int32Array(2 * JOINED_FRAME_BYTES_MAX);
  #at = 0;

  /** Passes on the records of an uncompressed Kafka body. False if it gives up. */
  walkKafka(start: number, end: number, sink: RecordSink): boolean {
    const baseTime = getU64(VIEW, start + KAFKA_BASE_TIME);
    const count = VIEW.getInt32(start + KAFKA_COUNT);
    this.hasOwnTime = true;
    this.#at = start + KAFKA_HEAD_BYTES;
    for (let nth = 0; nth < count; nth++) {
      const next = this.#signed() + this.#at;
      const attributes = BYTES[this.#at++];
      this.time = baseTime + this.#signed();
      if (attributes !== 0 || next > end || this.#signed() !== nth) return false;
      if (!(this.time >= 0 && this.time <= CREATED_MS_MAX)) return false;
      this.keyLength = this.#signed();
      this.keyAt = this.#pass(this.keyLength);
      const length = this.#signed();
      this.valueAt = this.#pass(length);
      this.valueLength = Math.max(0, length);
      this.isNull = length > 0 ? undefined : length < 0;
      if (this.keyLength < NULL_LENGTH || length < NULL_LENGTH) return false;
      if (!this.#readKafkaHeaders(next) || this.#at !== next) return false;
      sink.add(this);
    }
    return this.#at === end;
  }

  #readKafkaHeaders(end: number): boolean {
    this.headerCount = 0;
    let left = this.#signed();
    for (; left > 0; left--) {
      const nameLength = this.#signed();
      const nameAt = this.#pass(nameLength);
      const length = this.#signed();
      const at = this.#pass(length);
      if (!(this.#at <= end && this.#addHeader(nameAt, nameLength, at, length))) return false;
    }
    return left === 0;
  }

  /** Passes on the records of a plain body as `encodeBatch` writes it. False if it gives up. */
  walkCairn(start: number, end: number, logTime: number, sink: RecordSink): boolean {
    this.#at = start;
    while (this.#takes(TAGS.row, end)) this.#pass(this.#varint());
    const rowsEnd = this.#at;
    if (!this.#takes(TAGS.values, end) || this.#varint() + this.#at !== end) return false;
    this.valueAt = this.#at;
    this.#at = start;
    for (let nth = 0; this.#takes(TAGS.row, rowsEnd); nth++) {
      const next = this.#varint() + this.#at;
      if (this.#field(TAGS.offsetDelta, next, 0) !== nth) return false;
      this.time = logTime + this.#field(TAGS.timestampDelta, next, 0);
      this.keyLength = this.#field(TAGS.key, next, NULL_LENGTH);
      this.keyAt = this.#pass(this.keyLength);
      this.valueLength = this.#field(TAGS.length, next, 0);
      if (!this.#readCairnHeaders(next)) return false;
      this.isNull = this.#takes(TAGS.isNull, next) ? this.#varint() !== 0 : undefined;
      this.hasOwnTime = this.#takes(TAGS.createdMs, next);
      if (this.hasOwnTime) this.time = this.#varint();
      if (this.#at !== next || this.valueAt + this.valueLength > end) return false;
      if (!(this.time <= CREATED_MS_MAX) || (this.isNull && this.valueLength > 0)) return false;
      sink.add(this);
      this.valueAt += this.valueLength;
    }
    return this.valueAt === end;
  }

  #readCairnHeaders(rowEnd: number): boolean {
    this.headerCount = 0;
    while (this.#takes(TAGS.header, rowEnd)) {
      const end = this.#varint() + this.#at;
      const nameLength = this.#field(TAGS.headerName, end, 0);
      const nameAt = this.#pass(nameLength);
      const length = this.#field(TAGS.headerValue, end, 0);
      const at = this.#pass(length);
      const isNull = this.#field(TAGS.headerIsNull, end, 0) !== 0;
      if (this.#at !== end || end > rowEnd || (isNull && length > 0)) return false;
      if (!this.#addHeader(nameAt, nameLength, at, isNull ? NULL_LENGTH : length)) return false;
    }
    return true;
  }

  /** Takes only names in ASCII. Others may be invalid UTF-8, which the general way repairs. */
  #addHeader(nameAt: number, nameLength: number, valueAt: number, valueLength: number): boolean {
    for (let at = nameAt; at < nameAt + nameLength; at++)
      if ((BYTES[at] as number) >= 128) return false;
    const slot = 4 * this.headerCount++;
    this.headers[slot] = nameAt;
    this.headers[slot + 1] = nameLength;
    this.headers[slot + 2] = valueAt;
    this.headers[slot + 3] = valueLength;
    return nameLength >= 0 && valueLength >= NULL_LENGTH;
  }

  /** Passes over `tag` if it comes next. */
  #takes(tag: number, end: number): boolean {
    if (this.#at >= end || BYTES[this.#at] !== tag) return false;
    this.#at++;
    return true;
  }

  /** Reads the number after `tag`, if that comes next. */
  #field(tag: number, end: number, absent: number): number {
    return this.#takes(tag, end) ? this.#varint() : absent;
  }

  /** Passes over `length` bytes, and returns where they begin. */
  #pass(length: number): number {
    const at = this.#at;
    if (length > 0) this.#at = at + length;
    return at;
  }

  #signed(): number {
    const value = this.#varint();
    if (value < 0x4000_0000) return (value >> 1) ^ -(value & 1);
    return value % 2 === 0 ? value / 2 : -(value + 1) / 2;
  }

  #varint(): number {
    const first = BYTES[this.#at++] as number;
    return first < 128 ? first : this.#longVarint(first);
  }

  #longVarint(first: number): number {
    let byte = BYTES[this.#at++] as number;
    let value = (first & 127) | ((byte & 127) << 7);
    if (byte < 128) return value;
    for (let scale = 128 * 128; byte >= 128; scale *= 128) {
      byte = BYTES[this.#at++] as number;
      value += (byte & 127) * scale;
    }
    return value;
  }
}
