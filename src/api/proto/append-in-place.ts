// Turns the records of an AppendRpcRequest into the body of an entry, in the memory of the request and
// without an object for each record.
//
//   request    | room | tag value | tag value | tag value | other fields |
//   afterwards   | header | table | value value value     | other fields |
//
// It reads records in the form that protobuf libraries write. Any other request, and a malformed
// one, goes to decodeAppendRequest. Both give the same body (test/api/proto/append-in-place.test.ts).

import { DEAD_HEADER_PREFIX } from "../../core/base/dead-letters.ts";
import { allocateInSlab } from "../../core/base/encoding/slab.ts";
import { putVarint, varintLength } from "../../core/base/encoding/varint.ts";
import { isFault, type Malformed } from "../../core/base/faults.ts";
import { FRAME_HEADER_BYTES } from "../../core/entries/entry.ts";
import { BATCH_TAGS, type EncodedBatch } from "../../core/entries/record-batch.ts";
import { APPEND_RECORDS_MAX, decodeAppendRequest, RECORD_TAGS } from "./cairn-append.ts";
import { putLength, putUint, uintLength } from "./fields.ts";
import { HEADER_NAME, HEADER_VALUE } from "./record-headers.ts";
import type { AppendRpcRequest } from "./rpc-messages.ts";

/**
 * The room that a request should have before it. A row of the table is up to four bytes longer than
 * the tags of its record, so this is enough for records of 128 bytes or more.
 */
export function roomFor(requestBytes: number): number {
  return FRAME_HEADER_BYTES + 16 + (requestBytes >>> 5);
}

/**
 * With `room`, the request and so many bytes before it are overwritten, and the batch is a view of
 * them. Without, the request stays as it is.
 */
export function decodeAppendInPlace(bytes: Uint8Array, room = 0): AppendRpcRequest | Malformed {
  if (!scan.readRecords(bytes)) return decodeAppendRequest(bytes);
  const rest = decodeAppendRequest(bytes.subarray(scan.at));
  if (isFault(rest) || rest.records.length > 0 || rest.gzip !== null) {
    return decodeAppendRequest(bytes);
  }
  return Object.assign(rest, { batch: scan.toBatch(bytes, room) });
}

const TABLE_BYTES = 64 * 1024;
/** Besides its key and headers: three tags and three numbers. */
const ROW_BYTES_MAX = 16;
/** An entry keeps its whole buffer in memory. It must fill this share of it. */
const FILLED_MIN = 0.875;
/** The length of a field that is absent, or is not in the usual form. */
const NONE = -1;

/** What was found in the records of one request. It is used again for the next one. */
class RecordScan {
  /** After `readRecords`, where the records end. */
  at = 0;
  #table = new Uint8Array(TABLE_BYTES);
  #tableBytes = 0;
  /** Where each value begins and ends in the request. */
  readonly #values = new Int32Array(2 * APPEND_RECORDS_MAX);
  #valueBytes = 0;
  #count = 0;
  #headers = 0;
  #recordBytes = 0;
  #totalBytes = 0;
  #isKeyed = true;
  #firstKeyAt = 0;
  #firstKeyBytes = NONE;
  #hasOneKey = true;

