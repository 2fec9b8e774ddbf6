// One client's connection, without its socket. Requests begin in order and responses leave in order.
// While a request cannot begin, the connection is not read, so TCP slows the client down.

import { type Instant, millis } from "../../../core/base/ids.ts";
import { Caller } from "../../service/caller.ts";
import { Responses } from "../../service/memory/responses.ts";
import {
  Exchange,
  type ExchangeHost,
  type ExchangeOutcome,
  type RequestWatcher,
} from "./exchange.ts";
import { Frames } from "./frames.ts";
import { type ApiHandler, type BrokerContext, Disconnect } from "./handler.ts";
import type { Listener } from "./listener.ts";
import type { Passwords } from "./passwords.ts";
import { LOGIN_FAILED } from "./passwords.ts";
import { BatchChecks, CROWDED_WAIT_MS } from "./records/batch-checks.ts";
import { ConnectionReads, type ReadRoom } from "./records/connection-reads.ts";
import { type CatchUps, RackReads } from "./records/rack-reads.ts";
import { UnstoredBatches } from "./records/unstored-batches.ts";
import { KafkaSession } from "./session.ts";
import type { StatusHistory } from "./status-history.ts";
import type { RequestUploads, Upload } from "./uploads.ts";

/** Requests up to this size need no budget. It is also the limit before authentication. */
const SMALL_BYTES = 16 * 1024;
/** Small requests can decompress to many bytes. After this time the node gets a turn. */
const BUSY_MAX = millis(20);

export interface ConnectionLimits {
  readonly requestBytesMax: number;
  /** The most array elements in one request, over all its arrays. Default: ELEMENTS_MAX. */
  readonly elementsMax?: number;
  /** Requests in progress on one connection. */
  readonly pipelinedMax: number;
  readonly authenticationMsMax: number;
  /** How long a client may take to send a large request, or to read while memory is short. */
  readonly receiveMsMax: number;
  /** The records that are read ahead for all consumers. */
  readonly aheadBytesMax?: number;
  readonly idleMsMax: number;
  /** 0 for no limit. */
  readonly ageMsMax: number;
}

export interface Client {
  readonly host: string;
  readonly port: number;
  /** Null if the client must authenticate with a password. */
  readonly subject: string | null;
  /** Called once, when the client has a subject and has sent a request. False: there is no room for it. */
  readonly loggedIn?: () => boolean;
}

export interface Transport {
  /** After false, no request begins until `Connection.drained` is called. */
  write(parts: readonly Uint8Array[]): boolean;
  setPaused(isPaused: boolean): void;
  /** Closes after what was written, or else at once. */
  close(dropsUnsent?: boolean): void;
}

export interface BrokerPorts {
  /** Null if there are no users with passwords. */
  readonly passwords: Passwords | null;
  readonly watcher: RequestWatcher | null;
  /** The broker has closed a connection for a reason that an operator may look for. */
  disconnected(client: Client, why: string): void;
  /** A handler has thrown, which is a bug. */
  failed(error: unknown): void;
}

/** What the connections of a broker share. */
export interface Shared extends BrokerPorts {
  readonly context: BrokerContext;
  readonly limits: ConnectionLimits;
  readonly handlers: ReadonlyMap<number, ApiHandler>;
  readonly uploads: RequestUploads;
  readonly catchUps: CatchUps;
  readonly history: StatusHistory;
  readonly readRoom: ReadRoom;
  readonly connections: Set<Connection>;
}

export class Connection {
  readonly #shared: Shared;
  readonly #client: Client;
  readonly #transport: Transport;
  readonly #host: ExchangeHost;
  readonly #session: KafkaSession;
  readonly #frames = new Frames();
  readonly #running: Exchange[] = [];
  readonly #checks: BatchChecks;
  readonly #reads: ConnectionReads;
  readonly #responses: Responses;
  readonly #openedAt: Instant;
  #activeAt: Instant;
  /** A complete request that waits for its turn. */
  #next: Uint8Array | null = null;
  /** The large request that arrives or waits. */
  #upload: Upload | null = null;
  /** Since when responses fill the transport. */
  #congestedAt: Instant | null = null;
  #isPaused = false;
  #isYielding = false;
  #isAdmitted = false;
  #finishesAfterLogin = false;
  /** "ended": the client sends no more. "finishing": no more requests begin. */
  #state: "open" | "ended" | "finishing" | "closed" = "open";

