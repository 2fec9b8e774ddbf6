// Parses the JSON bodies of REST requests.

import { APPEND_RECORDS_MAX } from "../../api/proto/cairn-append.ts";
import type { Steps } from "../../api/service/slices.ts";
import { type Fault, isFault, malformed } from "../../core/base/faults.ts";
import { isCount } from "../../core/base/ids.ts";
import { type NewRecord, type RecordHeader, withExtras } from "../../core/entries/record-batch.ts";
import { isJson, parseScalar, splitArray, splitObject } from "../../terminal/json-text.ts";
import { BYTE_ORDER_MARK } from "../../terminal/lines.ts";
import { BATCH_RECORDS_MAX, type Format, parseFormat } from "./rest-requests.ts";

/** Fields of a record in a request. The log assigns the offset and the time, so these are ignored. */
const RECORD_FIELDS: readonly string[] = [
  "value",
  "key",
  "headers",
  "isNull",
  "createdMs",
  "format",
  "offset",
  "timestampMs",
];
const HEADER_FIELDS: readonly string[] = ["name", "value", "isNull"];
const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/;
const QUOTED_NAME_MAX = 100;
const NO_BYTES = new Uint8Array(0);
const NO_HEADERS: readonly RecordHeader[] = [];
const NULL = Buffer.from("null");

/** The raw JSON of each field, by name. */
type Fields = ReadonlyMap<string, Buffer>;

export interface AppendBody {
  readonly records: readonly NewRecord[];
  /** Whether the records came as a list. The answer is then a list, too. */
  readonly isBatch: boolean;
}

/**
 * Parses `{"record":…}` or `{"records":[…]}`, with a step for each record and header. `format` applies
 * to records that name none. Without it, they are refused.
 */
export function* parseAppendBody(
  body: Buffer,
  format: Format | undefined,
): Steps<AppendBody | Fault> {
  const fields = parseBody(body, ["record", "records"]);
  if (isFault(fields)) return fields;
  const [one, many] = [findGiven(fields, "record"), findGiven(fields, "records")];
  if (one !== undefined && many === undefined) {
    const record = yield* parseRecord(one, "record", format);
    return isFault(record) ? record : { records: [record], isBatch: false };
  }
  const items = one === undefined && many !== undefined ? splitArray(many) : null;
  if (items === null) return malformed('expected {"record":{"value":…}} or {"records":[…]}');
  const records: NewRecord[] = [];
  let headerCount = 0;
  for (const item of items) {
    if (records.length === BATCH_RECORDS_MAX)
      return malformed(`records: more than ${BATCH_RECORDS_MAX}; send several requests`);
    const record = yield* parseRecord(item, `records[${records.length}]`, format);
    if (isFault(record)) return record;
    records.push(record);
    yield 1;
    headerCount += record.headers?.length ?? 0;
    if (headerCount > APPEND_RECORDS_MAX)
      return malformed(`records: more than ${APPEND_RECORDS_MAX} headers in all`);
  }
  return { records, isBatch: true };
}

function* parseRecord(
  json: Buffer,
  path: string,
  usual: Format | undefined,
): Steps<NewRecord | Fault> {
  const fields = parseFields(json, RECORD_FIELDS, `${path}.`);
  if (fields === null) return malformed(`${path}: expected {"value":…}`);
  if (isFault(fields)) return fields;
  const named = findGiven(fields, "format");
  const format = named === undefined ? usual : parseFormat(`${path}.format`, parseScalar(named));
  if (isFault(format)) return format;
  const content = parseContent(fields, path, format);
  if (isFault(content)) return content;
  // Keys stay text even in the format "json". With quotes they would hash to another partition than
  // with other clients.
  const keyFormat = format === "json" ? "text" : format;
  const givenKey = findGiven(fields, "key");
  const key = givenKey && parseBytes(givenKey, `${path}.key`, keyFormat);
  if (isFault(key)) return key;
  const listed = findGiven(fields, "headers");
  const headers = listed ? yield* parseHeaders(listed, `${path}.headers`, keyFormat) : NO_HEADERS;
  if (isFault(headers)) return headers;
  const time = findGiven(fields, "createdMs");
  const createdMs = time && parseScalar(time);
  if (time !== undefined && !isCount(createdMs))
    return malformed(`${path}.createdMs: expected milliseconds since 1970`);
  const record = { value: content.value, ...(key && { key }), headers };
  return withExtras(record, content.isNull, createdMs as number | undefined);
}

