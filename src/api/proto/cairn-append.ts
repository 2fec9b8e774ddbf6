// The messages of proto/cairn/v1/log.proto for appends, for both ends. The records
// of a decoded append are views of the request; encoding copies them once.

import { encodeUtf8 } from "../../core/base/encoding/utf8.ts";
import { putVarint, varintLength } from "../../core/base/encoding/varint.ts";
import { isFault, type Malformed } from "../../core/base/faults.ts";
import type { Writable } from "../../core/base/writable.ts";
import {
  type NewRecord,
  putNumber,
  type RecordHeader,
  withExtras,
} from "../../core/entries/record-batch.ts";
import { DEFAULT_TOPIC } from "../../core/entries/topics.ts";
import { bytesLength, MessageReader, putBytes, putLength, putUint, uintLength } from "./fields.ts";
import { FailureDetails } from "./generated/messages.ts";
import { bytes as bytesField, message, type ProtoCodec, repeated, text } from "./message.ts";
import { headersLength, putHeaders, readHeader } from "./record-headers.ts";
import type { AppendOnceRequest, AppendRpcRequest, TopicTarget } from "./rpc-messages.ts";

export interface AppendResponse {
  readonly offset: number;
  /** Of the topic; absent: 0. */
  readonly partition?: number;
  readonly term: number;
  readonly duplicate: boolean;
}

/** The member that runs in the client's own process. Appends reach it without a connection. */
export interface OwnMember {
  readonly address: string;
  /** Takes an encoded AppendRequest for that cluster, and leaves its bytes as they are. */
  append(request: Buffer, cluster: string): Promise<AppendResponse | FailureDetails>;
}

const APPEND_RECORDS = 0x0a;
const APPEND_PRODUCER = 0x10;
const APPEND_EPOCH = 0x18;
const APPEND_SEQUENCE = 0x20;
const APPEND_EXPECTED = 0x28;
const APPEND_FENCE = 0x32;
const APPEND_GZIP = 0x3a;
const APPEND_TOPIC = 0x42;
const APPEND_PARTITION = 0x48;
const APPEND_TOPIC_ID = 0x50;
const APPEND_TRANSACTION = 0x5a;
const APPEND_FIELDS = [
  APPEND_RECORDS,
  APPEND_PRODUCER,
  APPEND_EPOCH,
  APPEND_SEQUENCE,
  APPEND_EXPECTED,
  APPEND_FENCE,
  APPEND_GZIP,
  APPEND_TOPIC,
  APPEND_PARTITION,
  APPEND_TOPIC_ID,
  APPEND_TRANSACTION,
];
const RECORD_VALUE = 0x0a;
const RECORD_KEY = 0x12;
const RECORD_HEADERS = 0x1a;
const RECORD_CREATED = 0x20;
const RECORD_NULL = 0x28;
const RECORD_FIELDS = [RECORD_VALUE, RECORD_KEY, RECORD_HEADERS, RECORD_CREATED, RECORD_NULL];
export const RECORD_TAGS = {
  record: APPEND_RECORDS,
  value: RECORD_VALUE,
  key: RECORD_KEY,
  header: RECORD_HEADERS,
} as const;
const APPENDED_OFFSET = 0x08;
const APPENDED_TERM = 0x10;
const APPENDED_DUPLICATE = 0x18;
const APPENDED_PARTITION = 0x28;
const APPENDED_FIELDS = [APPENDED_OFFSET, APPENDED_TERM, APPENDED_DUPLICATE, APPENDED_PARTITION];

/**
 * The most records, and the most headers, of one request. An empty record takes two bytes of a
 * request and a hundred of memory.
 */
export const APPEND_RECORDS_MAX = 65_536;

const NO_BYTES: Uint8Array = new Uint8Array(0);

