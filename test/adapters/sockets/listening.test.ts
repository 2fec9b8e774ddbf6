// A server that listens survives errors about single connections, and one that could not listen may
// try again.

import { createServer, type Server } from "node:net";
import { afterEach, expect, test } from "vitest";

import { listenOn } from "../../../src/adapters/sockets/listening.ts";

const servers: Server[] = [];
const host = "127.0.0.1";

function newServer(): Server {
  const server = createServer();
  servers.push(server);
  return server;
}

afterEach(() => {
  for (const server of servers.splice(0)) server.close();
});

test("errors about connections are reported, and the port stays open", async () => {
  const server = newServer();
  const lost: string[] = [];
  await listenOn(server, { host, port: 0 }, ({ message }) => lost.push(message));
  for (const why of ["ENFILE", "ENOBUFS"]) server.emit("error", new Error(why));
  expect(lost).toEqual(["ENFILE", "ENOBUFS"]);
  expect(server.listening).toBe(true);
});

test("a port that is in use can be tried again", async () => {
  const first = newServer();
  const port = await listenOn(first, { host, port: 0 });
  const second = newServer();
  const refused = `cannot listen on ${host}:${port}: `;
  await expect(listenOn(second, { host, port })).rejects.toThrow(refused);
  await new Promise((resolve) => first.close(resolve));
  expect(await listenOn(second, { host, port })).toBe(port);
});
