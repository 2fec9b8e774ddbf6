// Cases that must fail for the outcomes.

import { expect, test } from "vitest";
import { BoundedAborts } from "../../sim/checks/outcomes/bounded-aborts.ts";
import { BoundedDisk } from "../../sim/checks/outcomes/bounded-disk.ts";
import { IdleWork } from "../../sim/checks/outcomes/idle-work.ts";
import { ProgressChecker } from "../../sim/checks/outcomes/progress.ts";
import { FREED_WITHIN_MS, RoomToWork } from "../../sim/checks/outcomes/room-to-work.ts";
import { StableTerm } from "../../sim/checks/outcomes/stable-term.ts";
import { concat, type FrozenBytes } from "../../src/core/base/encoding/bytes.ts";
import { LOG_START } from "../../src/core/entries/entry.ts";
import { archiveFile } from "../../src/core/log/format/file-names.ts";
import { entriesAfter } from "../core/log/driver.ts";
import { FinishedRun, mustFail } from "./finished-run.ts";

mustFail((truth) => new ProgressChecker(truth), {
  divergence: (r) => r.commit({}),
  "records-held": (r) =>
    r.set(r.leader.host, { log: () => ({ startIndex: r.truth.committed.lastIndex }) }),
  "work-ends": (r) => r.set(r.leader.host, { status: () => ({ disk: { damage: "recovering" } }) }),
  "damage-repaired": (r) =>
    r.set(r.leader.disk, { isDamaged: true }).set(r.leader.host, {
      status: () => ({ appliedIndex: Infinity, disk: { damage: "archive files are lost" } }),
    }),
  "packs-repaired": (r) => {
    // Each member has lost another one of two entries.
    const [first, second] = entriesAfter(LOG_START, 1, 2).map(({ frame }) => frame) as [
      FrozenBytes,
      FrozenBytes,
    ];
    const imageOf =
      (...frames: Uint8Array[]) =>
      () =>
        new Map([[archiveFile(1), concat(frames)]]);
    for (const [nth, { disk }] of r.truth.members.entries()) {
      const readImage = imageOf(nth === 0 ? first : second);
      r.set(disk, { isDamaged: true, readImage, writtenImage: imageOf(first, second) });
    }
    for (const { host } of r.truth.members)
      r.set(host, {
        status: () => ({ appliedIndex: Infinity, disk: { damage: "a pack is lost" } }),
      });
  },
  "scrub-goes-on": (r) => r.event("recovered"),
  "log-time-right": (r) => r.set(r.stage, { now: -1e12 }),
});

mustFail((truth) => new BoundedDisk(truth), {
  // Neither topics nor damage on another node excuse these two.
  "retention-applied": (r) =>
    r.set(r.stage.plan.options, { retentionBytes: 1, segmentBytesMax: 1000 }),
  "trim-applied": (r) =>
    r.event("bitsRotted").control("trim", { startOffset: r.truth.committed.endOffset }),
  "topic-retention-applied": (r) =>
    r.control("topic", {
      change: { kind: "configure", name: r.topic, settings: { retentionBytes: 1 } },
    }),
  // A restart does not excuse this one.
  "space-freed": (r) => {
    Object.defineProperty(r.truth.diskOf(r.leader.name), "noted", { value: { featureLevel: 2 } });
    return r
      .set(r.stage, { nodes: [r.leader] })

      .set(r.stage.plan.options, { segmentBytesMax: 1 })
      .control("topic", { change: { kind: "delete", name: r.topic } })
      .event("nodeStarted");
  },
  "no-leftovers": (r) => r.set(r.leader.disk, { files: ["catalogue.tmp"] }),
});

mustFail((truth) => new BoundedAborts(truth), {
  "aborts-forgotten": (r) =>
    r
      .set(r.stage.plan.options, { logSizes: { abortedRangesMax: -1 } })
      .control("feature-level", { level: 3 }),
});

// Compaction does not excuse it either.
mustFail((truth) => new BoundedDisk(truth), {
  "topic-retention-applied": (r) => {
    const settings = { cleanup: "compact,delete", retentionBytes: 1 };
    r.control("topic", { change: { kind: "configure", name: r.topic, settings } });
  },
});

mustFail((truth) => new RoomToWork(truth), {
  "room-to-work": (r) =>
    r
      .asks({ kind: "append", draft: { kind: "group", control: {} } })
      .answers({ kind: "fault", fault: { code: "disk-full" } }),
  "room-made": (r) => {
    Object.defineProperty(r.truth, "members", { value: [r.leader, r.follower] });
    const heartbeat = (prevIndex: number) =>
      r.event("frameTaken", "n9", {
        kind: "append-request",
        prevIndex,
        entries: [],
        commitIndex: 999,
      });
    const wait = () => r.set(r.stage, { now: r.stage.now + FREED_WITHIN_MS * 1000 }).turn();
    r.set(r.leader.host, { status: () => ({ disk: { room: "full" } }) })
      .control("topic", { change: { kind: "delete", name: r.topic } })
      .event("healed")
      .turn();
    // The time counts only once the member has the deletion.
    wait();
    expect(r.found).toEqual([]);
    // What the node says about its leader and its log is no excuse.
    r.set(r.truth, { termAt: () => r.leader.raft?.term }).turn({ leader: null });
    // A heartbeat commits only the entries up to its own index.
    heartbeat(0);
    wait();
    expect(r.found).toEqual([]);
    heartbeat(999);
    wait();
  },
});

