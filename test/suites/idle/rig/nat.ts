// A NAT gateway on loopback. Like those of the clouds, it forgets a connection that was idle for some
// minutes, and tells neither end: whatever they send afterwards disappears.
//
// A proxy does not see TCP's keep-alives, so it asks Linux which sockets send them. They keep a
// connection in the table, and their sender learns when it has been forgotten.

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { MINUTE } from "./clock.ts";

/** Azure's default. That of AWS is 350 s, and that of Google 20 minutes. */
const IDLE_MS = 4 * MINUTE;
/** In real time. A connection may be in its handshake until it is this old, or this quiet. */
const [YOUNG_MS, QUIET_MS] = [2000, 100];

interface Flow {
  readonly ends: readonly Socket[];
  /** In the world's time. */
  usedMs: number;
  /** In real time. */
  readonly openedAt: number;
  usedAt: number;
}

export class Nat {
  readonly #nowMs: () => number;
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Socket>();
  /** The connections that it has not forgotten. */
  readonly #flows = new Set<Flow>();
  /** The open ends of those that it has forgotten. */
  readonly #orphans = new Set<Socket>();

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** Returns the `host:port` that leads to that port of loopback. */
  async forward(port: number): Promise<string> {
    const server = createServer({ allowHalfOpen: true, noDelay: true }, (inside) => {
      const outside = connect({ host: "127.0.0.1", port, allowHalfOpen: true, noDelay: true });
      const now = performance.now();
      const flow = { ends: [inside, outside], usedMs: this.#nowMs(), openedAt: now, usedAt: now };
      this.#flows.add(flow);
      this.#copy(flow, inside, outside);
      this.#copy(flow, outside, inside);
    });
    this.#servers.push(server);
    await once(server.listen(0, "127.0.0.1"), "listening");
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  get hasHandshakes(): boolean {
    const now = performance.now();
    const isShaking = (flow: Flow) =>
      now - flow.openedAt < YOUNG_MS && now - flow.usedAt < QUIET_MS;
    return [...this.#flows].some(isShaking);
  }

  /** Forgets the connections that are idle now. */
  forgetIdle(): void {
    this.#forget(
      ({ usedMs, ends }, isProbed) => this.#nowMs() - usedMs >= IDLE_MS && !ends.some(isProbed),
    );
  }

  /** Forgets all connections, as at a restart of the gateway. */
  forgetAll(): void {
    this.#forget(() => true);
  }

  close(): void {
    for (const server of this.#servers) server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Linux hides the keep-alive timer of a socket with data in flight, so each call asks again for all orphans. */
  #forget(isLost: (flow: Flow, isProbed: (socket: Socket) => boolean) => boolean): void {
    const isProbed = probedSockets();
    for (const flow of this.#flows) {
      if (!isLost(flow, isProbed)) continue;
      this.#flows.delete(flow);
      for (const end of flow.ends) if (!end.destroyed) this.#orphans.add(end);
    }
    for (const end of this.#orphans) if (isProbed(end)) end.resetAndDestroy();
  }

  #copy(flow: Flow, from: Socket, to: Socket): void {
    this.#sockets.add(from);
    from.on("data", (bytes) => {
      [flow.usedMs, flow.usedAt] = [this.#nowMs(), performance.now()];
      if (this.#flows.has(flow)) to.write(bytes);
    });
    from.on("end", () => this.#flows.has(flow) && to.end());
    from.on("error", () => this.#flows.has(flow) && to.resetAndDestroy());
    from.on("close", () => {
      this.#sockets.delete(from);
      this.#orphans.delete(from);
      if (to.destroyed) this.#flows.delete(flow);
    });
  }
}

/** Says of one of our sockets whether its other end sends keep-alives often enough for the NAT. */
function probedSockets(): (socket: Socket) => boolean {
  // The ports of both ends, and the timer 02, with the hundredths of a second until it fires.
  const row = /^ *\d+: \w+:(\w+) \w+:(\w+) \w+ \S+ 02:(\w+)/gm;
  const probing = [...readFileSync("/proc/net/tcp", "latin1").matchAll(row)]
    .map((fields) => fields.slice(1).map((hex) => Number.parseInt(hex, 16)))
    .filter(([, , ticks = 0]) => 10 * ticks < IDLE_MS)
    .map(([from, to]) => `${from}>${to}`);
  return ({ remotePort, localPort }) => probing.includes(`${remotePort}>${localPort}`);
}
