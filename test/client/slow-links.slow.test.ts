// A record that needs several attempt timeouts for a slow link crosses it once.

import { once } from "node:events";
import { type AddressInfo, connect as connectTcp, createServer, type Socket } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { Caller } from "../../src/api/service/caller.ts";
import { connect } from "../../src/client/client.ts";
import { TestServer } from "../api/service/grpc-harness.ts";
import { MemoryCluster } from "../api/service/memory-node.ts";

const value = new Uint8Array(600_000);

/** The link has large buffers, and passes 5 kB every 20 ms in each direction. */
async function setUp() {
  const cluster = new MemoryCluster();
  const server = await TestServer.start("n1", cluster);
  let bytes = 0;
  const pass = (from: Socket, to: Socket) => {
    let buffered = Buffer.of();
    const timer = setInterval(() => {
      to.write(buffered.subarray(0, 5000));
      buffered = buffered.subarray(5000);
    }, 20);
    from.on("error", () => undefined).on("close", () => clearInterval(timer));
    from.setNoDelay().on("data", (chunk: Buffer) => {
      bytes += chunk.length;
      buffered = Buffer.concat([buffered, chunk]);
    });
  };
  const link = createServer((near) => {
    const far = connectTcp(Number(server.address.split(":")[1]), "127.0.0.1");
    pass(near, far);
    pass(far, near);
  });
  await once(link.listen(0, "127.0.0.1"), "listening");
  const address = `127.0.0.1:${(link.address() as AddressInfo).port}`;
  Object.assign(cluster.members[0] ?? {}, { address });
  const client = connect({ addresses: [address], attemptTimeoutMs: 1000 });
  onTestFinished(() => {
    client.close();
    link.close();
    return server.kill();
  });
  await server.service.logV1.produce(new Caller("root"), value);
  return { server, client, transfers: () => Math.round(bytes / value.length) };
}

test("no append or read begins again", async () => {
  const [a, b, c, d] = [await setUp(), await setUp(), await setUp(), await setUp()];
  await Promise.all([
    a.client.append([{ value }]),
    b.client.read().next(),
    c.client.read({ follow: true }).next(),
    // The search for a time gets the batch, too, in a call with one answer.
    d.client.read({ fromTime: new Date(1) }).next(),
  ]);
  expect([a, b, c, d].map(({ transfers }) => transfers())).toEqual([1, 1, 1, 2]);
});

test("an append that has arrived times out, although its connection carries other calls", async () => {
  const { server, client } = await setUp();
  server.node.mishaps.push("lose-request");
  const others = setInterval(() => client.servers().catch(() => undefined), 100);
  onTestFinished(() => clearInterval(others));
  server.service.expire = () => undefined;
  await client.append([{ value: value.subarray(0, 70_000) }]);
  expect(server.node.offered.map(({ kind }) => kind)).toContain("cancel");
});
