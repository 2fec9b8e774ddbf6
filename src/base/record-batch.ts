// The body of an entry with records: the protobuf message RecordBatch (proto/cairn/v1/batch.proto).
// It has a table that describes the records, followed by one block with all values.

import { assert } from "./assert.ts";
import { crc32c } from "./encoding/crc32c.ts";
import { decodeUtf8, encodeUtf8, utf8Length } from "./encoding/utf8.ts";
import { FieldReader, putVarint, varintLength } from "./encoding/varint.ts";
import { type Draft, FRAME_HEADER_BYTES } from "./entry.ts";
import type { WallMs } from "./ids.ts";

export interface RecordHeader {
  readonly name: string;
  readonly value: Uint8Array;
}

/** A record to append. Its bytes are copied into the batch. */
export interface NewRecord {
  readonly value: Uint8Array;
  readonly key?: Uint8Array;
  readonly headers?: readonly RecordHeader[];
  /** Milliseconds after the entry's timestamp. Default: 0. */
  readonly timestampDelta?: number;
  /** The record's offset minus the entry's. Default: its place in the batch. */
  readonly offsetDelta?: number;
}

/** A record of a batch. Its bytes are views of the body. */
export interface RecordView {
  /** The record's offset minus the entry's. */
  readonly offsetDelta: number;
  readonly timestampDelta: number;
  readonly key: Uint8Array | null;
  readonly headers: readonly RecordHeader[];
  readonly value: Uint8Array;
}

export interface ProducerStamp {
  readonly producerId: number;
  readonly epoch: number;
  readonly sequence: number;
}

const NO_PRODUCER: ProducerStamp = { producerId: 0, epoch: 0, sequence: 0 };

const TABLE_FIELD = 0x0a; // RecordBatch.records = 1, length-delimited
const VALUES_FIELD = 0x12; // RecordBatch.values = 2
const OFFSET_DELTA_FIELD = 0x08; // RecordEntry.offset_delta = 1
const TIMESTAMP_DELTA_FIELD = 0x10; // RecordEntry.timestamp_delta = 2
const KEY_FIELD = 0x1a; // RecordEntry.key = 3
const LENGTH_FIELD = 0x20; // RecordEntry.length = 4
const HEADERS_FIELD = 0x32; // RecordEntry.headers = 6
const HEADER_NAME_FIELD = 0x0a;
const HEADER_VALUE_FIELD = 0x12;

/** For encoders that do not have records as objects. */
export const BATCH_TAGS = {
  row: TABLE_FIELD,
  values: VALUES_FIELD,
  offsetDelta: OFFSET_DELTA_FIELD,
  key: KEY_FIELD,
  length: LENGTH_FIELD,
  header: HEADERS_FIELD,
} as const;

/** What limits and topics need to know of the records of a batch. */
export interface BatchFacts {
  readonly count: number;
  /** The size of the largest record: its value, key and headers together. */
  readonly recordBytes: number;
  /** The same for all records. */
  readonly totalBytes: number;
  /** Whether all records have a key. */
  readonly isKeyed: boolean;
}

export interface EncodedBatch extends BatchFacts {
  /** FRAME_HEADER_BYTES of room, followed by the body. */
  readonly bytes: Uint8Array;
  readonly firstKey: Uint8Array | null;
  /** Whether all records have the key of the first one, or none has a key. */
  readonly hasOneKey: boolean;
}

/** An entry with these records, ready to be proposed. There must be at least one record. */
export function draftOf(
  records: readonly NewRecord[],
  timestamp: WallMs,
  producer: ProducerStamp = NO_PRODUCER,
): Draft {
  assert(records.length > 0, "a batch holds at least one record");
  return draftOfBytes(
    encodeBatch(records, FRAME_HEADER_BYTES),
    records.length,
    timestamp,
    producer,
  );
}

/** The same for `count` records that are encoded already, after the room for a header. */
export function draftOfBytes(
  bytes: Uint8Array,
  count: number,
  timestamp: WallMs,
  producer: ProducerStamp,
): Draft {
  return {
    kind: "records",
    codec: 0,
    critical: true,
    count,
    timestamp,
    bodyCrc: crc32c(bytes, 0, FRAME_HEADER_BYTES),
    rawLength: bytes.length - FRAME_HEADER_BYTES,
    producerId: producer.producerId,
    epoch: producer.epoch,
    sequence: producer.sequence,
    bytes,
  };
}

/** A batch with some records of another one, at the same offsets. */
export function withRecords(views: readonly RecordView[]): Uint8Array {
  return encodeBatch(views.map(({ key, ...rest }) => (key === null ? rest : { key, ...rest })));
}

/** Encodes a batch after `room` zero bytes, in one allocation. */
export function encodeBatch(records: readonly NewRecord[], room = 0): Uint8Array {
  let valuesLength = 0;
  let tableLength = 0;
  // PERF: `entries()` would allocate a pair for each record.
  for (let ordinal = 0; ordinal < records.length; ordinal++) {
    const record = records[ordinal] as NewRecord;
    valuesLength += record.value.length;
    const length = rowLength(record, ordinal);
    tableLength += 1 + varintLength(length) + length;
  }
  const total = room + tableLength + 1 + varintLength(valuesLength) + valuesLength;
  const bytes = new Uint8Array(total);
  let at = room;
  for (let ordinal = 0; ordinal < records.length; ordinal++) {
    const record = records[ordinal] as NewRecord;
    bytes[at++] = TABLE_FIELD;
    at = putVarint(bytes, at, rowLength(record, ordinal));
    at = putRow(bytes, at, record, ordinal);
  }
  bytes[at++] = VALUES_FIELD;
  at = putVarint(bytes, at, valuesLength);
  for (const record of records) {
    bytes.set(record.value, at);
    at += record.value.length;
  }
  assert(at === total, "a batch must fill its bytes", at, total);
  return bytes;
}

