// Writes records as JSON, as fast as the client reads. A large record leaves in pieces, so its base64
// and its JSON never exist whole.

import type { ServerResponse } from "node:http";
import type { Caller } from "../../api/service/caller.ts";
import type { ConsumeSink } from "../../api/service/log-service.ts";
import type { Responses } from "../../api/service/memory/responses.ts";
import type { ConsumedRecord } from "../../api/service/reads/records.ts";

/** A multiple of three, so that the base64 of the slices can be joined. */
const SLICE_BYTES = 3 * 64 * 1024;

/** JSON text, or bytes that stand for their base64. */
type Part = string | Uint8Array;

export class RecordWriter implements ConsumeSink {
  readonly #response: ServerResponse;
  readonly #responses: Responses | null;

  constructor(response: ServerResponse, { responses }: Caller) {
    this.#responses = responses;
    this.#response = response;
  }

  /** Answers with one record. */
  async answer(record: ConsumedRecord): Promise<void> {
    const parts: Part[] = ['{"record":'];
    addRecord(parts, record, "}\n");
    const length = parts.reduce((sum, part) => sum + countBytes(part), 0);
    this.#response.setHeader("content-type", "application/json");
    this.#response.setHeader("content-length", length);
    await this.#send(encodeInPieces(parts));
    this.#response.end();
  }

  /** Writes a line for each record. */
  write(records: readonly ConsumedRecord[]): Promise<void> | null {
    this.#beginLines();
    const parts: Part[] = [];
    for (const record of records) addRecord(parts, record, "\n");
    return this.#send(encodeInPieces(parts));
  }

  end(): void {
    this.#beginLines();
    this.#response.end();
  }

  #beginLines(): void {
    if (!this.#response.headersSent)
      this.#response.setHeader("content-type", "application/x-ndjson");
  }

  /** Null if the socket has taken everything. */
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

function addRecord(parts: Part[], record: ConsumedRecord, after: string): void {
  const { offset, timestampMs, value, key, headers = [], isNull, createdMs } = record;
  parts.push('{"value":"', value, `","offset":${offset},"timestampMs":${timestampMs}`);
  if (key !== undefined) parts.push(',"key":"', key, '"');
  for (const [nth, header] of headers.entries()) {
    const begin = `${nth === 0 ? ',"headers":[' : ","}{"name":${JSON.stringify(header.name)}`;
    const end = `"${formatField("isNull", header.isNull)}}${nth === headers.length - 1 ? "]" : ""}`;
    parts.push(`${begin},"value":"`, header.value, end);
  }
  parts.push(`${formatField("isNull", isNull)}${formatField("createdMs", createdMs)}}${after}`);
}

function formatField(name: string, value: boolean | number | undefined): string {
  return value === undefined ? "" : `,"${name}":${value}`;
}

function countBytes(part: Part): number {
  return typeof part === "string" ? Buffer.byteLength(part) : 4 * Math.ceil(part.length / 3);
}

function* encodeInPieces(parts: readonly Part[]): Generator<string> {
  let text = "";
  for (const part of parts) {
    if (typeof part === "string") text += part;
    else
      for (let at = 0; at < part.length; at += SLICE_BYTES) {
        text += part.subarray(at, at + SLICE_BYTES).toBase64();
        if (text.length < SLICE_BYTES) continue;
        yield text;
        text = "";
      }
  }
  yield text;
}
