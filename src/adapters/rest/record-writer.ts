// Writes records as JSON, as fast as the client reads. A large record leaves in pieces, so its
// JSON never exists whole.

import { isUtf8 } from "node:buffer";
import type { ServerResponse } from "node:http";
import type { Caller } from "../../api/service/caller.ts";
import type { Responses } from "../../api/service/memory/responses.ts";
import type { ConsumedRecord } from "../../api/service/reads/records.ts";
import { isJson } from "../../terminal/json-text.ts";
import type { Format } from "./rest-requests.ts";

/** The bytes encoded at a time. It is a multiple of three, so that base64 slices can be concatenated. */
const SLICE_BYTES = 3 * 64 * 1024;

/** PERF: shorter values are encoded at once, so that a usual record is one string. */
const SHORT_BYTES = 8 * 1024;

/** JSON text, or bytes that have yet to be encoded. */
type Part = string | { readonly bytes: Buffer; readonly format: Format };

/** Collects parts, and joins neighbouring text. */
class Parts {
  readonly #earlier: Part[] = [];
  #text = "";

  addText(text: string): void {
    this.#text += text;
  }

  addBytes(bytes: Buffer, format: Format): void {
    if (bytes.length <= SHORT_BYTES) this.#text += encodeSlice(bytes, format, 0, bytes.length);
    else {
      this.#earlier.push(this.#text, { bytes, format });
      this.#text = "";
    }
  }

  /** Whether there is enough for a piece of the response. */
  get isFull(): boolean {
    return this.#earlier.length > 0 || this.#text.length >= SLICE_BYTES;
  }

  take(): Part[] {
    const parts = [...this.#earlier.splice(0), this.#text];
    this.#text = "";
    return parts;
  }
}

type Content = Pick<ConsumedRecord, "value" | "isNull">;

export class RecordWriter {
  readonly #response: ServerResponse;
  readonly #responses: Responses | null;
  readonly #format: Format;
  #hasItems = false;

  constructor(response: ServerResponse, { responses }: Caller, format: Format = "base64") {
    this.#format = format;
    this.#responses = responses;
    this.#response = response;
  }

