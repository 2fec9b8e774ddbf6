// How long the console keeps a sample of the cluster.

import { afterEach, expect, test, vi } from "vitest";
import { sampled } from "../../src/console/monitor.ts";

afterEach(() => void vi.restoreAllMocks());

test("an answer that waited for an outage is replaced at once, but a cluster that stays slow is asked less", async () => {
  let [nowMs, takesMs, samples] = [0, 10, 0];
  vi.spyOn(performance, "now").mockImplementation(() => nowMs);
  const sample = sampled(async () => {
    nowMs += takesMs;
    return ++samples;
  });
  expect([await sample(), await sample()]).toEqual([1, 1]);
  [nowMs, takesMs] = [2000, 6000];
  expect([await sample(), await sample(), await sample()]).toEqual([2, 3, 3]);
  nowMs += 24_000;
  expect(await sample()).toBe(4);
});
