// Which nodes may return with their logs. The cluster commits one entry a minute.

import { expect, test } from "vitest";

import type { Instant, LogIndex, MemberId, Term } from "../../../src/core/base/ids.ts";
import { OldLogs } from "../../../src/core/node/membership/old-logs.ts";
import type { Replica } from "../../../src/core/node/replica.ts";

const DAY = 1440;
const NOW = 30 * DAY;
const at = (minutes: number) => (minutes * 60_000_000) as Instant;

/** A leader that has been running since the minute `since`. n2 was a member until `removed`. */
function leaderOf(since: number, tombstoneDays = 1, removed = NOW) {
  const settings = { cleanup: "compact", tombstoneMs: tombstoneDays * DAY * 60_000 };
  const topic = { name: "t", partitions: [1], settings, createdIndex: 1, changedIndex: 1 };
  const partition = { startOffset: 0, endOffset: 9, keptFrom: 2, changedIndex: NOW };
  const state = {
    committed: { index: 0 },
    committedMembership: { members: [{ id: "n1" }, { id: "n2" }] },
    topics: { all: [topic], committedRecords: () => partition },
  };
  const replica = { state, self: "n1", isBehind: false, raft: { termAt: () => 1 } };
  const oldLogs = new OldLogs(replica as unknown as Replica);
  for (let minute = since; minute <= NOW; minute += 10) {
    state.committed.index = minute;
    if (minute > removed) state.committedMembership.members.length = 1;
    oldLogs.follow(at(minute));
  }
  const admits = (last: number, term = 1, commitIndex = 0) => {
    const end = { lastIndex: last as LogIndex, lastTerm: term as Term };
    const reachOf = () => ({ commitIndex: commitIndex as LogIndex, ...end });
    return oldLogs.hindranceOf(at(NOW), "n2" as MemberId, { reachOf, greetings: [] }) === null;
  };
  const configure = (index: number, changed: { cleanup?: string }) => {
    Object.assign(settings, changed);
    topic.changedIndex = index;
    const change = { kind: "configure", name: "t", settings: changed };
    oldLogs.committed({ index, control: { kind: "topic", change } } as never);
  };
  return { admits, topic, partition, configure };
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

test("a complete log is old, too, if the members have not waited for its node to compact it", () => {
  const admitsAfter = (days: number) => leaderOf(0, 1, NOW - days * DAY).admits(NOW);
  expect([admitsAfter(0.43), admitsAfter(0.51)]).toEqual([true, false]);
  expect(leaderOf(NOW - 60, 1, NOW - 70).admits(NOW)).toBe(false);
});

test("a topic that is no longer compacted counts for logs from before that change", () => {
  const { admits, configure } = leaderOf(0, 1, NOW - 9 * DAY);
  configure(NOW - 5 * DAY, { cleanup: "delete" });
  configure(NOW - DAY, { cleanup: "delete" });
  expect([admits(NOW - 6 * DAY), admits(NOW - 4 * DAY)]).toEqual([false, true]);
});

test("a change from before the leader's start may have ended compaction", () => {
  const admitsSince = (since: number) => {
    const { admits, topic, configure } = leaderOf(since, 1, 50);
    topic.settings.cleanup = "delete";
    if (since === 0) configure(100, {});
    else topic.changedIndex = 100;
    return [admits(50), admits(100)];
  };
  expect([admitsSince(0), admitsSince(200)]).toEqual([
    [true, true],
    [false, true],
  ]);
});
