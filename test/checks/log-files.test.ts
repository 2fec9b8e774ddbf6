// What a node keeps on its disk, and what it says about it, is compared with the disk.

import { beforeEach, expect, test } from "vitest";
import type { CommittedLog } from "../../sim/checks/committed-log.ts";
import { FreedSpace } from "../../sim/checks/freed-space.ts";
import { LeftoverFiles } from "../../sim/checks/leftover-files.ts";
import { ReportedDamage } from "../../sim/checks/reported-damage.ts";
import { ReportedProgress } from "../../sim/checks/reported-progress.ts";
import type { TopicModel } from "../../sim/checks/topic-model.ts";
import type { Computer, Observer, Stage } from "../../sim/observe/observer.ts";
import { planOf } from "../../sim/plan/plan.ts";
import { concat, freeze } from "../../src/base/bytes.ts";
import type { Answer } from "../../src/base/client-requests.ts";
import type { DiskOperation } from "../../src/base/disk.ts";
import type { Instant, LogIndex, Term } from "../../src/base/ids.ts";
import { incomingFile, installFile, topicFile } from "../../src/log/file-names.ts";
import { encodeFrame } from "../../src/node/frame-wire.ts";
import { encodeSnapshot } from "../../src/node/snapshot-wire.ts";
import { RouteBytes } from "../../src/node/wire-head.ts";
import { entry, N1, N2 } from "./cluster.ts";
import { frameOf } from "./frames.ts";

const DONE = { kind: "done" } as const;
const INDEX = 7 as LogIndex;

let found: string[];
let cleanPasses: number;
let raft: { commitIndex: number };
let node: Computer;

beforeEach(() => {
  [found, cleanPasses, raft] = [[], 0, { commitIndex: 0 }];
  const host = {
    status: () => ({ state: "serving" }),
    log: () => ({ cleanPasses }),
    memory: () => null,
  };
  const disk = { has: () => false, writtenImage: () => new Map() };
  node = { name: N1, life: 1, host, raft, disk } as unknown as Computer;
});

function started<Checker extends Observer>(checker: Checker): Checker {
  const rest = { operations: [], mishaps: [], healAtMs: 0 };
  const plan = planOf({ format: 1, seed: "files", nodes: 3, ...rest });
  const report: Stage["report"] = ({ property }) => void found.push(property);
  checker.attach?.({ plan, now: 0, nodes: [node], report } as unknown as Stage);
  checker.nodeStarted?.(node);
  return checker;
}

const operationOf = (fields: object) => ({ opId: 1, ...fields }) as DiskOperation;

test.each([`${topicFile(INDEX)}.tmp`, topicFile(INDEX)])("opening must remove %s", (file) => {
  for (const isRemoved of [true, false]) {
    const checker = started(new LeftoverFiles());
    const listed = { kind: "listed", files: [file] } as const;
    checker.operationCompleted(node, operationOf({ kind: "list" }), listed);
    if (isRemoved) checker.operationCompleted(node, operationOf({ kind: "unlink", file }), DONE);
    checker.raftChanged(node);
    expect(found).toEqual(isRemoved ? [] : ["no-leftovers"]);
  }
});

test("a refusal because of damage needs a damaged disk", () => {
  const fault = { code: "damaged", file: "a.store", position: 512, what: "" };
  const answer = { kind: "fault", requestId: 1, fault } as Answer;
  const checker = started(new ReportedDamage());
  checker.answered(node, answer);
  checker.bitsRotted(node);
  checker.answered(node, answer);
  expect(found).toEqual(["damage-real"]);
});

test("a broken snapshot needs a damaged disk, which may be that of its sender", () => {
  const checker = started(new ReportedDamage());
  checker.bitsRotted({ name: N2, raft: { self: "n2/a" } } as unknown as Computer);
  for (const from of ["n2/a", "n3/b"]) {
    const notice = { level: "warn", what: "snapshot-broken", facts: { from } } as const;
    checker.noticed(node, notice);
    expect(found).toEqual(from === "n2/a" ? [] : ["damage-real"]);
  }
});

