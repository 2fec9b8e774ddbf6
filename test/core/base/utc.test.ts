// Dates as text, compared with the built-in Date.

import fc from "fast-check";
import { expect, test } from "vitest";
import { utcText } from "../../../src/core/base/encoding/utc.ts";
import type { WallMs } from "../../../src/core/base/ids.ts";
import { cases } from "../../effort.ts";

test("a date has the same text as with Date, to the second", () => {
  fc.assert(
    fc.property(fc.integer({ min: 0, max: Date.UTC(9999, 11, 31) }), (ms) => {
      expect(utcText(ms as WallMs)).toBe(`${new Date(ms).toISOString().slice(0, 19)}Z`);
    }),
    { numRuns: cases(2000) },
  );
  expect(utcText(Date.UTC(2024, 1, 29) as WallMs)).toBe("2024-02-29T00:00:00Z");
});
