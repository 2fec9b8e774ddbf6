// The network between one client process and a test cluster: a port of loopback for each broker.
// Its owner's gate decides about each message. The nodes know nothing of it.

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { ClientView, type ViewOptions } from "./client-view.ts";
import type { Passage } from "./points.ts";
import { type MessageGate, Relay } from "./relay.ts";

export const LOOPBACK = "127.0.0.1";

export function portOf(address: string): number {
  return Number(address.slice(address.lastIndexOf(":") + 1));
}

export class ProxyServer {
  readonly addresses: string[] = [];
  readonly view: ClientView;
  readonly #gate: MessageGate;
  readonly #ports = new Map<number, number>();
  readonly #servers: Server[] = [];
  readonly #relays = new Set<Relay>();
  #isDisconnected = false;

  constructor(gate: MessageGate, options: ViewOptions = {}) {
    this.#gate = gate;
    this.view = new ClientView(this.#ports, options);
  }

  async listen(brokers: readonly string[]): Promise<void> {
    for (const target of brokers.map(portOf)) {
      const server = createServer({ noDelay: true }, (socket) => this.#accept(socket, target));
      this.#servers.push(server);
      await once(server.listen(0, LOOPBACK), "listening");
      const { port } = server.address() as AddressInfo;
      this.#ports.set(target, port);
      this.addresses.push(`${LOOPBACK}:${port}`);
    }
  }

  get hasClient(): boolean {
    return [...this.#relays].some((relay) => relay.hasClient);
  }

  /** Whether a broker is working on an append or a commit of this client. */
  get isStoring(): boolean {
    return [...this.#relays].some((relay) => relay.isStoring);
  }

  /** Ends the client's connections, and refuses new ones until `heal`. */
  disconnect(): void {
    this.#isDisconnected = true;
    for (const relay of this.#relays) relay.cut();
  }

  heal(): void {
    this.#isDisconnected = false;
  }

  close(): void {
    this.disconnect();
    for (const server of this.#servers.splice(0)) server.close();
  }

  #accept(client: Socket, port: number): void {
    if (this.#isDisconnected) {
      client.destroy();
      return;
    }
    const broker = connect({ port, host: LOOPBACK, noDelay: true });
    const relay = new Relay(client, broker, this.view, (passages) => this.#passes(passages));
    this.#relays.add(relay);
    void relay.closed.then(() => this.#relays.delete(relay));
  }

  async #passes(passages: readonly Passage[]): Promise<boolean> {
    if (await this.#gate(passages)) return true;
    // The client may have missed the answer to a commit, so its retry is a point again.
    this.view.knownOffsets.clear();
    return false;
  }
}
