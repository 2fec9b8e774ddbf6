// The headers of a record, which are encoded alike in log.v1 and cairn.v1.

import { encodeUtf8, utf8Length } from "../../core/base/encoding/utf8.ts";
import type { RecordHeader } from "../../core/entries/record-batch.ts";
import { bytesLength, type MessageReader, putBytes, putLength, putUint } from "./fields.ts";

export const HEADER_NAME = 0x0a;
export const HEADER_VALUE = 0x12;
const HEADER_NULL = 0x18;
const HEADER_FIELDS = [HEADER_NAME, HEADER_VALUE, HEADER_NULL];
const NO_BYTES: Uint8Array = new Uint8Array(0);

/** Bytes of all headers, each as a field with a one-byte tag. */
export function headersLength(headers: readonly RecordHeader[]): number {
  let length = 0;
  for (const header of headers) length += bytesLength(headerLength(header));
  return length;
}

function headerLength(header: RecordHeader): number {
  return (
    bytesLength(utf8Length(header.name)) +
    bytesLength(header.value.length) +
    (header.isNull ? 2 : 0)
  );
}

/** Returns the position after the headers. */
export function putHeaders(
  into: Uint8Array,
  from: number,
  tag: number,
  headers: readonly RecordHeader[],
): number {
  let at = from;
  for (const header of headers) {
    at = putLength(into, at, tag, headerLength(header));
    at = putBytes(into, at, HEADER_NAME, encodeUtf8(header.name));
    at = putBytes(into, at, HEADER_VALUE, header.value);
    if (header.isNull) at = putUint(into, at, HEADER_NULL, 1);
  }
  return at;
}

/** The header in the current field; its value is a view. */
export function readHeader(reader: MessageReader): RecordHeader {
  const fields = reader.message("Header", HEADER_FIELDS);
  let name = "";
  let isNull = false;
  let value = NO_BYTES;
  for (let tag = fields.next(); tag !== 0; tag = fields.next()) {
    if (tag === HEADER_NAME) name = fields.string();
    else if (tag === HEADER_NULL) isNull = fields.bool();
    else value = fields.bytes();
  }
  reader.close(fields);
  return isNull ? { name, value, isNull } : { name, value };
}
