// Which nodes may return with their logs. The cluster commits one entry a minute.

import { expect, test } from "vitest";

import type { Instant, LogIndex, MemberId, Term } from "../../src/base/ids.ts";
import { OldLogs } from "../../src/node/old-logs.ts";
import type { Replica } from "../../src/node/replica.ts";

const DAY = 1440;
const NOW = 30 * DAY;
const at = (minutes: number) => (minutes * 60_000_000) as Instant;

/** A leader that has been running since the minute `since`. */
function leaderOf(since: number, tombstoneDays = 1) {
  const settings = { tombstoneMs: tombstoneDays * DAY * 60_000 };
  const topic = { name: "t", partitions: [1], settings, changedIndex: 1 };
  const partition = { startOffset: 0, endOffset: 9, keptFrom: 2, changedIndex: NOW };
  const state = {
    committed: { index: 0 },
    committedMembership: { members: [{ id: "n1" }] },
    topics: { compacted: [topic], committedRecords: () => partition },
  };
  const replica = { state, self: "n1", isBehind: false, raft: { termAt: () => 1 } };
  const oldLogs = new OldLogs(replica as unknown as Replica);
  for (let minute = since; minute <= NOW; minute += 10) {
    state.committed.index = minute;
    oldLogs.follow(at(minute));
  }
  const admits = (last: number, term = 1, commitIndex = 0) => {
    const end = { lastIndex: last as LogIndex, lastTerm: term as Term };
    const reachOf = () => ({ commitIndex: commitIndex as LogIndex, ...end });
    return oldLogs.hindranceOf(at(NOW), "n2" as MemberId, { reachOf }) === null;
  };
  return { admits, topic, partition };
}

test.each([1, 20])("a log may be nearly half as old as deletions get: %i days", (days) => {
  const { admits } = leaderOf(0, days);
  expect(admits(NOW - 0.43 * days * DAY)).toBe(true);
  expect(admits(NOW - 0.51 * days * DAY)).toBe(false);
  expect(admits(0, 0)).toBe(true);
});

test("a leader knows nothing about the time before its start", () => {
  const { admits } = leaderOf(NOW - 60);
  expect([admits(NOW - 50), admits(NOW - 70)]).toEqual([true, false]);
});

test("entries that the cluster has replaced do not count", () => {
  const { admits } = leaderOf(0);
  expect([admits(NOW - 5, 2, NOW - 10), admits(NOW - 5, 2, NOW - DAY)]).toEqual([true, false]);
});

test("a topic may have kept deletions for less time before it was changed", () => {
  const { admits, topic } = leaderOf(0);
  topic.changedIndex = NOW - 60;
  expect([admits(NOW - 50), admits(NOW - 70)]).toEqual([true, false]);
});

test("an old log does no harm if it has no record of the topic, or all of them", () => {
  const { admits, partition } = leaderOf(0);
  Object.assign(partition, { keptFrom: 100, changedIndex: 200 });
  expect([99, 100, 199, 200].map((last) => admits(last))).toEqual([true, false, false, true]);
});