  /** Answers with one record. */
  async answer(record: ConsumedRecord): Promise<void> {
    const line = new Parts();
    line.addText('{"record":');
    addRecord(line, record, this.#format, "}\n");
    const parts = line.take();
    const length = countBytes(parts);
    this.#response.setHeader("content-type", "application/json");
    if (length !== null) this.#response.setHeader("content-length", length);
    await this.#send(encodeInPieces(parts));
    this.#response.end();
  }

  /** Writes a line for each record. */
  writeLines(records: readonly ConsumedRecord[]): Promise<void> | null {
    return this.#send(encodeInPieces(this.#toParts(records, false)));
  }

  /** Writes the records as further items of a JSON list. */
  writeItems(records: readonly ConsumedRecord[]): Promise<void> | null {
    return this.#send(encodeInPieces(this.#toParts(records, true)));
  }

  *#toParts(records: readonly ConsumedRecord[], isList: boolean): Generator<Part> {
    const parts = new Parts();
    for (const record of records) {
      if (this.#hasItems) parts.addText(",");
      this.#hasItems = isList;
      addRecord(parts, record, this.#format, isList ? "" : "\n");
      if (parts.isFull) yield* parts.take();
    }
    yield* parts.take();
  }

  /** Writes the pieces with backpressure. Returns a promise only if it must wait for the socket to drain. */
  #send(pieces: Iterator<string>): Promise<void> | null {
    const response = this.#response;
    for (let piece = pieces.next(); !piece.done && !response.destroyed; piece = pieces.next()) {
      this.#responses?.writing();
      if (response.write(piece.value, this.#responses?.sent) || response.destroyed) continue;
      return drained(response).then(() => this.#send(pieces) ?? undefined);
    }
    return null;
  }
}

function drained(response: ServerResponse): Promise<void> {
  return new Promise((resolve) => {
    const go = () => {
      response.off("drain", go).off("close", go);
      resolve();
    };
    response.on("drain", go).on("close", go);
  });
}

function addRecord(parts: Parts, record: ConsumedRecord, wanted: Format, after: string): void {
  const { offset, timestampMs, key, headers = [], isNull, createdMs } = record;
  const format = findFormat(record, wanted);
  const keyFormat = format === "json" ? "text" : format;
  parts.addText('{"value":');
  addValue(parts, record, format);
  parts.addText(`,"offset":${offset},"timestampMs":${timestampMs}`);
  if (key !== undefined) {
    parts.addText(',"key":');
    addValue(parts, { value: key }, keyFormat);
  }
  for (const [nth, header] of headers.entries()) {
    parts.addText(
      `${nth === 0 ? ',"headers":[' : ","}{"name":${JSON.stringify(header.name)},"value":`,
    );
    addValue(parts, header, keyFormat);
    parts.addText(
      `${formatField("isNull", header.isNull)}}${nth === headers.length - 1 ? "]" : ""}`,
    );
  }
  const own = format === wanted ? "" : `,"format":"${format}"`;
  parts.addText(
    `${formatField("isNull", isNull)}${formatField("createdMs", createdMs)}${own}}${after}`,
  );
}

function addValue(parts: Parts, { value, isNull }: Content, format: Format): void {
  const bytes = asBuffer(value);
  if (isNull === true && format !== "base64") parts.addText("null");
  else {
    const quote = format === "json" ? "" : '"';
    parts.addText(quote);
    parts.addBytes(bytes, format);
    parts.addText(quote);
  }
}

/** The wanted format, or the nearest one that shows all bytes of the record. */
function findFormat({ value, isNull, key, headers = [] }: ConsumedRecord, wanted: Format): Format {
  if (wanted === "base64") return wanted;
  const isText = isUtf8(value) && (!key || isUtf8(key)) && headers.every((h) => isUtf8(h.value));
  if (!isText) return "base64";
  if (wanted === "text" || isNull === true) return wanted;
  // Sends the stored text "null" as text, because as JSON it would look like a tombstone.
  const isNullText = value.length < 100 && `${asBuffer(value)}`.trim() === "null";
  return isJson(asBuffer(value)) && !isNullText ? "json" : "text";
}

function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

function formatField(name: string, value: boolean | number | undefined): string {
  return value === undefined ? "" : `,"${name}":${value}`;
}

/** The length of the parts, if that is known without encoding them. */
function countBytes(parts: readonly Part[]): number | null {
  let length = 0;
  for (const part of parts) {
    if (typeof part === "string") length += Buffer.byteLength(part);
    else if (part.format === "base64") length += 4 * Math.ceil(part.bytes.length / 3);
    else return null;
  }
  return length;
}

function* encodeInPieces(parts: Iterable<Part>): Generator<string> {
  let text = "";
  for (const part of parts) {
    for (const slice of typeof part === "string" ? [part] : encodeInSlices(part)) {
      text += slice;
      if (text.length < SLICE_BYTES) continue;
      yield text;
      text = "";
    }
  }
  yield text;
}

function* encodeInSlices({ bytes, format }: Exclude<Part, string>): Generator<string> {
  // Text gets smaller slices, because a JSON escape turns one byte into as many as six.
  const sliceBytes = format === "text" ? SLICE_BYTES / 4 : SLICE_BYTES;
  for (let at = 0, end = 0; at < bytes.length; at = end) {
    end = at + sliceBytes;
    // A slice of text must not end within a character.
    while (format !== "base64" && ((bytes[end] ?? 0) & 0xc0) === 0x80) end--;
    yield encodeSlice(bytes, format, at, end);
  }
}

function encodeSlice(bytes: Buffer, format: Format, start: number, end: number): string {
  if (format === "base64") return bytes.toString("base64", start, end);
  const text = bytes.toString("utf8", start, end);
  // Valid JSON has line breaks only between its tokens.
  return format === "json" ? text.replace(/[\r\n]/g, " ") : JSON.stringify(text).slice(1, -1);
}
