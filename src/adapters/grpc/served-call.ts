// One gRPC call on its HTTP/2 stream: its deadline, access check, watchers, headers and status.
// request-reader.ts reads its requests. unary-call.ts and streaming-call.ts run its method.

import type {
  Http2Session,
  IncomingHttpHeaders,
  OutgoingHttpHeaders,
  ServerHttp2Stream,
} from "node:http2";
import { TLSSocket } from "node:tls";
import { Metadata, status as Status } from "@grpc/grpc-js";
import { CLUSTER_METADATA } from "../../api/proto/rpc-messages.ts";
import type { Caller } from "../../api/service/caller.ts";
import { callerOf, type ServedMethod } from "./grpc-gate.ts";
import {
  beginWatches,
  type CallConnection,
  type CallGuard,
  type CallWatch,
  type CallWatcher,
  within,
} from "./grpc-interceptor.ts";
import { grpcStatusOf, type SentStatus, statusForClient } from "./grpc-status.ts";
import type { PasswordGate } from "./password-gate.ts";
import { type ReaderParts, type ReadingCall, RequestReader } from "./request-reader.ts";

export interface CallParts extends ReaderParts {
  readonly guard: CallGuard;
  readonly watchers: readonly CallWatcher[];
  readonly passwords?: PasswordGate | undefined;
}

/** A stream whose headers have arrived. */
export interface OpenedStream {
  readonly stream: ServerHttp2Stream;
  readonly session: Http2Session;
  readonly headers: IncomingHttpHeaders;
}

const WITH_TRAILERS = { waitForTrailers: true };
const WITHOUT_BODY = { endStream: true };
const OK = { "grpc-status": "0", "grpc-message": "OK" };
const LATE = { code: Status.DEADLINE_EXCEEDED, details: "Deadline exceeded" };

export abstract class ServedCall implements ReadingCall {
  readonly stream: ServerHttp2Stream;
  readonly path: string;
  watches: readonly CallWatch[] = [];
  protected readonly reader: RequestReader;
  /** Null until the guard has passed the call. No request is received before that. */
  protected caller: Caller | null = null;
  readonly #parts: CallParts;
  readonly #kind: ServedMethod["kind"];
  readonly #metadata: Metadata;
  readonly #connection: CallConnection;
  readonly #timeoutHeader: string | undefined;
  #timer: NodeJS.Timeout | undefined = undefined;
  #hasEnded = false;

  constructor(
    parts: CallParts,
    { stream, session, headers }: OpenedStream,
    kind: ServedMethod["kind"],
  ) {
    this.#parts = parts;
    this.#kind = kind;
    this.stream = stream;
    this.path = headers[":path"] ?? "";
    this.reader = new RequestReader(parts, this, headers, kind === "duplex");
    this.#metadata = Metadata.fromHttp2Headers(headers);
    this.#connection = connectionOf(session);
    this.#timeoutHeader = headers["grpc-timeout"]?.toString();
  }

  abstract received(request: Buffer, room: number): void;

  abstract refused(): void;

  /** The client may call the method. */
  protected admitted?(caller: Caller): void;

