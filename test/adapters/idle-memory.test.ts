// When an agent collects garbage on its own.

import { expect, test, vi } from "vitest";
import { IdleMemory, ownMemory } from "../../src/agent/idle-memory.ts";

const MIB = 1024 * 1024;
const AFTER_LOAD = {
  rssMib: 300,
  heapMib: 80,
  busy: 0.02,
  entries: 0,
  timeoutMs: 1000,
  polls: 50,
  memoryMib: 1024,
};

test.each([
  ["once after a load, even if that frees nothing", {}, 1],
  ["not in a short break", { polls: 3 }, 0],
  ["not while records arrive", { entries: 50 }, 0],
  ["not while clients read", { busy: 0.5 }, 0],
  ["not for a small gain", { rssMib: 140 }, 0],
  ["for that gain if it has little memory", { rssMib: 140, memoryMib: 244 }, 1],
  ["not if the memory is unknown", { rssMib: Number.NaN }, 0],
  ["not with a large heap", { heapMib: 250 }, 0],
  ["not with a short election timeout", { timeoutMs: 150 }, 0],
])("an agent collects garbage %s", (_, changes, collections) => {
  const { rssMib, heapMib, busy, entries, timeoutMs, polls, memoryMib } = {
    ...AFTER_LOAD,
    ...changes,
  };
  const usage = { rss: 120 * MIB, heapUsed: heapMib * MIB };
  const collect = vi.fn();
  const idle = new IdleMemory(
    timeoutMs,
    { usage: () => usage, busyShare: () => busy, collect },
    memoryMib * MIB,
  );
  usage.rss = rssMib * MIB;
  for (let nth = 1; nth <= polls; nth++) idle.poll(nth * entries);
  expect(collect).toHaveBeenCalledTimes(collections);
});

test("the collection frees garbage of this process", async () => {
  const freed = vi.fn();
  const registry = new FinalizationRegistry(freed);
  registry.register({}, "garbage");
  ownMemory().collect();
  await vi.waitFor(() => expect(freed).toHaveBeenCalledWith("garbage"), 20_000);
  // The registry itself must live until here.
  registry.unregister(freed);
});
