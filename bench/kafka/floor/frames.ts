// The floor's sockets carry frames, each preceded by its size.

import type { Socket } from "node:net";

const NOTHING: Buffer = Buffer.alloc(0);

/** Calls `onFrame` with each frame. Only a frame that arrives in pieces is copied. */
export function readFrames(socket: Socket, onFrame: (frame: Buffer) => void): void {
  let head = NOTHING;
  let partial: Buffer | null = null;
  let filled = 0;
  socket.setNoDelay(true).on("error", () => socket.destroy());
  socket.on("data", (data: Buffer) => {
    const chunk = head.length === 0 ? data : Buffer.concat([head, data]);
    head = NOTHING;
    for (let at = 0; at < chunk.length;) {
      if (partial === null) {
        if (chunk.length - at < 4) {
          head = chunk.subarray(at);
          return;
        }
        const size = chunk.readInt32BE(at);
        at += 4;
        if (at + size <= chunk.length) {
          onFrame(chunk.subarray(at, at + size));
          at += size;
          continue;
        }
        partial = Buffer.allocUnsafe(size);
        filled = 0;
      }
      const copied = chunk.copy(partial, filled, at);
      filled += copied;
      at += copied;
      if (filled < partial.length) return;
      onFrame(partial);
      partial = null;
    }
  });
}

export function send(socket: Socket, parts: readonly Uint8Array[]): void {
  if (parts.length > 1) socket.cork();
  for (const part of parts) socket.write(part);
  socket.uncork();
}
