// The cluster that applications start in their tests.

import "../built.ts";
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { expect, test } from "vitest";

import { connect } from "../../src/exports/client.ts";
import { startCluster, type TestCluster } from "../../src/exports/testing.ts";

async function textsOf({ client }: TestCluster) {
  const texts = [];
  for await (const record of client.topic("orders").read()) texts.push(record.text());
  return texts;
}

test("clusters share nothing, and leave nothing behind", async () => {
  await using one = await startCluster({ topics: { orders: 2 } });
  await using other = await startCluster({ topics: { orders: 2 } });
  await one.client.topic("orders").append([{ value: "a" }]);
  expect([await textsOf(one), await textsOf(other)]).toEqual([["a"], []]);
  await one.stop();
  expect(existsSync(one.directory)).toBe(false);
  await expect(one.restart("n1")).rejects.toThrow("stopped");
});

test("records survive kills, which are no clean stops", async () => {
  const cleanStops: unknown[] = [];
  await using cluster = await startCluster({
    nodes: 3,
    topics: { orders: 1 },
    onNotice: ({ what, facts }) => what === "log-opened" && cleanStops.push(facts["cleanStop"]),
  });
  const orders = cluster.client.topic("orders");
  await orders.append([{ value: "a" }]);
  const leader = await cluster.leader();
  await Promise.all([orders.append([{ value: "b" }]), cluster.kill(leader)]);
  expect(await cluster.leader()).not.toBe(leader);
  await Promise.all(cluster.names.map((name) => cluster.restart(name)));
  expect(await textsOf(cluster)).toEqual(["a", "b"]);
  expect(cleanStops.slice(3)).toEqual([false, false, false]);
});

test("an isolated node misses records until the cluster is healed", async () => {
  await using cluster = await startCluster({ nodes: 3 });
  await cluster.client.append([{ value: "a" }]);
  const leader = await cluster.leader();
  cluster.isolate(leader);
  await cluster.client.append([{ value: "b" }]);
  const endOffset = async () => {
    const client = connect({ addresses: [cluster.addresses[cluster.names.indexOf(leader)] ?? ""] });
    return (await client.status().finally(() => client.close())).endOffset;
  };
  expect(await endOffset()).toBeLessThan(2);
  cluster.heal();
  await expect.poll(endOffset, { timeout: 60_000 }).toBe(2);
});

test("a program ends by itself once its cluster has stopped", () => {
  const program = `
    import { startCluster } from "cairnlog/testing";
    const cluster = await startCluster({ nodes: 3 });
    console.log(JSON.stringify((await cluster.client.append([{ value: "a" }])).offset));
    await cluster.stop();`;
  const args = ["--input-type=module", "-e", program];
  expect(execFileSync(process.execPath, args, { encoding: "utf8", timeout: 100_000 })).toBe("0\n");
});

test("mistakes are named", async () => {
  await expect(startCluster({ node: 3 } as never)).rejects.toThrow(TypeError);
  await expect(startCluster({ nodes: 0 })).rejects.toThrow(RangeError);
  await expect(startCluster({ topics: { "a b": 1 } })).rejects.toMatchObject({
    code: "invalid-topic",
  });
  await using cluster = await startCluster();
  expect(() => cluster.isolate("n2")).toThrow(RangeError);
});

test("a new cluster elects its founder without waiting for a timeout", async () => {
  const cluster = await startCluster({ nodes: 3, kafka: false, electionTimeoutMs: 600_000 });
  expect(await cluster.leader().finally(() => cluster.stop())).toBe("n1");
});
