// Checks the arguments of the client's methods, for programs in JavaScript: a `NaN` as an offset,
// or numbers instead of bytes, must not reach the log. Each error has the code "malformed".

import { types } from "node:util";
import type { AdminChange } from "../api/proto/rpc-messages.ts";
import { splitHostPort } from "../core/base/address.ts";
import { isCount } from "../core/base/ids.ts";
import type { Writable } from "../core/base/writable.ts";
import {
  CREATED_MS_MAX,
  type NewRecord,
  type RecordExtras,
  type RecordHeader,
  withEmptyAsData,
} from "../core/entries/record-batch.ts";
import type { KnownBackup } from "./backup.ts";
import type { ProducerPosition, ReadCursorOptions } from "./calls.ts";
import { TIMER_MS_MAX } from "./client-time.ts";
import type { Credentials, CredentialsSource } from "./connection/credentials.ts";
import { CairnError } from "./errors.ts";
import type { GossipQuery } from "./gossip-events.ts";
import { refuseUnknown } from "./options.ts";
import type { ProfileOptions } from "./profile.ts";
import { withTraceHeaders } from "./record-traces.ts";

/** A record to append; text is sent as UTF-8. The call copies it, so you may reuse its buffers. */
export interface RecordInput extends RecordExtras {
  /** The content, which may be empty. Only null deletes the key in a compacted topic. */
  readonly value: Uint8Array | string | null;
  /**
   * Selects the partition, so records with the same key stay in order. A compacted topic requires
   * it. Default: none.
   */
  readonly key?: Uint8Array | string | undefined;
  /**
   * Names with values, as an object or a list. A list can have a name twice. In an object,
   * undefined values are left out. Default: none.
   */
  readonly headers?:
    | readonly {
        readonly name: string;
        readonly value: Uint8Array | string | null;
        readonly isNull?: boolean;
      }[]
    | Readonly<Record<string, Uint8Array | string | null | undefined>>;
}

/** A `RecordInput` without nulls, whose headers are a list. */
export interface RecordToAppend extends RecordExtras {
  /** The content. */
  readonly value: Uint8Array | string;
  /** Selects the partition. Default: none. */
  readonly key?: Uint8Array | string;
  /** Names with values. Default: none. */
  readonly headers?: readonly { readonly name: string; readonly value: Uint8Array | string }[];
}

/** Throws for wrong records before they are joined with other appends. */
export function recordsOf(call: string, records: readonly RecordInput[]): NewRecord[] {
  if (!Array.isArray(records)) throw wrong(call, "a list of records", records);
  const all = new Array<NewRecord>(records.length);
  // Not `map`, which skips the gaps of a sparse array.
  for (let at = 0; at < all.length; at++) {
    const record: RecordInput = records[at];
    if (typeof record === "object") refuseUnknownFields(call, record);
    // PERF: valid records need no text that names their place.
    const { value, key, headers, isNull, createdMs } = record ?? {};
    const isPlain = isTextOrBytes(value) && (isNull ?? createdMs) === undefined;
    const listed = headers === undefined || !isPlain ? undefined : maybePlainHeaders(headers);
    if (!isPlain || listed === null || (key !== undefined && !isPlainKey(key)))
      all[at] = withEmptyAsData(recordOf(`${call}: record ${at}`, record));
    else {
      const plain: Writable<NewRecord> =
        key === undefined
          ? { value: encoded(value) }
          : { value: encoded(value), key: encoded(key) };
      if (listed !== undefined) plain.headers = listed;
      all[at] = plain;
    }
  }
  return withTraceHeaders(all);
}

const RECORD_FIELDS = ["value", "key", "headers", "isNull", "createdMs"];

/** A record that was read may be appended as it is, so one with an offset may have any field. */
function refuseUnknownFields(call: string, record: object): void {
  for (const name in record) {
    if (name === "value" || RECORD_FIELDS.includes(name)) continue;
    if ("offset" in record) return;
    if (record[name as never] === undefined) continue;
    const what = `a record has no field "${name}" (it has ${RECORD_FIELDS.join(", ")})`;
    throw new CairnError("malformed", `${call}: ${what}`);
  }
}

