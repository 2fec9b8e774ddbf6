// The lag of the event loop, which is measured without a timer.

import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { Metrics } from "../../../src/adapters/telemetry/metrics.ts";

test("a blocked round is the maximum until the next scrape, and a sleep is no lag", async () => {
  const metrics = new Metrics("0.0.0");
  const scrapeMax = async () =>
    Number(/^nodejs_eventloop_lag_max_seconds (.*)/m.exec(await metrics.text())?.[1]);
  await sleep(10);
  // Other test files in this process have blocked the loop, too.
  await scrapeMax();
  for (const until = performance.now() + 1000; performance.now() < until;)
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50);
  await sleep(10);
  const blocked = await scrapeMax();
  expect(blocked).toBeGreaterThan(0.99);
  await sleep(1000 * blocked + 100);
  expect(await scrapeMax()).toBeLessThan(blocked);
});
