// These benchmarks call the product with stand-ins that the compiler cannot check.

import { expect, test } from "vitest";
import { STATE_PARTS } from "../../../bench/state.ts";
import { measureWatchers } from "../../../bench/watchers.ts";

test("the cost of observing a call is measured", () => {
  expect(measureWatchers()).toHaveLength(3);
});

test("the steps with many topics are measured, Kafka's Metadata among them", async () => {
  expect(JSON.stringify(await STATE_PARTS.topics(true))).toContain("Metadata");
});
