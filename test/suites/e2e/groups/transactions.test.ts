// Transactions on three real processes: a copier while leaders are killed, and an operator's tools.
// With RELEASED_MAIN, the readers of an earlier release with topics are checked, too.

import path from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { connectTo, findTarget } from "../../../../src/cli/connect.ts";
import { LocalCluster } from "../../../../src/cli/dev/local-cluster.ts";
import { writeProfile } from "../../../../src/cli/profile.ts";
import { CairnError, type GroupBatch, type Transaction } from "../../../../src/client/client.ts";
import { until } from "../../../until.ts";
import { cairn, jsonLines, mainFile, Running, useFolder, useProgram } from "../program.ts";

const SLOW = { timeout: 240_000 };
const cwd = useFolder();
useProgram();
const deaths: string[] = [];
const cluster = await LocalCluster.create({
  folder: cwd,
  mainFile,
  clusterId: "transactions",
  electionTimeoutMs: 1000,
  died: (_, line) => deaths.push(line),
});
const profile = path.join(cwd, ".cairn", "profile.yaml");
await writeProfile(profile, cluster.profile());
const client = connectTo(findTarget({ profile }));
const ports = await findFreePorts(3);
const metricsOf = (name: string) => `127.0.0.1:${ports[cluster.names.indexOf(name)]}`;
const start = (name: string) => cluster.start(name, ["--metrics-addr", metricsOf(name)]);
const leader = () =>
  until(async () => (await client.servers()).find((each) => each.isLeader)?.id ?? null);

beforeAll(async () => {
  await Promise.all(cluster.names.map(start));
  for (const name of ["in", "left", "right", "held"])
    await client.createTopic(name, { partitions: 3 });
}, SLOW.timeout);
afterAll(async () => {
  client.close();
  await cluster.stopAll();
});

test("two copiers with aborts copy each record once while leaders are killed", SLOW, async () => {
  const values = Array.from({ length: 150 }, (_, nth) => `${nth}`).sort();
  await client.transaction((tx) =>
    tx.topic("in").append(values.map((key) => ({ key, value: key }))),
  );
  const group = client.group("copiers");
  const stop = new AbortController();
  const restarts: Promise<unknown>[] = [];
  let count = 0;
  const copy = async (tx: Transaction, { records }: GroupBatch) => {
    const nth = ++count;
    await Promise.all(["left", "right"].map((name) => tx.topic(name).append(records)));
    if (nth === 10 || nth === 25) {
      await Promise.all(restarts);
      const name = await leader();
      restarts.push(cluster.end(name, "SIGKILL").then(() => start(name)));
    }
    if (nth % 4 === 0) throw new CairnError("cancelled", "on purpose");
  };
  const copier = async () => {
    for await (const batch of group.consume(["in"], { batchRecordsMax: 5, signal: stop.signal })) {
      await client
        .transaction((tx) => copy(tx, batch), { consumes: batch })
        .catch((error) => expect(error).toBeInstanceOf(CairnError));
    }
  };
  const copiers = Promise.allSettled([copier(), copier()]);
  await until(() => restarts.length === 2, SLOW.timeout);
  await until(async () =>
    (await group.describe()).positions.every((each) => each.offset === each.endOffset),
  );
  stop.abort();
  expect(await copiers).toMatchObject([0, 1].map(() => ({ reason: { code: "cancelled" } })));
  await Promise.all(restarts);
  for (const [topic, main] of Object.entries({
    left: mainFile,
    right: process.env["RELEASED_MAIN"] ?? mainFile,
  })) {
    const { code, stdout } = await new Running(
      process.execPath,
      [main, "consume", "--topic", topic],
      { cwd },
    ).ended;
    expect([code, stdout.trim().split("\n").sort()]).toEqual([0, values]);
  }
  expect(deaths).toEqual([]);
});

test("an operator finds the transaction that holds back readers, and aborts it", SLOW, async () => {
  const stuck = async (tx: Transaction) => {
    await tx.topic("held").append([{ value: "aborted" }], { partition: 1 });
    await client.topic("held").append([{ value: "later" }], { partition: 1 });
    const [open] = jsonLines((await cairn(["transactions", "--json"], { cwd })).stdout);
    expect(open.partitions).toEqual([{ topic: "held", partition: 1, firstOffset: 0 }]);
    expect((await cairn(["transactions"], { cwd })).stdout).toContain(open.id);
    const metrics = await (await fetch(`http://${metricsOf(await leader())}/metrics`)).text();
    expect(metrics).toMatch(/^cairn_transactions_open\S* 1$/m);
    expect(Number(/^cairn_transaction_oldest_seconds\S* (.*)/m.exec(metrics)?.[1])).toBeGreaterThan(
      0,
    );
    expect(await cairn(["transactions", "abort", open.id, "--yes"], { cwd })).toMatchObject({
      code: 0,
    });
    await expect(client.abortTransaction(open.id)).rejects.toMatchObject({
      code: "transaction-state",
    });
  };
  await expect(client.transaction(stuck, { timeoutMs: 900_000 })).rejects.toMatchObject({
    code: "producer-fenced",
    isOutcomeUnknown: false,
  });
  expect((await cairn(["tail", "--topic", "held", "--last", "1"], { cwd })).stdout).toBe("later\n");
});
