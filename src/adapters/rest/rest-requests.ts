// Parses the requests of the REST endpoints, and encodes records as JSON.

import { APPEND_RECORDS_MAX } from "../../api/proto/cairn-append.ts";
import type { ConsumedRecord } from "../../api/service/reads/records.ts";
import type { Fault } from "../../core/base/faults.ts";
import { isCount } from "../../core/base/ids.ts";
import { type NewRecord, type RecordHeader, withExtras } from "../../core/entries/record-batch.ts";

/** A request without its body. */
export type RestRequest =
  | { readonly route: "POST /" }
  | { readonly route: "GET /" }
  | { readonly route: "GET /records"; readonly query: URLSearchParams }
  | { readonly route: "GET /records/{offset}"; readonly offset: string }
  | { readonly route: "GET /topics" }
  | TopicRequest;

/** A request about the records of a topic. */
export type TopicRequest = { readonly topic: string; readonly query: URLSearchParams } & (
  | { readonly route: "POST /topics/{topic}/records" }
  | { readonly route: "GET /topics/{topic}/records" }
  | { readonly route: "GET /topics/{topic}/records/{offset}"; readonly offset: string }
);

/** All routes, by their names in the access table. */
export const REST_ROUTES: readonly RestRequest["route"][] = [
  "POST /",
  "GET /",
  "GET /records",
  "GET /records/{offset}",
  "GET /topics",
  "POST /topics/{topic}/records",
  "GET /topics/{topic}/records",
  "GET /topics/{topic}/records/{offset}",
];

const METHODS = ["GET", "HEAD", "POST"] as const;

/**
 * Null for an unknown path or method. `HEAD` is like `GET`; the answer's body is left out later.
 * `target` is a path with its query.
 */
export function routeOf(method: string, target: string): RestRequest | null {
  const at = target.indexOf("?");
  const path = decoded(at < 0 ? target : target.slice(0, at));
  if (path === "/" && method === "POST") return { route: "POST /" };
  const query = new URLSearchParams(at < 0 ? "" : target.slice(at + 1));
  const ofTopic = topicRouteOf(method, path, query);
  if (ofTopic !== null) return ofTopic;
  if (method !== "GET" && method !== "HEAD") return null;
  if (path === "/") return { route: "GET /" };
  if (path === "/topics") return { route: "GET /topics" };
  if (path === "/records") return { route: "GET /records", query };
  const offset = /^\/records\/([^/]+)$/.exec(path)?.[1];
  return offset === undefined ? null : { route: "GET /records/{offset}", offset };
}

function topicRouteOf(method: string, path: string, query: URLSearchParams): TopicRequest | null {
  const [, topic, offset] = /^\/topics\/([^/]+)\/records(?:\/([^/]+))?$/.exec(path) ?? [];
  if (topic === undefined) return null;
  if (method === "GET" || method === "HEAD") {
    if (offset === undefined) return { route: "GET /topics/{topic}/records", topic, query };
    return { route: "GET /topics/{topic}/records/{offset}", topic, offset, query };
  }
  const isAppend = method === "POST" && offset === undefined;
  return isAppend ? { route: "POST /topics/{topic}/records", topic, query } : null;
}

function decoded(path: string): string {
  try {
    return decodeURIComponent(path);
  } catch {
    return path;
  }
}

/** The methods of a path, for the header `Allow`. Null if there is no such path. */
export function methodsOf(target: string): string | null {
  // `OPTIONS *` asks about the server as a whole.
  const known = METHODS.filter((method) => target === "*" || routeOf(method, target) !== null);
  return known.length === 0 ? null : [...known, "OPTIONS"].join(", ");
}

export function malformed(what: string): Fault {
  return { code: "malformed", what };
}

/** A whole number from 0 to `max`, or a fault. */
export function numberOf(name: string, text: string, max = Number.MAX_SAFE_INTEGER) {
  const value = Number(text);
  return /^\d{1,16}$/.test(text) && value <= max
    ? value
    : malformed(`${name}: expected a whole number from 0 to ${max}`);
}

