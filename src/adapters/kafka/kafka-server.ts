// The listeners for Kafka clients: they join sockets, TLS and timers to one broker of src/api/kafka.

import { randomInt } from "node:crypto";
import { createServer, type Server, type Socket } from "node:net";
import { availableParallelism } from "node:os";
import path from "node:path";
import type { TLSSocket } from "node:tls";
import { Broker, type BrokerLimits } from "../../api/kafka/broker/broker.ts";
import type { Connection } from "../../api/kafka/broker/connection.ts";
import type { BrokerContext } from "../../api/kafka/broker/handler.ts";
import type { Listener } from "../../api/kafka/broker/listener.ts";
import type { Passwords } from "../../api/kafka/broker/passwords.ts";
import { LOGIN_FAILED } from "../../api/kafka/broker/passwords.ts";
import { TimeIndex } from "../../api/kafka/broker/records/time-index.ts";
import { assert } from "../../core/base/assert.ts";
import type { Telemetry } from "../../core/ports/telemetry.ts";
import { readInto } from "../peers/socket-reads.ts";
import { SharedInterval } from "../shared-interval.ts";
import type { ConnectionTable } from "../sockets/connection-table.ts";
import { listenOn, whenItSends } from "../sockets/listening.ts";
import type { LoginTable } from "../sockets/login-table.ts";
import { RefusalLog } from "../sockets/refusal-log.ts";
import { subjectOf } from "../tls/subject.ts";
import { type ServerTls, TlsAcceptor, tcpOf } from "../tls/tls-acceptor.ts";
import { CheckThreadPool } from "./check-threads.ts";
import { type Observers, watcherOf } from "./request-watcher.ts";
import { SocketTransport } from "./socket-transport.ts";
import { TimeIndexer } from "./time-indexer.ts";
import { scramKeys, type Users } from "./users.ts";

const EXPIRE_EVERY_MS = 1000;
const KEEPALIVE_MS = 30_000;
/** All connections are read into this. Each copies what it needs before the next read. */
const CHUNK = new Uint8Array(64 * 1024);

export interface ListenerOptions extends Listener {
  readonly host: string;
  readonly port: number;
  readonly hasTls: boolean;
  /** Whether a certificate says who the client is. */
  readonly trustsCertificate: boolean;
  /** The subject of a client that shows nothing. Null if it must authenticate. */
  readonly subject: string | null;
}

export interface KafkaServerOptions {
  readonly dataDir: string;
  readonly tls: ServerTls | null;
  readonly users: () => Users;
  readonly passwords: Passwords;
  readonly limits: BrokerLimits;
  /** The most threads that check compressed batches. */
  readonly threadsMax: number;
  /** The connections of all clients of the node. */
  readonly table: ConnectionTable;
  readonly logins: LoginTable;
  readonly telemetry: Telemetry;
  readonly observers: Observers | null;
}

export class KafkaServer {
  readonly #options: KafkaServerOptions;
  readonly #broker: Broker;
  readonly #threads: CheckThreadPool;
  readonly #indexer: TimeIndexer;
  readonly #servers: Server[] = [];
  readonly #acceptors: TlsAcceptor[] = [];
  #tls: ServerTls | null;
  readonly #refusals: RefusalLog;
  readonly #expiring: SharedInterval;
  readonly #sockets = new Set<Socket>();

