// A wrong path on all members is a fault only while the log lists an object in the right one.

import { expect, test } from "vitest";
import { nameOf } from "../../../sim/clients/client-topics.ts";
import { WrongStores } from "../../../sim/cluster/store-faults.ts";

test.each([
  ["keeps", 4, { path: expect.any(String) }],
  ["ends", 5, {}],
])("a restore %s the fault if its backup has an object of topic %i", (_what, topic, settings) => {
  const topics = [{ name: nameOf(4), offloadedBytes: 1 }];
  const host = { topicMetrics: () => ({ topics }) };
  const computer = { host, storeSettings: {}, crashFor: () => undefined };
  const faults = new WrongStores([computer as never]);
  faults.begin({ kind: "wrong-store", node: null, how: "path", topic: 4, atMs: 0, forMs: 1 }, null);
  faults.restored([{ topic: nameOf(topic) } as never]);
  expect(computer.storeSettings).toEqual(settings);
});
