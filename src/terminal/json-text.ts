// Validates JSON and finds its parts without building them. JSON.parse would round large numbers, and
// takes up to fifty times the memory of the text.

import { isUtf8 } from "node:buffer";

const DEPTH_MAX = 1000;
const INVALID = -1;
const [QUOTE, BACKSLASH, COMMA, COLON] = [0x22, 0x5c, 0x2c, 0x3a];
const [OPEN_ARRAY, OPEN_OBJECT] = [0x5b, 0x7b];
/** The distance in ASCII from an opening bracket or brace to its closing one. */
const TO_CLOSING = 2;
const ESCAPES = Buffer.from('"\\/bfnrt');
const SCALAR = /^(?:true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?)$/;
/** Longer numbers count as invalid, so that no long text is built for them. */
const SCALAR_BYTES_MAX = 10_000;
const SHORT_STRING_BYTES = 24;

/** Whether the bytes are one JSON value in UTF-8, nested at most 1,000 deep. */
export function isJson(bytes: Buffer): boolean {
  const end = skipValue(bytes, 0);
  return end !== INVALID && skipSpace(bytes, end) === bytes.length && isUtf8(bytes);
}

/** The members of a valid value, as views; null unless it is an object. */
export function splitObject(json: Buffer): Iterable<[name: string, value: Buffer]> | null {
  const at = skipSpace(json, 0);
  return json[at] === OPEN_OBJECT ? splitMembers(json, at) : null;
}

/** The items of a valid value, as views; null unless it is an array. */
export function splitArray(json: Buffer): Iterable<Buffer> | null {
  const at = skipSpace(json, 0);
  return json[at] === OPEN_ARRAY ? splitItems(json, at) : null;
}

/** The string, number, boolean or null in a part of a valid value; undefined for any other. */
export function parseScalar(json: Buffer): string | number | boolean | null | undefined {
  if (json[0] === QUOTE) return parseString(json, 0, json.length);
  return json[0] === OPEN_ARRAY || json[0] === OPEN_OBJECT
    ? undefined
    : JSON.parse(json.toString());
}

function parseString(json: Buffer, start: number, end: number): string {
  const inner = json.toString("utf8", start + 1, end - 1);
  return inner.includes("\\") ? JSON.parse(`"${inner}"`) : inner;
}

/** Yields the members of the object that opens at `from`. */
function* splitMembers(json: Buffer, from: number): Generator<[string, Buffer]> {
  for (let at = skipSpace(json, from + 1); json[at] === QUOTE;) {
    const nameEnd = skipValidString(json, at);
    const start = skipSeparator(json, nameEnd);
    const end = skipValidValue(json, start);
    yield [parseString(json, at, nameEnd), json.subarray(start, end)];
    at = skipSeparator(json, end);
  }
}

/** Yields the items of the array that opens at `from`. */
function* splitItems(json: Buffer, from: number): Generator<Buffer> {
  for (let at = skipSpace(json, from + 1); !isClosing(json[at] as number);) {
    const end = skipValidValue(json, at);
    yield json.subarray(at, end);
    at = skipSeparator(json, end);
  }
}

/** Skips a comma or a colon, if there is one, and the space around it. */
function skipSeparator(json: Buffer, from: number): number {
  const at = skipSpace(json, from);
  return json[at] === COMMA || json[at] === COLON ? skipSpace(json, at + 1) : at;
}

/** PERF: native code searches a long string faster, but its call costs as much as a short one. */
function skipValidString(json: Buffer, from: number): number {
  for (let at = from + 1; ;) {
    for (const end = at + SHORT_STRING_BYTES; at < end; at += json[at] === BACKSLASH ? 2 : 1)
      if (json[at] === QUOTE) return at + 1;
    const searchedFrom = at;
    // The loop goes on at the backslashes before the next quote, which may escape it.
    at = json.indexOf(QUOTE, at);
    while (at > searchedFrom && json[at - 1] === BACKSLASH) at--;
  }
}

/** Like `skipValue`, without validation. PERF: each level of a body is split, and was validated once already. */
function skipValidValue(json: Buffer, from: number): number {
  let at = from;
  let depth = 0;
  do {
    const byte = json[at++] as number;
    if (byte === QUOTE) at = skipValidString(json, at - 1);
    else if (byte === OPEN_ARRAY || byte === OPEN_OBJECT) depth++;
    else if (isClosing(byte)) depth--;
    else if (depth === 0) while (isScalarByte(json[at] ?? 0)) at++;
  } while (depth > 0);
  return at;
}

/** The position after the value that begins at `from`, or INVALID. */
function skipValue(bytes: Buffer, from: number): number {
  const open: number[] = [];
  for (let at = from; at !== INVALID && open.length <= DEPTH_MAX;) {
    at = skipSpace(bytes, at);
    const first = bytes[at];
    if (first === OPEN_ARRAY || first === OPEN_OBJECT) {
      at = skipSpace(bytes, at + 1);
      if (bytes[at] !== first + TO_CLOSING) {
        open.push(first);
        if (first === OPEN_OBJECT) at = skipName(bytes, at);
        continue;
      }
      at++;
    } else at = first === QUOTE ? skipString(bytes, at) : skipScalar(bytes, at);
    at = skipClosings(bytes, at, open);
    if (open.length === 0) return at;
  }
  return INVALID;
}

/** After a value: closes the containers that end here, and goes on to the next value, if there is one. */
function skipClosings(bytes: Buffer, from: number, open: number[]): number {
  let at = from;
  for (let inner = open.at(-1); inner !== undefined && at !== INVALID; inner = open.at(-1)) {
    at = skipSpace(bytes, at);
    const next = bytes[at++];
    if (next === COMMA) return inner === OPEN_OBJECT ? skipName(bytes, skipSpace(bytes, at)) : at;
    if (next !== inner + TO_CLOSING) return INVALID;
    open.pop();
  }
  return at;
}

/** Skips the name of a member, and its colon. */
function skipName(bytes: Buffer, from: number): number {
  const end = bytes[from] === QUOTE ? skipString(bytes, from) : INVALID;
  const colon = skipSpace(bytes, end);
  return bytes[colon] === COLON ? colon + 1 : INVALID;
}

function skipString(bytes: Buffer, from: number): number {
  for (let at = from + 1; at < bytes.length; at++) {
    const byte = bytes[at] as number;
    if (byte === QUOTE) return at + 1;
    if (byte < 0x20) return INVALID;
    if (byte !== BACKSLASH || ESCAPES.includes(bytes[++at] ?? 0)) continue;
    if (!/^u[0-9a-fA-F]{4}$/.test(bytes.toString("latin1", at, at + 5))) return INVALID;
  }
  return INVALID;
}

function skipScalar(bytes: Buffer, from: number): number {
  let end = from;
  while (end - from <= SCALAR_BYTES_MAX && isScalarByte(bytes[end] ?? 0)) end++;
  const isValid =
    end - from <= SCALAR_BYTES_MAX && SCALAR.test(bytes.toString("latin1", from, end));
  return isValid ? end : INVALID;
}

function isScalarByte(byte: number): boolean {
  return byte > 0x20 && byte !== COMMA && !isClosing(byte);
}

function isClosing(byte: number): boolean {
  return byte === OPEN_ARRAY + TO_CLOSING || byte === OPEN_OBJECT + TO_CLOSING;
}

function skipSpace(bytes: Buffer, from: number): number {
  let at = from;
  while (bytes[at] === 0x20 || bytes[at] === 0x0a || bytes[at] === 0x0d || bytes[at] === 0x09) at++;
  return at;
}
