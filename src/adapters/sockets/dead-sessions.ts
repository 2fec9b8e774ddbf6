// Closes the sockets that Node.js leaves open below dead HTTP/2 sessions. It misses some resets
// (reset-socket.ts). And after a session has ended, it waits without a timeout for the client to read
// the rest and to close its end.

import type { Http2Session } from "node:http2";
import type { Socket } from "node:net";
import { isReset, RESET_POLL_MS } from "../../base/reset-socket.ts";
import { SharedInterval } from "../shared-interval.ts";

/** A client on a slow link has this long to read the last responses. */
const LINGER_MS = 30_000;

interface Watched {
  readonly session: Http2Session;
  lingeredMs: number;
}

export class DeadSessions {
  readonly #watched = new Map<Socket, Watched>();
  readonly #polling = new SharedInterval(RESET_POLL_MS, () => this.#poll());

  /** Watches the session until its socket closes. */
  watch(socket: Socket, session: Http2Session): void {
    this.#watched.set(socket, { session, lingeredMs: 0 });
    socket.once("close", () => this.#watched.delete(socket));
  }

  stop(): void {
    this.#polling.stop();
  }

  #poll(): void {
    for (const [socket, watched] of this.#watched) {
      if (watched.session.destroyed) watched.lingeredMs += RESET_POLL_MS;
      if (watched.lingeredMs > LINGER_MS || isReset(socket)) socket.destroy();
    }
  }
}