/**
 * Whether it is non-empty text or bytes. Empty ones take the slow path: an empty value must be marked
 * as no tombstone, and an empty buffer may have been detached.
 */
function isTextOrBytes(value: unknown): value is string | Uint8Array {
  return (typeof value === "string" || value instanceof Uint8Array) && value.length > 0;
}

/** Null unless the headers are a plain object of texts and bytes. */
function maybePlainHeaders(headers: object | null): RecordHeader[] | null {
  if (headers?.constructor !== Object) return null;
  const listed: RecordHeader[] = [];
  for (const name of Object.keys(headers)) {
    const value: unknown = headers[name as never];
    if (!isTextOrBytes(value)) return null;
    listed.push({ name, value: encoded(value) });
  }
  return listed;
}

function isPlainKey(key: unknown): key is string | Uint8Array {
  return isTextOrBytes(key) && (typeof key !== "string" || key.isWellFormed());
}

/** Refuses half of a surrogate pair. UTF-8 would replace it, and different keys would become one. */
export function keyBytes(place: string, key: unknown): Uint8Array {
  if (typeof key === "string" && !key.isWellFormed())
    throw wrong(place, "text without half of a surrogate pair", key);
  return bytesOf(place, key);
}

function encoded(value: string | Uint8Array): Uint8Array {
  return typeof value === "string" ? Buffer.from(value) : value;
}

function recordOf(place: string, record: RecordInput): NewRecord {
  if (typeof record !== "object" || record === null) throw wrong(place, "{ value }", record);
  const key = record.key ?? undefined;
  const headers = record.headers ?? undefined;
  const { value, isNull } = nullableOf(`${place}: value`, record);
  const createdMs = record.createdMs ?? undefined;
  if (createdMs !== undefined && !(isCount(createdMs) && createdMs <= CREATED_MS_MAX)) {
    throw wrong(`${place}: createdMs`, "whole milliseconds since 1970", createdMs);
  }
  // PERF: an object that begins with a spread and then grows gets a hidden class of its own.
  return {
    value,
    ...(isNull === undefined ? {} : { isNull }),
    ...(createdMs === undefined ? {} : { createdMs }),
    ...(key === undefined ? {} : { key: keyBytes(`${place}: key`, key) }),
    ...(headers === undefined ? {} : { headers: headersOf(`${place}: headers`, headers) }),
  };
}

export function headersOf(place: string, headers: object): RecordHeader[] {
  if (Array.isArray(headers)) return Array.from(headers, (header) => headerOf(place, header));
  // A Map or the Headers of `fetch` would look like an empty object.
  if (typeof headers !== "object" || Symbol.iterator in headers) {
    throw wrong(place, "a plain object or a list of { name, value }", headers);
  }
  return Object.entries(headers)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => ({ name, ...nullableOf(`${place}: ${name}`, { value }) }));
}

function headerOf(place: string, header: { name: string; value: unknown }): RecordHeader {
  if (typeof header !== "object" || header === null) {
    throw wrong(place, "{ name, value }", header);
  }
  return { name: text(place, header.name), ...nullableOf(place, header) };
}

function nullableOf(
  place: string,
  given: { value: unknown; isNull?: unknown },
): Pick<NewRecord, "value" | "isNull"> {
  if (given.value === null) return { value: new Uint8Array(0), isNull: true };
  const value = bytesOf(place, given.value);
  const { isNull } = given;
  // `isNull` only qualifies an empty value, so a program may replace the value of a record it read.
  if (isNull === undefined || value.length > 0) return { value };
  if (typeof isNull !== "boolean") throw wrong(`${place}: isNull`, "true or false", isNull);
  return { value, isNull };
}

/** Views other than Uint8Array are taken as their bytes in memory. */
export function bytesOf(place: string, value: unknown): Uint8Array {
  if (typeof value === "string") return Buffer.from(value);
  const buffer = ArrayBuffer.isView(value) ? value.buffer : value;
  // Not `instanceof`: test runners such as Jest have classes of their own.
  if (!types.isAnyArrayBuffer(buffer)) throw wrong(place, "text or bytes", value);
  if (buffer.byteLength === 0 && "detached" in buffer && buffer.detached) {
    throw new CairnError("malformed", `${place}: its memory was transferred, and is empty now`);
  }
  if (value instanceof Uint8Array) return value;
  if (!ArrayBuffer.isView(value)) return new Uint8Array(buffer);
  return new Uint8Array(buffer, value.byteOffset, value.byteLength);
}

