// Carries OpenTelemetry's trace context in the headers of records, from the span that appends a
// record to the span of its handler. Without an SDK in the program it does nothing.

import {
  context,
  propagation,
  ROOT_CONTEXT,
  SpanKind,
  SpanStatusCode,
  trace,
} from "@opentelemetry/api";
import type { NewRecord } from "../core/entries/record-batch.ts";
import { headerTexts, type ReadRecord } from "./reads/reader.ts";

/** Adds the active span to records that have no trace context yet. */
export function withTraceHeaders(records: NewRecord[]): NewRecord[] {
  const span = trace.getActiveSpan();
  if (span === undefined) return records;
  const fields: Record<string, string> = {};
  // The root context has no baggage, which may be private and would be stored with the record.
  propagation.inject(trace.setSpan(ROOT_CONTEXT, span), fields);
  const added = Object.entries(fields).map(([name, text]) => ({ name, value: Buffer.from(text) }));
  if (added.length === 0) return records;
  return records.map((record) => {
    const { headers = [] } = record;
    if (headers.some(({ name }) => Object.hasOwn(fields, name))) return record;
    return { ...record, headers: [...headers, ...added] };
  });
}

/** A record that is copied gets no header of the active span, with which it might not fit. */
export function outsideSpans<Result>(append: () => Result): Result {
  return context.with(ROOT_CONTEXT, append);
}

/** Runs `handle` in a child of the span that has appended the record, if there was one. */
export function inRecordSpan(
  group: string,
  topic: string,
  record: ReadRecord,
  handle: () => unknown,
): unknown {
  if (record.headers === undefined || propagation.fields().length === 0) return handle();
  const parent = propagation.extract(trace.deleteSpan(context.active()), headerTexts(record));
  if (trace.getSpanContext(parent) === undefined) return handle();
  const attributes = {
    "messaging.system": "cairn",
    "messaging.operation.name": "process",
    "messaging.operation.type": "process",
    "messaging.consumer.group.name": group,
    "messaging.destination.name": topic,
    "messaging.destination.partition.id": `${record.partition}`,
    "messaging.message.id": `${record.partition}:${record.offset}`,
  };
  const options = { kind: SpanKind.CONSUMER, attributes };
  return trace
    .getTracer("cairnlog")
    .startActiveSpan(`process ${topic}`, options, parent, async (span) => {
      try {
        await handle();
      } catch (error) {
        span.recordException(error as Error);
        span.setAttribute("error.type", error instanceof Error ? error.name : "_OTHER");
        span.setStatus({ code: SpanStatusCode.ERROR });
        throw error;
      } finally {
        span.end();
      }
    });
}
