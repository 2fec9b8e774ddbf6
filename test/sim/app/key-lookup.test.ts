// The latest value of a key, against a simulated cluster, in which compaction comes quickly.

import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";

import { lookUpKey } from "../../../src/client/reads/key-lookup.ts";
import { alone, until } from "./worker-tools.ts";

test(
  "a key has the same answer before and after compaction",
  alone(async (client) => {
    await client.createTopic("t", { partitions: 2, settings: { cleanup: "compact" } });
    const topic = client.topic("t");
    await topic.append(["old", "new"].map((value) => ({ key: "plum", value })));
    await topic.append(["old", null].map((value) => ({ key: "fig", value })));
    for (const partition of [1, 0]) {
      await sleep(10);
      await topic.append([{ key: "pear", value: `in ${partition}` }], { partition });
    }
    const lookUpAll = () =>
      Array.fromAsync(["plum", "fig", "plu", "pear"], async (key) => {
        const { state, record, warnings } = await lookUpKey(client, "t", key);
        return [state, record?.text(), ...warnings];
      });
    const answers = [
      ["found", "new"],
      ["deleted", ""],
      ["missing", undefined],
      ["found", "in 0", expect.stringContaining("partitions 0, 1")],
    ];
    expect(await lookUpAll()).toEqual(answers);
    await until(() =>
      sleep(60_000).then(async () => (await Array.fromAsync(topic.read())).length === 4),
    );
    expect(await lookUpAll()).toEqual(answers);

    await client.transaction(async (tx) => {
      await tx.topic("t").append([{ key: "plum", value: "uncommitted" }]);
      expect((await lookUpAll())[0]).toEqual([
        "found",
        "new",
        expect.stringContaining("open transaction"),
      ]);
    });
  }),
);