function* parseHeaders(
  json: Buffer,
  path: string,
  format: Format | undefined,
): Steps<readonly RecordHeader[] | Fault> {
  const wrong = malformed(`${path}: expected [{"name":"…","value":"…"}]`);
  const items = splitArray(json);
  if (items === null) return wrong;
  const headers: RecordHeader[] = [];
  for (const item of items) {
    if (headers.length === APPEND_RECORDS_MAX)
      return malformed(`${path}: more than ${APPEND_RECORDS_MAX}`);
    const fields = parseFields(item, HEADER_FIELDS, `${path}.`) ?? wrong;
    if (isFault(fields)) return fields;
    const name = parseScalar(fields.get("name") ?? NULL);
    if (typeof name !== "string") return wrong;
    const content = parseContent(fields, path, format);
    if (isFault(content)) return content;
    headers.push({ name, value: content.value, ...(content.isNull && { isNull: true }) });
    yield 1;
  }
  return headers;
}

/** The fields `value` and `isNull` of a record or a header. */
function parseContent(
  fields: Fields,
  path: string,
  format: Format | undefined,
): { readonly value: Uint8Array; readonly isNull: boolean | undefined } | Fault {
  const [given, mark] = [findGiven(fields, "value"), findGiven(fields, "isNull")];
  const value = given === undefined ? NO_BYTES : parseBytes(given, `${path}.value`, format);
  if (isFault(value)) return value;
  if (mark === undefined)
    return { value, isNull: (given === undefined && fields.has("value")) || undefined };
  const isNull = parseScalar(mark);
  if (typeof isNull !== "boolean") return malformed(`${path}.isNull: expected true or false`);
  return { value, isNull };
}

function parseBytes(json: Buffer, path: string, format: Format | undefined): Uint8Array | Fault {
  // No format is guessed, because many words and ids are also valid base64.
  if (format === undefined)
    return malformed(`${path}: needs a format: add ?format=text, ?format=json or ?format=base64`);
  if (format === "json") return json;
  const text = parseScalar(json);
  if (format === "text") {
    if (typeof text === "string" && text.isWellFormed()) return Buffer.from(text);
    return malformed(`${path}: expected a string of Unicode characters`);
  }
  const bytes = typeof text === "string" ? decodeBase64(text) : null;
  return bytes ?? malformed(`${path}: expected base64 text, or add ?format=text or ?format=json`);
}

/** Parses `{"offset":N}`. Without an offset it is 0. */
export function parseConsumeBody(body: Buffer): number | Fault {
  const fields = parseBody(body, ["offset"]);
  if (isFault(fields)) return fields;
  const given = findGiven(fields, "offset");
  const offset = given === undefined ? 0 : parseScalar(given);
  return isCount(offset) ? offset : malformed("offset: expected a whole number");
}

function parseBody(body: Buffer, known: readonly string[]): Fields | Fault {
  const json = body.subarray(0, 3).equals(BYTE_ORDER_MARK) ? body.subarray(3) : body;
  const fields = isJson(json) ? parseFields(json, known, "") : null;
  return fields ?? malformed("the body is not a JSON object");
}

/**
 * Splits a JSON object into its fields; null if it is no object. Refuses an unknown or repeated field,
 * because ignoring a misspelt or misplaced one would store the wrong record.
 */
function parseFields(json: Buffer, known: readonly string[], path: string): Fields | Fault | null {
  const members = splitObject(json);
  if (members === null) return null;
  const fields = new Map<string, Buffer>();
  for (const [name, value] of members) {
    if (fields.has(name)) return malformed(`${path}${name}: given more than once`);
    if (!known.includes(name)) {
      const quoted = name.slice(0, QUOTED_NAME_MAX);
      return malformed(`${path}${quoted}: no such field; the fields here are ${known.join(", ")}`);
    }
    fields.set(name, value);
  }
  return fields;
}

/** A field's value, unless it is absent or null. Go writes an absent field as null. */
function findGiven(fields: Fields, name: string): Buffer | undefined {
  const value = fields.get(name);
  // No other value begins with that letter.
  return value?.[0] === NULL[0] ? undefined : value;
}

/** Null unless the text is base64. Node's decoder alone ignores invalid characters, which would change the bytes. */
function decodeBase64(text: string): Buffer | null {
  const bytes = Buffer.from(text, "base64");
  // PERF: encoding takes a fraction of the pattern's time. Only unused bits make valid text differ.
  const isValid = bytes.toString("base64") === text || (text.length % 4 === 0 && BASE64.test(text));
  return isValid ? bytes : null;
}
