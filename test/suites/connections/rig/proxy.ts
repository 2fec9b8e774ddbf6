// A TCP proxy on loopback that breaks a connection at a chosen step. Each new connection is a step,
// and so are the middle and the end of each chunk, in either direction. Both ends see the break.

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";

const BREAKS = {
  reset: (socket: Socket) => (socket.writableEnded ? socket.destroy() : socket.resetAndDestroy()),
  /** The other direction stays open, and what arrives on it is dropped. */
  "half-close": (socket: Socket) => socket.end().resume(),
  stall: (socket: Socket) => socket.pause(),
} as const;

export type BreakKind = keyof typeof BREAKS;

/** Names a connection as the client or the server sees it. */
export type Ports = Pick<Socket, "localPort" | "remotePort">;

interface Connection {
  readonly sockets: readonly Socket[];
  isBroken: boolean;
}

interface PlannedBreak {
  readonly kind: BreakKind;
  readonly step: number;
  readonly struck: () => void;
}

export class BreakingProxy {
  /** The server's port. */
  readonly target: number;
  /** The steps since the last call of `breakAt`. */
  steps = 0;
  readonly #server: Server;
  readonly #sockets = new Map<Socket, Connection>();
  #planned: PlannedBreak | null = null;

  private constructor(target: number) {
    this.target = target;
    this.#server = createServer({ allowHalfOpen: true, noDelay: true }, (client) =>
      this.#accept(client),
    );
  }

  static async open(target: number): Promise<BreakingProxy> {
    const proxy = new BreakingProxy(target);
    await once(proxy.#server.listen(0, "127.0.0.1"), "listening");
    return proxy;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  /** Counts the steps from 1 again. Resolves when that step has come, and its connection is broken. */
  breakAt(kind: BreakKind, step: number): Promise<void> {
    this.steps = 0;
    return new Promise((struck) => {
      this.#planned = { kind, step, struck };
    });
  }

  cancelBreak(): void {
    this.#planned = null;
  }

  reset({ localPort, remotePort }: Ports): void {
    for (const [socket, connection] of this.#sockets)
      if (socket.localPort === remotePort && socket.remotePort === localPort)
        breakConnection(connection, "reset");
  }

  closeConnections(): void {
    for (const socket of this.#sockets.keys()) socket.destroy();
  }

  closeUnbroken(): void {
    for (const [socket, { isBroken }] of this.#sockets) if (!isBroken) socket.destroy();
  }

  close(): void {
    this.#server.close();
    this.closeConnections();
  }

  #accept(client: Socket): void {
    const server = connect({
      host: "127.0.0.1",
      port: this.target,
      allowHalfOpen: true,
      noDelay: true,
    });
    const connection: Connection = { sockets: [client, server], isBroken: false };
    this.#forward(connection, client.pause(), server);
    this.#forward(connection, server, client);
    server.once("connect", () => {
      client.resume();
      this.#step(connection);
    });
  }

  #forward(connection: Connection, from: Socket, to: Socket): void {
    this.#sockets.set(from, connection);
    from.on("data", (chunk: Buffer) => {
      if (connection.isBroken) return;
      const breaksInside = this.#planned?.step === this.steps + 1;
      if (!to.write(breaksInside ? chunk.subarray(0, chunk.length >> 1) : chunk)) from.pause();
      this.#step(connection);
      this.#step(connection);
    });
    to.on("drain", () => connection.isBroken || from.resume());
    from.on("end", () => connection.isBroken || to.end());
    from.on("error", () => connection.isBroken || to.destroy());
    from.on("close", () => this.#sockets.delete(from));
  }

  #step(connection: Connection): void {
    if (++this.steps !== this.#planned?.step) return;
    breakConnection(connection, this.#planned.kind);
    this.#planned.struck();
  }
}

function breakConnection(connection: Connection, kind: BreakKind): void {
  connection.isBroken = true;
  for (const socket of connection.sockets) if (!socket.destroyed) BREAKS[kind](socket);
}