export function encodeAppendRequest(request: AppendRpcRequest): Buffer {
  const { expectedEndOffset: expected, gzip } = request;
  let total = uintLength(request.producerId) + uintLength(request.epoch);
  total += uintLength(request.sequence) + (expected === null ? 0 : 1 + varintLength(expected));
  total += recordsLength(request.records);
  if (gzip !== null) total += bytesLength(gzip.length);
  const fence = request.fencingToken === null ? null : encodeUtf8(request.fencingToken);
  if (fence !== null) total += bytesLength(fence.length);
  const { name = "", partition = null, id = 0 } = request.topic ?? {};
  const topic = encodeUtf8(name);
  if (topic.length > 0) total += bytesLength(topic.length);
  if (partition !== null) total += 1 + varintLength(partition);
  total += uintLength(id);
  const transaction = request.transactionId ? encodeUtf8(request.transactionId) : null;
  if (transaction !== null) total += bytesLength(transaction.length);
  const bytes = Buffer.allocUnsafe(total);
  let at = putRecords(bytes, request.records);
  at = putUint(bytes, at, APPEND_PRODUCER, request.producerId);
  at = putUint(bytes, at, APPEND_EPOCH, request.epoch);
  at = putUint(bytes, at, APPEND_SEQUENCE, request.sequence);
  if (expected !== null) {
    bytes[at] = APPEND_EXPECTED;
    at = putVarint(bytes, at + 1, expected);
  }
  if (fence !== null) at = putBytes(bytes, at, APPEND_FENCE, fence);
  if (gzip !== null) at = putBytes(bytes, at, APPEND_GZIP, gzip);
  if (topic.length > 0) at = putBytes(bytes, at, APPEND_TOPIC, topic);
  if (partition !== null) {
    bytes[at] = APPEND_PARTITION;
    at = putVarint(bytes, at + 1, partition);
  }
  at = putUint(bytes, at, APPEND_TOPIC_ID, id);
  if (transaction !== null) putBytes(bytes, at, APPEND_TRANSACTION, transaction);
  return bytes;
}

/** The bytes that the records take at the start of a request. */
export function recordsLength(records: readonly NewRecord[]): number {
  let length = 0;
  for (const record of records) length += bytesLength(recordLength(record));
  return length;
}

/** Writes the records at the start of a request. Returns the position after them. */
export function putRecords(bytes: Uint8Array, records: readonly NewRecord[]): number {
  let at = 0;
  for (const record of records) {
    at = putLength(bytes, at, APPEND_RECORDS, recordLength(record));
    at = putRecord(bytes, at, record);
  }
  return at;
}

/** Reads the first `count` records that `putRecords` has written, as views. */
export function decodeRecords(bytes: Uint8Array, count: number): NewRecord[] {
  const reader = MessageReader.over("AppendRequest", bytes, APPEND_FIELDS);
  const records: NewRecord[] = [];
  while (records.length < count && reader.next() === APPEND_RECORDS)
    records.push(readRecord(reader, Number.POSITIVE_INFINITY));
  return records;
}

function recordLength(record: NewRecord): number {
  let length = record.value.length === 0 ? 0 : bytesLength(record.value.length);
  if (record.key !== undefined) length += bytesLength(record.key.length);
  if (record.createdMs !== undefined) length += 1 + varintLength(record.createdMs);
  if (record.isNull !== undefined) length += 2;
  return record.headers === undefined ? length : length + headersLength(record.headers);
}

function putRecord(bytes: Uint8Array, from: number, record: NewRecord): number {
  let at = from;
  if (record.value.length > 0) at = putBytes(bytes, at, RECORD_VALUE, record.value);
  if (record.key !== undefined) at = putBytes(bytes, at, RECORD_KEY, record.key);
  if (record.headers !== undefined) at = putHeaders(bytes, at, RECORD_HEADERS, record.headers);
  if (record.createdMs !== undefined) at = putNumber(bytes, at, RECORD_CREATED, record.createdMs);
  return record.isNull === undefined
    ? at
    : putNumber(bytes, at, RECORD_NULL, Number(record.isNull));
}

