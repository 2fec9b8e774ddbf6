// A record as one line of JSON, which `consume --json` writes and `produce --from-json` reads.

import type { ReadRecord, RecordToAppend } from "../../client/client.ts";
import { parseDate } from "../../core/base/encoding/utc.ts";
import { isCount } from "../../core/base/ids.ts";
import type { Writable } from "../../core/base/writable.ts";
import { withExtras } from "../../core/entries/record-batch.ts";
import { splitObject } from "../json-text.ts";

/** The latest time that a Date can represent. A compressed batch may claim a later one. */
const DATE_MS_MAX = 8.64e15;

/** The value as text, or as base64 if it is not UTF-8. */
export function jsonOf(record: ReadRecord): string {
  const { partition, offset, timestampMs, value, key, headers } = record;
  const time = new Date(Math.min(timestampMs, DATE_MS_MAX)).toISOString();
  const place = partition === undefined ? { offset } : { partition, offset };
  const fields: Record<string, unknown> = { ...place, time, ...textOrBase64("value", value) };
  if (key !== undefined) Object.assign(fields, textOrBase64("key", key));
  fields["headers"] = headersJsonOf(headers);
  return JSON.stringify(withExtras(fields, record.isNull, record.createdMs));
}

/** Undefined if there are none. */
export function headersJsonOf(headers: ReadRecord["headers"] = []): object[] | undefined {
  if (headers.length === 0) return undefined;
  return headers.map(({ name, value, isNull }) => ({
    name,
    ...textOrBase64("value", value),
    isNull,
  }));
}

const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

export function textOrBase64(name: string, bytes: Uint8Array): Record<string, string> {
  try {
    return { [name]: utf8.decode(bytes) };
  } catch {
    const encoded = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    return { [name === "value" ? "base64" : `${name}Base64`]: encoded.toString("base64") };
  }
}

type Fields = Readonly<Record<string, unknown>>;

/** A record to append, and the partition that its line names. */
export type PlacedRecord = RecordToAppend & { readonly partition?: number };

/** A date, a time, and the hours and minutes of its zone. Without a zone a time is ambiguous. */
const ZONED_TIME = /^([+\d][\d-]+)[T ]([\d:.]+) ?(?:Z|UTC|([+-]\d\d)(?::?(\d\d))?)$/i;

/** Reads ISO 8601, and the forms that databases and `date` print. NaN for any other text. */
function parseTime(text: string): number {
  const [, date, time, hours = "+00", minutes = "00"] = ZONED_TIME.exec(text) ?? [];
  return date === undefined ? Number.NaN : parseDate(`${date}T${time}${hours}:${minutes}`);
}

/** The fields that a line may have; `offset` is ignored. Any other would be lost, so it is refused. */
const KNOWN = [
  "partition",
  "offset",
  "time",
  "value",
  "base64",
  "key",
  "keyBase64",
  "headers",
  "isNull",
  "createdMs",
];

/** Returns what is wrong with the line if it is no record. */
export function recordOfJson(line: Uint8Array): PlacedRecord | string {
  let fields = fieldsOf(line);
  if (typeof fields === "string") return fields;
  if (fields["value"] === null && fields["base64"] == null)
    fields = { ...fields, value: "", isNull: true };
  const value = bytesIn(fields, "value", "base64");
  if (value === null) return 'needs a text or an object as "value", or bytes as "base64"';
  const unknown = Object.keys(fields).find((name) => !KNOWN.includes(name));
  if (unknown !== undefined) return `has "${unknown}", which is no field of a record`;
  const headers = [];
  const listed = fields["headers"] ?? [];
  for (const header of (Array.isArray(listed) ? listed : [listed]).map(Object) as Fields[]) {
    const [name, content] = [header["name"], bytesIn(header, "value", "base64")];
    if (typeof name !== "string" || content === null)
      return 'has a header without a text as "name" and as "value"';
    headers.push({ name, value: content, ...(header["isNull"] === true && { isNull: true }) });
  }
  const { isNull, time, partition } = fields;
  const timeMs = time === undefined ? undefined : parseTime(String(time));
  if (time !== undefined && !isCount(timeMs)) return 'needs "time" like 2026-01-31T12:00:00Z';
  if (partition !== undefined && !isCount(partition)) return 'needs a whole number as "partition"';
  const { createdMs = timeMs } = fields;
  if (isNull !== undefined && typeof isNull !== "boolean") return 'needs true or false as "isNull"';
  if (createdMs !== undefined && !isCount(createdMs)) return 'needs a whole number as "createdMs"';
  const hasKey = (fields["key"] ?? fields["keyBase64"]) != null;
  const key = hasKey ? bytesIn(fields, "key", "keyBase64") : undefined;
  if (key === null) return 'needs a text as "key", or bytes as "keyBase64"';
  // PERF: the client checks a record without `headers` much faster.
  const record: Writable<PlacedRecord> = key === undefined ? { value } : { key, value };
  if (headers.length > 0) record.headers = headers;
  if (partition !== undefined) record.partition = partition;
  return withExtras(record, isNull, createdMs);
}

