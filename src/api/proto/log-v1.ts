// The messages of proto/log/v1/log.proto that produce and consume records. Each call of an
// encoder returns a new Buffer, because gRPC keeps it.

import type { Malformed } from "../../core/base/faults.ts";
import type { RecordHeader } from "../../core/entries/record-batch.ts";
import { bytesLength, MessageReader, putBytes, putLength, putUint, uintLength } from "./fields.ts";
import { bytes as bytesField, message, nested } from "./message.ts";
import { headersLength, putHeaders } from "./record-headers.ts";

/** A record as log.v1 has it. The fields `term` and `type` of log.proto are not used. */
export interface LogV1Record {
  readonly offset: number;
  readonly value: Uint8Array;
  readonly key?: Uint8Array;
  readonly headers?: readonly RecordHeader[];
}

const RECORD_VALUE = 0x0a;
const RECORD_OFFSET = 0x10;
const RECORD_KEY = 0x2a; // field 5
const RECORD_HEADERS = 0x3a; // field 7
const PRODUCE_RECORD = 0x0a;
const OFFSET = 0x08; // field 1 of ProduceResponse and of ConsumeRequest
const CONSUMED_RECORD = 0x12; // field 2: 1 is not used
const LOGHOUSE_RECORD = 0x0a;

export const EMPTY_MESSAGE: Buffer = Buffer.alloc(0);

const RECORD = message<{ readonly value: Uint8Array }>("Record", { value: bytesField(1) });
const PRODUCE_REQUEST = message<{ readonly record: typeof RECORD.empty }>("ProduceRequest", {
  record: nested(1, RECORD),
});

/** For a client: benchmarks and tests. */
export function encodeProduceRequest(value: Uint8Array): Buffer {
  return PRODUCE_REQUEST.encode({ record: { value } });
}

/** The value of the record, as a view. Its other fields are ignored. */
export function decodeProduceRequest(bytes: Uint8Array): Uint8Array | Malformed {
  // PERF: the usual request has nothing but a value, and needs no readers.
  const recordAt = startOfLastField(bytes, 0, PRODUCE_RECORD);
  const valueAt = recordAt === null ? null : startOfLastField(bytes, recordAt, RECORD_VALUE);
  if (valueAt !== null) return bytes.subarray(valueAt);
  const reader = MessageReader.over("ProduceRequest", bytes, [PRODUCE_RECORD]);
  let value: Uint8Array | null = null;
  while (reader.next() !== 0) {
    const fields = reader.message("Record", [RECORD_VALUE]);
    value ??= EMPTY_MESSAGE;
    while (fields.next() !== 0) value = fields.bytes();
    reader.close(fields);
  }
  if (value === null) reader.refuse("field 1, the record, is missing");
  return reader.malformed ?? value ?? bytes.subarray(0, 0);
}

/** Where the bytes of the field at `from` begin, if it has this tag and ends with the message. */
function startOfLastField(bytes: Uint8Array, from: number, tag: number): number | null {
  if (bytes[from] !== tag) return null;
  let length = 0;
  for (let at = from + 1, shift = 0; at < bytes.length && shift < 28; shift += 7) {
    const byte = bytes[at++] as number;
    length |= (byte & 127) << shift;
    if (byte < 128) return at + length === bytes.length ? at : null;
  }
  return null;
}

export function encodeProduceResponse(offset: number): Buffer {
  const bytes = Buffer.allocUnsafe(uintLength(offset));
  putUint(bytes, 0, OFFSET, offset);
  return bytes;
}

export function decodeConsumeRequest(bytes: Uint8Array): number | Malformed {
  const reader = MessageReader.over("ConsumeRequest", bytes, [OFFSET]);
  let offset = 0;
  while (reader.next() !== 0) offset = reader.uint();
  return reader.malformed ?? offset;
}

/** `forLoghouse`: also in field 1, where clients of Loghouse expect the record. */
export function encodeConsumeResponse(record: LogV1Record, forLoghouse = false): Buffer {
  const bytes = Buffer.allocUnsafe(consumeResponseLength(record, forLoghouse));
  putConsumeResponse(bytes, 0, record, forLoghouse);
  return bytes;
}

export function consumeResponseLength(record: LogV1Record, forLoghouse: boolean): number {
  const once = bytesLength(recordLength(record));
  return forLoghouse ? 2 * once : once;
}

/** Returns the place after it. */
export function putConsumeResponse(
  bytes: Buffer,
  begin: number,
  record: LogV1Record,
  forLoghouse: boolean,
): number {
  const length = recordLength(record);
  let at = begin;
  if (forLoghouse) at = putRecord(bytes, putLength(bytes, at, LOGHOUSE_RECORD, length), record);
  return putRecord(bytes, putLength(bytes, at, CONSUMED_RECORD, length), record);
}

function recordLength({ value, offset, key, headers = [] }: LogV1Record): number {
  const length = (value.length === 0 ? 0 : bytesLength(value.length)) + uintLength(offset);
  return length + (key === undefined ? 0 : bytesLength(key.length)) + headersLength(headers);
}

function putRecord(bytes: Buffer, begin: number, record: LogV1Record): number {
  const { value, offset, key, headers = [] } = record;
  let at = begin;
  if (value.length > 0) at = putBytes(bytes, at, RECORD_VALUE, value);
  at = putUint(bytes, at, RECORD_OFFSET, offset);
  if (key !== undefined) at = putBytes(bytes, at, RECORD_KEY, key);
  return putHeaders(bytes, at, RECORD_HEADERS, headers);
}