/** The records are views of `bytes`. The service refuses a request without records. */
export function decodeAppendRequest(bytes: Uint8Array): AppendRpcRequest | Malformed {
  const reader = MessageReader.over("AppendRequest", bytes, APPEND_FIELDS);
  const records: NewRecord[] = [];
  let headers = 0;
  let producerId = 0;
  let epoch = 0;
  let sequence = 0;
  let expectedEndOffset: number | null = null;
  let gzip: Uint8Array | null = null;
  let fencingToken: string | null = null;
  let topic = "";
  let partition: number | null = null;
  let topicId = 0;
  let transactionId = "";
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === APPEND_RECORDS) {
      const record = readRecord(reader, APPEND_RECORDS_MAX);
      records.push(record);
      headers += record.headers?.length ?? 0;
      if (records.length > APPEND_RECORDS_MAX) reader.refuse(tooMany("records"));
      if (headers > APPEND_RECORDS_MAX) reader.refuse(tooMany("headers"));
    } else if (tag === APPEND_PRODUCER) producerId = reader.uint();
    else if (tag === APPEND_EPOCH) epoch = reader.uint32();
    else if (tag === APPEND_SEQUENCE) sequence = reader.uint();
    else if (tag === APPEND_GZIP) gzip = reader.bytes();
    else if (tag === APPEND_FENCE) fencingToken = reader.string();
    else if (tag === APPEND_TOPIC) topic = reader.string();
    else if (tag === APPEND_PARTITION) partition = reader.uint32();
    else if (tag === APPEND_TOPIC_ID) topicId = reader.uint();
    else if (tag === APPEND_TRANSACTION) transactionId = reader.string();
    else expectedEndOffset = reader.uint();
  }
  const request: Writable<AppendRpcRequest> = {
    records,
    gzip,
    producerId,
    epoch,
    sequence,
    expectedEndOffset,
    fencingToken,
  };
  const target = targetOf(topic, partition, topicId);
  if (transactionId !== "") request.transactionId = transactionId;
  if (target !== undefined) request.topic = target;
  return reader.malformed ?? request;
}

/** A request that names neither is for the default topic. */
export function targetOf(name: string, partition: number | null, id = 0): TopicTarget | undefined {
  if (name === "" && (partition ?? 0) === 0) return undefined;
  const target = { name: name === "" ? DEFAULT_TOPIC : name, partition };
  return id === 0 ? target : { id, ...target };
}

function tooMany(what: string): string {
  return `more than ${APPEND_RECORDS_MAX} ${what}`;
}

function readRecord(reader: MessageReader, headersMax: number): NewRecord {
  const fields = reader.message("Record", RECORD_FIELDS);
  let value = NO_BYTES;
  let key: Uint8Array | null = null;
  let isNull: boolean | undefined;
  let createdMs: number | undefined;
  let headers: RecordHeader[] | null = null;
  for (let tag = fields.next(); tag !== 0; tag = fields.next()) {
    if (tag === RECORD_VALUE) value = fields.bytes();
    else if (tag === RECORD_KEY) key = fields.bytes();
    else if (tag === RECORD_CREATED) createdMs = fields.uint();
    else if (tag === RECORD_NULL) isNull = fields.bool();
    else {
      headers ??= [];
      headers.push(readHeader(fields));
      if (headers.length > headersMax) fields.refuse(tooMany("headers"));
    }
  }
  reader.close(fields);
  if (key === null && headers === null) return withExtras({ value }, isNull, createdMs);
  const record = {
    value,
    ...(key === null ? {} : { key }),
    ...(headers === null ? {} : { headers }),
  };
  return withExtras(record, isNull, createdMs);
}

export function encodeAppendResponse(response: AppendResponse): Buffer {
  const { offset, term, partition = 0 } = response;
  const duplicate = response.duplicate ? 1 : 0;
  const length = uintLength(offset) + uintLength(term) + uintLength(duplicate);
  const bytes = Buffer.allocUnsafe(length + uintLength(partition));
  let at = putUint(bytes, 0, APPENDED_OFFSET, offset);
  at = putUint(bytes, at, APPENDED_TERM, term);
  at = putUint(bytes, at, APPENDED_DUPLICATE, duplicate);
  putUint(bytes, at, APPENDED_PARTITION, partition);
  return bytes;
}

