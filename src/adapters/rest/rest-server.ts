// The REST endpoints, on a port of their own and off by default. TLS, access rights and answers are
// those of the gRPC port. This file has the connections and logins, and passes each request to
// rest-appends.ts or rest-reads.ts.

import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import type { PeerCertificate, TLSSocket } from "node:tls";
import { CLUSTER_METADATA } from "../../api/proto/rpc-messages.ts";
import { Caller, type CallOrigin, type Login } from "../../api/service/caller.ts";
import type { LogService } from "../../api/service/log-service.ts";
import { Responses } from "../../api/service/memory/responses.ts";
import { NO_LEADER } from "../../api/service/node-requests.ts";
import type { Sliced } from "../../api/service/slices.ts";
import { assert } from "../../core/base/assert.ts";
import { type Fault, isFault } from "../../core/base/faults.ts";
import type { Telemetry } from "../../core/ports/telemetry.ts";
import { requestIdOf } from "../grpc/grpc-gate.ts";
import { REQUEST_ID } from "../grpc/grpc-status.ts";
import { http } from "../node-http.ts";
import { targetOf } from "../sockets/http-rules.ts";
import { listenOn, whenItSends } from "../sockets/listening.ts";
import { LoginTable } from "../sockets/login-table.ts";
import { type PasswordCheck, PasswordLogins } from "../sockets/password-logins.ts";
import { RefusalLog } from "../sockets/refusal-log.ts";
import { closeIfUnread, endWith } from "../sockets/stalled-clients.ts";
import { subjectOf } from "../tls/subject.ts";
import { type ServerTls, TlsAcceptor } from "../tls/tls-acceptor.ts";
import { PASSWORD_OF_PAGE, refusalOfPage } from "./foreign-pages.ts";
import { describeApi } from "./openapi.ts";
import {
  answerError,
  answerJson,
  HttpRefusal,
  MALFORMED,
  rawAnswerOf,
  TOO_LATE,
  UNIMPLEMENTED,
} from "./rest-answers.ts";
import { serveAppend } from "./rest-appends.ts";
import { type BodyLimits, BodyReader } from "./rest-bodies.ts";
import type { RestCall, RestOutcome } from "./rest-call.ts";
import { RestConnections, type RestExchange } from "./rest-connections.ts";
import { parseConsumeBody } from "./rest-json.ts";
import { serveRecord, serveRecords } from "./rest-reads.ts";
import { methodsOf, parseNumber, parseQuery, type RestRequest, routeOf } from "./rest-requests.ts";
import { topicsJson } from "./rest-topics.ts";

export interface RestServerOptions extends BodyLimits {
  readonly host: string;
  /** The host name by which clients reach this node. Without TLS, the `Host` header is checked against it. */
  readonly advertisedHost?: string | undefined;
  /** 0 for any free port. */
  readonly port: number;
  /** Null for plaintext; the option `anonymousSubject` of the service applies then. */
  readonly tls: ServerTls | null;
  /** With these and TLS, a client may show a password instead of a certificate. */
  readonly passwords?: PasswordCheck | undefined;
  readonly connectionsMax: number;
  /** Has the connections until their first request has logged in. Absent: a table of its own. */
  readonly logins?: LoginTable;
  readonly handshakeMsMax: number;
  /** Timeout for receiving a request with its body. */
  readonly requestMsMax: number;
  /** How long a client may read nothing of its response. Default 60 s. */
  readonly idleMsMax?: number;
  /** After this time a connection is closed with the next answer; 0 for never. */
  readonly ageMsMax: number;
  /** Is notified of refused connections. */
  readonly telemetry: Telemetry;
}

/** How long a connection may be idle between requests. */
const KEEP_ALIVE_MS = 30_000;
const HEADER_BYTES_MAX = 16 * 1024;
const CHECK_EVERY_MS = 20;
const LOGINS_MAX = 2048;

export class RestServer {
  readonly #service: LogService;
  readonly #options: RestServerOptions;
  readonly #refusals: RefusalLog;
  readonly #server: Server;
  readonly #tlsAcceptor: TlsAcceptor | null;
  readonly #passwords: PasswordLogins | undefined;
  readonly #bodies: BodyReader;
  readonly #logins: LoginTable;
  readonly #places: RestConnections;
  readonly #connections = new Set<Socket>();
  /** When each connection made its first request, by performance.now(). */
  readonly #begunMs = new WeakMap<Socket, number>();
  #openRequests = 0;
  #isClosing = false;