  constructor(
    given: Omit<BrokerContext, "after" | "random" | "times">,
    options: KafkaServerOptions,
  ) {
    const { tls, users, limits, telemetry, observers } = options;
    this.#options = options;
    this.#tls = tls;
    this.#refusals = new RefusalLog(telemetry);
    const threadsMax = Math.max(1, Math.min(options.threadsMax, availableParallelism() - 1));
    this.#threads = new CheckThreadPool(telemetry, { threadsMax });
    const context = {
      ...given,
      threads: this.#threads,
      dataDir: path.resolve(options.dataDir),
      users,
      scramKeys,
      after,
      random: () => randomInt(2 ** 32),
      times: new TimeIndex(),
    };
    const failed = (error: unknown): void => {
      const facts = { stack: (error as Error).stack ?? String(error) };
      telemetry.notice({ level: "error", what: "kafka-request-failed", facts });
    };
    this.#indexer = new TimeIndexer(context, path.join(options.dataDir, "time-index"), failed);
    this.#broker = new Broker(context, limits, {
      passwords: options.passwords,
      watcher: observers && watcherOf(observers),
      disconnected: ({ host, subject }, why) => {
        if (why.startsWith(LOGIN_FAILED))
          telemetry.count?.({ level: "warn", what: "login-refused" });
        this.#refusals.warn("kafka-connection-closed", { remote: host, subject, why });
      },
      failed,
    });
    // The broker also follows the changes of members and leaders, for clients that connect later.
    const dueInMs = (): number =>
      this.#sockets.size === 0 && given.service.isAlone ? Infinity : 0;
    this.#expiring = new SharedInterval(EXPIRE_EVERY_MS, () => this.#broker.expire(), dueInMs);
  }

  /** Opens one listener. */
  listen(listener: ListenerOptions): Promise<number> {
    const acceptor = listener.hasTls ? this.#acceptorOf(listener) : null;
    const server = createServer(
      { noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEPALIVE_MS },
      (socket) => this.#admit(socket, listener, acceptor),
    );
    this.#servers.push(server);
    return listenOn(server, listener, ({ message }) => this.#refuse(message, null));
  }

  replaceCertificates(tls: ServerTls): void {
    for (const acceptor of this.#acceptors) acceptor.replace(tls);
    this.#tls = tls;
  }

  /** Gives appends in progress up to `graceMs` for their responses. */
  async close(graceMs: number): Promise<void> {
    this.#expiring.stop();
    this.#broker.finish();
    const cancel = after(graceMs, () => {
      for (const socket of this.#sockets) socket.destroy();
    });
    await Promise.all(this.#servers.map((server) => new Promise((done) => server.close(done))));
    cancel();
    await this.#threads.close();
    await this.#indexer.close();
  }

  #acceptorOf(listener: ListenerOptions): TlsAcceptor {
    assert(this.#tls !== null, "a listener with TLS has certificates");
    const opened = (socket: TLSSocket): void => {
      const subject = listener.trustsCertificate ? subjectOf(socket.getPeerCertificate()) : null;
      this.#serve(socket, listener, subject);
    };
    const acceptor = new TlsAcceptor({
      tls: this.#tls,
      protocols: [],
      isCertificateOptional: listener.hasSasl,
      handshakeMsMax: this.#options.limits.authenticationMsMax,
      opened,
      refused: (why, remote) => this.#refuse(why, remote),
    });
    this.#acceptors.push(acceptor);
    return acceptor;
  }

  #admit(socket: Socket, listener: ListenerOptions, acceptor: TlsAcceptor | null): void {
    const { logins, limits } = this.#options;
    socket.on("error", () => socket.destroy());
    if (!logins.maybeAdd(socket)) return;
    this.#sockets.add(socket);
    this.#expiring.wake();
    socket.once("close", () => this.#sockets.delete(socket));
    if (acceptor === null) this.#serve(socket, listener, listener.subject);
    else whenItSends(socket, limits.authenticationMsMax, () => acceptor.take(socket));
  }

  #serve(socket: Socket, listener: Listener, subject: string | null): void {
    const { logins, table } = this.#options;
    const tcp = tcpOf(socket);
    const loggedIn = (): boolean => !logins.remove(tcp) || table.maybeAdd(tcp, socket);
    const client = {
      host: socket.remoteAddress ?? "",
      port: socket.remotePort ?? 0,
      subject,
      loggedIn,
    };
    // A certificate counts at once. Without one, even an anonymous client must first send a request.
    if (tcp !== socket && subject !== null && !loggedIn()) return;
    const transport = new SocketTransport(socket, () => connection.drained());
    const connection: Connection = this.#broker.accept(client, transport, listener);
    socket.allowHalfOpen = true;
    socket.on("end", () => connection.ended());
    socket.on("close", () => connection.close());
    // PERF: Kafka's Java client sends two TLS records for each partition of a request.
    const filled = (_: Uint8Array, count: number) => connection.received(CHUNK.subarray(0, count));
    if (socket.readableLength === 0 && readInto(socket, { space: () => CHUNK, filled }))
      socket.resume();
    else socket.on("data", (chunk: Buffer) => connection.received(chunk));
  }

  #refuse(why: string, remote: string | null): void {
    this.#refusals.warn("client-connection-refused", { remote, why });
  }
}

function after(delayMs: number, task: () => void): () => void {
  const timer = setTimeout(task, delayMs);
  return () => clearTimeout(timer);
}
