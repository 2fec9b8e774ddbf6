// Closes the sockets that Node.js would leave open for ever. It misses some resets of TLS connections
// (reset-socket.ts). And after an HTTP/2 session has ended, it waits without a timeout for the client
// to read the rest and to close its end.

import type { Http2Session } from "node:http2";
import type { Socket } from "node:net";
import { isReset, RESET_POLL_MS } from "../../core/base/reset-socket.ts";
import { SharedInterval } from "../shared-interval.ts";

/** A client on a slow link has this long to read the last responses. */
const LINGER_MS = 30_000;

/** Each socket, with the function that says whether it is dead. */
const watched = new Map<Socket, () => boolean>();
/** Runs only while there are sockets. */
let polling: SharedInterval | null = null;

/** Closes the socket if its write or its end is stuck behind a reset. */
export function watchTlsSocket(socket: Socket): void {
  watch(socket, () => (socket.writableLength > 0 || socket.writableEnded) && isReset(socket));
}

/** Replaces `watchTlsSocket`, which cannot see the writes of HTTP/2. */
export function watchSession(socket: Socket, session: Http2Session): void {
  let lingeredMs = 0;
  watch(socket, () => {
    if (session.destroyed) lingeredMs += RESET_POLL_MS;
    return lingeredMs > LINGER_MS || isReset(socket);
  });
}

function watch(socket: Socket, isDead: () => boolean): void {
  watched.set(socket, isDead);
  polling ??= new SharedInterval(RESET_POLL_MS, poll);
}

function poll(): void {
  for (const [socket, isDead] of watched) {
    if (!socket.destroyed && !isDead()) continue;
    socket.destroy();
    watched.delete(socket);
  }
  if (watched.size > 0) return;
  polling?.stop();
  polling = null;
}
