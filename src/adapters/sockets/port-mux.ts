// One TCP port for peers and clients. Reads the first byte of each connection and hands the
// connection to the peer links or to the gRPC server.

import { createServer, type Server, type Socket } from "node:net";

import type { Telemetry } from "../../core/ports/telemetry.ts";
import { PEER_BYTE } from "../peers/peer-links.ts";
import { listenOn } from "./listening.ts";
import { RefusalLog } from "./refusal-log.ts";

export interface PortMuxOptions {
  readonly host: string;
  /** 0 for any free port. */
  readonly port: number;
  /** Receives a connection that began with PEER_BYTE. That byte has been read. */
  readonly onPeer: (socket: Socket) => void;
  /** Receives any other connection, with no byte read. */
  readonly onClient: (socket: Socket) => void;
  readonly telemetry: Telemetry;
  /** A connection that sends nothing for this long is closed. */
  readonly firstByteMsMax?: number;
  /**
   * The limit of connections that have sent nothing yet. Above it, the oldest are closed after
   * SURPLUS_MS.
   */
  readonly silentMax?: number;
  /** The limit of all connections to the port. More are closed at once. */
  readonly connectionsMax?: number;
}

/**
 * Many clients may connect at once, such as after a change of leaders. They get this long to send.
 */
const SURPLUS_MS = 250;
const DEFAULTS = { firstByteMsMax: 5000, silentMax: 256, connectionsMax: 8192 };

export class PortMux {
  readonly #options: Required<PortMuxOptions>;
  readonly #refusals: RefusalLog;
  readonly #server: Server;
  /** Connections that have sent nothing yet, oldest first, with their timeouts. */
  readonly #silent = new Map<Socket, NodeJS.Timeout>();
  readonly #connections = new Set<Socket>();
  #dropping: NodeJS.Timeout | null = null;

  constructor(options: PortMuxOptions) {
    this.#options = { ...DEFAULTS, ...options };
    this.#refusals = new RefusalLog(options.telemetry);
    this.#server = createServer({ noDelay: true }, (socket) => this.#admit(socket));
    this.#server.maxConnections = this.#options.connectionsMax;
    this.#server.on("drop", (data) => {
      const remote = `${data?.remoteAddress ?? "?"}:${data?.remotePort ?? "?"}`;
      const why = `more than ${this.#options.connectionsMax} connections`;
      this.#refusals.warn("connection-refused", { remote, why });
    });
  }

  /**
   * Resolves with the port. Rejects with an Error for the operator if it cannot listen; it may be
   * called again then.
   */
  listen(): Promise<number> {
    return listenOn(this.#server, this.#options, ({ message }) => {
      this.#refusals.warn("connection-refused", { remote: null, why: message });
    });
  }

  /** Connections that have sent nothing yet. */
  get silentCount(): number {
    return this.#silent.size;
  }

  /** Closes the port. Connections that were handed on stay open. */
  stopListening(): void {
    this.#server.close();
    for (const socket of [...this.#silent.keys()]) socket.destroy();
  }

  /** Closes the port and all of its connections. */
  destroy(): void {
    this.stopListening();
    for (const socket of this.#connections) socket.destroy();
  }

  #admit(socket: Socket): void {
    this.#connections.add(socket);
    // An error is followed by `close`. Without a listener it would end the process.
    socket.on("error", () => undefined);
    socket.once("close", () => {
      this.#connections.delete(socket);
      this.#removeSilent(socket);
    });
    const timer = setTimeout(() => socket.destroy(), this.#options.firstByteMsMax);
    this.#silent.set(socket, timer);
    if (this.#silent.size > this.#options.silentMax) this.#dropSurplusSoon();
    const read = (): void => {
      const first: Buffer | null = socket.read(1);
      // Null at the end of a connection that sent nothing.
      if (first === null) return;
      socket.off("readable", read);
      this.#removeSilent(socket);
      this.#handOn(socket, first);
    };
    socket.on("readable", read);
  }

  #handOn(socket: Socket, first: Buffer): void {
    if (first[0] === PEER_BYTE) {
      this.#options.onPeer(socket);
    } else {
      socket.unshift(first);
      this.#options.onClient(socket);
    }
  }

  #dropSurplusSoon(): void {
    this.#dropping ??= setTimeout(() => {
      // Reads first what has arrived meanwhile.
      setImmediate(() => {
        this.#dropping = null;
        while (this.#silent.size > this.#options.silentMax) this.#dropOldestSilent();
      });
    }, SURPLUS_MS);
  }

  /** The oldest had the most time to send, and an honest client sends at once. */
  #dropOldestSilent(): void {
    const [oldest] = this.#silent.keys();
    if (oldest === undefined) return;
    const why = `more than ${this.#options.silentMax} connections that have sent nothing`;
    this.#refusals.warn("connection-refused", { remote: oldest.remoteAddress ?? null, why });
    this.#removeSilent(oldest);
    oldest.destroy();
  }

  #removeSilent(socket: Socket): void {
    clearTimeout(this.#silent.get(socket));
    this.#silent.delete(socket);
  }
}
