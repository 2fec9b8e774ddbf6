// The connections that have logged in, up to a limit. In a full table a newcomer replaces one
// that has gone quiet, or one of a host that has most of the table. So neither stalled connections
// nor a program that leaks them lock other clients out. Clients reconnect when they need to.

import type { Socket } from "node:net";

/** Longer than the intervals of heartbeats and of Kafka's fetches. */
const QUIET_MS = 5000;
const SAMPLE_EVERY_MS = 1000;

interface Activity {
  readonly host: string;
  /** The bytes that were read and written until `atMs`. */
  bytes: number;
  atMs: number;
}

export class ConnectionTable {
  readonly #sizeMax: number;
  readonly #closed: (why: string, host: string) => void;
  readonly #evict: (socket: Socket) => void;
  readonly #full: string;
  /** The longest quiet first. */
  readonly #sockets = new Map<Socket, Activity>();
  readonly #countByHost = new Map<string, number>();
  #sampling: NodeJS.Timeout | null = null;

  /** `closed` is called for each connection that the table refuses or replaces. `evict` closes a replaced one. */
  constructor(
    sizeMax: number,
    clients: string,
    closed: (why: string, host: string) => void,
    evict: (socket: Socket) => void = (socket) => socket.destroy(),
  ) {
    this.#evict = evict;
    this.#sizeMax = sizeMax;
    this.#closed = closed;
    this.#full = `more than ${sizeMax} connections of ${clients}`;
  }

  get size(): number {
    return this.#sockets.size;
  }

  /**
   * False if there is no room, and the socket was closed. The table forgets closed sockets. `outer` is
   * the TLS socket above it: Node.js crashes if the lower one is closed during an event of that one.
   */
  maybeAdd(socket: Socket, outer: Socket = socket): boolean {
    const isAdded = this.offer(socket);
    if (!isAdded) outer.destroy();
    return isAdded;
  }

  /** Like `maybeAdd`, but leaves a refused socket open. True for one that the table has already. */
  offer(socket: Socket): boolean {
    if (this.#sockets.has(socket)) return true;
    const host = socket.remoteAddress ?? "";
    if (this.size >= this.#sizeMax && !this.#makeRoomFor(host)) {
      this.#closed(this.#full, host);
      return false;
    }
    this.#sockets.set(socket, { host, bytes: bytesOf(socket), atMs: performance.now() });
    this.#countByHost.set(host, (this.#countByHost.get(host) ?? 0) + 1);
    socket.once("close", () => this.#remove(socket));
    this.#sampleSoon();
    return true;
  }

  #makeRoomFor(newcomer: string): boolean {
    const hog = this.#hog();
    // A host that has most of the table replaces only its own connections.
    const isHog = hog === newcomer;
    let found = this.#quietest(isHog ? hog : null, QUIET_MS);
    if (hog !== null && !isHog) found ??= this.#quietest(hog, 0);
    if (found === null) return false;
    const [socket, { host }] = found;
    this.#remove(socket);
    this.#evict(socket);
    this.#closed(`${this.#full}; an open one was closed for a new one`, host);
    return true;
  }

  /** Of one host or of all. Null unless it has been quiet for `quietMs`. */
  #quietest(host: string | null, quietMs: number): [Socket, Activity] | null {
    for (const [socket, activity] of this.#sockets) {
      if (host !== null && activity.host !== host) continue;
      if (performance.now() - activity.atMs < quietMs) return null;
      if (!this.#hasMoved(socket, activity)) return [socket, activity];
    }
    return null;
  }

  /** The host that has more than half of the table. */
  #hog(): string | null {
    const countMax = Math.ceil(this.#sizeMax / 2);
    for (const [host, count] of this.#countByHost) if (count > countMax) return host;
    return null;
  }

  /** Whether bytes went through the socket since the last look. It then goes to the table's end. */
  #hasMoved(socket: Socket, activity: Activity): boolean {
    const bytes = bytesOf(socket);
    if (bytes === activity.bytes) return false;
    activity.bytes = bytes;
    activity.atMs = performance.now();
    this.#sockets.delete(socket);
    this.#sockets.set(socket, activity);
    return true;
  }

  /** Sampling costs the traffic nothing, and runs only while the table is more than half full. */
  #sampleSoon(): void {
    if (2 * this.size <= this.#sizeMax) return;
    this.#sampling ??= setTimeout(() => {
      this.#sampling = null;
      for (const [socket, activity] of [...this.#sockets]) this.#hasMoved(socket, activity);
      this.#sampleSoon();
    }, SAMPLE_EVERY_MS).unref();
  }

  #remove(socket: Socket): void {
    const host = this.#sockets.get(socket)?.host;
    if (host === undefined) return;
    this.#sockets.delete(socket);
    const count = (this.#countByHost.get(host) ?? 0) - 1;
    if (count > 0) this.#countByHost.set(host, count);
    else this.#countByHost.delete(host);
  }
}

function bytesOf(socket: Socket): number {
  return socket.bytesRead + socket.bytesWritten;
}
