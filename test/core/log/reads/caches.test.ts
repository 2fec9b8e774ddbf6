// The read path's cache, and the search by id that begins in the page of the last one.

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { BlockCache, type BlockFile, Cache } from "../../../../src/core/log/reads/caches.ts";
import { FileTable, findById, itemsOf } from "../../../../src/core/log/reads/tables.ts";

test("a cache keeps its size, and a value that is in use", () => {
  const cache = new Cache<number, number>(4);
  const keys = Array.from({ length: 100 }, (_, key) => key);
  for (const key of keys) {
    cache.set(key, key);
    if (key >= 10) expect(cache.get(10)).toBe(10);
  }
  expect(keys.filter((key) => cache.get(key) === key)).toEqual([10, 97, 98, 99]);
});

test("a search by id finds exactly the items of a table, whatever was searched before", async () => {
  const id = fc.nat(40);
  const decode = (view: DataView, at: number) => ({ id: view.getUint8(at) });
  const layout = { headerBytes: 0, slotBytes: 1, blockSlots: 3, decode };
  await fc.assert(
    fc.property(fc.uniqueArray(id, { maxLength: 35, size: "max" }), fc.array(id), (ids, wanted) => {
      const { buffer } = Uint8Array.from(ids).sort();
      const table = new FileTable(layout, 0, ids.length, function* (block) {
        yield* [];
        return new DataView(buffer, 3 * block);
      });
      for (const each of wanted)
        expect(findById(table, each).next([]).value).toEqual(
          ids.includes(each) ? { id: each } : null,
        );
    }),
  );
});

test("only a long scan reads ahead, and never beyond its table", () => {
  const layout = { headerBytes: 0, slotBytes: 1, blockSlots: 3, decode: () => 0 };
  const aheads: number[] = [];
  const table = new FileTable(layout, 4, 14, function* (_, ahead) {
    yield* [];
    aheads.push(ahead);
    return new DataView(new ArrayBuffer(3));
  });
  expect(itemsOf(table).next([]).value).toHaveLength(14);
  expect(aheads).toEqual([0, 0, 2, 1, 0]);
});

test.each([
  ["as far as it is asked", 100, [0, 1, 2, 3, 4, 5], [1, 2, 3, 4]],
  ["up to a corrupt block", 100, [0, 1, 2, 9, 4, 5], [1, 2]],
  ["up to the end of the file", 100, [0, 1], [1]],
  ["no more than it holds", 2, [0, 1, 2, 3, 4, 5], [1, 2]],
])("a cache reads ahead %s", (_, blocksMax, content, cached) => {
  const cache = new BlockCache(blocksMax);
  const file: BlockFile = {
    blockBytes: 1,
    keyOf: String,
    *read(position, length) {
      yield* [];
      return Uint8Array.from(content).subarray(position, position + length);
    },
    isIntact: (block, number) => block[0] === number,
  };
  cache.readAhead(file, 1, 3).next([]);
  expect([..."012345"].flatMap((key) => cache.get(key)?.getUint8(0) ?? [])).toEqual(cached);
});