  /** Reads the records at the start of a request. False if there is none, or an unusual one. */
  readRecords(bytes: Uint8Array): boolean {
    this.#reset();
    while (this.at < bytes.length && bytes[this.at] === RECORD_TAGS.record) {
      const length = this.#enter(bytes, RECORD_TAGS.record, bytes.length);
      if (length === NONE || this.#count === APPEND_RECORDS_MAX) return false;
      if (!this.#readRecord(bytes, this.at + length)) return false;
    }
    return this.#count > 0 && this.#headers <= APPEND_RECORDS_MAX;
  }

  toBatch(bytes: Uint8Array, room: number): EncodedBatch {
    const [at, length] = [this.#firstKeyAt, this.#firstKeyBytes];
    // A copy, because the values are about to be moved over it.
    const firstKey = length === NONE ? null : new Uint8Array(bytes.subarray(at, at + length));
    return {
      bytes: this.#rearrange(bytes, room),
      count: this.#count,
      recordBytes: this.#recordBytes,
      totalBytes: this.#totalBytes,
      isKeyed: this.#isKeyed,
      firstKey,
      hasOneKey: this.#hasOneKey,
    };
  }

  #reset(): void {
    if (this.#table.length > TABLE_BYTES) this.#table = new Uint8Array(TABLE_BYTES);
    this.at = 0;
    this.#tableBytes = 0;
    this.#valueBytes = 0;
    this.#count = 0;
    this.#headers = 0;
    this.#recordBytes = 0;
    this.#totalBytes = 0;
    this.#isKeyed = true;
    this.#hasOneKey = true;
  }

  /** Reads one record up to `end`, and writes its row of the table. */
  #readRecord(bytes: Uint8Array, end: number): boolean {
    const valueBytes = Math.max(0, this.#enter(bytes, RECORD_TAGS.value, end));
    this.#values[2 * this.#count] = this.at;
    this.at += valueBytes;
    this.#values[2 * this.#count + 1] = this.at;
    const keyFrom = this.at;
    const keyBytes = this.#enter(bytes, RECORD_TAGS.key, end);
    // Leaves a keyed record with an empty value to the slow path, which may have to mark it as no
    // tombstone.
    if (valueBytes === 0 && keyBytes !== NONE) return false;
    this.#noteKey(bytes, keyBytes);
    this.at += Math.max(0, keyBytes);
    const headersFrom = this.at;
    let recordBytes = valueBytes + Math.max(0, keyBytes);
    while (this.at < end) {
      const headerBytes = this.#readHeader(bytes, end);
      if (headerBytes === NONE) return false;
      recordBytes += headerBytes;
    }
    this.#putRow(bytes, valueBytes, keyFrom, headersFrom, end);
    this.#count++;
    this.#valueBytes += valueBytes;
    this.#totalBytes += recordBytes;
    this.#recordBytes = Math.max(this.#recordBytes, recordBytes);
    return true;
  }

  #noteKey(bytes: Uint8Array, length: number): void {
    if (length === NONE) this.#isKeyed = false;
    if (this.#count === 0) {
      this.#firstKeyAt = this.at;
      this.#firstKeyBytes = length;
    }
    this.#hasOneKey &&= length === this.#firstKeyBytes;
    for (let n = 0; this.#hasOneKey && n < length; n++)
      this.#hasOneKey = bytes[this.at + n] === bytes[this.#firstKeyAt + n];
  }

  /**
   * The bytes of the name and the value. NONE unless it has both, and the name is ASCII. NONE also
   * for a header of a dead letter, whose size counts differently.
   */
  #readHeader(bytes: Uint8Array, recordEnd: number): number {
    const length = this.#enter(bytes, RECORD_TAGS.header, recordEnd);
    if (length === NONE) return NONE;
    const end = this.at + length;
    const nameBytes = this.#enter(bytes, HEADER_NAME, end);
    if (nameBytes === NONE || isOfDeadLetter(bytes, this.at)) return NONE;
    for (let n = 0; n < nameBytes; n++) if ((bytes[this.at++] as number) >= 128) return NONE;
    const valueBytes = this.#enter(bytes, HEADER_VALUE, end);
    if (valueBytes === NONE || this.at + valueBytes !== end) return NONE;
    this.at = end;
    this.#headers++;
    return nameBytes + valueBytes;
  }

  /**
   * If a field with this tag is next, moves to its bytes and returns their length. NONE also if it
   * does not end by `end`, or its length is padded.
   */
  #enter(bytes: Uint8Array, tag: number, end: number): number {
    let at = this.at;
    if (at >= end || bytes[at++] !== tag) return NONE;
    let length = 0;
    for (let shift = 0; shift < 28 && at < end; shift += 7) {
      const byte = bytes[at++] as number;
      length |= (byte & 127) << shift;
      if (byte >= 128) continue;
      if ((byte === 0 && shift > 0) || length > end - at) return NONE;
      this.at = at;
      return length;
    }
    return NONE;
  }

  /** The fields of the key and the headers differ from those of the request only in their tags. */
  #putRow(bytes: Uint8Array, valueBytes: number, key: number, headers: number, end: number): void {
    const table = this.#tableFor(ROW_BYTES_MAX + end - key);
    const length = uintLength(this.#count) + uintLength(valueBytes) + end - key;
    let at = putLength(table, this.#tableBytes, BATCH_TAGS.row, length);
    at = putUint(table, at, BATCH_TAGS.offsetDelta, this.#count);
    if (headers > key) at = putField(table, at, BATCH_TAGS.key, bytes, key, headers);
    at = putUint(table, at, BATCH_TAGS.length, valueBytes);
    for (this.at = headers; this.at < end;) {
      const from = this.at;
      const headerBytes = this.#enter(bytes, RECORD_TAGS.header, end);
      this.at += headerBytes;
      at = putField(table, at, BATCH_TAGS.header, bytes, from, this.at);
    }
    this.#tableBytes = at;
  }

  /** The table, with room for `more` bytes. */
  #tableFor(more: number): Uint8Array {
    if (this.#tableBytes + more > this.#table.length) {
      const larger = new Uint8Array(2 * (this.#tableBytes + more));
      larger.set(this.#table);
      this.#table = larger;
    }
    return this.#table;
  }

  /** Moves the values together at the end of the records, and puts the table before them. */
  #rearrange(bytes: Uint8Array, room: number): Uint8Array {
    const valuesTag = 1 + varintLength(this.#valueBytes);
    const length = FRAME_HEADER_BYTES + this.#tableBytes + valuesTag + this.#valueBytes;
    const memory = recordsWithRoom(bytes, room, this.at, length);
    const first = memory.length - this.at;
    let to = memory.length;
    for (let n = 2 * this.#count - 2; n >= 0; n -= 2) {
      const from = first + (this.#values[n] as number);
      const end = first + (this.#values[n + 1] as number);
      to -= end - from;
      if (to !== from) memory.copyWithin(to, from, end);
    }
    const batch = memory.subarray(memory.length - length).fill(0, 0, FRAME_HEADER_BYTES);
    batch.set(this.#table.subarray(0, this.#tableBytes), FRAME_HEADER_BYTES);
    const at = FRAME_HEADER_BYTES + this.#tableBytes;
    batch[at] = BATCH_TAGS.values;
    putVarint(batch, at + 1, this.#valueBytes);
    return batch;
  }
}

const scan = new RecordScan();

/** At least `length` writable bytes that end with the first `end` bytes of the request. */
function recordsWithRoom(bytes: Uint8Array, room: number, end: number, length: number): Uint8Array {
  const { buffer, byteOffset } = bytes;
  if (room > 0 && length <= room + end && length >= FILLED_MIN * buffer.byteLength) {
    return new Uint8Array(buffer, byteOffset - room, room + end);
  }
  const memory = allocateInSlab(Math.max(length, end));
  memory.set(bytes.subarray(0, end), memory.length - end);
  return memory;
}

/** Copying more bytes one by one takes longer than making a view of them. */
const SHORT_BYTES_MAX = 64;

/** Copies a field with another tag. Returns the position after it. */
function putField(
  table: Uint8Array,
  at: number,
  tag: number,
  bytes: Uint8Array,
  from: number,
  end: number,
): number {
  if (end - from > SHORT_BYTES_MAX) table.set(bytes.subarray(from, end), at);
  else for (let n = 1; n < end - from; n++) table[at + n] = bytes[from + n] as number;
  table[at] = tag;
  return at + end - from;
}

function isOfDeadLetter(bytes: Uint8Array, nameAt: number): boolean {
  for (let n = 0; n < DEAD_HEADER_PREFIX.length; n++)
    if (bytes[nameAt + n] !== DEAD_HEADER_PREFIX.charCodeAt(n)) return false;
  return true;
}