  constructor(service: LogService, options: RestServerOptions) {
    this.#service = service;
    this.#options = options;
    this.#refusals = new RefusalLog(options.telemetry);
    this.#passwords =
      options.passwords &&
      new PasswordLogins(options.passwords, this.#refusals, options.handshakeMsMax);
    this.#bodies = new BodyReader(options);
    const { requestMsMax, connectionsMax } = options;
    const refused = (why: string, remote: string) => this.#refuse(why, remote);
    this.#logins = options.logins ?? new LoginTable(LOGINS_MAX, refused);
    this.#places = new RestConnections(connectionsMax, this.#logins, refused);
    this.#server = http.createServer({
      headersTimeout: requestMsMax,
      requestTimeout: requestMsMax,
      connectionsCheckingInterval: Math.max(100, Math.floor(requestMsMax / 4)),
      keepAliveTimeout: KEEP_ALIVE_MS,
      maxHeaderSize: HEADER_BYTES_MAX,
      noDelay: true,
    });
    this.#server.on("clientError", (error: NodeJS.ErrnoException, socket) => {
      const answer = rawAnswerOf(this.#refusalOf(error.code));
      if (socket.writable) endWith(socket, answer);
      else socket.destroy();
    });
    this.#server.on("connect", (_request, socket) => {
      endWith(socket, rawAnswerOf(new HttpRefusal(501, UNIMPLEMENTED, "this is not a proxy")));
    });
    const serve = (request: IncomingMessage, response: ServerResponse) =>
      void this.#serve(request, response);
    this.#server.on("request", serve);
    // With this listener the client is asked for its body only when it is wanted (rest-bodies.ts).
    this.#server.on("checkContinue", serve);
    this.#tlsAcceptor = this.#accept();
  }

  /** Resolves with the port; rejects with an Error for the operator if it cannot listen. */
  async listen(): Promise<number> {
    await listenOn(this.#server, this.#options, ({ message }) => this.#refuse(message, null));
    return (this.#server.address() as AddressInfo).port;
  }

  /** Applies to new connections. Throws an Error and keeps the old ones if they are invalid. */
  replaceCertificates(tls: ServerTls): void {
    assert(this.#tlsAcceptor !== null, "a plaintext server has no certificates to replace");
    this.#tlsAcceptor.replace(tls);
  }

  /**
   * Accepts no more connections, and closes the existing ones once their requests have ended, or
   * after `graceMs`. Close the service first, so that it refuses new requests.
   */
  async close(graceMs: number): Promise<void> {
    this.#isClosing = true;
    this.#server.close();
    this.#server.closeIdleConnections();
    const endMs = performance.now() + graceMs;
    while (this.#openRequests > 0 && performance.now() < endMs) {
      await new Promise((resolve) => setTimeout(resolve, CHECK_EVERY_MS));
    }
    this.#server.closeAllConnections();
    for (const socket of this.#connections) socket.destroy();
  }

  /** Puts the table of logins and TLS between the port and the HTTP server. */
  #accept(): TlsAcceptor | null {
    const { tls, handshakeMsMax } = this.#options;
    const [serve] = this.#server.listeners("connection");
    const refused = (why: string, remote: string | null) => this.#refuse(why, remote);
    const opened = (socket: Socket): void => {
      this.#passwords?.awaitsLogin(socket as TLSSocket);
      serve?.call(this.#server, socket);
    };
    const isCertificateOptional = this.#passwords !== undefined;
    const protocols = ["http/1.1", "http/1.0"];
    const acceptor =
      tls &&
      new TlsAcceptor({ tls, handshakeMsMax, protocols, isCertificateOptional, opened, refused });
    this.#server.removeAllListeners("connection");
    this.#server.on("connection", (socket) => {
      socket.on("error", ignore);
      if (!this.#logins.maybeAdd(socket)) return;
      this.#connections.add(socket);
      socket.once("close", () => this.#connections.delete(socket));
      if (acceptor === null) opened(socket);
      else whenItSends(socket, handshakeMsMax, () => acceptor.take(socket));
    });
    return acceptor;
  }

  /** The answer to a request that Node.js could not parse, or did not receive in time. */
  #refusalOf(code: string | undefined): HttpRefusal {
    switch (code) {
      case "HPE_HEADER_OVERFLOW":
        return new HttpRefusal(431, MALFORMED, `the head has more than ${HEADER_BYTES_MAX} bytes`);
      case "ERR_HTTP_REQUEST_TIMEOUT": {
        const { requestMsMax } = this.#options;
        const message = `the request took longer than ${requestMsMax} ms (rest-request-ms)`;
        return new HttpRefusal(408, TOO_LATE, message);
      }
      case "HPE_INVALID_METHOD":
        return new HttpRefusal(501, UNIMPLEMENTED, "unknown method, or no HTTP");
      default:
        return new HttpRefusal(400, MALFORMED, "malformed HTTP request");
    }
  }

  #isOld(socket: Socket): boolean {
    const { ageMsMax } = this.#options;
    const nowMs = performance.now();
    const begunMs = this.#begunMs.get(socket);
    if (begunMs === undefined) this.#begunMs.set(socket, nowMs);
    return ageMsMax > 0 && nowMs - (begunMs ?? nowMs) >= ageMsMax;
  }

  #refuse(why: string, remote: string | null): void {
    this.#refusals.warn("client-connection-refused", { remote, why });
  }

  readonly #onAnswered = (): void => {
    this.#openRequests--;
  };

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    this.#openRequests++;
    response.on("close", this.#onAnswered);
    closeIfUnread(response, this.#options.idleMsMax);
    // "close" follows, which ends the call.
    response.on("error", ignore);
    request.on("error", ignore);
    const requestId = requestIdOf(textOf(request.headers[REQUEST_ID]));
    response.setHeader(REQUEST_ID, requestId);
    const { cluster } = this.#service;
    if (cluster !== null) response.setHeader("Cairn-Cluster", cluster);
    if (this.#isClosing || this.#isOld(request.socket)) response.setHeader("connection", "close");
    // An answer may change with the next append, and is for this client only.
    response.setHeader("cache-control", "private, no-cache");
    if (isProbe(request)) return this.#answerProbe(response);
    const { tls, host, advertisedHost = host } = this.#options;
    const ownHosts = tls === null ? [host, advertisedHost] : null;
    const parsed = refusalOfPage(request.headers, ownHosts) ?? parsedOf(request);
    if (parsed instanceof HttpRefusal) {
      if (request.method === "OPTIONS" && parsed.status === 405) answerOptions(response, parsed);
      else answerError(request, response, parsed);
      return;
    }
    const { socket } = request;
    const login = this.#passwords ? await this.#loginOf(request, response) : null;
    if (socket.destroyed) return;
    if (isRefused(login)) {
      answerError(request, response, login);
      return;
    }
    const exchange = this.#places.admit(request, response);
    if (isFault(exchange)) {
      answerError(request, response, exchange);
      return;
    }
    const caller = callerOf(request, parsed.route, requestId, login);
    const responses = new Responses(this.#service.node.memory, "records", () => socket.destroy());
    caller.responses = responses;
    // A response that waits behind another one reports no "close" when its connection ends.
    const closed = (): void => {
      socket.off("close", closed);
      caller.leave();
      responses.close();
    };
    socket.setMaxListeners(0).on("close", closed);
    response.on("close", closed);
    const expected = textOf(request.headers[CLUSTER_METADATA]);
    const why =
      (expected === undefined ? null : this.#service.refusalOfCluster(expected)) ??
      this.#service.refusal(caller, parsed.route) ??
      (await this.#perform(caller, parsed, request, exchange));
    if (why !== null) answerError(request, response, why);
    responses.writing();
    responses.complete();
  }

  /** A load balancer has no password and may send any `Host`, so this needs neither, nor a place. */
  #answerProbe(response: ServerResponse): void {
    const isReady = this.#service.isReady && !this.#isClosing;
    response.writeHead(isReady ? 200 : 503, { "content-type": "text/plain", connection: "close" });
    response.end(isReady ? "ready\n" : "not ready\n");
  }

  /** Null for a client with a certificate. */
  async #loginOf(
    { socket, headers }: IncomingMessage,
    response: ServerResponse,
  ): Promise<Login | Fault | HttpRefusal | null> {
    const login = (await this.#passwords?.check(socket, headers.authorization)) ?? null;
    if (login !== null && headers.origin !== undefined) return PASSWORD_OF_PAGE;
    if (isFault(login))
      response.setHeader("www-authenticate", 'Basic realm="cairn", charset="UTF-8"');
    return login;
  }

  #perform(
    caller: Caller,
    parsed: RestRequest,
    request: IncomingMessage,
    exchange: RestExchange,
  ): Sliced<RestOutcome> {
    const query = parseQuery(parsed);
    if (isFault(query)) return query;
    const { response } = exchange;
    const service = this.#service;
    const call: RestCall = { service, caller, query, request, response, exchange, ...parsed };
    const { route } = parsed;
    if (route === "GET /openapi.json") return answerText(response, JSON.stringify(describeApi()));
    if (!route.startsWith("POST ")) return this.#read(call);
    return this.#bodies.read(request, response, (body) => serveAppend(call, body));
  }

  /** Every read is linearizable: it sees all that was acknowledged before it, or fails. */
  async #read(call: RestCall): Promise<RestOutcome> {
    const { service, caller, route, request, response } = call;
    const stale = await service.node.freshen(caller, "linearizable");
    // Any member serves reads, so the client should retry, not be redirected.
    if (stale !== null) return stale.code === "not-leader" ? NO_LEADER : stale;
    if (route === "GET /topics") return answerText(response, await topicsJson(service, caller));
    const offset =
      route === "GET /"
        ? await this.#bodies.read(request, response, async (body) => parseConsumeBody(body))
        : call.offset && parseNumber("offset", call.offset);
    if (isRefused(offset)) return offset;
    return await (typeof offset === "number" ? serveRecord(call, offset) : serveRecords(call));
  }
}

function ignore(): void {}

function isProbe(request: IncomingMessage): boolean {
  const { method } = request;
  return (method === "GET" || method === "HEAD") && /^\/readyz(\?|$)/.test(targetOf(request));
}

function answerText(response: ServerResponse, text: string | Fault): RestOutcome {
  if (typeof text !== "string") return text;
  answerJson(response, text);
  return null;
}

function isRefused(value: unknown): value is Fault | HttpRefusal {
  return value instanceof HttpRefusal || isFault(value);
}

/** The route, or why there is none. */
function parsedOf(request: IncomingMessage): RestRequest | HttpRefusal {
  const { method = "", headers, headersDistinct } = request;
  if ((headersDistinct["host"]?.length ?? 0) > 1) {
    return new HttpRefusal(400, MALFORMED, "malformed request: more than one Host");
  }
  const coding = headers["transfer-encoding"];
  if (coding !== undefined && coding.toLowerCase() !== "chunked") {
    return new HttpRefusal(501, UNIMPLEMENTED, `transfer-encoding ${coding} is not supported`);
  }
  const target = targetOf(request);
  const parsed = routeOf(method, target);
  if (parsed !== null) return parsed;
  const allow = methodsOf(target);
  return allow === null
    ? new HttpRefusal(404, UNIMPLEMENTED, "no such path")
    : new HttpRefusal(405, UNIMPLEMENTED, "no such method here", { allow });
}

function answerOptions(response: ServerResponse, { headers }: HttpRefusal): void {
  response.writeHead(204, headers);
  response.end();
}

function textOf(header: string | string[] | undefined): string | undefined {
  return typeof header === "string" ? header : undefined;
}

/** PERF: Node.js decodes a certificate anew at each call. */
const certificates = new WeakMap<Socket, PeerCertificate>();

function callerOf(
  { socket }: IncomingMessage,
  method: string,
  requestId: string,
  login: Login | null,
): Caller {
  const isSecure = "getPeerCertificate" in socket;
  const certificate = isSecure
    ? certificates.getOrInsertComputed(socket, () => (socket as TLSSocket).getPeerCertificate())
    : undefined;
  const peer = `${socket.remoteAddress ?? "?"}:${socket.remotePort ?? "?"}`;
  const origin: CallOrigin = { method, peer, requestId, isSecure, span: null };
  const caller = new Caller(login?.user ?? subjectOf(certificate), origin);
  caller.login = login;
  return caller;
}
