// Which lost records the checker of restores to a time accepts.

import { expect, test } from "vitest";
import { difference } from "../../sim/checks/history/restores.ts";
import { noLosses } from "../../src/backup/rewind/losses.ts";
import type { EntryHead } from "../../src/core/entries/entry.ts";
import { TOPIC_SETTINGS } from "../../src/core/entries/topics.ts";
import { headsOf } from "./entries.ts";

/** Judges a restore that lacks the only record of the topic `t`. `deleted` goes after the cut. */
function judgeLoss(deleted: string, reported: { mayLackTopics?: true }): string | null {
  const create = { kind: "create", name: "t", partitions: 1, settings: TOPIC_SETTINGS } as const;
  const all = headsOf(
    { time: 1, control: { kind: "topic", change: create } },
    { time: 2 },
    { time: 4, control: { kind: "topic", change: { kind: "delete", name: deleted } } },
  );
  const records = { kind: "topic-records", partition: { id: 1, offset: 0, count: 1 } };
  all[1] = { ...all[1], ...records } as EntryHead;
  const losses = { ...noLosses(), ...reported };
  return difference({ visible: [], stored: [] }, all.slice(0, 2), all, losses, 3);
}

test("a deleted topic may be missing without its name only if the restore warns of that", () => {
  expect(judgeLoss("t", { mayLackTopics: true })).toBeNull();
  expect(judgeLoss("t", {})).toContain("does not report that");
});

test("that warning does not cover a topic that was never deleted", () => {
  expect(judgeLoss("other", { mayLackTopics: true })).toContain("does not report that");
});
