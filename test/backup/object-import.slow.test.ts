// All disks are lost, and the store has records that were offloaded after the last backup.

import { copyFileSync, renameSync } from "node:fs";
import path from "node:path";
import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { type ImportFlags, importObjects } from "../../src/cli/storage/object-import.ts";
import { restore } from "../../src/cli/storage/restore.ts";
import { startCluster, type TestCluster } from "../../src/exports/testing.ts";
import { temporaryFolder } from "../cli/temporary.ts";
import { ADDRESS, ObjectWorld, OffloadingNode } from "./offloading-node.ts";
import { BUCKET, serveS3 } from "./s3-server.ts";

const root = temporaryFolder();
let serial = 0;
const newPath = () => path.join(root, `d${++serial}`);
let target: TestCluster;
let world: ObjectWorld;
let node: OffloadingNode;
let topic: string;

beforeAll(async () => {
  target = await startCluster();
});
afterAll(() => target.stop());

function begin(): void {
  world = new ObjectWorld(newPath());
  node = new OffloadingNode(world);
  node.createOffloading("t", 5000);
  topic = `imported-${serial}`;
}
beforeEach(begin);

async function offload(...objects: string[]): Promise<void> {
  for (const keys of objects) {
    node.put("t", ...[...keys].map((key) => `${key}=value of ${key}`));
    node.offloadAll("t");
  }
  await world.publish();
}

const fileOf = (nth: number) => path.join(world.folder, world.names[nth] ?? "");

async function run(flags: ImportFlags = {}) {
  await target.client.createTopic(topic, { ifMissing: true });
  return importObjects(target.client, path.dirname(fileOf(0)), { topic, ...flags });
}

async function importedKeys(): Promise<string> {
  let keys = "";
  for await (const { key = [] } of target.client.topic(topic).read({ from: 0, follow: false }))
    keys += Buffer.from(key);
  return keys;
}

test("a restore names the newer records, and the import has exactly the committed ones that it lacks", async () => {
  const by = { producerId: 7, epoch: 0 };
  const end = (outcome: "commit" | "abort") => {
    node.control({
      kind: "transaction",
      change: { kind: "end", id: "x", by, outcome, raisesEpoch: false, commits: [] },
    });
    node.node.wait(100);
  };
  await serveS3(node.store);
  await offload("a");
  node.control({
    kind: "transaction",
    change: { kind: "init", id: "x", by: null, timeoutMs: 900_000, newProducerId: 7 },
  });
  node.putIn("x", by, 0, "t", "b");
  end("commit");
  node.putIn("x", by, 1, "t", "C");
  node.put("t", "d=1");
  await node.backUp();
  node.putIn("x", by, 2, "t", "E");
  end("commit");
  node.putIn("x", by, 3, "t", "f");
  end("abort");
  await offload("G", "H");
  const { newer } = await restore(BUCKET, newPath(), { address: ADDRESS });
  expect(newer?.topics).toMatchObject([
    { topic: "t", offsets: [{ startOffset: 5, endOffset: 11 }] },
  ]);
  await run({ after: String(newer?.after) });
  expect(await importedKeys()).toBe("CEGH");
});

test("a backup from before the first object needs the store's address", async () => {
  await serveS3(node.store);
  await node.backUp();
  await offload("ab");
  const newerWith = async (flags = {}) =>
    (await restore(BUCKET, newPath(), { address: ADDRESS, ...flags })).newer;
  expect((await newerWith())?.problem).toMatch(/--offload-to/);
  expect((await newerWith({ offloadTo: world.folder }))?.topics).toMatchObject([
    { offsets: [{ endOffset: 2 }] },
  ]);
});

test("neither an orphan nor a repeated import doubles a record", async () => {
  await offload("ab");
  await run();
  await offload("cd");
  copyFileSync(fileOf(1), `${fileOf(1)}0`);
  expect(await run()).toMatchObject({ appended: 2, skipped: 2 });
  await target.client.topic(topic).append([{ key: "!", value: "of a producer" }]);
  expect(await run()).toMatchObject({ appended: 0, skipped: 4 });
  await offload("ef");
  await expect(run()).rejects.toThrow("has other records");
  expect(await importedKeys()).toBe("abcd!");
});

test("a gap is an error unless it is allowed", async () => {
  await offload("a", "b", "c");
  renameSync(fileOf(1), newPath());
  await expect(run()).rejects.toThrow("partition 0: offset 1");
  expect((await run({ allowMissing: true })).missing).toHaveLength(1);
  expect(await importedKeys()).toBe("ac");
});

test("the objects of a cluster and of its copy are not mixed", async () => {
  await offload("ab");
  const other = fileOf(0);
  begin();
  await offload("xy");
  copyFileSync(other, `${fileOf(0)}0`);
  await expect(run()).rejects.toThrow("different records at the same offsets");
});

test("the address of a whole store gets the folders of its topics as an answer", async () => {
  await offload("a");
  const hint = `${path.dirname(fileOf(0))} has those of t`;
  await expect(importObjects(target.client, world.folder, { topic })).rejects.toThrow(hint);
});
