// One gRPC call on its HTTP/2 stream: its deadline, access check, watchers, headers and status.
// direct-unary-call.ts and direct-duplex-call.ts add the messages.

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
import type { LogService } from "../../api/service/log-service.ts";
import type { Arrivals, ArrivingCall } from "./arrivals.ts";
import { showProgress } from "./gathered-writes.ts";
import { callerOf } from "./grpc-gate.ts";
import {
  beginWatches,
  type CallGuard,
  type CallWatch,
  type CallWatcher,
  type Connection,
} from "./grpc-interceptor.ts";
import { grpcStatusOf, type SentStatus, statusForClient } from "./grpc-status.ts";
import { MessageDecoder } from "./message-decoder.ts";
import type { PasswordGate } from "./password-gate.ts";

/** The methods whose messages may be as large as a topic allows. */
const APPENDS = /\.Log\/(Append|Produce)/;

export interface CallParts {
  readonly service: LogService;
  readonly guard: CallGuard;
  readonly watchers: readonly CallWatcher[];
  readonly messageBytesMax: number;
  readonly arrivals: Arrivals;
  readonly passwords?: PasswordGate | undefined;
}

/** A stream whose headers have arrived. */
export interface OpenedStream {
  readonly stream: ServerHttp2Stream;
  readonly session: Http2Session;
  readonly headers: IncomingHttpHeaders;
  /** Infinite if the client has set none. */
  readonly timeoutMs: number;
}

const WITH_TRAILERS = { waitForTrailers: true };
const WITHOUT_BODY = { endStream: true };
const OK = { "grpc-status": "0", "grpc-message": "OK" };

export abstract class DirectCall implements ArrivingCall {
  protected readonly stream: ServerHttp2Stream;
  protected readonly path: string;
  protected readonly decoder: MessageDecoder = new MessageDecoder();
  protected watches: readonly CallWatch[] = [];
  readonly #parts: CallParts;
  readonly #metadata: Metadata;
  readonly #connection: Connection;
  readonly #timeoutMs: number;
  #deadline = Number.POSITIVE_INFINITY;
  #timer: NodeJS.Timeout | undefined = undefined;
  #caller: Caller | null = null;
  #raisedBytesMax = 0;
  #isDiscarding = false;
  #hasEnded = false;

  constructor(parts: CallParts, { stream, session, headers, timeoutMs }: OpenedStream) {
    this.#parts = parts;
    this.stream = stream;
    this.path = headers[":path"] ?? "";
    this.#metadata = Metadata.fromHttp2Headers(headers);
    this.#connection = connectionOf(session);
    this.#timeoutMs = timeoutMs;
  }

  /** The decoder has got more bytes. */
  protected abstract received(): void;

  /** The client has sent its last byte. */
  protected abstract requestsEnded(): void;

  abstract refuse(): void;

  get heldBytes(): number {
    return this.#isDiscarding ? 0 : this.decoder.bytes + this.stream.readableLength;
  }

  /** Call it when `heldBytes` may have changed. */
  protected charge(): void {
    this.#parts.arrivals.update(this);
  }

  /** Drops all request bytes from now on. Unread ones would keep the stream open. */
  protected discard(): void {
    this.#isDiscarding = true;
    this.decoder.clear();
    this.#parts.arrivals.remove(this);
    this.stream.resume();
  }

  /** `endStream` is as in BegunCall. */
  begin(endStream?: (status: SentStatus) => void): void {
    const { stream } = this;
    // "close" follows every error.
    stream.on("error", ignore);
    stream.on("close", () => this.#end(Status.CANCELLED));
    stream.on("data", (chunk: Buffer) => {
      if (this.#isDiscarding) return;
      this.decoder.push(chunk);
      this.received();
      if (this.decoder.bytes < (this.decoder.length ?? 0)) showProgress(stream.session);
    });
    // A stream that the client resets ends, too.
    stream.on("end", () => this.isOver || this.requestsEnded());
    const begun = {
      path: this.path,
      metadata: this.#metadata,
      call: this.#connection,
      stream,
      endStream,
    };
    const refusal = this.#parts.guard(begun);
    this.watches = beginWatches(this.#parts.watchers, begun);
    if (refusal !== null) this.finish(refusal);
    else if (Number.isFinite(this.#timeoutMs)) {
      this.#deadline = Date.now() + this.#timeoutMs;
      const late = { code: Status.DEADLINE_EXCEEDED, details: "Deadline exceeded" };
      this.#timer = setTimeout(() => this.finish(late), this.#timeoutMs);
    }
  }

  /** A stream may be destroyed some time before it reports "close". */
  protected get isOver(): boolean {
    return this.#hasEnded || this.stream.destroyed || this.stream.closed;
  }

  /** Null if the client may not call the method; the call has ended then. */
  protected admit(): Caller | null {
    const caller = callerOf(this.#connection, this.#metadata, this.path, this.#deadline);
    this.#caller = caller;
    const refused = this.#parts.service.refusal(caller, this.path);
    if (refused === null) return caller;
    this.finish(grpcStatusOf(refused, caller.origin.requestId));
    return null;
  }

  /** Ends the call if the next message is too large, before its bytes have arrived. */
  protected refuseLargeMessage(): boolean {
    const length = this.decoder.length ?? 0;
    let { messageBytesMax } = this.#parts;
    if (length > messageBytesMax && APPENDS.test(this.path)) {
      // PERF: this runs for each chunk of the message.
      if (length > this.#raisedBytesMax)
        this.#raisedBytesMax = this.#parts.service.limits.largestBatch();
      messageBytesMax = Math.max(messageBytesMax, this.#raisedBytesMax);
    }
    if (length <= messageBytesMax) return false;
    const details = `Received message larger than max (${length} vs ${messageBytesMax})`;
    this.finish({ code: Status.RESOURCE_EXHAUSTED, details });
    return true;
  }

  /** Call it before a message is written. */
  protected sendHeaders(): void {
    if (!this.stream.headersSent) this.stream.respond(this.#headers(), WITH_TRAILERS);
  }

  /** Ends the call with a status, or with null for OK. `last` is written before it. */
  protected finish(status: SentStatus | null, last?: Buffer): void {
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
    this.discard();
    clearTimeout(this.#timer);
    for (const watch of this.watches) watch.ended(code);
    this.#caller?.leave();
  }
}

function ignore(): void {}

const connections = new WeakMap<Http2Session, Connection>();

/** PERF: each property of `session.socket` is read through a proxy, so they are read once. */
function connectionOf(session: Http2Session): Connection {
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
