// What is recorded about each gRPC call: metrics, an OpenTelemetry span, and a line in the debug
// log. served-call.ts calls the watchers.

import { type Metadata, status as Status } from "@grpc/grpc-js";
import {
  context,
  propagation,
  ROOT_CONTEXT,
  SpanKind,
  SpanStatusCode,
  type TextMapGetter,
  type Tracer,
  trace,
} from "@opentelemetry/api";
import type { Logger } from "pino";
import { RPC } from "../../api/proto/rpcs.ts";
import type { Metrics } from "../telemetry/metrics.ts";
import { subjectOf } from "../tls/subject.ts";
import { requestIdOf } from "./grpc-gate.ts";
import type { BegunCall, CallWatch, CallWatcher } from "./grpc-interceptor.ts";
import { REQUEST_ID } from "./grpc-status.ts";
import { loginOf } from "./password-gate.ts";

const nameOfStatus = (code: number) => Status[code] ?? String(code);

/** Each of their requests has one response, in order. */
const APPEND_STREAMS: ReadonlySet<string> = new Set([
  RPC.ProduceStream.path,
  RPC.AppendStream.path,
]);

/** Counts, errors, latency and calls in flight of each method. */
export class MetricsWatcher implements CallWatcher {
  readonly #metrics: Metrics;

  constructor(metrics: Metrics) {
    this.#metrics = metrics;
  }

  began({ path }: BegunCall): CallWatch {
    const { rpcStarted, rpcHandled, rpcSeconds, rpcInFlight, rpcMessages } = this.#metrics;
    // Dashboards name methods without the leading slash.
    const method = path.slice(1);
    const took = (sinceMs: number) => {
      rpcSeconds.observe({ method }, (performance.now() - sinceMs) / 1000);
    };
    const begunMs = performance.now();
    /** When the requests came that have no response yet. */
    const requestsMs: number[] | null = APPEND_STREAMS.has(path) ? [] : null;
    rpcStarted.inc({ method });
    rpcInFlight.inc({ method });
    return {
      received: () => {
        rpcMessages.inc({ method, direction: "received" });
        requestsMs?.push(performance.now());
      },
      sent: (messages) => {
        rpcMessages.inc({ method, direction: "sent" }, messages);
        const [sinceMs] = requestsMs?.splice(0, 1) ?? [];
        if (sinceMs !== undefined) took(sinceMs);
      },
      ended: (code) => {
        rpcInFlight.dec({ method });
        rpcHandled.inc({ method, code: nameOfStatus(code) });
        if (requestsMs === null) took(begunMs);
      },
    };
  }
}

/** Status codes that count as errors of the server, by OpenTelemetry's conventions. */
const SERVER_ERRORS: ReadonlySet<number> = new Set([
  Status.UNKNOWN,
  Status.DEADLINE_EXCEEDED,
  Status.UNIMPLEMENTED,
  Status.INTERNAL,
  Status.UNAVAILABLE,
  Status.DATA_LOSS,
]);

/** By OpenTelemetry's conventions for RPC. */
function rpcAttributes(path: string): Record<string, string> {
  const [, service = "", method = ""] = path.split("/");
  return { "rpc.system": "grpc", "rpc.service": service, "rpc.method": method };
}

const metadataGetter: TextMapGetter<Metadata> = {
  keys: (metadata) => Object.keys(metadata.getMap()),
  get: (metadata, key) => metadata.get(key).filter((value) => typeof value === "string"),
};

/**
 * A span for each call, as a child of the client's. Without an OpenTelemetry SDK it does nothing.
 */
export class TraceWatcher implements CallWatcher {
  readonly #tracer: Tracer;

  constructor(version: string) {
    this.#tracer = trace.getTracer("cairnlog", version);
  }

  began({ path, metadata }: BegunCall): CallWatch | null {
    const parent = propagation.extract(ROOT_CONTEXT, metadata, metadataGetter);
    const attributes = rpcAttributes(path);
    const options = { kind: SpanKind.SERVER, attributes };
    const span = this.#tracer.startSpan(path.slice(1), options, parent);
    // PERF: without an SDK, or with one that skips this call, the span is never exported.
    if (!span.isRecording()) return null;
    const spanContext = trace.setSpan(parent, span);
    return {
      within: (run) => context.with(spanContext, run),
      ended: (code) => {
        span.setAttribute("rpc.grpc.status_code", code);
        if (SERVER_ERRORS.has(code)) {
          span.setStatus({ code: SpanStatusCode.ERROR, message: nameOfStatus(code) });
        }
        span.end();
      },
    };
  }
}

/** Logs each call at the level debug: its client, method, status and duration. */
export class LogWatcher implements CallWatcher {
  readonly #logger: Logger;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  began({ path, metadata, call }: BegunCall): CallWatch | null {
    if (!this.#logger.isLevelEnabled("debug")) return null;
    const begunMs = performance.now();
    const [given] = metadata.get(REQUEST_ID);
    const requestId = requestIdOf(typeof given === "string" ? given : undefined);
    // The audit log uses the same id.
    metadata.set(REQUEST_ID, requestId);
    const subject = loginOf(metadata)?.user ?? subjectOf(call.getAuthContext().sslPeerCertificate);
    const facts = { method: path, subject, peer: call.getPeer(), requestId };
    return {
      ended: (code) => {
        const ms = Math.round((performance.now() - begunMs) * 1000) / 1000;
        this.#logger.debug({ ...facts, code: nameOfStatus(code), ms }, "call");
      },
    };
  }
}
