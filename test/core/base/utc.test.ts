import { expect, test } from "vitest";
import { withDeterminismGuard } from "../../../sim/observe/determinism-guard.ts";
import { exactUtcText, utcText } from "../../../src/core/base/encoding/utc.ts";

test("a time has a text, also inside a simulation", () => {
  const ms = Date.UTC(2024, 1, 29, 10, 5, 0, 250);
  expect(withDeterminismGuard(() => [utcText(ms), exactUtcText(ms)])).toEqual([
    "2024-02-29T10:05:00Z",
    "2024-02-29T10:05:00.250Z",
  ]);
});

test("a peer's time beyond the calendar does not throw", () => {
  expect(utcText(Number.MAX_SAFE_INTEGER)).toBe("9007199254740991");
});