/** A copy of bytes, as a Buffer. Anything else is returned as it is, for its own check. */
export function copyIfBytes<Value>(place: string, value: Value): Value | Buffer {
  const isBytes = ArrayBuffer.isView(value) || types.isAnyArrayBuffer(value);
  return isBytes ? Buffer.from(bytesOf(place, value)) : value;
}

/** The options of a call; null counts as none. A wrong signal would cause an error only later. */
export function callOptions<Options extends { readonly signal?: AbortSignal }>(
  call: string,
  options: Options,
  known: readonly (keyof Options & string)[] = [],
): Options {
  const given: Options = options ?? {};
  if (typeof given !== "object") throw wrong(call, "options", options);
  refuseUnknown(call, given, known);
  const signal = given.signal ?? undefined;
  if (signal !== undefined && typeof signal.addEventListener !== "function") {
    throw wrong(`${call}: signal`, "an AbortSignal, such as `controller.signal`", signal);
  }
  return given.signal === null ? { ...given, signal: undefined } : given;
}

/** The name and payload of a gossip event or query; text is sent as UTF-8. */
export function gossipMessage(
  call: string,
  given: { readonly name: string; readonly payload: Uint8Array | string },
): { readonly name: string; readonly payload: Uint8Array } {
  if (typeof given !== "object" || given === null) throw wrong(call, "{ name, payload }", given);
  const name = text(`${call}: name`, given.name);
  return { name, payload: bytesOf(`${call}: payload`, given.payload ?? "") };
}

/** A query, in which null counts as absent. */
export function gossipQuery(given: GossipQuery): GossipQuery {
  const { name, payload } = gossipMessage("query", given);
  refuseUnknown("query", given, [
    "name",
    "payload",
    "nodes",
    "tags",
    "ack",
    "timeoutMs",
    "relayFactor",
  ]);
  const { nodes, tags } = given;
  const timeoutMs = maybeCount("query: timeoutMs", given.timeoutMs);
  const relayFactor = maybeCount("query: relayFactor", given.relayFactor);
  if (typeof (tags ?? {}) !== "object") throw wrong("query: tags", "an object", tags);
  for (const value of Object.values(tags ?? {})) text("query: tags", value);
  return {
    name,
    payload,
    ack: flag("query: ack", given.ack, true),
    ...(nodes === undefined || nodes === null ? {} : { nodes: texts("query: nodes", nodes) }),
    ...(tags === undefined || tags === null ? {} : { tags }),
    ...(timeoutMs === undefined ? {} : { timeoutMs }),
    ...(relayFactor === undefined ? {} : { relayFactor }),
  };
}

export function texts(place: string, values: readonly string[]): readonly string[] {
  if (!Array.isArray(values)) throw wrong(place, "a list", values);
  return Array.from(values, (value) => text(place, value));
}

/** A boolean; `usual` if it is absent. */
export function flag(place: string, value: unknown, usual: boolean): boolean {
  if (typeof (value ?? usual) === "boolean") return (value ?? usual) as boolean;
  throw wrong(place, "true or false", value);
}

export function knownBackup(known: KnownBackup | null | undefined): KnownBackup {
  if (known === undefined || known === null) return { baseIndex: 0, lastIndex: 0 };
  return {
    baseIndex: count("backup: known: baseIndex", known.baseIndex),
    lastIndex: count("backup: known: lastIndex", known.lastIndex),
    framesIndex: count("backup: known: framesIndex", known.framesIndex ?? 0),
    framesBytes: count("backup: known: framesBytes", known.framesBytes ?? 0),
  };
}

