// Idempotency keys on three real agents, with the library and the command.

import { expect, test } from "vitest";
import { cairn } from "./program.ts";
import { useThreeAgents } from "./three-agents.ts";

const { cluster, certs, addresses, withClient } = await useThreeAgents();
const records = [..."abcdef"].map((key) => ({ key, value: key }));
const append = (given = records) =>
  withClient((client) => client.topic("orders").append(given, { idempotencyKey: "order 7" }));

test("another client gets the first answer after all agents were killed", async () => {
  const where = ["--certs-dir", certs, "--addr", addresses().join()];
  await cairn([
    "topics",
    "create",
    "orders",
    "--partitions=3",
    "--idempotency-window=1h",
    ...where,
  ]);
  const first = await append();
  for (const name of cluster.names) await cluster.end(name, "SIGKILL");
  await cluster.startAll();
  expect(await append()).toEqual(first);
  await expect(append(records.slice(1))).rejects.toMatchObject({ code: "idempotency-key-reused" });
  expect(await withClient((client) => Array.fromAsync(client.topic("orders").read()))).toHaveLength(
    6,
  );
  const { stdout } = await cairn(["topics", "describe", "orders", ...where]);
  expect(stdout).toContain("idempotency window 1h");
});

test("a transaction refuses a key, instead of ignoring it", async () => {
  const inTransaction = withClient((client) =>
    client.transaction((tx) =>
      tx.topic("orders").append(records, { idempotencyKey: "k" } as object),
    ),
  );
  await expect(inTransaction).rejects.toThrow('append has no option "idempotencyKey"');
});