  begin(): void {
    const { stream } = this;
    stream.on("close", () => this.#end(Status.CANCELLED));
    this.reader.start();
    const begun = {
      path: this.path,
      metadata: this.#metadata,
      call: this.#connection,
      stream,
      endStream: this.#kind === "unary" ? undefined : (status: SentStatus) => this.finish(status),
    };
    const refusal = this.#parts.guard(begun);
    this.watches = beginWatches(this.#parts.watchers, begun);
    if (refusal !== null) this.finish(refusal);
    else if (!this.isOver) within(this.watches, () => this.#admit());
  }

  /** A stream may be destroyed some time before it reports "close". */
  get isOver(): boolean {
    return this.#hasEnded || this.stream.destroyed || this.stream.closed;
  }

  getPeer(): string {
    return this.#connection.getPeer();
  }

  #admit(): void {
    const timeoutMs = timeoutMsOf(this.#timeoutHeader);
    const deadline = Date.now() + (timeoutMs ?? 0);
    const caller = callerOf(this.#connection, this.#metadata, this.path, deadline);
    this.caller = caller;
    const refused = this.#parts.service.refusal(caller, this.path);
    if (refused !== null) this.finish(grpcStatusOf(refused, caller.origin.requestId));
    else if (timeoutMs === null) {
      const details = `Invalid grpc-timeout value "${this.#timeoutHeader}"`;
      this.finish({ code: Status.INTERNAL, details });
    } else {
      if (Number.isFinite(timeoutMs)) this.#timer = setTimeout(() => this.finish(LATE), timeoutMs);
      this.admitted?.(caller);
    }
  }

  protected endDeadline(): void {
    clearTimeout(this.#timer);
  }

  /** Call it before a message is written. */
  protected sendHeaders(): void {
    if (!this.stream.headersSent) this.stream.respond(this.#headers(), WITH_TRAILERS);
  }

  /** Ends the call with a status, or with null for OK. `last` is written before it. */
  finish(status: SentStatus | null, last?: Buffer): void {
    if (this.isOver) return;
    const { stream } = this;
    const trailers = status === null ? OK : this.#trailers(status);
    if (last !== undefined) this.sendHeaders();
    if (stream.headersSent) {
      stream.on("wantTrailers", () => stream.sendTrailers(trailers));
      stream.end(last);
    } else {
      // Without a message, the status goes into the headers.
      stream.respond({ ...trailers, ...this.#headers() }, WITHOUT_BODY);
    }
    this.#end(status?.code ?? Status.OK);
    if (!stream.readableEnded) resetLater(stream);
  }

  #headers(): OutgoingHttpHeaders {
    return {
      ":status": 200,
      "content-type": "application/grpc+proto",
      "grpc-accept-encoding": "identity,deflate,gzip",
      "grpc-encoding": "identity",
      [CLUSTER_METADATA]: this.#parts.service.cluster ?? undefined,
    };
  }

  #trailers(status: SentStatus): OutgoingHttpHeaders {
    const { code, details, metadata } = statusForClient(status, this.path, this.#metadata);
    return {
      ...metadata?.toHttp2Headers(),
      "grpc-status": code,
      "grpc-message": encodeURI(details),
    };
  }

  #end(code: number): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.reader.discard();
    this.endDeadline();
    for (const watch of this.watches) watch.ended(code);
    this.caller?.leave();
  }
}

const RESET_AFTER_MS = 1000;

/**
 * Resets the stream after a delay if the client keeps sending after the status, as gRPC's protocol
 * asks. Most clients close it at once, and resetting while their frames still arrive could drop the
 * connection.
 */
function resetLater(stream: ServerHttp2Stream): void {
  if (stream.destroyed) return;
  const timer = setInterval(() => {
    // Node.js must not close a stream without an error while it has unsent data.
    if (stream.state.localClose === 1) stream.close();
  }, RESET_AFTER_MS).unref();
  stream.once("close", () => clearInterval(timer));
}

/** As lenient as grpc-js's servers. Its clients can round a timeout up to nine digits. */
const TIMEOUT = /(\d{1,16})\s*([HMSmun])/;
const UNIT_MS = { H: 3_600_000, M: 60_000, S: 1000, m: 1, u: 1e-3, n: 1e-6 } as const;
/** setTimeout turns a longer delay into 1 ms. The client still keeps its own deadline. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1;

/** Infinite without a timeout; null if the header is invalid. */
function timeoutMsOf(header: string | undefined): number | null {
  if (header === undefined) return Number.POSITIVE_INFINITY;
  const parts = TIMEOUT.exec(header);
  if (parts === null) return null;
  const ms = Math.floor(Number(parts[1]) * UNIT_MS[parts[2] as keyof typeof UNIT_MS]);
  return ms > TIMEOUT_MS_MAX ? Number.POSITIVE_INFINITY : ms;
}

const connections = new WeakMap<Http2Session, CallConnection>();

/** PERF: each property of `session.socket` is read through a proxy, so they are read once. */
function connectionOf(session: Http2Session): CallConnection {
  const known = connections.get(session);
  if (known !== undefined) return known;
  const { socket } = session;
  const isVerified = socket instanceof TLSSocket && socket.authorized;
  const certificate = isVerified ? socket.getPeerCertificate() : undefined;
  const context = certificate?.raw === undefined ? {} : { sslPeerCertificate: certificate };
  const peer = socket.remoteAddress ? `${socket.remoteAddress}:${socket.remotePort}` : "unknown";
  const connection = { getAuthContext: () => context, getPeer: () => peer };
  connections.set(session, connection);
  return connection;
}
