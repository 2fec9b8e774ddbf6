// Recognizes a socket whose reset Node.js has missed. If a write of HTTP/2 over TLS meets a reset,
// Node.js drops the error, stops reading, and waits for its next write for ever. No event reports that,
// so the gRPC server and the client both poll.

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
