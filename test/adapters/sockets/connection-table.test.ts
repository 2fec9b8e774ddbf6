// Which connection gives way when the table is full.

import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { ConnectionTable } from "../../../src/adapters/sockets/connection-table.ts";
import { LoginTable } from "../../../src/adapters/sockets/login-table.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function fill(
  hosts: string,
  table: ConnectionTable | LoginTable = new ConnectionTable(
    hosts.length,
    "clients",
    () => undefined,
  ),
) {
  const connect = (remoteAddress: string) => {
    const socket = Object.assign(new EventEmitter(), {
      remoteAddress,
      bytesRead: 0,
      bytesWritten: 0,
      destroyed: false,
      destroy: () => Object.assign(socket, { destroyed: true }),
    });
    table.maybeAdd(socket as unknown as Socket);
    return socket;
  };
  const sockets = [...hosts].map(connect);
  return {
    sockets,
    admits: (host: string) => !connect(host).destroyed,
    closed: () => sockets.flatMap(({ destroyed }, at) => (destroyed ? at : [])),
    /** Six seconds in which only these sockets are used. */
    use(...used: number[]) {
      for (let second = 0; second < 6; second++) {
        for (const [at, socket] of sockets.entries()) if (used.includes(at)) socket.bytesRead++;
        vi.advanceTimersByTime(1000);
      }
    },
  };
}

test("a newcomer replaces a quiet connection, but none that is in use", () => {
  const { admits, closed, use } = fill("abcd");
  expect(admits("e")).toBe(false);
  use(0, 1, 3);
  expect([admits("e"), admits("f"), closed()]).toEqual([true, false, [2]]);
});

test("a host with most of the table loses connections down to half, even busy ones", () => {
  const { admits, closed, use } = fill("abbbbb");
  use(0, 1, 2, 3, 4, 5);
  expect([..."bcde"].map(admits)).toEqual([false, true, true, false]);
  expect(closed()).toEqual([1, 2]);
});

test("a host that leaks connections replaces only its own", () => {
  const { admits, closed, use } = fill("abbb");
  use(1);
  expect([[..."bbb"].map(admits), closed()]).toEqual([
    [true, true, false],
    [2, 3],
  ]);
});

test("a closed connection makes room", () => {
  const { sockets, admits, closed } = fill("ab");
  sockets[0]?.emit("close");
  expect([admits("c"), closed()]).toEqual([true, []]);
});

test("before the login, the host with most connections gives way, and old ones do even if they send", () => {
  const { admits, closed, use } = fill("abbb", new LoginTable(4, () => undefined));
  expect([[..."bcc"].map(admits), closed()]).toEqual([[false, true, false], [1]]);
  use(0, 2, 3);
  expect([admits("b"), closed()]).toEqual([true, [0, 1]]);
});
