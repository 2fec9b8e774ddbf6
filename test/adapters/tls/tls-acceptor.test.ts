// Connections that the TLS acceptor refuses, and how they are logged.

import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { connect as connectTls } from "node:tls";
import { expect, test } from "vitest";

import { TlsAcceptor } from "../../../src/adapters/tls/tls-acceptor.ts";
import { memberSubject, TestAuthority } from "../certificates.ts";

test("a refused client is logged with its address, also if it has disconnected", async () => {
  const tls = await (await TestAuthority.make()).issue(memberSubject("n1"));
  const refusals: { why: string; remote: string | null }[] = [];
  const acceptor = new TlsAcceptor({
    tls,
    handshakeMsMax: 10_000,
    opened: () => expect.unreachable(),
    refused: (why, remote) => refusals.push({ why, remote }),
  });
  const listener = createServer((socket) => {
    socket.on("error", () => socket.destroy());
    acceptor.take(socket);
  });
  await once(listener.listen(0, "127.0.0.1"), "listening");
  const { port } = listener.address() as AddressInfo;
  const clients = [
    () => connect(port, "127.0.0.1").end(),
    () => connect(port, "127.0.0.1").end("GET / HTTP/1.1\r\n\r\n"),
    () => connectTls({ port, host: "127.0.0.1", rejectUnauthorized: false }),
    () => connectTls({ port, host: "127.0.0.1", servername: "other" }),
  ];
  for (const [at, open] of clients.entries()) {
    const client = open();
    client.on("error", () => client.destroy());
    await expect.poll(() => refusals.length).toBe(at + 1);
    client.destroy();
  }
  listener.close();
  expect(refusals.map(({ remote }) => remote)).toEqual(clients.map(() => "127.0.0.1"));
});
