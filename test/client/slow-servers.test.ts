import { expect, test } from "vitest";
import { Routes } from "../../src/client/connection/routes.ts";
import { CairnError } from "../../src/client/errors.ts";

test("attempts get longer after repeated timeouts, and not after refusals", async () => {
  const time = { now: () => 0, pause: () => Promise.resolve() };
  const route = new Routes([], null, null, time).toAny();
  const factors: number[] = [];
  for (const code of ["overloaded", "overloaded", ...Array(5).fill("deadline-exceeded")]) {
    await route.failed(new CairnError(code, ""));
    factors.push(route.timeoutFactor());
  }
  expect(factors).toEqual([1, 1, 1, 2, 4, 8, 8]);
});