test("a node sends only intact frames to a peer that repairs an entry", () => {
  const checker = started(new ReportedDamage());
  const route = new RouteBytes({ clusterId: "0".repeat(32), from: N1, to: N2 });
  const intact = freeze(frameOf(entry(7, 3)));
  for (const frame of [intact, freeze(intact.slice(0, -1))]) {
    const parts = encodeFrame(route, { kind: "frame-reply", index: INDEX, term: 3 as Term, frame });
    checker.frameSent(node, N2, "bulk", freeze(concat(parts)));
    expect(found).toEqual(frame === intact ? [] : ["damage-real"]);
  }
});

test("a node reports no more of a snapshot than it has written", () => {
  const checker = started(new ReportedProgress());
  const write = { kind: "write-at", file: incomingFile(INDEX), position: 0 };
  checker.operationCompleted(node, operationOf({ ...write, parts: [new Uint8Array(128)] }), DONE);
  const route = new RouteBytes({ clusterId: "0".repeat(32), from: N1, to: N2 });
  for (const position of [64, 65]) {
    const parts = encodeSnapshot(route, { kind: "snapshot-reply", index: INDEX, crc: 5, position });
    checker.frameSent(node, N2, "control", freeze(concat(parts)), null);
    expect(found).toEqual(position === 64 ? [] : ["snapshot-written"]);
  }
});

/** Each entry deletes a topic with records. */
function amongDeletions(): FreedSpace {
  const control = { kind: "topic", change: { kind: "delete", name: "a" } };
  const committed = { at: () => ({ control }) } as unknown as CommittedLog;
  const topics = { topicAt: () => ({ partitions: [{ batches: [{}] }] }) } as unknown as TopicModel;
  return new FreedSpace(committed, topics);
}

/** The node has committed the deletion of a topic with records, at time 0. */
function afterDeletion(): FreedSpace {
  const checker = amongDeletions();
  checker.afterTurn(node, 0 as Instant);
  raft.commitIndex = 1;
  checker.afterTurn(node, 0 as Instant);
  return checker;
}

test("a node need not clean its log during a backup, but must after it", () => {
  const checker = afterDeletion();
  checker.noticed(node, { what: "backup-began" }, 0 as Instant);
  expect(checker.findKept(2_000_000 as Instant)).toBeNull();
  checker.noticed(node, { what: "backup-ended" }, 2_000_000 as Instant);
  expect(checker.findKept(2_500_000 as Instant)).toBeNull();
  expect(checker.findKept(4_000_000 as Instant)?.property).toBe("space-freed");
});

test("a node cleans its log after a topic with records is deleted", () => {
  const checker = afterDeletion();
  expect(checker.findKept(500_000 as Instant)).toBeNull();
  expect(checker.findKept(2_000_000 as Instant)?.property).toBe("space-freed");
  cleanPasses = 1;
  expect(checker.findKept(2_000_000 as Instant)).toBeNull();
});

test.each([
  [7, "after", undefined],
  [7, "before", undefined],
  [8, "after", "space-freed"],
  [8, "before", "space-freed"],
])("deletion %i is seen %s snapshot 7 is installed (seeds 1405655, 1407518)", (at, when, kept) => {
  const checker = amongDeletions();
  const rename = { kind: "rename", from: incomingFile(INDEX), to: installFile(INDEX) };
  raft.commitIndex = at;
  if (when === "before") checker.afterTurn(node, 0 as Instant);
  checker.completed(node, operationOf(rename), DONE, 0 as Instant);
  checker.afterTurn(node, 0 as Instant);
  expect(checker.findKept(2_000_000 as Instant)?.property).toBe(kept);
});

test("a pass counts that an empty node has made before it is watched", () => {
  const checker = amongDeletions();
  [raft.commitIndex, cleanPasses] = [1, 1];
  checker.afterTurn(node, 0 as Instant);
  expect(checker.findKept(2_000_000 as Instant)).toBeNull();
  raft.commitIndex = 2;
  checker.afterTurn(node, 0 as Instant);
  expect(checker.findKept(2_000_000 as Instant)?.property).toBe("space-freed");
});

test("a node gives up its disk only after an error of it", () => {
  const checker = started(new ReportedDamage());
  const notice = { level: "error", what: "disk-poisoned", facts: { fault: "ENOENT" } } as const;
  checker.noticed(node, notice);
  const failure = { kind: "failed", code: "EIO", message: "" } as const;
  checker.operationCompleted(node, operationOf({ kind: "create" }), failure);
  checker.noticed(node, notice);
  expect(found).toEqual(["damage-real"]);
});
