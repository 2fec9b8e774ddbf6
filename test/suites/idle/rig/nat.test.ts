// The NAT itself: if it forgot nothing, the tests behind it would prove nothing.

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { MINUTE } from "./clock.ts";
import { Nat } from "./nat.ts";

async function echoBehindNat() {
  const time = { nowMs: 0 };
  const nat = new Nat(() => time.nowMs);
  const server = createServer((socket) => socket.on("error", () => undefined).pipe(socket));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const address = await nat.forward((server.address() as AddressInfo).port);
  onTestFinished(() => {
    nat.close();
    server.close();
  });
  const echo = (socket: Socket) => socket.write("a") && once(socket, "data");
  const open = async (keepAlive = false) => {
    const port = Number(address.split(":")[1]);
    const socket = connect({ host: "127.0.0.1", port, keepAlive, keepAliveInitialDelay: MINUTE });
    await echo(socket);
    return socket;
  };
  return { time, nat, open, echo };
}

test("it drops an idle connection in silence, unless that sends keep-alives", async () => {
  const { time, nat, open, echo } = await echoBehindNat();
  const [idle, busy, probed] = [await open(), await open(), await open(true)];
  time.nowMs += 3 * MINUTE;
  await echo(busy);
  time.nowMs += 3 * MINUTE;
  nat.forgetIdle();
  idle.write("lost");
  for (const socket of [busy, probed, busy]) await echo(socket);
  expect([idle.bytesRead, idle.readyState]).toEqual([1, "open"]);
});

test("after its restart, only an end with keep-alives learns that the connection is gone", async () => {
  const { nat, open } = await echoBehindNat();
  const [plain, probed] = [await open(), await open(true)];
  nat.forgetAll();
  plain.write("lost");
  await once(probed, "error");
  await open();
  expect([plain.bytesRead, plain.readyState]).toEqual([1, "open"]);
});

test("an end whose keep-alives it could not see at its restart learns it later", async () => {
  const { nat, open } = await echoBehindNat();
  const late = await open();
  nat.forgetAll();
  const reset = once(late, "error");
  late.setKeepAlive(true, MINUTE);
  const looking = setInterval(() => nat.forgetIdle(), 10);
  onTestFinished(() => clearInterval(looking));
  expect(await reset).toMatchObject([{ code: "ECONNRESET" }]);
});
