// The checker of work between rests has exceptions. Each must end exactly where its reason ends.

import { expect, test } from "vitest";
import { RestingWork } from "../../sim/checks/outcomes/resting-work.ts";
import { WINDOW_PARTS } from "../../src/core/node/wire/snapshot-wire.ts";
import { entry } from "./cluster.ts";

const END_MS = 60_000;
const EXPIRING = { cleanup: "delete", retentionMs: 1000, retentionBytes: null };
const COMPACTED = { cleanup: "compact", tombstoneMs: 1000, compactAfterMs: 0 };

/** Entry 2 is expired and replaced from the start. Returns what is reported if n1 still has it a minute later. */
function judge({
  settings = EXPIRING as object,
  linkFramesMax = 256,
  transitFramesMax = 0,
  lastIndex = 9,
  /** Of a third member. */
  otherLastIndex = 9,
  isOtherOutside = false,
  isTombstone = false,
  notices = [] as [string, number][],
}) {
  const member = (name: string, startIndex: number, lastIndex: number) => ({
    name,
    raft: { lastIndex },
    host: { log: () => ({ startIndex }) },
  });
  const members = [member("n1", 1, lastIndex), member("n2", 5, 9), member("n3", 1, otherLastIndex)];
  const batches = [0, 1].map((offset) => ({ index: offset + 2, offset, end: offset + 1 }));
  const records = batches.map(({ offset }) =>
    isTombstone && offset === 0
      ? { offset, key: [6], value: [] }
      : { offset, key: [7], value: [1] },
  );
  const partitions = [{ topic: "t", number: 0, batches, starts: [] }];
  const topic = { name: "t", id: 1, settings, local: null, partitions };
  const kept = { watch: { archived: [{ head: entry(2, 1) }] } };
  const checker = new RestingWork({
    members,
    committed: { heads: [{ kind: "membership", index: 1 }] },
    topics: { topicsAt: () => [topic], topicAt: () => topic, settingAt: () => Infinity },
    contents: { of: () => records },
    diskOf: (name: string) => ({ stores: name === "n1" ? [kept] : [], archive: [] }),
  } as never);
  const found: string[] = [];
  const stage = {
    plan: { network: { linkFramesMax, transitFramesMax }, mishaps: [] },
    now: 0,
    nodes: members,
    report: ({ property }: { property: string }) => found.push(property),
  };
  const n1 = members[0] as never;
  checker.attach(stage as never);
  for (const each of members) checker.nodeStarted(each as never);
  checker.raftChanged(n1, { commitIndex: 9 } as never);
  for (const [what, atMs] of notices) {
    stage.now = atMs * 1000;
    if (what === "restart") checker.nodeStarted(n1);
    else checker.noticed(n1, { what } as never);
  }
  stage.now = END_MS * 1000;
  if (isOtherOutside) checker.nodeLeftOutside(members.pop() as never);
  checker.healed();
  return found;
}

const TINY_LINK = { linkFramesMax: WINDOW_PARTS - 1 };
const OTHER_AWAITS = { ...TINY_LINK, settings: COMPACTED, otherLastIndex: 3 };
const BEGAN = ["backup-began", 1000];

test.each([
  ["a backup has kept its files for long", { notices: [BEGAN] }],
  ["the member awaits a snapshot on a tiny link", { ...TINY_LINK, lastIndex: 3 }],
  ["the same on a link with few frames in transit", { transitFramesMax: 2, lastIndex: 3 }],
  [
    "it is a tombstone, and another member awaits a snapshot",
    { ...OTHER_AWAITS, isTombstone: true },
  ],
  ["that member then fails for good", { ...OTHER_AWAITS, isTombstone: true, isOtherOutside: true }],
])("work may wait if %s", (_, situation) => {
  expect(judge(situation as never)).toEqual([]);
});

test.each([
  ["nothing excuses it", {}],
  ["the record is replaced", { settings: COMPACTED }],
  ["it is a tombstone", { settings: COMPACTED, isTombstone: true }],
  ["the record is replaced, and another member awaits a snapshot", OTHER_AWAITS],
  [
    "it is a tombstone, and a member that had caught up fails for good",
    { ...OTHER_AWAITS, otherLastIndex: 9, isTombstone: true, isOtherOutside: true },
  ],
  ["a long backup has ended", { notices: [BEGAN, ["backup-ended", 30_000]] }],
  ["a restart has ended a long backup", { notices: [BEGAN, ["restart", 30_000]] }],
  ["a backup has just begun", { notices: [["backup-began", END_MS - 1000]] }],
  ["the link is tiny, but the member needs no snapshot", { ...TINY_LINK, lastIndex: 4 }],
  ["the member awaits a snapshot on a usual link", { linkFramesMax: WINDOW_PARTS, lastIndex: 3 }],
])("rests-delay-only fails if %s", (_, situation) => {
  expect(judge(situation as never)).toEqual(["rests-delay-only"]);
});
