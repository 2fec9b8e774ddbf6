// Serves unary calls on their HTTP/2 streams, without the call objects of grpc-js. These cost more
// than the node's own work for a small append.
//
// grpc-js still owns the connections, and gets all other calls: streams, compressed requests and
// invalid headers. If a later grpc-js takes its streams in another way, it gets the unary calls
// too. Clients see no difference (test/service/unary-calls.test.ts).

import type {
  Http2Session,
  IncomingHttpHeaders,
  OutgoingHttpHeaders,
  ServerHttp2Stream,
} from "node:http2";
import { TLSSocket } from "node:tls";
import { Metadata, status as Status } from "@grpc/grpc-js";
import { CLUSTER_METADATA } from "../../base/rpc-messages.ts";
import type { Caller } from "../../service/caller.ts";
import type { LogService } from "../../service/log-service.ts";
import { MESSAGE_HEADER_BYTES, putMessageHeader } from "./framed-messages.ts";
import { callerOf, type ServedMethods, type UnaryMethod, UnaryRequest } from "./grpc-gate.ts";
import {
  beginWatches,
  type CallGuard,
  type CallWatch,
  type CallWatcher,
  type Connection,
  within,
} from "./grpc-interceptor.ts";
import { grpcStatusOf, type SentStatus, statusForClient } from "./grpc-status.ts";

export interface UnaryParts {
  readonly service: LogService;
  readonly methods: ServedMethods;
  readonly guard: CallGuard;
  readonly watchers: readonly CallWatcher[];
  readonly messageBytesMax: number;
}

/** The methods of a grpc-js server that are not public. */
interface StreamTaker {
  _streamHandler?(extra: unknown, stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void;
  /** Keeps the connection from being closed as idle. */
  onStreamOpened?(stream: ServerHttp2Stream): void;
}

/** Call it before the server gets connections. False if grpc-js keeps all calls. */
export function serveUnaryCalls(server: object, parts: UnaryParts): boolean {
  const taker = server as StreamTaker;
  const { _streamHandler: usual, onStreamOpened } = taker;
  if (typeof usual !== "function" || typeof onStreamOpened !== "function") return false;
  const methods = new Map(Object.entries(parts.methods));
  taker._streamHandler = (extra, stream, headers) => {
    const path = headers[":path"] ?? "";
    const method = methods.get(path);
    const timeoutMs = timeoutMsOf(headers["grpc-timeout"]);
    const { session } = stream;
    if (method?.kind !== "unary" || timeoutMs === null || !isPlain(headers) || !session) {
      usual.call(server, extra, stream, headers);
      return;
    }
    onStreamOpened.call(server, stream);
    const metadata = Metadata.fromHttp2Headers(headers);
    new UnaryCall(parts, method, stream, path, metadata, connectionOf(session)).begin(timeoutMs);
  };
  return true;
}

function isPlain(headers: IncomingHttpHeaders): boolean {
  const isGrpc = headers["content-type"]?.startsWith("application/grpc") === true;
  return isGrpc && (headers["grpc-encoding"] ?? "identity") === "identity";
}

const TIMEOUT = /^(\d{1,8})([HMSmun])$/;
const UNIT_MS = { H: 3_600_000, M: 60_000, S: 1000, m: 1, u: 1e-3, n: 1e-6 } as const;
/** setTimeout turns a longer delay into 1 ms. The client still keeps its own deadline. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1;

/** Infinite without a timeout; null if the header is invalid. */
function timeoutMsOf(header: string | string[] | undefined): number | null {
  if (header === undefined) return Number.POSITIVE_INFINITY;
  const parts = TIMEOUT.exec(String(header));
  if (parts === null) return null;
  const ms = Math.floor(Number(parts[1]) * UNIT_MS[parts[2] as keyof typeof UNIT_MS]);
  return ms > TIMEOUT_MS_MAX ? Number.POSITIVE_INFINITY : ms;
}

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

const WITH_TRAILERS = { waitForTrailers: true };
const WITHOUT_BODY = { endStream: true };
const OK = { "grpc-status": "0", "grpc-message": "OK" };

function sendOk(this: ServerHttp2Stream): void {
  this.sendTrailers(OK);
}

function ignore(): void {}

class UnaryCall {
  readonly #parts: UnaryParts;
  readonly #method: UnaryMethod;
  readonly #stream: ServerHttp2Stream;
  readonly #path: string;
  readonly #metadata: Metadata;
  readonly #connection: Connection;
  #watches: readonly CallWatch[] = [];
  /** What has arrived of the request. */
  #chunks: Buffer[] = [];
  #receivedBytes = 0;
  /** The length of the request with its header; null until the header has arrived. */
  #expectedBytes: number | null = null;
  #deadline = Number.POSITIVE_INFINITY;
  #timer: NodeJS.Timeout | undefined = undefined;
  #caller: Caller | null = null;
  #hasEnded = false;

