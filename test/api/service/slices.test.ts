// When long work pauses, and who continues.

import { setImmediate as settle } from "node:timers/promises";
import { expect, test } from "vitest";
import { Slices } from "../../../src/api/service/slices.ts";
import { type Instant, millis } from "../../../src/core/base/ids.ts";

/** `log` has a letter for each item, and a space for each turn of the event loop. */
function setUp(itemMs: number, itemsMax?: number) {
  const turns: (() => void)[] = [];
  let [now, log] = [0, ""];
  const slices = new Slices({ now: () => now as Instant }, (task) => turns.push(task), itemsMax);
  const work = (item: string): string => {
    log += item;
    now += millis(itemMs);
    return item.toUpperCase();
  };
  const runAll = async (): Promise<string> => {
    for (await settle(); turns.length > 0; await settle()) {
      log += " ";
      for (const turn of turns.splice(0)) turn();
    }
    return log;
  };
  return { slices, work, runAll };
}

test("quick work ends without a promise", () => {
  const { slices, work } = setUp(0);
  expect(slices.map("a".repeat(10_000), work)).toHaveLength(10_000);
});

test.each([
  [1, [16, 16, 16, 2]],
  [500, [8, 8, 8, 8, 8, 8, 2]],
])("items of %d ms each run in slices of %j", async (ms, lengths) => {
  const { slices, work, runAll } = setUp(ms);
  void slices.each("a".repeat(50), work);
  expect((await runAll()).split(" ").map(({ length }) => length)).toEqual(lengths);
});

test("a step that works on many bytes gets a turn of its own", async () => {
  const { slices, work, runAll } = setUp(0);
  function* convert(sizes: Record<string, number>) {
    for (const [name, bytes] of Object.entries(sizes)) {
      yield bytes;
      work(name);
    }
  }
  void slices.run(convert({ a: 100, b: 1_000_000, c: 100 }));
  void slices.run(convert({ x: 1_000_000 }));
  expect(await runAll()).toBe("a bc x");
});

test("one of the requests that have paused continues in each turn", async () => {
  const { slices, work, runAll } = setUp(0, 2);
  const results = Promise.all([slices.map("abcde", work), slices.map("vwxyz", work)]);
  expect(slices.waiting).toBe(2);
  expect(await runAll()).toBe("abvw cd xy e z");
  expect(await results).toEqual([[..."ABCDE"], [..."VWXYZ"]]);
});

test("a nested list pauses within a parent, and between empty ones", async () => {
  const { slices, work, runAll } = setUp(0, 2);
  const joined = slices.mapNested(
    ["abc", "", "", "d"],
    (text) => [...text],
    work,
    (parts) => parts.join(""),
  );
  expect(await runAll()).toBe("ab c  d ");
  expect(await joined).toEqual(["ABC", "", "", "D"]);
});

test("items whose promises resolve at once still pause", async () => {
  const { slices, work, runAll } = setUp(0, 2);
  const results = slices.mapInOrder("abcde", async (item) => work(item));
  expect(await runAll()).toBe("ab cd e");
  expect(await results).toEqual([..."ABCDE"]);
});

test("work that throws after a pause rejects, and the others go on", async () => {
  const { slices, work, runAll } = setUp(0, 2);
  const failing = slices.each("ab!", (item) => (item === "!" ? JSON.parse(item) : work(item)));
  const failed = expect(failing).rejects.toThrow(SyntaxError);
  void slices.each("xyz", work);
  expect(await runAll()).toBe("abxy  z");
  await failed;
});
