// An operator's abort ends the transaction that was listed, and no other.

import { afterAll, expect, test } from "vitest";
import { startCluster } from "../../src/exports/testing.ts";

const cluster = await startCluster({ kafka: false, topics: { orders: 1 } });
const { client } = cluster;
afterAll(() => cluster.stop());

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

test("an abort without a serial ends whichever transaction is open", async () => {
  await expect(whileOpen(({ id }) => client.abortTransaction(id))).rejects.toMatchObject({
    code: "producer-fenced",
  });
});
