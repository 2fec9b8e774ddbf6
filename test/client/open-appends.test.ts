import { expect, test } from "vitest";
import { OpenAppends } from "../../src/client/appends/open-appends.ts";

test("a hundred appends in each second remember their line, unless others are waiting", () => {
  let nowMs = 0;
  const appends = new OpenAppends({ now: () => nowMs });
  const countSites = () =>
    Array.from({ length: 150 }, () => appends.maybeCallSite()).filter(Boolean).length;
  expect(appends.maybeCallSite()?.stack).toContain("open-appends.test.ts");
  expect(countSites()).toBe(99);
  nowMs += 1000;
  expect(countSites()).toBe(100);
  nowMs += 1000;
  for (let count = 0; count < 4; count++) appends.begin();
  expect(countSites()).toBe(0);
});
