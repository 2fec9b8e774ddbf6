// Restores to times at which the markers of transactions are gone. Each transaction writes its name
// as a debit, and half a second later as a credit. Its timeout is a second.

import { existsSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { restore } from "../../src/cli/storage/restore.ts";
import type { Offset, PartitionId } from "../../src/core/base/ids.ts";
import { temporaryFolder } from "../cli/temporary.ts";
import { ArchivedNode, addressOf, clientOf, recordsOf } from "./archived-node.ts";
import { BUCKET, serveS3 } from "./s3-server.ts";

const folder = temporaryFolder();
let serial = 0;
const newPath = () => path.join(folder, `d${++serial}`);
const TOPICS = ["debits", "credits"];

async function bank({ raisesEpoch = false, compacted = TOPICS } = {}) {
  const node = new ArchivedNode(await addressOf());
  await serveS3(node.store);
  for (const name of TOPICS)
    node.create(name, compacted.includes(name) ? { cleanup: "compact", compactAfterMs: 0 } : {});
  const id = "p";
  const init = { kind: "init", id, by: null, timeoutMs: 1000, newProducerId: 7 } as const;
  node.control({ kind: "transaction", change: init });
  let count = 0;
  /** Returns a time between the two records. A `group` moves to offset 1 of the debits. */
  const transfer = (name: string, ...groups: string[]): number => {
    const by = { producerId: 7, epoch: raisesEpoch ? count : 0 };
    const sequence = raisesEpoch ? 0 : count;
    count++;
    node.putIn(id, by, sequence, "debits", name);
    node.node.wait(500);
    const middle = node.node.wall.now - 250;
    node.putIn(id, by, sequence, "credits", name);
    const offsets = [{ partition: 1 as PartitionId, offset: 1 as Offset, metadata: "" }];
    const commits = groups.map((group) => ({ kind: "commit", group, by: null, offsets }) as const);
    const change = { kind: "end", id, by, outcome: "commit", raisesEpoch, commits } as const;
    node.control({ kind: "transaction", change });
    return middle;
  };
  const compact = () => {
    node.node.wait(20_000);
    transfer("later");
    for (let round = 0; round < 3; round++) {
      for (const name of compacted) node.put(name, "hot=1", "hot=1");
      node.churn();
    }
  };
  return { node, transfer, compact };
}

async function restoredTo(time: number | string, exact = false) {
  const [address, until] = [await addressOf(), new Date(time).toISOString()];
  // Compaction has removed values, which --exact would refuse.
  const result = await restore(BUCKET, newPath(), { address, until, exact, allowMissing: exact });
  const { debits = [], credits = [] } = await recordsOf(await clientOf(result.into, address));
  expect(credits).toEqual(debits);
  return { ...result, names: debits.map((record) => record.split("=")[0]) };
}

test("a producer's transactions are hidden whole, back to its last pause, until their timeout is over", async () => {
  const { node, transfer, compact } = await bank();
  transfer("old");
  node.node.wait(15_000);
  transfer("near", "group");
  const middle = transfer("recent");
  compact();
  await node.backUp();
  expect(await restoredTo(middle + 11_000)).toMatchObject({
    names: ["old"],
    hidden: TOPICS.map((topic) => ({ topic, startOffset: 2, endOffset: 5 })),
    rewound: ["group group"],
  });
  expect((await restoredTo(middle + 12_000, true)).names).toEqual(["old", "near", "recent"]);
});

test("a producer that raises its epoch loses one transaction at most, and only within its timeout", async () => {
  const { node, transfer, compact } = await bank({ raisesEpoch: true });
  transfer("near");
  const middle = transfer("recent");
  compact();
  await node.backUp();
  expect((await restoredTo(middle + 1000)).names).toEqual(["near"]);
  expect(await restoredTo(middle + 12_000)).toMatchObject({
    names: ["near", "recent"],
    hidden: [],
    assumesTimeout: true,
  });
});

test("a transaction whose outcome went with a deleted topic is hidden in its other topics too", async () => {
  const { node, transfer, compact } = await bank({ compacted: ["debits"] });
  node.create("padding");
  const middle = transfer("first");
  // These records keep the file from being merged after the deletion.
  node.put("padding", ...Array<string>(6).fill(`k=${"x".repeat(900)}`));
  compact();
  node.delete("debits");
  node.node.wait(110);
  await node.backUp(undefined, 0);
  const { hidden } = await restoredTo(middle + 270);
  expect(hidden.map(({ topic }) => topic).sort()).toEqual(["credits", "debits"]);
});

test("--exact refuses an inexact time, creates nothing, and names a time that it accepts", async () => {
  const { node, transfer, compact } = await bank();
  transfer("old", "group");
  await node.backUp();
  const until = new Date(transfer("recent", "group") + 1000).toISOString();
  compact();
  await node.backUp();
  const into = newPath();
  const refusal = await restore(BUCKET, into, { until, exact: true }).catch(String);
  expect(refusal).toContain("topic credits, partition 0: offset 2");
  expect(existsSync(into)).toBe(false);
  const [, time = ""] = /--exact --until (\S+)/.exec(String(refusal)) ?? [];
  expect(await restoredTo(time, true)).toMatchObject({ names: ["old"], hidden: [], rewound: [] });
  await expect(restore(BUCKET, into, { exact: true })).rejects.toThrow("it needs --until");
});
