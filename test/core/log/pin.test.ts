// A pin: entries that are still being read stay on the disk; a trim waits for it, and nothing else
// does.

import { beforeEach, expect, test } from "vitest";
import type { LogIndex } from "../../../src/core/base/ids.ts";
import { NO_MEMBERS } from "../../../src/core/entries/cluster-members.ts";
import { type Entry, LOG_START, pointAfter } from "../../../src/core/entries/entry.ts";
import type { LogOptions } from "../../../src/core/log/protocol.ts";
import { entriesAfter, type LogDriver, OPTIONS, openedLog, stateAt } from "./driver.ts";

const SMALL: LogOptions = { ...OPTIONS, segmentBytesMax: 1500, indexEntriesMax: 7 };

let driver: LogDriver;
let entries: readonly Entry[];

/** A new log of forty entries, with a checkpoint for each segment. */
function begin(): void {
  driver = openedLog(SMALL);
  entries = entriesAfter(LOG_START, 1, 40);
  for (let n = 0; n < entries.length; n += 2) {
    const seen = driver.boundaries.length;
    driver.write({ entries: entries.slice(n, n + 2) });
    if (driver.boundaries.length > seen) driver.checkpoint(driver.log.status().end).run();
  }
}

beforeEach(begin);

function pin(from: number | null): void {
  driver.step({ kind: "pin", from: from as LogIndex | null });
  driver.run();
}

const end = () => driver.log.status().end;
const start = () => driver.log.status().startIndex;

test("a trim waits until the pin is released, and then completes", () => {
  pin(1);
  driver.trim(end().endOffset).run();
  expect(start()).toBe(1);
  expect(driver.allEntries()).toHaveLength(40);
  pin(null);
  expect(start()).toBeGreaterThan(30);
});

test("a trim follows a pin that moves, up to a checkpoint before it", () => {
  pin(1);
  driver.trim(end().endOffset).run();
  pin(20);
  const moved = start();
  expect(moved).toBeGreaterThan(1);
  expect(moved).toBeLessThanOrEqual(20);
  expect(driver.entriesFrom(20)[0]?.index).toBe(20);
  pin(41);
  expect(start()).toBeGreaterThan(moved);
});

test.each([
  ["the first entry", () => 1],
  ["the last entry that would go", (start: number) => start - 1],
])("a pin of %s is respected while a trim verifies its base", (_, pinnedIn) => {
  driver.trim(end().endOffset).run();
  const from = pinnedIn(start());
  for (let steps = 0; ; steps++) {
    begin();
    driver.trim(end().endOffset);
    let performed = 0;
    while (performed < steps && start() === 1 && driver.perform()) performed++;
    if (start() > 1) {
      expect(steps).toBeGreaterThan(0);
      return;
    }
    pin(from);
    expect(start()).toBeLessThanOrEqual(from);
    expect(driver.entriesFrom(from)[0]?.index).toBe(from);
    if (from === 1) expect(driver.readBase()).toMatchObject({ kind: "none" });
    pin(null);
    expect(start()).toBeGreaterThan(from);
  }
});

test("a snapshot that replaces the log does not wait for a pin", () => {
  pin(1);
  const at = { ...pointAfter(entries[39] as Entry), index: 50 as LogIndex };
  driver.receiveUpTo({ at, state: stateAt(50) });
  driver.write({ install: { at, membership: NO_MEMBERS, state: stateAt(50) } });
  expect(start()).toBe(51);
});
