// Which gaps among archived frames count as lost records, for a topic whose settings have changed.

import { expect, test } from "vitest";
import { FrameRuns } from "../../src/backup/offline/base-records.ts";
import type { EntryHead } from "../../src/core/entries/entry.ts";
import type { Cleanup } from "../../src/core/entries/topics.ts";
import type { State } from "../../src/core/state/state.ts";

/**
 * Each letter is an entry. "d" and "c" set the cleanup to delete or compact, and the first one
 * creates the topic. "s" changes another setting. "r" is a record. The frames lack capital letters.
 * Returns the offset up to which records count as lost.
 */
function lostTo(log: string, { madeOf = null as string | null } = {}): number {
  const heads: object[] = [];
  const topic = { name: "t", partitions: [1], createdIndex: 1, changedIndex: 1, settings: {} };
  let endOffset = 0;
  for (const [nth, letter] of [...log].entries()) {
    const [index, what] = [nth + 1, letter.toLowerCase()];
    let head: object = { index, partition: { id: 1, offset: endOffset, count: 1 } };
    if (what === "r") endOffset++;
    else {
      const cleanup: Cleanup = what === "c" ? "compact" : "delete";
      const settings = what === "s" ? { retentionMs: 1 } : { cleanup };
      Object.assign(topic, { changedIndex: index, settings: { ...topic.settings, ...settings } });
      const change = { kind: index === 1 ? "create" : "configure", name: "t", settings };
      head = { index, control: { kind: "topic", change } };
    }
    if (letter === what) heads.push(head);
  }
  const base = {
    committed: { index: log.length },
    committedMembership: { founding: { madeOf } },
    topics: {
      all: [topic],
      committedRecords: () => ({ startOffset: 0, endOffset }),
      ranges: { listedTo: () => 0 },
      placeOf: () => ({}),
    },
  };
  const runs = new FrameRuns();
  runs.add(heads as EntryHead[]);
  return runs.trims(base as unknown as State)[0]?.startOffset ?? 0;
}

test.each([
  ["drRr", 2, "that was never changed"],
  ["drRrs", 2, "before a change of its retention"],
  ["dRrrsd", 1, "before a change that repeats its cleanup"],
  ["drsrR", 3, "at its end"],
  ["dRRs", 2, "that has no frame at all"],
  ["crRrdrRr", 5, "after its compaction has ended"],
  ["DrsrRr", 3, "after its last change, although its creation is trimmed"],
])("%s lacks the records before %i, of a topic %s", (log, offset) => {
  expect(lostTo(log)).toBe(offset);
});

test.each([
  ["drrs", "has no gap"],
  ["crRr", "is compacted"],
  ["drRrcds", "was compacted for a while"],
  ["crRdrs", "was compacted up to its next record"],
  ["crRrDs", "was compacted until an unknown entry"],
  ["DrRrs", "may have been compacted"],
])("%s lacks nothing: the topic %s", (log) => {
  expect(lostTo(log)).toBe(0);
});

test("a restored cluster may have gaps up to a topic's last change", () => {
  expect(lostTo("drRrs", { madeOf: "another" })).toBe(0);
  expect(lostTo("drsrRr", { madeOf: "another" })).toBe(3);
});
