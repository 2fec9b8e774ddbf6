import { PassThrough } from "node:stream";
import { setImmediate } from "node:timers/promises";
import { expect, test, vi } from "vitest";
import { SocketTransport } from "../../../src/adapters/kafka/socket-transport.ts";

test.each([false, true])(
  "a slow reader gets every byte in order (closed: %s)",
  async (isClosed) => {
    const socket = new PassThrough();
    const drained = vi.fn();
    const transport = new SocketTransport(socket, drained);
    const parts = Array.from({ length: 300 }, (_, n) => Buffer.alloc(n % 50 ? n : 100_000, n));
    expect(transport.write(parts)).toBe(false);
    if (isClosed) transport.close();
    await setImmediate();
    expect(drained).not.toHaveBeenCalled();
    const received: Buffer[] = [];
    socket.on("data", (chunk) => received.push(chunk));
    await setImmediate();
    expect(Buffer.concat(received).equals(Buffer.concat(parts))).toBe(true);
    expect([socket.destroyed, drained.mock.calls.length]).toEqual([isClosed, isClosed ? 0 : 1]);
  },
);