export const LIMIT_DEFAULT = 1000;
export const LIMIT_MAX = 1_000_000;

export interface RecordsQuery {
  /** Null for the first record that was not trimmed. */
  readonly from: number | null;
  readonly limit: number;
}

/** Null if the query has no other parameters. */
export function validateNames(query: URLSearchParams, known: readonly string[]): Fault | null {
  const unknown = [...query.keys()].find((name) => !known.includes(name));
  return unknown === undefined ? null : malformed(`${unknown}: no such parameter`);
}

export function recordsQueryOf(
  query: URLSearchParams,
  known: readonly string[] = ["from", "limit"],
): RecordsQuery | Fault {
  const unknown = validateNames(query, known);
  if (unknown !== null) return unknown;
  const place = query.get("from");
  const from = place === null ? null : numberOf("from", place);
  if (typeof from === "object" && from !== null) return from;
  const limit = numberOf("limit", query.get("limit") ?? String(LIMIT_DEFAULT), LIMIT_MAX);
  return typeof limit === "number" ? { from, limit } : limit;
}

/**
 * Fields of a record in a request. The log assigns the offset and the time, so these are ignored.
 */
const RECORD_FIELDS = ["value", "key", "headers", "isNull", "createdMs", "offset", "timestampMs"];

/** `{"record":{"value":"<base64>"}}`, optionally with a key and headers. */
export function produceBodyOf(body: Buffer): NewRecord | Fault {
  const object = objectOf(body);
  if ("code" in object) return object;
  const { record } = object.fields;
  if (!isObject(record)) return malformed('expected {"record":{"value":"<base64>"}}');
  const unknown = Object.keys(record).find((name) => !RECORD_FIELDS.includes(name));
  if (unknown !== undefined) return malformed(`record.${unknown}: no such field`);
  const value = bytesOf("record.value", record["value"] ?? "");
  if (isFault(value)) return value;
  // Go writes an absent key as null.
  const key = isAbsent(record["key"]) ? null : bytesOf("record.key", record["key"]);
  if (key !== null && isFault(key)) return key;
  const headers = headersOf(record["headers"] ?? []);
  if (isFault(headers)) return headers;
  const [isNull, createdMs] = [record["isNull"] ?? undefined, record["createdMs"] ?? undefined];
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
    const value = bytesOf("record.headers.value", header["value"] ?? "");
    if (isFault(value)) return value;
    headers.push({
      name: header["name"],
      value,
      ...(header["isNull"] === true && { isNull: true }),
    });
  }
  return headers;
}

function bytesOf(name: string, text: unknown): Uint8Array | Fault {
  if (typeof text === "string" && isBase64(text)) return Buffer.from(text, "base64");
  return malformed(`${name}: expected base64 text`);
}

export function isFault(value: unknown): value is Fault {
  return typeof value === "object" && value !== null && "code" in value;
}

/** `{"offset":N}`. Without an offset it is 0. */
export function consumeBodyOf(body: Buffer): number | Fault {
  const object = objectOf(body);
  if ("code" in object) return object;
  const offset = object.fields["offset"] ?? 0;
  return typeof offset === "number" && Number.isSafeInteger(offset) && offset >= 0
    ? offset
    : malformed("offset: expected a whole number");
}

type Fields = Readonly<Record<string, unknown>>;

function objectOf(body: Buffer): { readonly fields: Fields } | Fault {
  try {
    const parsed: unknown = JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(body));
    if (isObject(parsed)) return { fields: parsed };
  } catch {
    // Reported below.
  }
  return malformed("the body is not a JSON object");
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

export function jsonOfRecord(record: ConsumedRecord): string {
  const { offset, timestampMs, value, key, headers, isNull, createdMs } = record;
  const base64 = (bytes: Uint8Array) =>
    Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("base64");
  const more = {
    ...(key === undefined ? {} : { key: base64(key) }),
    ...(headers === undefined || headers.length === 0
      ? {}
      : { headers: headers.map((header) => ({ ...header, value: base64(header.value) })) }),
  };
  return JSON.stringify({ value: base64(value), offset, timestampMs, ...more, isNull, createdMs });
}
