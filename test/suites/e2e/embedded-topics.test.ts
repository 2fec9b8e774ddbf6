// A real node with a state machine that asks for topics, and what its client says about settings.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { type CairnClient, connect } from "../../../src/client/client.ts";
import { createNode, decodeBatch, type StateMachine } from "../../../src/exports/node.ts";
import { startCluster } from "../../../src/exports/testing.ts";

function recorder(topics: readonly string[] | undefined): StateMachine & { got: string[] } {
  return {
    topics,
    got: [],
    apply({ offset }, body, place) {
      for (const { value } of decodeBatch(body) ?? []) {
        this.got.push(
          `${place?.topic ?? ""}/${place?.partition ?? ""}@${offset} ${Buffer.from(value)}`,
        );
      }
    },
    snapshot() {
      return Buffer.from(JSON.stringify(this.got));
    },
    restore(bytes) {
      this.got = JSON.parse(Buffer.from(bytes).toString());
    },
  };
}

test.each([
  [undefined, ["/@0 b"]],
  [
    ["orders", "default"],
    ["orders/1@0 a", "default/0@0 b", "orders/1@1 d", "orders/0@0 e"],
  ],
])(
  "a machine with the topics %j gets their records once, across a restart",
  async (topics, expected) => {
    const dataDir = mkdtempSync(path.join(tmpdir(), "cairn-"));
    onTestFinished(() => rmSync(dataDir, { recursive: true }));
    const address = `127.0.0.1:${(await findFreePorts(1))[0]}`;
    const options = { name: "n1", dataDir, address, peers: { n1: address } };
    let node = await createNode({ ...options, machine: recorder(topics) });
    onTestFinished(async () => void (await node.stop()));
    for (const name of ["other", "orders"]) await node.client.createTopic(name, { partitions: 2 });
    await node.client.topic("orders").append([{ value: "a" }], { partition: 1 });
    await node.append([{ value: "b" }]);
    await node.client.topic("other").append([{ value: "c" }]);
    await node.stop();
    const machine = recorder(topics);
    node = await createNode({ ...options, machine });
    await node.client.topic("orders").append([{ value: "d" }], { partition: 1 });
    await node.client.deleteTopic("orders");
    await node.client.createTopic("orders");
    await node.client.topic("orders").append([{ value: "e" }], { partition: 0 });
    await node.linearizable();
    expect(machine.got).toEqual(expected);
    expect(node.appliedEndOffset).toBe(1);
    expect(node.status()).toMatchObject({ recordsAppended: 3, recordsTrimmed: 0 });
  },
);

test("a topic that is added to a machine is applied from its start", async () => {
  const dataDir = mkdtempSync(path.join(tmpdir(), "cairn-"));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  const address = `127.0.0.1:${(await findFreePorts(1))[0]}`;
  const run = async (topics: string[], work?: (client: CairnClient) => Promise<unknown>) => {
    const machine = recorder(topics);
    const options = { name: "n1", dataDir, address, peers: { n1: address }, machine };
    const node = await createNode({ ...options, electionTimeoutMs: 200 });
    try {
      await work?.(node.client);
      await node.linearizable();
      return machine.got.map((line) => line.at(-1)).join("");
    } finally {
      await node.stop();
    }
  };
  const fill = async (client: CairnClient) => {
    for (const name of "abc") await client.createTopic(name);
    for (const value of "abca") await client.topic(value).append([{ value }]);
    await client.append([{ value: "d" }]);
  };
  expect(await run(["a"], fill)).toBe("aa");
  expect(await run(["a", "b"])).toBe("aba");
  expect(await run(["a", "b", "default"])).toBe("abad");
});

test("settings without an effect are warned of, and -1 or a huge number is unlimited", async () => {
  const cluster = await startCluster();
  onTestFinished(() => cluster.stop());
  const { client } = cluster;
  const warned = vi.spyOn(process, "emitWarning").mockImplementation(() => undefined);
  onTestFinished(() => warned.mockRestore());
  await client.createTopic("t", {
    settings: { cleanup: "compact", retentionMs: 1000, recordBytesMax: 2 ** 30 },
  });
  expect(warned).toHaveBeenCalledTimes(2);
  await client.configureTopic("t", { settings: { retentionMs: -1, recordBytesMax: 2 ** 63 } });
  expect((await client.describeTopic("t")).settings).toMatchObject({
    retentionMs: null,
    recordBytesMax: null,
  });
  await client.topic("t").append([{ key: "k", value: "v" }]);
  expect(warned).toHaveBeenCalledTimes(2);
  expect(warned.mock.calls[1]?.[1]).toEqual({ code: "CAIRN_TOPIC_SETTING" });
  await expect(client.configureTopic("t", { partitions: 2 })).rejects.toMatchObject({
    code: "invalid-topic",
  });
});

test("a list that is encoded in slices has every topic once", async () => {
  const cluster = await startCluster({ topics: { a: 1000, b: 1000, c: 1000, e: 1000, f: 2 } });
  onTestFinished(() => cluster.stop());
  const listed = (await cluster.client.listTopics()).map(
    (each) => each.name + each.partitions.length,
  );
  expect(listed.join()).toBe("a1000,b1000,c1000,default1,e1000,f2");
});

test("a machine gets committed transactions only, also across a restart", async () => {
  const dataDir = mkdtempSync(path.join(tmpdir(), "cairn-"));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  const address = `127.0.0.1:${(await findFreePorts(1))[0]}`;
  const options = { name: "n1", dataDir, address, peers: { n1: address } };
  const machine = recorder(["t"]);
  let node = await createNode({ ...options, machine: recorder(["t"]) });
  onTestFinished(async () => void (await node.stop()));
  const client = connect({ addresses: [address] });
  onTestFinished(() => client.close());
  await client.createTopic("t");
  await client.transaction(async (tx) => {
    await tx.topic("t").append([{ value: "a" }]);
    const aborted = client.transaction(async (other) => {
      await other.topic("t").append([{ value: "b" }]);
      await client.topic("t").append([{ value: "c" }]);
      await node.linearizable();
      await node.stop();
      node = await createNode({ ...options, machine });
      throw new RangeError();
    });
    await expect(aborted).rejects.toThrow(RangeError);
    await tx.topic("t").append([{ value: "d" }]);
  });
  await node.linearizable();
  expect(machine.got).toEqual(["t/0@2 c", "t/0@0 a", "t/0@4 d"]);
});
