// Work with a timeout, which must not depend on the garbage collector.

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, onTestFinished, test, vi } from "vitest";

import { stopperOf, within } from "../../src/client/abort-signals.ts";

setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc") as () => void;

const turn = () => new Promise((resolve) => setImmediate(resolve));

test("work ends at its timeout although nothing else refers to the timer", async () => {
  const given = new AbortController();
  await within(50, given.signal, async (signal) => {
    while (!signal.aborted) {
      collectGarbage();
      await turn();
    }
  });
  expect(given.signal.aborted).toBe(false);
});

test("work ends when the given signal is aborted, before or while it runs", async () => {
  const given = new AbortController();
  const seen = await within(2 ** 30, given.signal, async (signal) => {
    const before = signal.aborted;
    given.abort();
    return [before, signal.aborted];
  });
  expect(seen).toEqual([false, true]);
  expect(await within(2 ** 30, given.signal, async ({ aborted }) => aborted)).toBe(true);
});

test("a signal that repeats within a second is one request to stop", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const most = process.getMaxListeners();
  const { signal } = stopperOf(undefined, ["SIGURG"]);
  process.emit("SIGURG");
  vi.advanceTimersByTime(999);
  expect([signal.aborted, process.emit("SIGURG")]).toEqual([true, true]);
  vi.advanceTimersByTime(1);
  expect([process.emit("SIGURG"), process.getMaxListeners()]).toEqual([false, most]);
});
