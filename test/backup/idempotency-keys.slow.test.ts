// A restored log knows the idempotency keys of exactly the records that it has.

import path from "node:path";
import { expect, test } from "vitest";
import { RequestHashes } from "../../src/api/service/appends/idempotency-keys.ts";
import { sha256Of } from "../../src/backup/sha256.ts";
import { restore } from "../../src/cli/storage/restore.ts";
import { IDEMPOTENCY_WINDOW_MS_MAX } from "../../src/core/entries/idempotency.ts";
import { draftOf } from "../../src/core/entries/record-batch.ts";
import type { FoundPartition } from "../../src/core/state/topic-state.ts";
import { temporaryFolder } from "../cli/temporary.ts";
import { ArchivedNode, addressOf, clientOf, recordsOf } from "./archived-node.ts";
import { BUCKET, serveS3 } from "./s3-server.ts";

const folder = temporaryFolder();
const recordsFor = (key: string) => [{ key: Buffer.from(key), value: Buffer.from("1") }];

test.each([
  ["its end", null],
  ["a time in its archive", 0],
  ["a time in its log", 2],
])("a restore of a backup to %s", async (name, last) => {
  const node = new ArchivedNode(await addressOf());
  await serveS3(node.store);
  node.create("orders", { idempotencyWindowMs: IDEMPOTENCY_WINDOW_MS_MAX });
  const { topicId: id } = node.node.host.partition({
    name: "orders",
    partition: 0,
  }) as FoundPartition;
  const keys = ["a", "b", "c", "d"];
  const times = keys.map((key) => {
    const hashes = new RequestHashes(sha256Of, key, { id, partition: null }, recordsFor(key));
    node.putDraft("orders", (now) => ({
      ...draftOf(recordsFor(key), now),
      idempotency: hashes.first(1),
    }));
    const time = node.time();
    if (key === "b") node.churn();
    return time;
  });
  await node.backUp();
  const address = await addressOf();
  const until = last !== null && { until: times[last] as string };
  const { into } = await restore(BUCKET, path.join(folder, name), { ...until, address });
  const client = await clientOf(into, address);
  const isKnown = [];
  for (const [offset, idempotencyKey] of keys.entries()) {
    const [part] = await client
      .topic("orders")
      .append(recordsFor(idempotencyKey), { idempotencyKey });
    isKnown.push(part.offset === offset);
  }
  expect(isKnown).toEqual(keys.map((_, nth) => nth <= (last ?? 3)));
  expect(await recordsOf(client)).toEqual({ orders: ["a=1", "b=1", "c=1", "d=1"] });
});