export function producerPosition(given: ProducerPosition): ProducerPosition {
  if (typeof given !== "object" || given === null) {
    throw wrong("appendAs", "{ id, epoch, sequence }", given);
  }
  const id = count("appendAs: id", given.id);
  if (id === 0) throw new CairnError("malformed", "appendAs: id: must be above 0");
  const epoch = count("appendAs: epoch", given.epoch);
  return { id, epoch, sequence: count("appendAs: sequence", given.sequence) };
}

export function maybeText(place: string, value: unknown): string | undefined {
  return value === undefined || value === null ? undefined : text(place, value);
}

/** One of some words. */
export function oneOf<Word extends string>(
  place: string,
  words: readonly Word[],
  value: unknown,
): Word {
  if (words.includes(value as Word)) return value as Word;
  throw wrong(place, words.map((word) => `"${word}"`).join(" or "), value);
}

const CONSISTENCIES = ["local", "leader", "linearizable"] as const;

export function readCursorOptions(call: string, options: ReadCursorOptions): ReadCursorOptions {
  const given = callOptions(call, options, ["consistency"]);
  const { consistency } = given;
  if (consistency !== undefined) oneOf(`${call}: consistency`, CONSISTENCIES, consistency);
  return given;
}

/** The fields of each change of the members: text, or lists of text. */
const CHANGES = {
  add: ["name", "address"],
  remove: ["name"],
  promote: ["name"],
  demote: ["name"],
  replace: ["name", "withName", "withAddress"],
  set: [],
} as const;

export function membershipChange(change: AdminChange): AdminChange {
  const call = "changeMembership";
  if (typeof change !== "object" || change === null) throw wrong(call, "{ kind }", change);
  const kinds = Object.keys(CHANGES) as (keyof typeof CHANGES)[];
  const fields = CHANGES[oneOf(`${call}: kind`, kinds, change.kind)];
  for (const field of fields) text(`${call}: ${field}`, (change as never)[field]);
  if (change.kind !== "set") return change;
  const voters = texts(`${call}: voters`, change.voters);
  return { ...change, voters, learners: texts(`${call}: learners`, change.learners) };
}

/** A topic's name, or what `client.topic` returns. */
export type TopicName = string | { readonly name: string };

export function topicName(place: string, topic: unknown): string {
  const name = (topic as { name?: unknown } | null)?.name;
  return typeof topic === "object" && typeof name === "string" ? name : text(place, topic);
}

export function text(place: string, value: unknown): string {
  if (typeof value === "string") return value;
  throw wrong(place, "text", value);
}

/** An offset, a sequence or any other count, also as digits or a bigint. */
export function count(place: string, value: unknown): number {
  const isDigits = typeof value === "string" && /^\d+$/.test(value);
  const number = isDigits || typeof value === "bigint" ? Number(value) : value;
  if (Number.isSafeInteger(number) && (number as number) >= 0) return number as number;
  throw wrong(place, "a whole number from 0 on", value);
}

/** An optional count. */
export function maybeCount(place: string, value: unknown): number | undefined {
  return value === undefined || value === null ? undefined : count(place, value);
}

/** An optional date, which must be valid. */
export function maybeDate(place: string, value: unknown): Date | undefined {
  if (value === undefined || value === null) return undefined;
  if (types.isDate(value) && !Number.isNaN(value.getTime())) return value;
  throw wrong(place, "a Date", value);
}

/** Not `instanceof Promise`: libraries and test runners have promises of their own. */
export function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as PromiseLike<unknown> | null)?.then === "function";
}

export function maybeFunction<Given>(
  place: string,
  value: Given | null | undefined,
): Given | undefined {
  if (value === undefined || value === null || typeof value === "function")
    return value ?? undefined;
  throw wrong(place, "a function", value);
}

export function profileOptions(profile: true | string | ProfileOptions): ProfileOptions {
  if (profile === true) return {};
  if (typeof profile === "string") return { file: profile };
  if (typeof profile === "object" && profile !== null) return profile;
  throw wrong("connect: profile", "true, a file's name or { file, as }", profile);
}

