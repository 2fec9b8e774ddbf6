// The answer to a read of many records: a line for each, or one JSON document. Both are streamed, and
// both say how far the read has come.

import { httpAnswerOf } from "../../api/service/fault-status.ts";
import type { ConsumeSink } from "../../api/service/reads/record-reads.ts";
import type { ConsumedRecord } from "../../api/service/reads/records.ts";
import type { Fault } from "../../core/base/faults.ts";
import { findQuality } from "../sockets/http-rules.ts";
import { RecordWriter } from "./record-writer.ts";
import type { RestCall } from "./rest-call.ts";

export const DOCUMENT_TYPE = "application/json";
export const LINES_TYPE = "application/x-ndjson";
export const END_HEADER = "Cairn-End-Offset";
export const HELD_HEADER = "Cairn-Held-Offset";

/** What a read asks for, and the partition's ends when it began. */
interface Span {
  readonly from: number;
  readonly limit: number;
  /** Where the oldest open transaction begins; else the end. */
  readonly stableOffset: number;
  readonly endOffset: number;
}

export class RecordList implements ConsumeSink {
  readonly #response: RestCall["response"];
  readonly #writer: RecordWriter;
  readonly #span: Span;
  /** Undefined unless an open transaction keeps the read from the end. */
  readonly #heldOffset: number | undefined;
  readonly #isDocument: boolean;
  #count = 0;
  /** The offset after the last record that was written. */
  #next: number;

  constructor({ request, response, caller, query }: RestCall, span: Span) {
    this.#response = response;
    this.#writer = new RecordWriter(response, caller, query.format);
    this.#span = span;
    this.#heldOffset = span.stableOffset < span.endOffset ? span.stableOffset : undefined;
    this.#isDocument = findQuality(request, DOCUMENT_TYPE) > findQuality(request, LINES_TYPE);
    this.#next = span.from;
  }

  write(records: readonly ConsumedRecord[]): Promise<void> | null {
    const last = records.at(-1);
    if (last === undefined) return null;
    this.#begin();
    this.#count += records.length;
    this.#next = last.offset + 1;
    return this.#isDocument ? this.#writer.writeItems(records) : this.#writer.writeLines(records);
  }

  /** `fault` is why the read has ended early. It comes last, because the status was sent already. */
  end(fault: Fault | null): void {
    if (this.#response.destroyed) return;
    this.#begin();
    const error = fault === null ? undefined : httpAnswerOf(fault).error;
    if (!this.#isDocument) {
      this.#response.end(error && `${JSON.stringify({ error })}\n`);
      return;
    }
    const { limit, stableOffset, endOffset } = this.#span;
    // A complete read also passes the offsets without a record that follow its last one.
    const isComplete = fault === null && this.#count < limit;
    const nextOffset = isComplete ? Math.max(this.#next, stableOffset) : this.#next;
    const rest = JSON.stringify({ nextOffset, endOffset, heldOffset: this.#heldOffset, error });
    this.#response.end(`],${rest.slice(1)}\n`);
  }

  /** Sends the head with the first record, so that an error before that gets its own status. */
  #begin(): void {
    const response = this.#response;
    if (response.headersSent) return;
    response.setHeader("content-type", this.#isDocument ? DOCUMENT_TYPE : LINES_TYPE);
    response.setHeader("vary", "Accept");
    response.setHeader(END_HEADER, this.#span.endOffset);
    if (this.#heldOffset !== undefined) response.setHeader(HELD_HEADER, this.#heldOffset);
    if (this.#isDocument) response.write('{"records":[');
  }
}
