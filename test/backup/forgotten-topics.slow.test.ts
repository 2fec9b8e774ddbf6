// Restores to a time at which a topic existed that was deleted long before the backup.

import path from "node:path";
import { expect, test } from "vitest";
import { restore } from "../../src/cli/storage/restore.ts";
import { temporaryFolder } from "../cli/temporary.ts";
import { ArchivedNode, addressOf } from "./archived-node.ts";
import { BUCKET, serveS3 } from "./s3-server.ts";

const folder = temporaryFolder();
const DAY_MS = 24 * 3_600_000;

async function restoreAfter(days: number) {
  const address = await addressOf();
  const node = new ArchivedNode(address);
  await serveS3(node.store);
  for (const name of ["kept", "gone"]) {
    node.create(name);
    node.put(name, "a=1");
  }
  const until = node.time();
  node.delete("gone");
  for (let day = 0; day < 2 * days; day++) {
    node.node.wall.step(DAY_MS / 2);
    node.put("kept", "b=2");
  }
  for (let round = 0; round < 3; round++) node.churn();
  await node.backUp();
  return restore(BUCKET, path.join(folder, `after-${days}`), { address, until });
}

test("a restore names a topic that was deleted a few days before the backup", async () => {
  const { missing, mayLackTopics } = await restoreAfter(3);
  expect(missing.map(({ topic }) => topic)).toContain("gone");
  expect(mayLackTopics).toBeUndefined();
});

test("a restore warns if the backup may have forgotten such a topic", async () => {
  const { missing, mayLackTopics } = await restoreAfter(8);
  expect(missing.map(({ topic }) => topic)).not.toContain("gone");
  expect(mayLackTopics).toBe(true);
});
