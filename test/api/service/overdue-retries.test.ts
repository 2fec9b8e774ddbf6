// Which retries the metrics count as overdue.

import { expect, test } from "vitest";
import { OverdueRetries } from "../../../src/adapters/telemetry/overdue-retries.ts";

test("a retry is overdue after its delay, however busy the other partitions are", () => {
  const overdue = new OverdueRetries();
  const scrape = (second: number, topicId = 1) => {
    // Partition 0 gets a retry each second, and finishes it in time. Partition 1 gets one, and is stuck.
    const endOffsets = [second, second < 10 ? 0 : 1];
    const nextOffsets = [Math.max(0, second - 60), 0];
    const progress = { group: "g", topic: "t", topicId, delayMs: 60_000, endOffsets, nextOffsets };
    overdue.sample([progress], second * 1000);
    return overdue.count(progress, second * 1000);
  };
  const counts = Array.from({ length: 200 }, (_, second) => scrape(second));
  expect(counts).toEqual([...Array(70).fill(0), ...Array(130).fill(1)]);
  expect(scrape(200, 2), "a topic that was created again").toBe(0);
});
