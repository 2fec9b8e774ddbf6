// Timeouts for clients of HTTP/1.1 that stop reading. Node.js only limits how long a request may take to
// arrive, so such a client would keep its connection and its response's memory for ever.

import type { ServerResponse } from "node:http";
import type { Duplex } from "node:stream";

const UNREAD_MS = 60_000;
const LINGER_MS = 5000;

/** Closes the connection if the client reads nothing for `timeoutMs`. The server may take any time. */
export function closeIfUnread(response: ServerResponse, timeoutMs: number = UNREAD_MS): void {
  response.setTimeout(timeoutMs, () => {
    if (response.writableLength > 0) response.destroy();
  });
}

/** Sends the last bytes of a connection, and closes it even if the client keeps its own end open. */
export function endWith(socket: Duplex, last: string): void {
  const timer = setTimeout(() => socket.destroy(), LINGER_MS).unref();
  socket.once("close", () => clearTimeout(timer)).end(last);
}