  constructor(
    parts: UnaryParts,
    method: UnaryMethod,
    stream: ServerHttp2Stream,
    path: string,
    metadata: Metadata,
    connection: Connection,
  ) {
    this.#parts = parts;
    this.#method = method;
    this.#stream = stream;
    this.#path = path;
    this.#metadata = metadata;
    this.#connection = connection;
  }

  begin(timeoutMs: number): void {
    const stream = this.#stream;
    // "close" follows every error.
    stream.on("error", ignore);
    stream.on("close", () => this.#end(Status.CANCELLED));
    stream.on("data", (chunk: Buffer) => this.#received(chunk));
    stream.on("end", () => this.#requestEnded());
    const begun = { path: this.#path, metadata: this.#metadata, call: this.#connection };
    const refusal = this.#parts.guard(begun);
    this.#watches = beginWatches(this.#parts.watchers, begun);
    if (refusal !== null) this.#fail(refusal);
    else if (Number.isFinite(timeoutMs)) {
      this.#deadline = Date.now() + timeoutMs;
      const late = { code: Status.DEADLINE_EXCEEDED, details: "Deadline exceeded" };
      this.#timer = setTimeout(() => this.#fail(late), timeoutMs);
    }
  }

  #received(chunk: Buffer): void {
    if (this.#hasEnded) return;
    this.#chunks.push(chunk);
    this.#receivedBytes += chunk.length;
    if (this.#receivedBytes < MESSAGE_HEADER_BYTES) return;
    this.#expectedBytes ??= MESSAGE_HEADER_BYTES + this.#joined().readUInt32BE(1);
    const length = this.#expectedBytes - MESSAGE_HEADER_BYTES;
    const { messageBytesMax } = this.#parts;
    if (length > messageBytesMax) {
      const details = `Received message larger than max (${length} vs ${messageBytesMax})`;
      this.#fail({ code: Status.RESOURCE_EXHAUSTED, details });
    } else if (this.#receivedBytes > this.#expectedBytes) {
      this.#fail({ code: Status.UNIMPLEMENTED, details: `${this.#path} takes only one request` });
    }
  }

  /** All chunks so far in one buffer. */
  #joined(): Buffer {
    if (this.#chunks.length > 1) this.#chunks = [Buffer.concat(this.#chunks, this.#receivedBytes)];
    return this.#chunks[0] as Buffer;
  }

  #requestEnded(): void {
    // A stream that the client resets ends, too.
    if (this.#hasEnded || this.#isClosed) return;
    if (this.#receivedBytes !== this.#expectedBytes) {
      this.#fail({ code: Status.UNIMPLEMENTED, details: `${this.#path} needs a request` });
      return;
    }
    const request = new UnaryRequest(this.#joined().subarray(MESSAGE_HEADER_BYTES));
    this.#chunks = [];
    for (const watch of this.#watches) watch.received?.();
    within(this.#watches, () => this.#serve(request));
  }

  #serve(request: UnaryRequest): void {
    const caller = callerOf(this.#connection, this.#metadata, this.#path, this.#deadline);
    this.#caller = caller;
    const refused = this.#parts.service.refusal(caller, this.#path);
    if (refused !== null) {
      this.#fail(grpcStatusOf(refused, caller.origin.requestId));
      return;
    }
    this.#method.serve(caller, request, (status, answer) => {
      if (status === null) this.#answer(answer as Buffer);
      else this.#fail(status);
    });
  }

  #answer(message: Buffer): void {
    if (this.#hasEnded || this.#isClosed) return;
    const framed = Buffer.allocUnsafe(MESSAGE_HEADER_BYTES + message.length);
    framed.set(message, putMessageHeader(framed, 0, message.length));
    this.#stream.respond(this.#headers(), WITH_TRAILERS);
    this.#stream.on("wantTrailers", sendOk);
    this.#stream.end(framed);
    for (const watch of this.#watches) watch.sent?.(1);
    this.#end(Status.OK);
  }

  /** Without a message, the status goes into the headers. */
  #fail(given: SentStatus): void {
    if (this.#hasEnded || this.#isClosed) return;
    const { code, details, metadata } = statusForClient(given, this.#path, this.#metadata);
    const status = { "grpc-status": code, "grpc-message": encodeURI(details) };
    this.#stream.respond(
      { ...metadata?.toHttp2Headers(), ...this.#headers(), ...status },
      WITHOUT_BODY,
    );
    this.#end(given.code);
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

  /** A stream may be destroyed some time before it reports "close". */
  get #isClosed(): boolean {
    return this.#stream.destroyed || this.#stream.closed;
  }

  #end(code: number): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#chunks = [];
    clearTimeout(this.#timer);
    for (const watch of this.#watches) watch.ended(code);
    this.#caller?.leave();
  }
}
