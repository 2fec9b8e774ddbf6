// The checker of idempotency keys fails for each way to break their promise.

import { expect, test } from "vitest";
import { checkKeyedAppends } from "../../sim/checks/history/keyed-appends.ts";
import type { KeyedAppend } from "../../sim/clients/history.ts";

const call = (answer: KeyedAppend["answer"], variant = 0, count = 1) => ({
  key: "k",
  variant,
  count,
  answer,
});
const at = (...offsets: number[]) => ({
  parts: offsets.map((offset) => ({ partition: 0, offset, count: 1 })),
});
const reused = (offset: number) => ({ reusedAt: { partition: 0, offset } });

/** Each value is one entry, with its log time after @, and then its real time. The window has 100 ms. */
test.each<[string | undefined, string[], KeyedAppend[]]>([
  [
    undefined,
    ["k/0/0@0", "k/0/1@0"],
    [call(at(0, 1), 0, 2), call(at(0, 1), 0, 2), call(reused(0), 1)],
  ],
  [undefined, ["k/0/0@0", "k/1/0@100"], [call(at(0)), call(at(1), 1)]],
  [undefined, ["k/0/0@500", "other/0/0@0", "k/0/0@100"], []],
  [undefined, ["k/0/0@0@0", "other/0/0@40@40", "k/0/0@40@100"], []],
  ["key-stored-once", ["k/0/0@0@0", "other/0/0@40@40", "k/0/0@40@99"], []],
  ["key-stored-once", ["k/0/0@0@0", "other/0/0@0@60", "k/0/0@60@60"], []],
  ["key-stored-once", ["other/0/0@0@0", "k/0/0@0@500", "k/0/0@0@599"], []],
  ["key-stored-once", ["k/0/0@0", "k/0/0@99"], []],
  ["key-stored-once", ["k/0/0@0", "k/1/0@99"], []],
  ["key-stored-once", ["k/0/0@500", "other/0/0@0", "k/0/0@99"], []],
  [undefined, ["k/0/0@0", "k/0/1@0", "k/0/1@100"], [call(at(0, 1), 0, 2), call(at(0, 2), 0, 2)]],
  ["key-stored-once", ["k/0/0@0", "k/0/1@0", "k/0/1@99"], []],
  ["key-stored-once", ["k/0/0@0", "k/0/1@0", "k/0/1@100", "k/0/1@199"], []],
  ["key-stored-once", ["k/0/1@0"], []],
  ["key-answer", ["k/0/0@0"], [call(at(0), 1)]],
  ["key-answer", ["k/0/0@0"], [call(at(1))]],
  ["key-answer", ["k/0/0@0"], [call(at(0), 0, 2)]],
  [
    "key-answer",
    ["k/0/0@0", "k/0/1@0", "k/0/0@100", "k/0/1@100"],
    [call(at(0, 1), 0, 2), call(at(0, 3), 0, 2)],
  ],
  ["refusal-true", ["k/0/0@0"], [call(reused(0))]],
  ["refusal-true", [], [call(reused(0), 1)]],
])("%s: %j", (property, entries, calls) => {
  const split = entries.map((entry) => entry.split("@") as [string, string, string?]);
  const records = split.map(([value], offset) => ({
    partition: 0,
    offset,
    index: offset + 1,
    value,
  }));
  const times = split.map(([, time]) => Number(time));
  const writtenAt = split.map(([, , at]) => Number(at));
  expect(checkKeyedAppends(calls, { records, times, writtenAt, windowMs: 100 })?.property).toBe(
    property,
  );
});
