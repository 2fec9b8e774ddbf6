// An operator's abort ends the transaction that was listed, and no other.

import { afterAll, afterEach, expect, test, vi } from "vitest";
import { RPC } from "../../src/api/proto/rpcs.ts";
import { Channel } from "../../src/client/connection/channel.ts";
import { startCluster } from "../../src/exports/testing.ts";

const cluster = await startCluster({ kafka: false, topics: { orders: 1 } });
const { client } = cluster;
afterAll(() => cluster.stop());
afterEach(() => void vi.restoreAllMocks());

/** Runs `act` while a transaction is open. All of them use one session. */
function whileOpen<Result>(act: (open: { id: string; serial: number }) => Promise<Result>) {
  return client.transaction(async (tx) => {
    await tx.topic("orders").append([{ value: "x" }]);
    const [{ id = "", serial = 0 } = {}] = await client.listTransactions();
    return act({ id, serial });
  });
}

test("a serial spares the session's next transaction", async () => {
  const first = await whileOpen(async (open) => open);
  const abortFirst = () =>
    expect(client.abortTransaction(first.id, { serial: first.serial })).rejects.toMatchObject({
      code: "transaction-state",
      message: expect.stringContaining("has ended"),
    });
  await abortFirst();
  await whileOpen(async ({ id }) => {
    expect(id).toBe(first.id);
    await abortFirst();
  });
  await expect(
    whileOpen(({ id, serial }) => client.abortTransaction(id, { serial })),
  ).rejects.toMatchObject({ code: "producer-fenced" });
});

test("a leader that cannot check the serial aborts nothing, unless only the id is given", async () => {
  const { call } = Channel.prototype;
  // As 0.7, the node lacks the method under this name.
  vi.spyOn(Channel.prototype, "call").mockImplementation(function (this: Channel, path, ...rest) {
    return call.call(this, path === RPC.AbortListedTransaction.path ? `${path}2` : path, ...rest);
  });
  await whileOpen(async ({ id, serial: listed }) => {
    for (const serial of [listed, 0])
      await expect(client.abortTransaction(id, { serial })).rejects.toMatchObject({
        code: "feature-unavailable",
      });
  });
  await expect(whileOpen(({ id }) => client.abortTransaction(id))).rejects.toMatchObject({
    code: "producer-fenced",
  });
});
