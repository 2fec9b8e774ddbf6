import { expect, test } from "vitest";
import type { ValueRefusal } from "../../src/agent/config/setting-values.ts";
import { topicList } from "../../src/agent/config/topic-list.ts";

test.each<[unknown]>([
  ["a:3:cleanup=compact,delete:retention=1d, b:cleanup=compact,deleted"],
  [["a:3:cleanup=compact,delete:retention=1d", "b:cleanup=compact", "deleted"]],
])("%j declares three topics", (given) => {
  expect(topicList(given)).toMatchObject([
    { name: "a", partitions: 3, settings: { cleanup: "compact,delete", retentionMs: 86_400_000 } },
    { name: "b", settings: { cleanup: "compact" } },
    { name: "deleted" },
  ]);
});

test.each<[unknown, string]>([
  ["a:3:1", "leave out the number of replicas"],
  ["a:0", "expected 1 to 1000 partitions"],
  ["a,A", "listed twice"],
  ["a,,b", "needs a name"],
  ["a b", "consists of letters"],
  ["default", "always exists"],
  ["a:compact", "the settings are retention,"],
  ["a:retention=7", "retention: expected a time"],
  [[{ a: "3" }], "expected NAME"],
])("%j is refused", (given, why) => {
  expect((topicList(given) as ValueRefusal).why).toContain(why);
});
