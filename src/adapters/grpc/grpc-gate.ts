// Adds methods to the gRPC server, and checks each call against the access table when its headers
// arrive. It also determines the client's subject and the id of the request.

import { randomBytes } from "node:crypto";
import type {
  Metadata,
  MethodDefinition,
  Server,
  ServerDuplexStream,
  ServerUnaryCall,
  ServerWritableStream,
  StatusObject,
  UntypedHandleCall,
} from "@grpc/grpc-js";
import { trace } from "@opentelemetry/api";
import { CLUSTER_METADATA } from "../../api/proto/rpc-messages.ts";
import { Caller, type CallOrigin, type CallSpan } from "../../api/service/caller.ts";
import type { LogService } from "../../api/service/log-service.ts";
import { NO_MEMORY } from "../../api/service/memory/charged-reads.ts";
import { assert } from "../../core/base/assert.ts";
import type { Fault } from "../../core/base/faults.ts";
import { millis } from "../../core/base/ids.ts";
import { subjectOf } from "../tls/subject.ts";
import { gatherWrites, resetStream, streamOf } from "./gathered-writes.ts";
import type { BegunCall, CallGuard, Connection } from "./grpc-interceptor.ts";
import { grpcStatusOf, REQUEST_ID } from "./grpc-status.ts";
import { loginOf } from "./password-gate.ts";

/**
 * The bytes of a unary request until they are decoded. grpc-js keeps the request until the answer
 * is sent, and would keep its bytes, too.
 */
export class UnaryRequest {
  /** If not 0, the request and so many bytes before it may be overwritten and kept. */
  readonly room: number;
  #bytes: Buffer | null;

  constructor(bytes: Buffer, room = 0) {
    this.room = room;
    this.#bytes = bytes;
  }

  /** Call it once. */
  take(): Buffer {
    const bytes = this.#bytes;
    assert(bytes !== null, "a request is decoded once");
    this.#bytes = null;
    return bytes;
  }
}

type UnaryCall = ServerUnaryCall<UnaryRequest, Buffer>;
export type WritableCall = ServerWritableStream<Buffer, Buffer>;
type DuplexStream = ServerDuplexStream<Buffer, Buffer>;

/** A stream of requests and responses, as its method sees it. */
export interface DuplexCall {
  /** False if no more should be written until `drained`. `sent` is called when it has left. */
  write(response: Buffer, sent?: () => void): boolean;
  /** Ends the call at once, and drops what it has not sent. */
  abort(): void;
  /** No request comes until `resume`. */
  pause(): void;
  resume(): void;
  /** Ends the call after the responses, with a status or with null for OK. */
  end(status: StatusObject | null): void;
}

export interface DuplexListener {
  /** `room` is as in UnaryRequest. */
  request(bytes: Buffer, room: number): void;
  /** The client has sent its last request. */
  ended(): void;
  drained(): void;
  /** The next request and all later ones were dropped. */
  refused(fault: Fault): void;
  /** Nothing more will be sent. */
  closed?(): void;
}

/** Ends a unary call with a status, or with null and the answer. */
export type Respond = (status: StatusObject | null, answer?: Buffer) => void;

export interface UnaryMethod {
  readonly kind: "unary";
  readonly serve: (caller: Caller, request: UnaryRequest, respond: Respond) => void;
}

export interface DuplexMethod {
  readonly kind: "duplex";
  /** Null if it has ended the call at once. */
  readonly serve: (caller: Caller, call: DuplexCall) => DuplexListener | null;
}

/** A method by its kind. It runs only if the client may call it. */
export type ServedMethod =
  | UnaryMethod
  | {
      readonly kind: "server-stream";
      readonly serve: (caller: Caller, call: WritableCall) => void;
    }
  | DuplexMethod;

/** By gRPC path. */
export type ServedMethods = Readonly<Record<string, ServedMethod>>;

/** Adds the methods to the server; each needs a row in the access table. */
export function serveMethods(server: Server, methods: ServedMethods): void {
  const definition: Record<string, MethodDefinition<unknown, Buffer>> = {};
  const handlers: Record<string, UntypedHandleCall> = {};
  for (const [path, method] of Object.entries(methods)) {
    definition[path] = definitionOf(path, method);
    handlers[path] = handlerOf(path, method);
  }
  server.addService(definition, handlers);
}

/** Messages pass grpc-js as bytes, so that malformed ones are answered with our own error. */
function definitionOf(path: string, { kind }: ServedMethod): MethodDefinition<unknown, Buffer> {
  const asIs = (bytes: Buffer) => bytes;
  return {
    path,
    requestStream: kind === "duplex",
    responseStream: kind !== "unary",
    requestSerialize: (bytes) => bytes as Buffer,
    requestDeserialize: kind === "unary" ? (bytes) => new UnaryRequest(bytes) : asIs,
    responseSerialize: asIs,
    responseDeserialize: asIs,
  };
}

