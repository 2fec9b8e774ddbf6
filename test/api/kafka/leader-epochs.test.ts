// A consumer that has read records which a restore has lost must learn where they began (KIP-320).

import path from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { loadAgentConfig } from "../../../src/agent/config/config.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import {
  Fetch,
  ListOffsets,
  OffsetForLeaderEpoch,
} from "../../../src/api/kafka/protocol/record-apis.ts";
import { restore } from "../../../src/cli/storage/restore.ts";
import { connect } from "../../../src/client/client.ts";
import type { WallMs } from "../../../src/core/base/ids.ts";
import { termAfterLoss } from "../../../src/core/entries/founding.ts";
import { killNode, startNode } from "../../../src/testing/test-node.ts";
import { ArchivedNode, addressOf } from "../../backup/archived-node.ts";
import { BUCKET, serveS3 } from "../../backup/s3-server.ts";
import { temporaryFolder } from "../../cli/temporary.ts";
import { RawClient } from "./raw-client.ts";

const folder = temporaryFolder();

/** Restores the backup, starts its node, and appends 30 records to each topic. */
async function restored(name: string) {
  const [address, broker] = [await addressOf(), await addressOf()];
  const { into } = await restore(BUCKET, path.join(folder, name), { address });
  const settings = {
    "node-name": "a",
    "data-dir": into,
    "election-timeout-ms": 100,
    peers: { a: address },
    "kafka-addr": broker,
    "kafka-plaintext": true,
  };
  const config = loadAgentConfig(settings, {}, { originOf: () => "test", securesLinks: true });
  const node = await startNode(config, { notice: () => undefined }, () => false);
  const [client, kafka] = [connect({ addresses: [address] }), new RawClient(broker)];
  onTestFinished(async () => {
    client.close();
    kafka.close();
    await killNode(node);
  });
  const records = ["x", "y", "z"].map((key) => ({ key, value: "new" }));
  for (let batch = 0; batch < 10; batch++)
    for (const topic of ["orders", "prices", "default"]) await client.topic(topic).append(records);
  const { topics } = await kafka.send(ListOffsets, {
    topics: [{ name: "orders", partitions: [{ partitionIndex: 0, timestamp: -1 }] }],
  });
  const endOf = async (topic: string, leaderEpoch: number) => {
    const partitions = [{ partition: 0, currentLeaderEpoch: -1, leaderEpoch }];
    const response = await kafka.send(OffsetForLeaderEpoch, { topics: [{ topic, partitions }] });
    return response.topics[0]?.partitions[0]?.endOffset;
  };
  return { client, kafka, endOf, epoch: topics[0]?.partitions[0]?.leaderEpoch ?? -1 };
}

test("each epoch that a client may have seen ends where the restored records end", async () => {
  const source = new ArchivedNode(await addressOf());
  await serveS3(source.store);
  source.create("orders");
  source.create("prices", { cleanup: "compact", compactAfterMs: 0 });
  source.put("orders", ...Array<string>(10).fill("k=saved"));
  source.put("prices", "a=1", "b=1", "b=2", "b=3", "b=4", "c=1", "b=5");
  source.churn();
  const { term } = (await source.backUp()).backup;

  const first = await restored("first");
  // The old cluster may have had many more elections after the backup.
  for (const seen of [term, term + 1, term + 10_000]) {
    const ends = ["orders", "prices", "default"].map((topic) => first.endOf(topic, seen));
    expect(await Promise.all(ends)).toEqual([10, 7, 0]);
  }
  const end = await first.client.topic("orders").checkTail({ partition: 0 });
  expect(await first.endOf("orders", first.epoch)).toBe(end);
  const partitions = [{ partition: 0, currentLeaderEpoch: term + 2, fetchOffset: 20 }];
  const { responses } = await first.kafka.send(Fetch, {
    topics: [
      {
        topic: "orders",
        partitions: partitions.map((each) => ({ ...each, partitionMaxBytes: 1 })),
      },
    ],
  });
  expect(responses[0]?.partitions[0]?.errorCode).toBe(ERROR.fencedLeaderEpoch);
  await first.client.topic("orders").trim(14, { partition: 0 });
  expect(await first.endOf("orders", term)).toBe(14);

  // The same backup is restored again a minute later, after clients have used the first cluster.
  vi.useFakeTimers({ toFake: ["Date"], now: Date.now() + 60_000, shouldAdvanceTime: true });
  onTestFinished(() => void vi.useRealTimers());
  const second = await restored("second");
  expect(second.epoch).toBeGreaterThan(first.epoch);
  expect(await second.endOf("orders", first.epoch)).toBe(10);
});

test("a wrong clock gives neither a known term nor one beyond Kafka's 31 bits", () => {
  const at = (year: string) => termAfterLoss(7, Date.parse(year) as WallMs);
  expect([at("1970"), at("2026"), at("2200")]).toEqual([8, 365 * 86_400, 8]);
});
