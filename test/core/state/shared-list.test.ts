// Shared lists, against arrays that are copied for each version.

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { SharedList } from "../../../src/core/state/shared-list.ts";

test("no version changes when others are made from it or from earlier ones", async () => {
  const step = fc.record({ back: fc.nat(3), item: fc.option(fc.nat(9)) });
  await fc.assert(
    fc.property(fc.array(step, { size: "large" }), (steps) => {
      const versions = [{ list: new SharedList<number>(), items: [] as number[] }];
      for (const { back, item } of steps) {
        const { list, items } = versions.at(-1 - (back % versions.length)) as (typeof versions)[0];
        if (item === null) versions.push({ list: list.withoutFirst(), items: items.slice(1) });
        else versions.push({ list: list.append(item), items: [...items, item] });
      }
      for (const { list, items } of versions) {
        expect([list.toArray(), list.length]).toEqual([items, items.length]);
        for (let n = -1; n <= 9; n++)
          expect([list.get(n), list.includes(n)]).toEqual([items[n], items.includes(n)]);
      }
    }),
  );
});

test("a list that grows uses its first array", () => {
  const items = [1];
  new SharedList(items).append(2).append(3);
  expect(items).toEqual([1, 2, 3]);
});
