// Timers that fire at the same moments.

import { afterEach, beforeEach, expect, test, vi } from "vitest";

import { SharedInterval } from "../../src/adapters/shared-interval.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] }));
afterEach(() => void vi.useRealTimers());

test("timers that start at different moments fire together, until they are stopped", () => {
  const beats = new Map<string, number[]>();
  const begin = (name: string, everyMs: number) => {
    beats.set(name, []);
    return new SharedInterval(everyMs, () => void beats.get(name)?.push(performance.now()));
  };
  vi.advanceTimersByTime(7);
  const first = begin("first", 250);
  vi.advanceTimersByTime(430);
  // Too little is left to the next multiple: it waits for the one after.
  const second = begin("second", 250);
  const third = begin("third", 1000);
  vi.advanceTimersByTime(1600);
  expect(Object.fromEntries(beats)).toEqual({
    first: [250, 500, 750, 1000, 1250, 1500, 1750, 2000],
    second: [750, 1000, 1250, 1500, 1750, 2000],
    third: [1000, 2000],
  });
  for (const each of [first, second, third]) each.stop();
  vi.advanceTimersByTime(5000);
  expect([...beats.values()].flat()).toHaveLength(16);
});

test("a timer with nothing due beats every five seconds, until work is due or it is woken", () => {
  const beats: number[] = [];
  let dueAt = Infinity;
  const beat = () => void beats.push(performance.now());
  const timer = new SharedInterval(250, beat, () => dueAt - performance.now());
  vi.advanceTimersByTime(11_010);
  dueAt = 17_300;
  timer.wake();
  vi.advanceTimersByTime(6800);
  expect(beats).toEqual([250, 5000, 10_000, 11_250, 15_000, 17_300, 17_500, 17_750]);
  timer.stop();
  timer.wake();
  expect(vi.getTimerCount()).toBe(0);
});

test("a beat may stop its timer", () => {
  const timer = new SharedInterval(250, () => timer.stop());
  vi.advanceTimersByTime(250);
  expect(vi.getTimerCount()).toBe(0);
});