/** Reads a line, and rewrites the other forms that people type or have into that of `jsonOf`. */
function fieldsOf(line: Uint8Array): Fields | string {
  let [text, fields] = ["", {} as Fields];
  const inArray = "begins a JSON array: write one record on each line, as `jq -c '.[]'` does";
  try {
    text = utf8.decode(line);
    fields = Object(JSON.parse(text));
  } catch {
    return /^\s*\[/.test(text) ? inArray : "is not JSON in UTF-8";
  }
  if (Array.isArray(fields)) return inArray;
  if (hasLoneSurrogate(fields)) return 'has half of a surrogate pair: give such bytes as "base64"';
  if ("payload" in fields && "tstype" in fields) fields = fromKcat(fields);
  const { value, headers } = fields;
  if (isObject(value)) fields = { ...fields, value: findSource(line, "value") };
  const isMap = isObject(headers) && !Array.isArray(headers);
  // A single header may stand without its list.
  const isSingle = isMap && "name" in headers && ("value" in headers || "base64" in headers);
  if (!isMap || isSingle) return fields;
  // Parsing would keep one header of each name.
  const pairs = [...(splitObject(findSource(line, "headers")) ?? [])];
  const listed = pairs.map(([name, json]) => headerOf([name, JSON.parse(json.toString())]));
  return { ...fields, headers: listed };
}

/**
 * Whether a string has a lone surrogate, which UTF-8 cannot encode. An object as the value is stored as
 * it was typed.
 */
function hasLoneSurrogate({ value, payload, key, headers }: Fields): boolean {
  const isHalf = (text: unknown) => typeof text === "string" && !text.isWellFormed();
  if (isHalf(value) || isHalf(payload) || isHalf(key)) return true;
  if (headers === undefined) return false;
  const parts = Object.entries(Object(headers)).flat();
  return parts.some(
    (part) => isHalf(part) || Object.values(isObject(part) ? part : {}).some(isHalf),
  );
}

function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}

/** `kcat -J` lists the names and values of headers in turn. */
function fromKcat({ topic: _, tstype, broker: __, ts, payload, headers, ...rest }: Fields): Fields {
  const listed = Array.isArray(headers)
    ? headers.flatMap((name, at) => (at % 2 === 0 ? headerOf([name, headers[at + 1]]) : []))
    : headers;
  const hasTime = tstype !== "unknown" && isCount(ts);
  const value = payload === "" ? { value: "", isNull: false } : { value: payload };
  return { ...rest, ...value, headers: listed, ...(hasTime && { createdMs: ts }) };
}

function headerOf([name, value]: readonly [unknown, unknown]): Fields {
  return value === null ? { name, value: "", isNull: true } : { name, value };
}

/** A field of the line as it was typed. Parsing it would round ids above 2^53. */
function findSource({ buffer, byteOffset, length }: Uint8Array, name: string): Buffer {
  return new Map(splitObject(Buffer.from(buffer, byteOffset, length))).get(name) as Buffer;
}

function bytesIn(fields: Fields, textName: string, base64Name: string): Uint8Array | null {
  const [text, base64] = [fields[textName], fields[base64Name]];
  if (typeof text === "string") return Buffer.from(text);
  if (text instanceof Uint8Array) return text;
  const bytes = Buffer.from(String(base64), "base64");
  return bytes.toString("base64") === base64 ? bytes : null;
}
