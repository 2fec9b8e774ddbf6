// Recognizes a TLS socket whose reset Node.js has missed. If a write of the handshake or of HTTP/2 meets
// a reset, Node.js drops the error, and its next write never completes. No event reports that, so the
// servers and the client poll.

/** How often to call `isReset`. */
export const RESET_POLL_MS = 1000;

/** `socket.remoteAddress` makes the same call, but caches its result. */
interface WithHandle {
  readonly _handle?: { getpeername?(into: object): number } | null;
}

/** Whether a socket that was connected has lost its peer, as the operating system sees it. */
export function isReset(socket: object): boolean {
  const errorCode = (socket as WithHandle)._handle?.getpeername?.({}) ?? 0;
  return errorCode !== 0;
}
