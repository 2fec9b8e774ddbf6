// Turns the bytes of records into the text that the console displays.

import { isUtf8 } from "node:buffer";
import type { TopicRecord } from "../client/client.ts";
import { errorOfRetry } from "../client/workers/retry-topics.ts";
import { DEAD_HEADER_PREFIX } from "../core/base/dead-letters.ts";
import type { RecordDetails, RecordRow, Shown } from "./view/model.ts";

const ROW_BYTES_MAX = 256;
const VALUE_BYTES_MAX = 256 * 1024;
const HEADER_BYTES_MAX = 16 * 1024;
const HEADERS_MAX = 100;
/** A larger value is displayed as text, because parsing it would stall the console. */
const JSON_BYTES_MAX = 8 * 1024 * 1024;
const INDENT_MAX = 20;

export function rowOf(record: TopicRecord): RecordRow {
  const { partition, offset, timestampMs, key, value, isNull } = record;
  return {
    partition,
    offset,
    timestampMs,
    key: key === undefined ? null : headOf(key, ROW_BYTES_MAX),
    value: isNull === true ? null : headOf(value, ROW_BYTES_MAX),
    bytes: sizeOf(record),
    error: errorOfRetry(record) ?? deadFact(record, "error") ?? null,
  };
}

export function detailsOf(record: TopicRecord): RecordDetails {
  const { key, value, isNull, headers = [] } = record;
  const rows = headers.slice(0, HEADERS_MAX).map((header) => ({
    name: header.name,
    value: header.isNull === true ? null : headOf(header.value, HEADER_BYTES_MAX),
  }));
  return {
    key: key === undefined ? null : headOf(key, HEADER_BYTES_MAX),
    value: isNull === true ? null : shownValue(value),
    headers: { rows, total: headers.length },
    source: sourceOf(record),
  };
}

export function sizeOf({ key, value, headers }: TopicRecord): number {
  let bytes = value.length + (key?.length ?? 0);
  if (headers) for (const header of headers) bytes += header.name.length + header.value.length;
  return bytes;
}

function deadFact({ headers }: TopicRecord, fact: string): string | undefined {
  const header = headers?.findLast(({ name }) => name === DEAD_HEADER_PREFIX + fact);
  return header && headOf(header.value, ROW_BYTES_MAX).text;
}

function sourceOf(record: TopicRecord): RecordDetails["source"] {
  const [topic, partition = "", offset = ""] = ["topic", "partition", "offset"].map((fact) =>
    deadFact(record, fact),
  );
  if (!topic || !/^\d+$/.test(partition) || !/^\d+$/.test(offset)) return null;
  return { topic, partition: Number(partition), offset: Number(offset) };
}

export function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

export function isBinary(bytes: Uint8Array): boolean {
  return !isUtf8(bytes) || bufferOf(bytes).includes(0);
}

function headOf(bytes: Uint8Array, bytesMax: number): Shown {
  const isHex = isBinary(bytes);
  let end = Math.min(bytes.length, bytesMax);
  // The text must not end inside a character.
  while (!isHex && ((bytes[end] ?? 0) & 0xc0) === 0x80) end--;
  const text = bufferOf(bytes).toString(isHex ? "hex" : "utf8", 0, end);
  const omittedBytes = bytes.length - end;
  if (!isHex) return { kind: "text", text, omittedBytes };
  const printable = printableIn(bufferOf(bytes).toString("utf8", 0, end));
  return { kind: "hex", text, omittedBytes, ...(printable !== null && { printable }) };
}

/** Avro and Protobuf keep their strings as they are. Null if no three characters stand together. */
function printableIn(decoded: string): string | null {
  const text = decoded.replace(/[\p{C}\uFFFD]/gu, "·");
  return /[^·]{3}/.test(text) ? text : null;
}

function shownValue(bytes: Uint8Array): Shown {
  const head = headOf(bytes, VALUE_BYTES_MAX);
  if (head.kind === "hex" || bytes.length > JSON_BYTES_MAX || !isJson(bytes)) return head;
  return { ...head, kind: "json", text: indented(head.text) };
}

function isJson(bytes: Uint8Array): boolean {
  try {
    return typeof JSON.parse(bufferOf(bytes).toString()) === "object";
  } catch {
    return false;
  }
}

/** Changes only white space, also of JSON that was cut. Parsing would round ids above 2^53. */
function indented(json: string): string {
  let depth = 0;
  const newLine = (change: number): string => {
    depth += change;
    return `\n${"  ".repeat(Math.min(depth, INDENT_MAX))}`;
  };
  return json.replace(/"[^"\\]*(?:\\.[^"\\]*)*"?|\{\}|\[\]|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") return token + newLine(1);
    if (token === "}" || token === "]") return newLine(-1) + token;
    if (token === ",") return token + newLine(0);
    return token === ":" ? ": " : token.trim();
  });
}
