// The records of a run. The value of each one is unique, and a checksum tells whether it was
// changed.

import { readU32, readU64, writeU32, writeU64 } from "../../src/core/base/encoding/bytes.ts";
import { crc32c } from "../../src/core/base/encoding/crc32c.ts";
import { allocateInSlab } from "../../src/core/base/encoding/slab.ts";
import type { NewRecord, RecordView } from "../../src/core/entries/record-batch.ts";
import type { RecordId } from "./history.ts";

const ID_BYTES = 8;
const CRC_BYTES = 4;
const VALUE_BYTES_MIN = 16;

/** The value of a record; at least 16 bytes. */
function encodeValue(record: RecordId, bytes: number): Uint8Array {
  const value = allocateInSlab(Math.max(bytes, VALUE_BYTES_MIN)).fill(record & 0xff);
  writeU64(value, 0, record);
  const end = value.length - CRC_BYTES;
  writeU32(value, end, crc32c(value, 0, 0, end));
  return value;
}

/** The id in a value; null if no client wrote these bytes. */
function decodeValue(value: Uint8Array): RecordId | null {
  if (value.length < VALUE_BYTES_MIN) return null;
  const end = value.length - CRC_BYTES;
  if (readU32(value, end) !== crc32c(value, 0, 0, end)) return null;
  for (let at = ID_BYTES; at < end; at++) if (value[at] !== value[ID_BYTES - 1]) return null;
  return readU64(value, 0);
}

/**
 * What the clients of a run write. Use your own values if your state machine needs meaningful
 * records.
 */
export interface RecordValues {
  /**
   * Returns the same bytes for the same record. `bytes` is the size in the plan, and may be
   * ignored.
   */
  encode(record: RecordId, bytes: number): Uint8Array;
  /** Null if these are not the bytes of a record. */
  decode(value: Uint8Array): RecordId | null;
}

/** Added to the id of a record each time a client without a producer sends it again. */
const COPY = 2 ** 44;

/** The id of the same record when it is sent once more. The history has both as two records. */
export function copyOf(record: RecordId): RecordId {
  return record + COPY;
}

/** The id without copies, as it was given to `encode`. */
export function originalOf(record: RecordId): RecordId {
  return record % COPY;
}

/** What a client sends: copies have the same value, and differ in their key. */
export function newRecordOf(values: RecordValues, record: RecordId, bytes: number): NewRecord {
  const copies = Math.floor(record / COPY);
  const value = values.encode(originalOf(record), bytes);
  return copies === 0 ? { value } : { value, key: Uint8Array.of(copies) };
}

/**
 * The keys of a compacted topic differ in one of these bytes. Some of them would be equal as UTF-8,
 * as ASCII, or without case.
 */
const KEY_BYTES: readonly number[] = [0x00, 0x20, 0x41, 0x61, 0x80, 0xc1, 0xff];
/** After so many records there are new keys, so that some old ones stay deleted. */
const KEY_RECORDS = 200;
/** One record in this many deletes its key. */
const DELETIONS = 5;

/** The key of a record in a compacted topic. */
export function keyOf(record: RecordId): Uint8Array {
  const byte = KEY_BYTES[record % KEY_BYTES.length] ?? 0;
  return Uint8Array.of(0, byte, Math.floor(record / KEY_RECORDS));
}

export function isDeletion(record: RecordId): boolean {
  return record % DELETIONS === 0;
}

/** What a client sends to a compacted topic. */
export function keyedRecordOf(values: RecordValues, record: RecordId, bytes: number): NewRecord {
  const key = keyOf(record);
  if (!isDeletion(record)) return { value: values.encode(record, bytes), key };
  const id = new Uint8Array(ID_BYTES);
  writeU64(id, 0, record);
  return { value: new Uint8Array(0), key, headers: [{ name: "id", value: id }] };
}

/** Null if no client sent this record. */
export function recordIdOf(
  values: RecordValues,
  { value, key, headers }: Pick<RecordView, "value" | "key" | "headers">,
): RecordId | null {
  const id = headers[0]?.value;
  if (value.length === 0 && id?.length === ID_BYTES) return readU64(id, 0);
  const record = values.decode(value);
  return record === null ? null : record + (key?.[0] ?? 0) * COPY;
}

/** For example `4`, or `4 (sent again)`. */
export function describeRecord(record: RecordId): string {
  return record < COPY ? String(record) : `${record % COPY} (sent again)`;
}

/** Values without a meaning to any state machine. */
export const PLAIN_VALUES: RecordValues = { encode: encodeValue, decode: decodeValue };
