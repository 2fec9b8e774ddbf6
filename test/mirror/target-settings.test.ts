import * as fc from "fast-check";
import { expect, test } from "vitest";
import type { TopicSettings } from "../../src/core/entries/topics.ts";
import { chooseSaferSettings } from "../../src/mirror/target-settings.ts";

const limit = fc.constantFrom(null, 1000, 2000);
const settings = fc.record({
  cleanup: fc.constantFrom("delete", "compact", "compact,delete"),
  retentionMs: limit,
  retentionBytes: limit,
  compactAfterMs: fc.constantFrom(0, 1000),
  tombstoneMs: fc.constantFrom(0, 1000),
});

/** How long or how much each kind of deletion leaves alone. */
function patience(given: Partial<TopicSettings>): number[] {
  const { retentionMs, retentionBytes, compactAfterMs, tombstoneMs, cleanup } = given;
  const ofCompaction = [compactAfterMs, tombstoneMs];
  return [
    ...[retentionMs, retentionBytes].map((each) => (cleanup === "compact" ? null : each)),
    ...ofCompaction.map((each) => (cleanup === "delete" ? null : each)),
  ].map((each) => Number(each ?? Infinity));
}

test("the target deletes exactly what both its own settings and the source's delete", async () => {
  await fc.assert(
    fc.property(settings, settings, (target, source) => {
      const merged = { ...source, ...chooseSaferSettings(target, source) };
      const longer = patience(target).map((each, nth) =>
        Math.max(each, patience(source)[nth] ?? 0),
      );
      expect(patience(merged)).toEqual(longer);
    }),
  );
});

test("nothing is replaced if both have the same settings", async () => {
  await fc.assert(
    fc.property(settings, (both) => void expect(chooseSaferSettings(both, both)).toEqual({})),
  );
});