  constructor(shared: Shared, client: Client, transport: Transport, listener: Listener) {
    this.#shared = shared;
    this.#client = client;
    this.#transport = transport;
    const passwords = listener.hasSasl ? shared.passwords : null;
    this.#session = new KafkaSession(client, passwords, shared.handlers);
    this.#checks = new BatchChecks(shared.context, this.#advance);
    this.#reads = new ConnectionReads(shared.context, shared.readRoom);
    this.#responses = new Responses(shared.context.service.node.memory, "kafka", () =>
      this.close("a response was read slowly while others waited for memory (response-bytes)"),
    );
    this.#host = this.#createHost(listener);
    this.#openedAt = this.#activeAt = shared.context.clock.now();
    shared.connections.add(this);
  }

  #createHost(listener: Listener): ExchangeHost {
    const { context, history, catchUps, limits, watcher } = this.#shared;
    const { host, port } = this.#client;
    return {
      session: this.#session,
      call: {
        ...context,
        version: 0,
        clientId: "",
        software: "",
        caller: new Caller(null),
        history,
        clientHost: host,
        listener,
        responses: this.#responses,
        unstored: new UnstoredBatches(),
        checks: this.#checks,
        reads: this.#reads,
        rackReads: new RackReads(catchUps),
      },
      peer: `${host}:${port}`,
      elementsMax: limits.elementsMax,
      watcher,
      refused: () => {
        if (this.#state !== "closed") this.#state = "finishing";
      },
      failed: (error) => this.#shared.failed(error),
      settled: () => this.#respond(),
    };
  }

  /** The caller may use the chunk's memory again afterwards. */
  received(chunk: Uint8Array): void {
    if (this.#state !== "open") return;
    this.#upload?.received(chunk.length, this.#shared.context.clock.now());
    if (this.#frames.push(chunk)) this.#advance();
  }

  drained(): void {
    this.#endCongestion();
    this.#reads.readAhead();
    this.#advance();
  }

  /** The client has hung up. What it sent before still begins, as a producer with acks=0 expects. */
  ended(): void {
    if (this.#state === "open") this.#state = "ended";
    this.#advance();
  }

  /** Closes once pipelined requests have their responses. Others may wait for minutes. */
  finish(): void {
    // kafkajs takes a connection that ends during its login for a wrong password, and gives up.
    this.#finishesAfterLogin = this.#state === "open" && this.#session.isLoggingIn;
    if (this.#finishesAfterLogin) return;
    if (this.#running[0]?.isPipelined !== true) this.close();
    if (this.#state === "closed") return;
    this.#state = "finishing";
    this.#dropUpload();
  }

  close(why: string | null = null, subject: string | null = this.#session.subject): void {
    if (this.#state === "closed") return;
    this.#state = "closed";
    this.#shared.connections.delete(this);
    const dropsUnsent = why !== null && this.#congestedAt !== null;
    this.#endCongestion();
    this.#dropUpload();
    for (const { isPipelined, caller } of this.#running) if (!isPipelined) caller?.leave();
    this.#reads.close();
    if (why !== null) this.#shared.disconnected({ ...this.#client, subject }, why);
    this.#transport.close(dropsUnsent);
  }

  expire(now: Instant): void {
    const { authenticationMsMax, receiveMsMax, idleMsMax, ageMsMax } = this.#shared.limits;
    this.#reads.expire(now);
    const age = now - this.#openedAt;
    if (this.#session.subject === null && age > millis(authenticationMsMax)) {
      this.close(`not authenticated within ${authenticationMsMax} ms (handshake-ms)`);
    } else if ((this.#upload?.takenUntil(now) ?? 0) > millis(receiveMsMax)) {
      this.close(`a request did not arrive within ${receiveMsMax} ms (kafka-request-ms)`);
    } else if (
      now - (this.#congestedAt ?? now) > millis(receiveMsMax) &&
      this.#shared.context.service.node.memory.isShort
    ) {
      this.close(`a response was not read within ${receiveMsMax} ms (kafka-request-ms)`);
    } else if (this.#session.isRevoked) this.close("the user was removed or has a new password");
    else if (this.#running.length === 0 && now - this.#activeAt > millis(idleMsMax)) this.close();
    else if (ageMsMax > 0 && age > millis(ageMsMax)) this.finish();
  }

  /** Begins as many requests as it may. */
  readonly #advance = (): void => {
    const { clock } = this.#shared.context;
    let begunAt: Instant | null = null;
    while (!this.#isYielding && (this.#state === "open" || this.#state === "ended")) {
      this.#next ??= this.#receive();
      if (this.#next === null) break;
      begunAt ??= clock.now();
      if (!this.#maybeBegin(this.#next)) break;
      this.#next = null;
      if (clock.now() - begunAt > BUSY_MAX) this.#yield(0);
    }
    const isPaused = this.#frames.hasBacklog;
    // A complete request waits for its client only while that does not read its responses.
    this.#upload?.setClientsTurn(
      this.#next === null ? !isPaused : this.#congestedAt !== null,
      clock.now(),
    );
    const isExhausted = this.#state === "ended" && this.#next === null && !isPaused;
    if (isExhausted || (this.#state === "finishing" && this.#running.length === 0)) this.finish();
    if (isPaused === this.#isPaused || this.#state === "closed") return;
    this.#isPaused = isPaused;
    this.#transport.setPaused(isPaused);
  };

  #yield(ms: number): void {
    this.#isYielding = true;
    this.#shared.context.after(ms, () => {
      this.#isYielding = false;
      this.#advance();
    });
  }

  #receive(): Uint8Array | null {
    const size = this.#frames.size();
    if (size === null) return null;
    if (size > SMALL_BYTES && this.#upload === null) {
      const { limits, uploads, context } = this.#shared;
      if (this.#session.subject === null) this.close("a large request came before authentication");
      else if (size > limits.requestBytesMax) {
        this.close(
          `a request exceeds ${limits.requestBytesMax} bytes (kafka-request-bytes), or is TLS or HTTP`,
        );
      }
      // Memory is not reserved behind a request that may wait for long.
      if (this.#state === "closed" || this.#running[0]?.isPipelined === false) return null;
      const evict = (): void =>
        this.close("a request arrived slowly while memory was short (kafka-arriving-bytes)");
      this.#upload = uploads.open(size, { retry: this.#advance, evict }, context.clock.now());
    }
    return this.#frames.take(this.#upload?.mayGrow);
  }

  #dropUpload(): void {
    const upload = this.#upload;
    this.#upload = null;
    upload?.arrived();
    upload?.ended();
  }

  #hasTurn(isPipelined: boolean): boolean {
    const { limits, context } = this.#shared;
    const runningMax = isPipelined && this.#running[0]?.isPipelined ? limits.pipelinedMax : 1;
    if (this.#congestedAt !== null || this.#running.length >= runningMax) return false;
    if (this.#checks.isFull || this.#running.at(-1)?.isSliced) return false;
    // A refused batch would make the producer's later ones fail, too.
    if (!isPipelined || !context.service.node.inFlight.isCrowded) return true;
    this.#yield(CROWDED_WAIT_MS);
    return false;
  }

  /** False if that has closed the connection. */
  #admit(): boolean {
    if (this.#isAdmitted || this.#session.subject === null) return true;
    this.#isAdmitted = this.#client.loggedIn?.() ?? true;
    if (!this.#isAdmitted) this.close();
    return this.#isAdmitted;
  }

  #maybeBegin(frame: Uint8Array): boolean {
    if (!this.#admit()) return false;
    const handler = this.#session.handlerOf(((frame[0] ?? 0) << 8) | (frame[1] ?? 0));
    const isPipelined = handler?.isPipelined === true;
    const upload = this.#upload;
    if (!this.#hasTurn(isPipelined)) {
      // Others must not wait behind a request that cannot begin.
      upload?.ended();
      return false;
    }
    if (upload?.mayBegin(frame.length, isPipelined) === false) return false;
    const exchange = new Exchange(this.#host, handler, upload);
    this.#running.push(exchange);
    this.#upload = null;
    exchange.begin(frame);
    upload?.arrived();
    return true;
  }

  #congest(response: readonly Uint8Array[]): void {
    this.#congestedAt ??= this.#activeAt;
    if (!this.#responses.isGathering)
      this.#responses.count(response.reduce((sum, part) => sum + part.length, 0));
    this.#responses.writing();
    this.#responses.complete();
  }

  #endCongestion(): void {
    if (this.#congestedAt === null) return;
    this.#congestedAt = null;
    this.#responses.release();
  }

  #respond(): void {
    this.#admit();
    this.#activeAt = this.#shared.context.clock.now();
    while (this.#state !== "closed" && this.#running[0]?.outcome != null) {
      const outcome = this.#running.shift()?.outcome as ExchangeOutcome;
      if (outcome instanceof Disconnect) this.close(outcome.why);
      else if (outcome.length > 0 && !this.#transport.write(outcome)) this.#congest(outcome);
    }
    if (this.#congestedAt === null) {
      this.#responses.release();
      this.#reads.readAhead();
    }
    const { failure } = this.#session;
    if (failure !== null) this.close(`${LOGIN_FAILED}: ${failure.why}`, failure.user);
    else if (this.#finishesAfterLogin) this.finish();
    this.#advance();
  }
}