export function decodeAppendResponse(bytes: Uint8Array): AppendResponse | Malformed {
  const reader = MessageReader.over("AppendResponse", bytes, APPENDED_FIELDS);
  let offset = 0;
  let term = 0;
  let duplicate = false;
  let partition = 0;
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === APPENDED_OFFSET) offset = reader.uint();
    else if (tag === APPENDED_TERM) term = reader.uint();
    else if (tag === APPENDED_PARTITION) partition = reader.uint32();
    else duplicate = reader.bool();
  }
  if (reader.malformed !== null) return reader.malformed;
  return partition === 0 ? { offset, term, duplicate } : { offset, term, duplicate, partition };
}

const MESSAGE_PIECES_MAX = 1024;

/** `append` is an encoded AppendRpcRequest. */
export const appendOnceRequest: ProtoCodec<{
  readonly idempotencyKey: string;
  /** The encoded AppendRpcRequest. It is a list because protobuf merges repeated occurrences of a message field. */
  readonly append: readonly Uint8Array[];
}> = message("AppendOnceRequest", {
  idempotencyKey: text(1),
  append: repeated(bytesField(2), MESSAGE_PIECES_MAX),
});

/** The records are views of `bytes`. */
export function decodeAppendOnceRequest(bytes: Uint8Array): AppendOnceRequest | Malformed {
  const request = appendOnceRequest.decode(bytes);
  if (isFault(request)) return request;
  const [first, second] = request.append;
  const isWhole = first !== undefined && second === undefined;
  const append = decodeAppendRequest(isWhole ? first : Buffer.concat(request.append));
  return isFault(append) ? append : { ...request, append };
}

export const APPEND_BATCHES_MAX = 1024;

/** Each of `appends` is an encoded AppendRpcRequest. */
export const appendBatchesRequest: ProtoCodec<{ readonly appends: readonly Uint8Array[] }> =
  message("AppendBatchesRequest", { appends: repeated(bytesField(1), APPEND_BATCHES_MAX) });

type AppendResult = AppendResponse | FailureDetails;

const RESULTS = 0x0a;
const RESULT_APPENDED = 0x0a;
const RESULT_FAILURE = 0x12;
const RESULT_FIELDS = [RESULT_APPENDED, RESULT_FAILURE];

export function encodeAppendBatchesResponse(results: readonly AppendResult[]): Buffer {
  let length = 0;
  const fields = results.map((result) => {
    const isFailure = "reason" in result;
    const body = isFailure ? FailureDetails.encode(result) : encodeAppendResponse(result);
    length += bytesLength(bytesLength(body.length));
    return { tag: isFailure ? RESULT_FAILURE : RESULT_APPENDED, body };
  });
  const bytes = Buffer.allocUnsafe(length);
  let at = 0;
  for (const { tag, body } of fields) {
    at = putBytes(bytes, putLength(bytes, at, RESULTS, bytesLength(body.length)), tag, body);
  }
  return bytes;
}

/** The response is malformed unless it has `count` results. */
export function decodeAppendBatchesResponse(
  bytes: Uint8Array,
  count: number,
): AppendResult[] | Malformed {
  const reader = MessageReader.over("AppendBatchesResponse", bytes, [RESULTS]);
  const results: AppendResult[] = [];
  while (reader.next() !== 0) {
    const fields = reader.message("AppendResult", RESULT_FIELDS);
    const decode = fields.next() === RESULT_APPENDED ? decodeAppendResponse : FailureDetails.decode;
    const result = decode(fields.bytes());
    if (isFault(result)) return result;
    results.push(result);
    reader.close(fields);
  }
  if (results.length !== count) reader.refuse(`${results.length} results for ${count} batches`);
  return reader.malformed ?? results;
}