export function addressesOf(addresses: readonly string[]): readonly string[] {
  if (!Array.isArray(addresses)) {
    throw wrong("connect: addresses", 'a list such as ["host:port"]', addresses);
  }
  if (addresses.length === 0) throw new CairnError("malformed", "connect: no addresses");
  for (const address of addresses) {
    const port = typeof address === "string" ? (splitHostPort(address, 0)?.port ?? 0) : 0;
    if (port === 0) throw wrong("connect: addresses", "host:port", address);
  }
  return addresses;
}

const PARTS = ["ca", "cert", "key"] as const;

export function credentialsOf(
  given: CredentialsSource | null | undefined,
): CredentialsSource | null {
  if (given === null || given === undefined) return null;
  return typeof given === "function" ? () => checkedPems(given()) : checkedPems(given);
}

function checkedPems(given: Credentials): Credentials {
  const place = "connect: credentials";
  if (types.isPromise(given)) {
    // Without this handler its error would be an unhandled rejection.
    given.catch(() => undefined);
    throw new CairnError("malformed", `${place}: the function must not be async`);
  }
  // These errors do not show the value, which may be a password.
  if (typeof given !== "object" || given === null)
    throw new CairnError(
      "malformed",
      `${place}: expected { ca, cert, key } or { ca, user, password }`,
    );
  const parts = given as unknown as Readonly<Record<string, unknown>>;
  const isLogin = parts["cert"] === undefined && ("user" in parts || "password" in parts);
  for (const part of isLogin ? ["user", "password"] : []) {
    if (typeof parts[part] === "string" && /^[^\0\r\n]{1,1024}$/.test(parts[part])) continue;
    throw new CairnError(
      "malformed",
      `${place}: ${part}: expected a string of 1 to 1024 characters without a line break`,
    );
  }
  for (const part of isLogin ? ["ca"] : PARTS) {
    const pem = parts[part];
    if (!(typeof pem === "string" || ArrayBuffer.isView(pem))) {
      throw wrong(`${place}: ${part}`, "the contents of a PEM file", pem);
    }
    if (!Buffer.from(pem as string).includes("-----BEGIN")) {
      // A common mistake is the file's name instead of its content.
      const name = typeof pem === "string" && pem.length < 200 ? `, got "${pem}"` : "";
      const what = `${place}: ${part}: expected the contents of a PEM file${name}`;
      throw new CairnError("malformed", what);
    }
  }
  return given;
}

/** `given` over `defaults`; properties that are undefined count as absent. */
export function optionsOf<Options extends object>(
  defaults: Options,
  given: Partial<Options>,
): Options {
  refuseUnknown("connect", given, [
    "addresses",
    "credentials",
    "profile",
    "cluster",
    ...Object.keys(defaults),
  ]);
  const options = { ...defaults };
  for (const [name, value] of Object.entries(given)) {
    if (value === undefined || !Object.hasOwn(defaults, name)) continue;
    const usual = defaults[name as keyof Options];
    const isNumber = typeof usual === "number";
    const isDigits = typeof value === "string" && /^\d+$/.test(value);
    const set = isNumber && isDigits ? Number(value) : value;
    if (isNumber && !(typeof set === "number" && set >= 0)) {
      throw wrong(`connect: ${name}`, "a number from 0 on", value);
    }
    const isTime = isNumber && name.endsWith("Ms");
    const used = isTime ? Math.min(set as number, TIMER_MS_MAX) : set;
    options[name as keyof Options] = used as Options[keyof Options];
  }
  return options;
}

export function wrong(place: string, expected: string, value: unknown): CairnError {
  const isPlain = value === null || !["object", "function", "symbol"].includes(typeof value);
  const json = isPlain ? `${JSON.stringify(value, noBigInt)}` : null;
  // Wrong values are often long texts.
  const got = json === null ? kindOf(value) : json.length > 100 ? `${json.slice(0, 100)}...` : json;
  return new CairnError("malformed", `${place}: expected ${expected}, got ${got}`);
}

/** JSON has neither bigint nor NaN. */
function noBigInt(_name: string, value: unknown): unknown {
  return typeof value === "bigint" || Number.isNaN(value) ? String(value) : value;
}

function kindOf(value: unknown): string {
  if (types.isDate(value)) return String(value);
  if (types.isProxy(value)) return "a Proxy";
  return value?.constructor?.name ?? typeof value;
}
