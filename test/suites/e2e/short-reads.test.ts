// Reads that end early, and calls that are cancelled or refused, against a real node. HTTP/2 limits
// the resets of a connection on both sides, and differently in each version of Node.js.

import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import type { Socket } from "node:net";
import { afterAll, expect, onTestFinished, test, vi } from "vitest";
import { encodeReadRequest } from "../../../src/api/proto/cairn-read.ts";
import { RPC } from "../../../src/api/proto/rpcs.ts";
import { type ConnectOptions, connect } from "../../../src/client/client.ts";
import { Channel } from "../../../src/client/connection/channel.ts";
import { cancelCall } from "../../../src/client/connection/stream-resets.ts";
import { transportCallOf } from "../../../src/client/connection/transport-call.ts";
import { startCluster } from "../../../src/exports/testing.ts";

const RECORDS = 50_000;
const BATCH = Array.from({ length: 50 }, () => ({ value: "x".repeat(200) }));
const BATCH_BYTES = 50 * 200;
/** More than the resets that Node.js allows a connection by default. */
const READS = 1500;
const [, nghttp2Minor = 0] = `${process.versions["nghttp2"]}`.split(".").map(Number);

const cluster = await startCluster({ topics: { orders: 1, empty: 1 } });
afterAll(() => cluster.stop());
const filler = connect({ addresses: cluster.addresses, batchRecordsMax: BATCH.length });
for (let count = 0; count < RECORDS; count += BATCH.length)
  await filler.topic("orders").append(BATCH);
filler.close();

/** A client that has read once, and the sockets that it has opened. */
async function watchedClient(options: Partial<ConnectOptions> = {}) {
  const sockets: Socket[] = [];
  const opened = (message: unknown) => sockets.push((message as { socket: Socket }).socket);
  subscribe("net.client.socket", opened);
  const client = connect({ addresses: cluster.addresses, attemptTimeoutMs: 30_000, ...options });
  onTestFinished(() => {
    unsubscribe("net.client.socket", opened);
    client.close();
  });
  await client.topic("orders").read({ limit: 1 }).next();
  const bytesRead = () => sockets.reduce((sum, socket) => sum + socket.bytesRead, 0);
  return { client, sockets, before: sockets.length, bytesRead };
}

async function repeat(count: number, read: (from: number) => Promise<void>): Promise<void> {
  let left = count;
  const reader = async () => {
    while (left-- > 0) await read((left * 7919) % RECORDS);
  };
  await Promise.all(Array.from({ length: 50 }, reader));
}

test.each([
  ["with a limit", { limit: 1 }, BATCH_BYTES / 10],
  ["with a larger limit", { limit: 11 }, 5 * BATCH_BYTES],
  ["that are left", {}, 10 * BATCH_BYTES],
  ["that follow, and are left", { follow: true }, 10 * BATCH_BYTES],
])(
  "reads %s keep their connection, and fetch little",
  async (_name, options, bytesMax) => {
    const { client, sockets, before, bytesRead } = await watchedClient();
    await repeat(READS, async (from) => {
      for await (const { offset } of client.topic("orders").read({ from, ...options })) {
        expect(offset).toBe(from);
        break;
      }
    });
    expect(sockets).toHaveLength(before);
    expect(bytesRead() / READS).toBeLessThan(bytesMax);
  },
  120_000,
);

test("reads that are left at full speed keep their connection", async () => {
  const { client, sockets, before } = await watchedClient();
  for (let nth = 0; nth < 20; nth++)
    for await (const { offset } of client.topic("orders").read()) if (offset === 10_000) break;
  expect(sockets).toHaveLength(before);
}, 120_000);

test("reads that are aborted before their first record keep their connection", async () => {
  const { client, sockets, before } = await watchedClient();
  await repeat(2 * READS, async (from) => {
    const signal = AbortSignal.timeout(from % 5);
    const read = client.topic("empty").read({ follow: true, signal });
    await expect(read.next()).rejects.toMatchObject({ code: "cancelled" });
  });
  await client.checkTail();
  expect(sockets).toHaveLength(before);
}, 120_000);

test("a program that dwells on a record is not taken for a silent server", async () => {
  const { client } = await watchedClient({ attemptTimeoutMs: 1000 });
  const duplex = vi.spyOn(Channel.prototype, "duplex");
  onTestFinished(() => duplex.mockRestore());
  let count = 0;
  for await (const _ of client.topic("orders").read({ limit: 1000 }))
    if (count++ === 0) await new Promise((resolve) => setTimeout(resolve, 2500));
  expect([count, duplex.mock.calls.length]).toEqual([1000, 1]);
}, 120_000);

test("a hundred large appends that are refused keep their connection", async () => {
  const { client, sockets, before } = await watchedClient();
  const value = Buffer.alloc(8 * 1024 * 1024);
  for (let nth = 0; nth < 100; nth++) {
    const refused = client.topic("empty").append([{ value }]);
    await expect(refused).rejects.toMatchObject({ isOutcomeUnknown: false });
  }
  expect(sockets).toHaveLength(before);
}, 120_000);

// Node.js 26.1 has such a version. In 1.71 these frames no longer end a connection.
test.skipIf(nghttp2Minor > 68)(
  "a connection that resets have ended fails its calls, without a timeout",
  async () => {
    const channel = new Channel(cluster.addresses[0] as string, null);
    onTestFinished(() => channel.close());
    const open = (name: string) => {
      const from = { kind: "offset", offset: 0 } as const;
      const rest = { bytesMax: 0, maxWaitMs: 0, consistency: "local", endOffset: null } as const;
      const request = encodeReadRequest({ topic: { name, partition: 0 }, from, ...rest });
      return channel.stream(RPC.ReadStream.path, request, 30_000);
    };
    const waiting = await open("empty");
    const failed = once(waiting, "error");
    let hasFailed = false;
    void failed.then(() => (hasFailed = true));
    while (!hasFailed) {
      const call = (await open("orders")).on("error", () => undefined);
      await Promise.race([once(call, "metadata"), failed]);
      // Without this, the keepalive would end the connection in the end.
      clearTimeout(transportCallOf(call)?.transport?.keepaliveTimer ?? undefined);
      cancelCall(call);
    }
    expect(channel.errorOf((await failed)[0])).toMatchObject({ code: "unreachable" });
  },
  120_000,
);
