// The flags and tables of `cairn topics`.

import { expect, test } from "vitest";
import { placeFlagsOf } from "../../src/cli/hints.ts";
import { drawTopic, drawTopics, titleOf } from "../../src/cli/topics.ts";
import { TOPIC_SETTINGS } from "../../src/core/entries/topics.ts";
import { settingsOf, sizeOf, timeOf } from "../../src/terminal/notation/topic-settings.ts";

test("flags become settings, and only those that were given", () => {
  expect(settingsOf({})).toEqual({});
  expect(settingsOf({ retention: "7d", retentionBytes: "10G", cleanup: "delete,compact" })).toEqual(
    {
      retentionMs: 604_800_000,
      retentionBytes: 10 * 1024 ** 3,
      cleanup: "compact,delete",
    },
  );
  expect(settingsOf({ retention: "unlimited", compactAfter: "90s" })).toEqual({
    retentionMs: null,
    compactAfterMs: 90_000,
  });
  expect([sizeOf("--a", "500MB"), sizeOf("--a", "4096")]).toEqual([500 * 1024 ** 2, 4096]);
});

test.each([
  () => timeOf("--retention", "7"),
  () => timeOf("--retention", "1y"),
  () => sizeOf("--retention-bytes", "many"),
  () => settingsOf({ cleanup: "shred" }),
  () => settingsOf({ tombstones: "7" }),
  () => settingsOf({ compression: "brotli" }),
  () => placeFlagsOf({ partition: "1" }),
  () => placeFlagsOf({ topic: "orders", partition: "-1" }),
])("a wrong flag is refused: %s", (call) => {
  expect(call).toThrow(/^--[a-z-]+: /);
});

test("tables show each topic, and each partition of one", async () => {
  const bounds = { startOffset: 1000, endOffset: 35_490 };
  const settings = { ...TOPIC_SETTINGS, retentionMs: 604_800_000, recordBytesMax: 2 ** 20 };
  const topic = { name: "orders", id: 3, createdMs: 0, settings };
  const lines = drawTopic({ ...topic, partitions: [bounds, { startOffset: 0, endOffset: 0 }] });
  expect(lines).toEqual([
    "orders: cleanup delete, retention 7d, records up to 1M; created 1970-01-01T00:00:00.000Z",
    "partition  first offset  end offset  offsets",
    "0          1000          35490       34,490",
    "1          0             0           0",
  ]);
  const compacted = { ...topic, settings: { ...settings, cleanup: "compact" }, partitions: [] };
  expect(drawTopic(compacted as never)[0]).toContain("cleanup compact, retention 7d (no effect)");
  expect(await drawTopics([{ ...topic, partitions: [bounds, bounds] }])).toEqual([
    "topic   partitions  offsets",
    "orders  2           68,980",
  ]);
  expect(titleOf({ ...topic, partitions: [bounds] })).toBe(
    "the topic orders with up to 34,490 records",
  );
  const one = { startOffset: 4, endOffset: 5 };
  expect(titleOf({ ...topic, partitions: [one] })).toBe("the topic orders with up to 1 record");
});

test("a topic shows its bytes on disk beside those of its records", () => {
  const settings = settingsOf({ compression: "gzip" });
  const packed = { startOffset: 0, endOffset: 9, recordBytes: 4096, sizeBytes: 1024 };
  const partitions = [packed, { startOffset: 0, endOffset: 1, recordBytes: 512, sizeBytes: 512 }];
  expect(drawTopic({ name: "orders", id: 3, createdMs: 0, settings, partitions })).toEqual([
    "orders: cleanup delete, compression gzip; created 1970-01-01T00:00:00.000Z",
    "4.5 KiB of records take 1.5 KiB on disk",
    "partition  first offset  end offset  offsets  record bytes  bytes on disk",
    "0          0             9           9        4,096         1,024",
    "1          0             1           1        512           512",
  ]);
});