mustFail((truth) => new IdleWork(truth), {
  "quiet-when-idle": (r) => r.event("recovered").repeat(100, () => r.sends(null)),
  "sleeps-when-idle": (r) => r.repeat(100, () => r.turn()),
});

test.each([
  ["read-at", true, []],
  ["read-at", false, ["quiet-when-idle"]],
  ["sync", true, ["quiet-when-idle"]],
])("an idle leader does %s, and a member gets only small frames: %s", (kind, isCut, found) => {
  const run = new FinishedRun();
  for (const node of run.stage.nodes)
    run.set(node, { passesOnlySmallFrames: isCut, raft: { ...node.raft, role: "leader" } });
  run.set(run.stage.plan.options, { scrubEveryMs: Infinity }).watch(new IdleWork(run.truth));
  run.event("operationCompleted", { kind, file: "store" }).settle();
  expect(run.found).toEqual(found);
});

// A cluster that has rested may write its time as often as a short `offsets-expiry-ms` needs, but no more.
test.each([
  [3000, true, []],
  [3000, false, ["quiet-when-idle"]],
  [6400, true, ["quiet-when-idle"]],
])(
  "a disk rests for 100 ms, with an expiry of %i ms and rests: %s",
  (expiryMs, hasRests, found) => {
    const run = new FinishedRun();
    const operations = [{ kind: "change-settings", changes: { "offsets-expiry-ms": expiryMs } }];
    run.set(run.stage.plan, { operations, hasRests }).watch(new IdleWork(run.truth));
    run.event("operationCompleted", { kind: "sync", file: "store" }).settle();
    expect(run.found).toEqual(found);
  },
);

test.each([
  [900, []],
  [400, ["sleeps-when-idle"]],
])("a node gets an announced alarm every %i microseconds", (micros, found) => {
  const run = new FinishedRun();
  run.set(run.stage.plan, { announcesAlarms: true }).watch(new IdleWork(run.truth));
  run.repeat(100, () =>
    run
      .set(run.stage, { now: run.stage.now + micros })
      .turn()
      .turn(),
  );
  expect(run.found).toEqual(found);
});

mustFail((truth) => new StableTerm(truth), {
  "stable-when-healed": (r) => r.event("recovered").turn({ term: 99 }),
  "led-when-healed": (r) => r.repeat(20, (term) => r.turn({ term })).event("recovered"),
});

mustFail((truth) => new RoomToWork(truth), {
  "room-to-work": (r) =>
    r
      .set(r.stage, { nodes: [r.leader] })
      .event("operationCompleted", { kind: "write-at" }, { kind: "failed", code: "ENOSPC" }),
});

test.each([
  ["topic topic", []],
  ["topic", ["room-to-work"]],
  ["topic records topic", ["room-to-work"]],
  ["group group", ["room-to-work"]],
])("a disk fills after the entries: %s", (kinds, found) => {
  const run = new FinishedRun();
  const heads = kinds.split(" ").map((kind) => ({ kind, bodyLength: 1500 }));
  run
    .set(run.stage.plan.options, { workBytes: 4096 })
    .set(run.stage, { nodes: [run.leader] })
    .set(run.truth, { committed: { heads } })
    .watch(new RoomToWork(run.truth));
  run.event("operationCompleted", { kind: "write-at" }, { kind: "failed", code: "ENOSPC" });
  expect(run.found).toEqual(found);
});

test.each([
  ["has room again", 1e9, []],
  ["has freed only a little", 1000, ["room-to-work"]],
])("a second disk of three fills when the first one %s", (_, freeBytes, found) => {
  const run = new FinishedRun();
  const checker = new RoomToWork(run.truth);
  run.set(run.stage.plan.options, { workBytes: 4096 }).watch(checker);
  const refused = { kind: "failed", code: "ENOSPC" } as never;
  const space = { kind: "space", totalBytes: 2e9, freeBytes } as const;
  checker.operationCompleted(run.follower, {} as never, refused);
  checker.operationCompleted(run.follower, {} as never, space);
  checker.operationCompleted(run.leader, {} as never, { ...space, freeBytes: 1e9 });
  checker.operationCompleted(run.leader, {} as never, refused);
  expect(run.stage.nodes).toHaveLength(3);
  expect(run.found).toEqual(found);
});

test.each([
  [2000, []],
  [1000, ["stable-when-healed"]],
])("a leader with 1000 free bytes hands over to a member with %i", (freeBytes, found) => {
  const run = new FinishedRun();
  const checker = new StableTerm(run.truth);
  run.watch(checker);
  const space = { kind: "space", totalBytes: 9000 } as const;
  checker.operationCompleted(run.leader, {} as never, { ...space, freeBytes: 1000 });
  checker.operationCompleted(run.follower, {} as never, { ...space, freeBytes });
  const facts = { reason: "disk-nearly-full", to: run.follower.name };
  run.event("recovered").event("noticed", { what: "hands-over", facts }).turn({ term: 99 });
  expect(run.found).toEqual(found);
});
