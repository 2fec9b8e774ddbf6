// During a run, the time of day and random numbers are not available; afterwards they are again.

import { expect, test } from "vitest";

import { withDeterminismGuard } from "../../../sim/observe/determinism-guard.ts";

const sources: Readonly<Record<string, () => unknown>> = {
  "Date.now": () => Date.now(),
  "new Date": () => new Date(),
  "Math.random": () => Math.random(),
  "performance.now": () => performance.now(),
  "process.hrtime": () => process.hrtime(),
  setTimeout: () => setTimeout(() => undefined, 0),
  setImmediate: () => setImmediate(() => undefined),
  queueMicrotask: () => queueMicrotask(() => undefined),
  "process.nextTick": () => process.nextTick(() => undefined),
  "crypto.randomUUID": () => crypto.randomUUID(),
  "crypto.getRandomValues": () => crypto.getRandomValues(new Uint8Array(1)),
};

test.each(Object.keys(sources))("%s throws inside a run and works after it", (name) => {
  const touch = sources[name] as () => unknown;
  withDeterminismGuard(() => expect(touch).toThrow("simulation"));
  expect(touch).not.toThrow();
});

test("the original functions are restored if the run throws", () => {
  const random = Math.random;
  const boom = () => {
    throw new Error("boom");
  };
  expect(() => withDeterminismGuard(boom)).toThrow("boom");
  expect(Math.random).toBe(random);
});
