// Parses the JSON bodies of REST requests.

import { APPEND_RECORDS_MAX } from "../../api/proto/cairn-append.ts";
import type { Fault } from "../../core/base/faults.ts";
import { isCount } from "../../core/base/ids.ts";
import { type NewRecord, type RecordHeader, withExtras } from "../../core/entries/record-batch.ts";

import { isFault, malformed } from "./rest-requests.ts";

/**
 * Fields of a record in a request. The log assigns the offset and the time, so these are ignored.
 */
const RECORD_FIELDS = ["value", "key", "headers", "isNull", "createdMs", "offset", "timestampMs"];
const QUOTED_NAME_MAX = 100;
const HEADER_FIELDS = ["name", "value", "isNull"];
/** A valid body has one array, and an object for each header. A few more get a more exact message. */
const ARRAYS_MAX = 1000;
const OBJECTS_MAX = APPEND_RECORDS_MAX + 1000;
const [QUOTE, BACKSLASH, BRACKET, BRACE] = Buffer.from('"\\[{');

/** `{"record":{"value":"<base64>"}}`, optionally with a key and headers. */
export function produceBodyOf(body: Buffer): NewRecord | Fault {
  const object = objectOf(body, ["record"]);
  if ("code" in object) return object;
  const { record } = object.fields;
  if (!isObject(record)) return malformed('expected {"record":{"value":"<base64>"}}');
  const unknown = validateFields(record, RECORD_FIELDS, "record.");
  if (unknown !== null) return unknown;
  const value = bytesOf("record.value", record["value"] ?? "");
  if (isFault(value)) return value;
  // Go writes an absent key as null.
  const key = isAbsent(record["key"]) ? null : bytesOf("record.key", record["key"]);
  if (key !== null && isFault(key)) return key;
  const headers = headersOf(record["headers"] ?? []);
  if (isFault(headers)) return headers;
  const isNull = record["isNull"] ?? (record["value"] === null || undefined);
  const createdMs = record["createdMs"] ?? undefined;
  if (isNull !== undefined && typeof isNull !== "boolean")
    return malformed("record.isNull: expected true or false");
  if (createdMs !== undefined && !isCount(createdMs))
    return malformed("record.createdMs: expected milliseconds since 1970");
  return withExtras({ value, ...(key === null ? {} : { key }), headers }, isNull, createdMs);
}

function headersOf(list: unknown): readonly RecordHeader[] | Fault {
  const what = 'record.headers: expected [{"name":"...","value":"<base64>"}]';
  if (!Array.isArray(list) || list.length > APPEND_RECORDS_MAX) return malformed(what);
  const headers: RecordHeader[] = [];
  for (const header of list as unknown[]) {
    if (!isObject(header) || typeof header["name"] !== "string") return malformed(what);
    const unknown = validateFields(header, HEADER_FIELDS, "record.headers.");
    if (unknown !== null) return unknown;
    if (typeof (header["isNull"] ?? false) !== "boolean")
      return malformed("record.headers.isNull: expected true or false");
    const value = bytesOf("record.headers.value", header["value"] ?? "");
    if (isFault(value)) return value;
    headers.push({
      name: header["name"],
      value,
      ...((header["isNull"] ?? header["value"] === null) === true && { isNull: true }),
    });
  }
  return headers;
}

function bytesOf(name: string, text: unknown): Uint8Array | Fault {
  if (typeof text === "string" && isBase64(text)) return Buffer.from(text, "base64");
  return malformed(`${name}: expected base64 text`);
}

/** `{"offset":N}`. Without an offset it is 0. */
export function consumeBodyOf(body: Buffer): number | Fault {
  const object = objectOf(body, ["offset"]);
  if ("code" in object) return object;
  const offset = object.fields["offset"] ?? 0;
  return typeof offset === "number" && Number.isSafeInteger(offset) && offset >= 0
    ? offset
    : malformed("offset: expected a whole number");
}

type Fields = Readonly<Record<string, unknown>>;

/** Refuses an unknown field, because ignoring a misspelt or misplaced one would store another record. */
function validateFields(fields: Fields, known: readonly string[], path = ""): Fault | null {
  const unknown = Object.keys(fields).find((name) => !known.includes(name));
  if (unknown === undefined) return null;
  const name = unknown.slice(0, QUOTED_NAME_MAX);
  return malformed(`${path}${name}: no such field; the fields here are ${known.join(", ")}`);
}

function objectOf(body: Buffer, known: readonly string[]): { readonly fields: Fields } | Fault {
  if (hasTooManyContainers(body))
    return malformed("the body has more arrays and objects than any request");
  try {
    const parsed: unknown = JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(body));
    if (isObject(parsed)) return validateFields(parsed, known) ?? { fields: parsed };
  } catch {
    // Reported below.
  }
  return malformed("the body is not a JSON object");
}

/** JSON.parse would build them all in one step, at some fifty times the size of their text. */
function hasTooManyContainers(body: Buffer): boolean {
  let [arrays, objects, isInText] = [0, 0, false];
  for (let at = 0; at < body.length; at++) {
    const byte = body[at];
    if (byte === QUOTE) isInText = !isInText;
    else if (isInText) at += byte === BACKSLASH ? 1 : 0;
    else if (byte === BRACKET && ++arrays > ARRAYS_MAX) return true;
    else if (byte === BRACE && ++objects > OBJECTS_MAX) return true;
  }
  return false;
}

function isObject(value: unknown): value is Fields {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function isAbsent(value: unknown): value is undefined | null {
  return value === undefined || value === null;
}

/** Node's decoder ignores invalid characters, which would change the bytes. */
function isBase64(text: string): boolean {
  return text.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(text);
}
