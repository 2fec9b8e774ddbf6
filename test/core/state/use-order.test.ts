// The order of use follows changes and truncations, and leaps of log time count as little.

import * as fc from "fast-check";
import { expect, test } from "vitest";
import type { LogIndex, WallMs } from "../../../src/core/base/ids.ts";
import { History, VersionedMap } from "../../../src/core/state/history.ts";
import { IdleClock, idleSince } from "../../../src/core/state/idle-clock.ts";
import { SettingTable } from "../../../src/core/state/settings.ts";
import { UseOrder } from "../../../src/core/state/use-order.ts";

interface Row {
  readonly index: LogIndex;
  readonly lane: number;
}

test("after any changes and truncations, the values are in the order of their entries", async () => {
  const step = fc.record({ key: fc.nat(5), lane: fc.nat(3), cut: fc.nat(12), commits: fc.nat(5) });
  await fc.assert(
    fc.property(fc.array(step, { size: "large" }), (steps) => {
      const history = new History();
      const orders = [0, 1].map(() => new UseOrder<Row>(({ index }) => index));
      const map = new VersionedMap<number, Row>(history, ({ lane }) => orders[lane] ?? null);
      for (const { key, lane, cut, commits } of steps) {
        const index = (history.end + 1) as LogIndex;
        history.begin(index);
        map.set(key, lane === 3 ? undefined : { index, lane });
        if (cut < 4) history.truncate(Math.max(index - cut, history.committed + 1) as LogIndex);
        if (commits === 0) {
          history.commit(history.end);
          history.release(history.end);
        }
        const rows = map.values().sort((a, b) => a.index - b.index);
        expect(orders.map((order) => order.values())).toEqual(
          [0, 1].map((each) => rows.filter((row) => row.lane === each)),
        );
      }
    }),
  );
});

test("after any changes and truncations, each part has its committed values", async () => {
  const step = fc.record({
    key: fc.nat(7),
    isGone: fc.boolean(),
    cut: fc.nat(9),
    commits: fc.nat(4),
  });
  await fc.assert(
    fc.property(fc.array(step, { size: "large" }), (steps) => {
      const history = new History();
      const map = new VersionedMap<number, number>(history, undefined, undefined, (key) => key % 3);
      for (const { key, isGone, cut, commits } of steps) {
        const index = (history.end + 1) as LogIndex;
        history.begin(index);
        map.set(key, isGone ? undefined : 9 * index + key);
        if (cut < 3) history.truncate(Math.max(index - cut, history.committed + 1) as LogIndex);
        if (commits < 2) history.commit(history.end);
        if (commits === 0) history.release(history.end);
        for (const part of [0, 1, 2])
          expect(new Set(map.committedIn(part))).toEqual(
            new Set(map.committedValues.filter((value) => value % 3 === part)),
          );
      }
    }),
  );
});

test("idle time is exact across the last 63 gaps, and earlier ones count", () => {
  const history = new History();
  const clock = new IdleClock(history, new SettingTable(history, { "offsets-expiry-ms": 80 }));
  const entries = [{ time: 1 as WallMs, age: 0 }];
  for (let nth = 1; nth < 600; nth++) {
    const last = entries[nth - 1] as (typeof entries)[number];
    const passedMs = (nth * 7919) % 31;
    entries.push({
      time: (last.time + passedMs) as WallMs,
      age: last.age + Math.min(10, passedMs),
    });
    clock.advance(last.time, (last.time + passedMs) as WallMs);
  }
  const now = entries[599] as (typeof entries)[number];
  const gaps = clock.gapsUntil(now.time, now.time);
  expect(gaps).toHaveLength(63);
  const exactFrom = (gaps[0]?.from ?? 0) - clock.stepMs;
  const exact = entries.filter(({ time }) => time >= exactFrom);
  expect(exact.length).toBeGreaterThan(63);
  for (const { time, age } of exact)
    expect(idleSince(gaps, now.time, now.age - age + 1)).toBeLessThan(time);
  // The sum of the earlier gaps covers these entries. They must grow old all the same.
  for (const { time, age } of entries.filter(({ time }) => time < exactFrom))
    expect(idleSince(gaps, now.time, now.age - age)).toBeGreaterThanOrEqual(time);
});
