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

test("small responses of one tick are one write, and need no report that they have left", async () => {
  const socket = new PassThrough();
  const [drained, write] = [vi.fn(), vi.spyOn(socket, "write")];
  const transport = new SocketTransport(socket, drained);
  expect([1, 2].map((n) => transport.write([Buffer.of(n)]))).toEqual([true, true]);
  await setImmediate();
  expect([write.mock.calls, drained.mock.calls]).toEqual([[[Buffer.of(1, 2)]], []]);
});

test("small responses that nobody reads congest the connection until they are read", async () => {
  const socket = new PassThrough();
  const drained = vi.fn();
  const transport = new SocketTransport(socket, drained);
  let count = 1;
  for (; count < 1000 && transport.write([Buffer.alloc(1000)]); count++) await setImmediate();
  expect(count).toBeLessThan(300);
  expect(drained).not.toHaveBeenCalled();
  socket.resume();
  await expect.poll(() => drained.mock.calls.length).toBe(1);
});
