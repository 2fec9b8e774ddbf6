// Makes an open socket read into memory that its owner provides. Node.js would allocate a buffer
// for every 16 KiB, and V8 collects its whole heap after every few thousand of them.
//
// This is Node's option `onread`, which it offers only for sockets that a program dials. So the
// fields of that option are set here. If a later Node.js has other ones, the socket delivers its
// own buffers again (test/adapters/peers/socket-reads.test.ts notices).

import type { Socket } from "node:net";

export interface ReadTarget {
  /** Where the next bytes go. It is asked again after each read. */
  space(): Uint8Array;
  filled(space: Uint8Array, count: number): void;
}

interface Handle {
  useUserBuffer?(buffer: Uint8Array): void;
}

/**
 * False if it is not possible. Otherwise the socket emits no more "data". A TLS socket may still
 * deliver some bytes after it was paused. Nothing must be left in the socket's own buffer.
 */
export function readInto(socket: Socket, target: ReadTarget): boolean {
  const symbols = Object.getOwnPropertySymbols(socket);
  const [buffer, next, callback] = ["kBuffer", "kBufferGen", "kBufferCb"].map((name) =>
    symbols.find(({ description }) => description === name),
  );
  const { _handle: handle } = socket as { readonly _handle?: Handle | null };
  if (buffer === undefined || next === undefined || callback === undefined) return false;
  if (typeof handle?.useUserBuffer !== "function") return false;
  const first = target.space();
  Object.assign(socket, {
    [buffer]: first,
    [next]: () => target.space(),
    [callback]: (count: number, space: Uint8Array) => target.filled(space, count),
  });
  handle.useUserBuffer(first);
  return true;
}
