// Programs that were written against earlier versions of cairnlog/raft keep working.
import { expect, test } from "vitest";
import { type Instant, type RaftEvent, RaftNode } from "../../../src/exports/raft.ts";

test("the earlier names of events and getters mean the same", () => {
  const now = 0 as Instant;
  const raft = new RaftNode({ id: "a", voters: ["a", "b", "c"], seed: "1" }, now);
  expect([raft.isMending, raft.isCopy, raft.isUnread]).toEqual([false, false, false]);
  for (const isSo of [true, false]) {
    const events: RaftEvent[] = [
      { kind: "log-holed", isHoled: isSo },
      { kind: "log-unread", isUnread: isSo },
    ];
    for (const event of events) raft.step(now, event);
    expect([raft.status().isHoled, raft.isUnread, raft.hasNoReaders]).toEqual([isSo, isSo, isSo]);
  }
});