function rowLength(record: NewRecord, ordinal: number): number {
  let length = 0;
  const offsetDelta = record.offsetDelta ?? ordinal;
  if (offsetDelta > 0) length += 1 + varintLength(offsetDelta);
  const delta = record.timestampDelta ?? 0;
  if (delta > 0) length += 1 + varintLength(delta);
  if (record.key !== undefined) {
    length += 1 + varintLength(record.key.length) + record.key.length;
  }
  if (record.value.length > 0) length += 1 + varintLength(record.value.length);
  for (const header of record.headers ?? NO_HEADERS) {
    const inner = headerLength(header);
    length += 1 + varintLength(inner) + inner;
  }
  return length;
}

function putRow(bytes: Uint8Array, from: number, record: NewRecord, ordinal: number): number {
  let at = from;
  const offsetDelta = record.offsetDelta ?? ordinal;
  if (offsetDelta > 0) {
    bytes[at++] = OFFSET_DELTA_FIELD;
    at = putVarint(bytes, at, offsetDelta);
  }
  const delta = record.timestampDelta ?? 0;
  if (delta > 0) {
    bytes[at++] = TIMESTAMP_DELTA_FIELD;
    at = putVarint(bytes, at, delta);
  }
  if (record.key !== undefined) at = putBytes(bytes, at, KEY_FIELD, record.key);
  if (record.value.length > 0) {
    bytes[at++] = LENGTH_FIELD;
    at = putVarint(bytes, at, record.value.length);
  }
  for (const header of record.headers ?? NO_HEADERS) {
    bytes[at++] = HEADERS_FIELD;
    at = putVarint(bytes, at, headerLength(header));
    at = putBytes(bytes, at, HEADER_NAME_FIELD, encodeUtf8(header.name));
    at = putBytes(bytes, at, HEADER_VALUE_FIELD, header.value);
  }
  return at;
}

function headerLength(header: RecordHeader): number {
  const name = utf8Length(header.name);
  const value = header.value.length;
  return 1 + varintLength(name) + name + 1 + varintLength(value) + value;
}

function putBytes(bytes: Uint8Array, from: number, tag: number, part: Uint8Array): number {
  let at = from;
  bytes[at++] = tag;
  at = putVarint(bytes, at, part.length);
  bytes.set(part, at);
  return at + part.length;
}

/**
 * The records of a batch. Null if the bytes are not a valid batch: they are incomplete, the lengths
 * in the table do not add up, or the offsets do not ascend.
 */
export function decodeBatch(body: Uint8Array): RecordView[] | null {
  const values = valuesOf(body);
  if (values === null) return null;
  const records: RecordView[] = [];
  const reader = new FieldReader(body);
  let at = 0;
  let before = -1;
  while (!reader.done) {
    const tag = reader.varint();
    if (tag !== TABLE_FIELD) {
      reader.skip(tag);
      continue;
    }
    const end = reader.varint() + reader.at;
    let offsetDelta = 0;
    let timestampDelta = 0;
    let length = 0;
    let key: Uint8Array | null = null;
    let headers: RecordHeader[] | null = null;
    // PERF: a reader for each row would cost as much as reading it.
    while (reader.at < end) {
      const field = reader.varint();
      if (field === OFFSET_DELTA_FIELD) offsetDelta = reader.varint();
      else if (field === LENGTH_FIELD) length = reader.varint();
      else if (field === TIMESTAMP_DELTA_FIELD) timestampDelta = reader.varint();
      else if (field === KEY_FIELD) key = reader.view();
      else if (field === HEADERS_FIELD) {
        const header = readHeader(reader.nested());
        if (header === null) return null;
        headers ??= [];
        headers.push(header);
      } else reader.skip(field);
      if (!reader.ok) return null;
    }
    const isCut = reader.at !== end || length > values.length - at;
    if (isCut || offsetDelta <= before) return null;
    before = offsetDelta;
    const value = values.subarray(at, at + length);
    records.push({ offsetDelta, timestampDelta, key, headers: headers ?? NO_HEADERS, value });
    at += length;
  }
  return records.length > 0 && at === values.length ? records : null;
}

const NO_HEADERS: readonly RecordHeader[] = [];

/** All values of a batch; null if its fields are incomplete. They may come before the table. */
function valuesOf(body: Uint8Array): Uint8Array | null {
  const reader = new FieldReader(body);
  let values = body.subarray(0, 0);
  while (!reader.done) {
    const tag = reader.varint();
    if (tag === VALUES_FIELD) values = reader.view();
    else reader.skip(tag);
  }
  return reader.ok ? values : null;
}

function readHeader(reader: FieldReader): RecordHeader | null {
  let name: string | null = "";
  let value = reader.bytes.subarray(0, 0);
  while (!reader.done) {
    const tag = reader.varint();
    if (tag === HEADER_NAME_FIELD) name = decodeUtf8(reader.view());
    else if (tag === HEADER_VALUE_FIELD) value = reader.view();
    else reader.skip(tag);
  }
  return reader.ok && name !== null ? { name, value } : null;
}
