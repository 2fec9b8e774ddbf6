// Notices if this Node.js no longer lets an open socket read into given memory. The tests of the
// peer links do the same with TLS.

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { expect, test } from "vitest";
import { readInto } from "../../../src/adapters/peers/socket-reads.ts";
import { until } from "./peer-end.ts";

test("an accepted socket reads into the given memory, and not while it is paused", async () => {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const near = connect((server.address() as AddressInfo).port, "127.0.0.1");
  const [far] = (await once(server, "connection")) as [Socket];
  const memory = Buffer.alloc(100);
  let at = 0;
  const filled = (_: Uint8Array, count: number) => {
    at += count;
  };
  expect(readInto(far, { space: () => memory.subarray(at, at + 3), filled })).toBe(true);
  near.write("first ");
  await until(() => at === 6);
  far.pause();
  await new Promise((resolve) => near.write("second", resolve));
  await new Promise((resolve) => setTimeout(resolve, 20));
  expect(at).toBe(6);
  far.resume();
  near.end();
  await once(far, "close");
  expect(memory.toString("utf8", 0, at)).toBe("first second");
  server.close();
});

test("a stream that is not a socket is left as it is", () => {
  const target = { space: () => new Uint8Array(1), filled: () => undefined };
  expect(readInto({} as Socket, target)).toBe(false);
});
