// Listeners of the event loop's rounds.

import { setImmediate as nextRound, setTimeout as sleep } from "node:timers/promises";
import { expect, test, vi } from "vitest";
import { onEachRound } from "../../src/adapters/loop-rounds.ts";

test("listeners still run after a test in their process has used fake timers", async () => {
  const realSleep = sleep;
  let rounds = 0;
  onEachRound(() => rounds++);
  vi.useFakeTimers();
  await realSleep(5).finally(() => vi.useRealTimers());
  const before = rounds;
  await nextRound();
  await nextRound();
  expect(rounds).toBeGreaterThan(before);
});
