// The connections that have not logged in yet. They replace only each other, so strangers cannot
// displace clients. Their traffic does not count, because anyone can send bytes.

import type { Socket } from "node:net";

/** A full table closes a connection of this age for any new one. */
const LOGIN_MS = 3000;

export class LoginTable {
  readonly #sizeMax: number;
  readonly #closed: (why: string, host: string) => void;
  /** Both have the oldest first. */
  readonly #sockets = new Map<Socket, { readonly host: string; readonly sinceMs: number }>();
  readonly #byHost = new Map<string, Set<Socket>>();

  /** `closed` is called for each connection that the table closes. */
  constructor(sizeMax: number, closed: (why: string, host: string) => void) {
    this.#sizeMax = sizeMax;
    this.#closed = closed;
  }

  get size(): number {
    return this.#sockets.size;
  }

  /** False if there is no room, and the socket was closed. The table forgets closed sockets. */
  maybeAdd(socket: Socket): boolean {
    const host = socket.remoteAddress ?? "";
    if (this.size >= this.#sizeMax) {
      const loser = this.#replaceableBy(host) ?? socket;
      const why = `more than ${this.#sizeMax} connections have not logged in (login-connections)`;
      this.#closed(why, this.#sockets.get(loser)?.host ?? host);
      this.remove(loser);
      loser.destroy();
      if (loser === socket) return false;
    }
    this.#sockets.set(socket, { host, sinceMs: performance.now() });
    this.#byHost.set(host, (this.#byHost.get(host) ?? new Set()).add(socket));
    socket.once("close", () => this.remove(socket));
    return true;
  }

  /** False if the table did not have it. */
  remove(socket: Socket): boolean {
    const host = this.#sockets.get(socket)?.host;
    if (host === undefined) return false;
    const ofHost = this.#byHost.get(host);
    if (ofHost?.delete(socket) && ofHost.size === 0) this.#byHost.delete(host);
    return this.#sockets.delete(socket);
  }

  /** The oldest of the host that has most, unless the newcomer's has as many; or else an old one. */
  #replaceableBy(newcomer: string): Socket | undefined {
    let most = new Set<Socket>();
    for (const sockets of this.#byHost.values()) if (sockets.size > most.size) most = sockets;
    if (most.size > (this.#byHost.get(newcomer)?.size ?? 0) + 1) return most.values().next().value;
    const [oldest] = this.#sockets;
    return oldest && performance.now() - oldest[1].sinceMs >= LOGIN_MS ? oldest[0] : undefined;
  }
}