function handlerOf(path: string, method: ServedMethod): UntypedHandleCall {
  const handle = (call: UnaryCall | WritableCall | DuplexStream, respond: Respond) => {
    const caller = callerOf(call, call.metadata, path, Number(call.getDeadline()));
    (call as UnaryCall).on("cancelled", () => caller.leave());
    if (method.kind === "unary") method.serve(caller, (call as UnaryCall).request, respond);
    else if (method.kind === "duplex") serveDuplex(method, caller, call as DuplexStream);
    else method.serve(caller, call as WritableCall);
  };
  return handle as UntypedHandleCall;
}

/** Serves a method on a stream of grpc-js. */
export function serveDuplex(method: DuplexMethod, caller: Caller, stream: DuplexStream): void {
  const whenSent = gatherWrites(stream);
  const listener = method.serve(caller, {
    write: (response, sent) => stream.write(response, sent && (() => whenSent(sent))),
    abort: () => abortCall(stream),
    pause: () => stream.pause(),
    resume: () => stream.resume(),
    end: (status) => (status === null ? stream.end() : stream.emit("error", status)),
  });
  stream.on("drain", () => listener?.drained());
  stream.on("data", (bytes: Buffer) => listener?.request(bytes, 0));
  stream.on("end", () => listener?.ended());
  stream.on("cancelled", () => listener?.closed?.());
}

/** Ends a call of grpc-js whose client reads too slowly. */
export function abortCall(call: WritableCall | DuplexStream): void {
  const stream = streamOf(call);
  if (stream === null) call.emit("error", grpcStatusOf(NO_MEMORY));
  else resetStream(stream);
}

/** Refuses calls that are for another cluster. */
export function clusterGuardOf(service: LogService): CallGuard {
  return ({ metadata }) => {
    const [expected] = metadata.get(CLUSTER_METADATA);
    if (expected === undefined) return null;
    const refused = service.refusalOfCluster(String(expected));
    return refused === null ? null : grpcStatusOf(refused);
  };
}

/** Checks the access table for the calls that grpc-js serves, before their requests are read. */
export function guardOf(service: LogService): CallGuard {
  return ({ path, metadata, call }: BegunCall) => {
    const caller = callerOf(call, metadata, path, Number.POSITIVE_INFINITY);
    const refused = service.refusal(caller, path);
    return refused === null ? null : grpcStatusOf(refused, caller.origin.requestId);
  };
}

/**
 * The subject is that of the certificate which the TLS layer verified (tls-acceptor.ts), or else the
 * user of the password. `deadline` is a wall time in ms, or infinite.
 */
export function callerOf(
  connection: Connection,
  metadata: Metadata,
  path: string,
  deadline: number,
): Caller {
  const certificate = connection.getAuthContext().sslPeerCertificate;
  const login = certificate === undefined ? loginOf(metadata) : null;
  const origin = new GrpcOrigin(
    connection,
    metadata,
    path,
    certificate !== undefined || login !== null,
  );
  const timeout = Number.isFinite(deadline) ? millis(Math.max(0, deadline - Date.now())) : null;
  const caller = new Caller(login?.user ?? subjectOf(certificate), origin, timeout);
  caller.login = login;
  return caller;
}

class GrpcOrigin implements CallOrigin {
  readonly method: string;
  readonly isSecure: boolean;
  readonly #connection: Connection;
  readonly #metadata: Metadata;
  readonly #span = spanOfCall();
  #requestId: string | null = null;

  constructor(connection: Connection, metadata: Metadata, method: string, isSecure: boolean) {
    this.method = method;
    this.isSecure = isSecure;
    this.#connection = connection;
    this.#metadata = metadata;
  }

  get peer(): string {
    return this.#connection.getPeer();
  }

  get span(): CallSpan | null {
    return this.#span;
  }

  get requestId(): string {
    this.#requestId ??= requestIdOf(textOf(this.#metadata));
    return this.#requestId;
  }
}

/** The active span, which TraceWatcher has set for this call (call-watchers.ts). */
function spanOfCall(): CallSpan | null {
  const span = trace.getActiveSpan();
  if (span?.isRecording() !== true) return null;
  return {
    event: (name, ago) => void span.addEvent(name, Date.now() - ago / 1000),
  };
}

function textOf(metadata: Metadata): string | undefined {
  const [value] = metadata.get(REQUEST_ID);
  return typeof value === "string" ? value : undefined;
}

const processId = randomBytes(6).toString("hex");
let generated = 0;

/** The client's own id if it is safe in a log line, else a new one. */
export function requestIdOf(given: string | undefined): string {
  return given !== undefined && /^[\w.:/+=@-]{1,128}$/.test(given)
    ? given
    : `${processId}-${(++generated).toString(36)}`;
}
