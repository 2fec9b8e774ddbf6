// The network between one process and a database or another service. It needs no protocol: a call
// is what the client sends until the server speaks, and its answer is what the server then sends.

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { nameOfCall } from "./call-names.ts";
import { LOOPBACK } from "./proxy-server.ts";

export type CallPoint = "before-call" | "after-call";

/**
 * Each call and each answer waits for the gate. False drops it, and ends its connection. `call` says
 * what the call is, if that is known.
 */
export type CallGate = (at: CallPoint, call: string | null) => Promise<boolean> | boolean;

/** An environment variable that holds the address of a server. */
export interface Backend {
  readonly name: string;
  readonly value: string;
  readonly host: string;
  readonly port: number;
  /** Returns the value with this port of loopback in place of the address. */
  valueAt(port: number): string;
}

/** A port, HOST:PORT, or a URL with a port. */
const ADDRESS = /^(?:([^/]*\/\/(?:[^/]*@)?)?([\w.-]+|\[[\da-f:]+\]):)?(\d{1,5})([/?;].*)?$/i;

/** Reads `NAME=ADDRESS`. Returns null if the text is something else. */
export function parseBackend(text: string): Backend | null {
  const [name = "", value = ""] = text.split(/=(.*)/);
  const [, prefix = "", host, digits, suffix = ""] = ADDRESS.exec(value) ?? [];
  const port = Number(digits);
  if (!/^[a-z_]\w*$/i.test(name) || !(port > 0 && port < 65_536)) return null;
  if (host === undefined && suffix !== "") return null;
  return {
    name,
    value,
    host: host?.replace(/[[\]]/g, "") ?? LOOPBACK,
    port,
    valueAt: (other) =>
      host === undefined ? `${other}` : `${prefix}${LOOPBACK}:${other}${suffix}`,
  };
}

export class BackendProxy {
  readonly backend: Backend;
  /** Whether the server has accepted a connection. */
  hasConnected = false;
  /** Why the last connection to the server has failed, such as "ECONNREFUSED". */
  failure: string | null = null;
  /** Whether the server was reached on this machine's loopback. */
  isOnLoopback = false;
  /** Whether the client was seen to connect to the server itself. */
  hasDirectConnection = false;
  #answers = 0;
  /** The answers that have named the server's own address. */
  #referrals = 0;
  readonly #gate: CallGate;
  readonly #server: Server = createServer({ noDelay: true, allowHalfOpen: true });
  readonly #sockets = new Set<Socket>();
  #isDisconnected = false;

  constructor(backend: Backend, gate: CallGate) {
    this.backend = backend;
    this.#gate = gate;
    this.#server.on("connection", (client) => this.#accept(client));
  }

  get hasOnlyReferrals(): boolean {
    return this.#answers > 0 && this.#referrals === this.#answers;
  }

  /** Returns the variable's value for the client. */
  async listen(): Promise<string> {
    await once(this.#server.listen(0, LOOPBACK), "listening");
    return this.backend.valueAt((this.#server.address() as AddressInfo).port);
  }

  /** Ends all connections, and resets new ones until `heal`. */
  disconnect(): void {
    this.#isDisconnected = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  heal(): void {
    this.#isDisconnected = false;
  }

  close(): void {
    this.disconnect();
    this.#server.close();
  }

  #accept(client: Socket): void {
    client.on("error", () => undefined);
    if (this.#isDisconnected) {
      client.resetAndDestroy();
      return;
    }
    const { host, port } = this.backend;
    const server = connect({ host, port, noDelay: true, allowHalfOpen: true });
    server.on("connect", () => {
      this.hasConnected = true;
      this.isOnLoopback = /^(127\.|::1$)/.test(server.remoteAddress ?? "");
    });
    server.on("error", ({ code, message }: NodeJS.ErrnoException) => {
      this.failure = code ?? message;
    });
    const cut = (): void => {
      client.destroy();
      server.destroy();
    };
    // A greeting of the server is no answer.
    let turn: CallPoint = "after-call";
    let call: string | null = null;
    let mayRefer = false;
    const ownAddress = new RegExp(`[\\w\\]]:${port}(?!\\d)`);
    const noteAnswer = (chunk: Buffer, isFirst: boolean): void => {
      if (isFirst) this.#answers++;
      mayRefer ||= isFirst;
      if (!mayRefer || !ownAddress.test(chunk.toString("latin1"))) return;
      mayRefer = false;
      this.#referrals++;
    };
    const pump = async (from: Socket, to: Socket, at: CallPoint): Promise<void> => {
      this.#sockets.add(from);
      from.on("close", () => this.#sockets.delete(from));
      for await (const chunk of from.iterator({ destroyOnReturn: false })) {
        const isFirst = turn !== at;
        turn = at;
        if (isFirst && at === "before-call") call = nameOfCall(chunk);
        if (at === "after-call") noteAnswer(chunk, isFirst);
        if (isFirst && !(await this.#gate(at, call))) return cut();
        await new Promise((written) => to.write(chunk, written));
      }
      to.end();
    };
    pump(client, server, "before-call").catch(cut);
    pump(server, client, "after-call").catch(cut);
  }
}
