import { getHeapSpaceStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";
import { ClosableLoop } from "../../src/client/groups/closable-loop.ts";
import { OpenTasks } from "../../src/client/open-tasks.ts";

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc");
const BATCHES = 100;
const BATCH_BYTES = 80_000;

const measureOldBytes = () =>
  getHeapSpaceStatistics().find((space) => space.space_name === "old_space")?.space_used_size ?? 0;

test("the batches of a consume loop die young", async () => {
  async function* makeBatches() {
    for (let nth = 0; nth < BATCHES; nth++) yield new Array(BATCH_BYTES / 8).fill(nth);
  }
  collect();
  const before = measureOldBytes();
  let count = 0;
  for await (const batch of new ClosableLoop(new OpenTasks()).markBody(makeBatches())) {
    expect(batch[0]).toBe(count++);
    if (count % 20 === 0) collect({ type: "minor" });
  }
  expect(count).toBe(BATCHES);
  expect(measureOldBytes() - before).toBeLessThan((BATCHES * BATCH_BYTES) / 4);
});
