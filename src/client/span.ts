// An OpenTelemetry span for each call: a child of the program's current span, and the parent of the
// server's. Without an OpenTelemetry SDK in the program it does nothing.

import { Metadata, status as Status } from "@grpc/grpc-js";
import {
  type Attributes,
  context,
  isSpanContextValid,
  propagation,
  SpanKind,
  SpanStatusCode,
  type TextMapSetter,
  trace,
} from "@opentelemetry/api";

const setter: TextMapSetter<Metadata> = {
  set: (metadata, key, value) => metadata.set(key, value),
};

export interface ClientSpan {
  /** To send with the call. */
  readonly metadata: Metadata;
  /** False without an OpenTelemetry SDK. */
  readonly isTraced: boolean;
  /** Call it once, with the gRPC status of the call. */
  ended(code: number): void;
}

/** The host and the port. The host of an IPv6 address is in brackets. */
function serverOf(address: string): Attributes {
  const [, host = address, port] = /^\[?(.+?)\]?:(\d+)$/.exec(address) ?? [];
  return { "server.address": host, ...(port === undefined ? {} : { "server.port": Number(port) }) };
}

export function beginSpan(path: string, address: string): ClientSpan {
  const [, service = "", method = ""] = path.split("/");
  const attributes = {
    "rpc.system": "grpc",
    "rpc.service": service,
    "rpc.method": method,
    ...serverOf(address),
  };
  const options = { kind: SpanKind.CLIENT, attributes };
  const span = trace.getTracer("cairnlog").startSpan(path.slice(1), options);
  const metadata = new Metadata();
  propagation.inject(trace.setSpan(context.active(), span), metadata, setter);
  return {
    metadata,
    isTraced: isSpanContextValid(span.spanContext()),
    ended: (code) => {
      span.setAttribute("rpc.grpc.status_code", code);
      if (code !== Status.OK) {
        span.setStatus({ code: SpanStatusCode.ERROR, message: Status[code] ?? String(code) });
      }
      span.end();
    },
  };
}
