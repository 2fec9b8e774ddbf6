// The search's shortcut, which skips bytes without the text's longest word, must not lose a match.

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { recordFrom } from "../../src/client/reads/reader.ts";
import { searchFor } from "../../src/console/record-search.ts";

test("a search finds exactly the values that have its text, in any case", async () => {
  const letters = (minLength: number, maxLength: number) =>
    fc.string({ unit: fc.constantFrom(..."gGhH1\u0011-é"), minLength, maxLength });
  const property = fc.property(
    letters(0, 40),
    letters(1, 4),
    fc.constantFrom(0, 600),
    (end, text, padding) => {
      const value = "x".repeat(padding) + end;
      const record = recordFrom({ offset: 0, timestampMs: 0, value: Buffer.from(value) });
      const isFound = searchFor(text)(Object.assign(record, { partition: 0 }));
      expect(isFound).toBe(value.toLowerCase().includes(text.toLowerCase()));
    },
  );
  await fc.assert(property, { seed: 1, numRuns: 5000 });
});
