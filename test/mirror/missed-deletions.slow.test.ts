// A mirror of a compacted topic that pauses for longer than tombstones stay. An aborted transaction
// stands in for an expired tombstone: both leave offsets without records.

import { setTimeout as sleep } from "node:timers/promises";
import { beforeEach, expect, test, vi } from "vitest";
import { DeletionWatch } from "../../src/mirror/deletions.ts";
import { gate, useClusters } from "./real-clusters.ts";

const { source, target, mirror, clock, put, abort, copied } = await useClusters();
const HOUR = 3_600_000;
const PATIENCE = { timeout: 30_000 };

let [tests, topic, shiftMs] = [0, "", 0];
beforeEach(async () => {
  [topic, shiftMs] = [`topic${++tests}`, 0];
  clock.wallNow = () => Date.now() + shiftMs;
  await source.createTopic(topic, { settings: { cleanup: "compact", tombstoneMs: HOUR } });
  await put(topic, "a");
});

const once = (options = {}) => mirror(topic, options).ended;

async function timeCursor() {
  const cursors = await target.listCursors(`mirror/dr/topic/${topic}/`);
  return cursors.find(({ name }) => name.includes("/complete/"));
}

async function putAfterGap(value: string): Promise<void> {
  await abort(topic);
  await put(topic, value);
}

test("a gap after a long stop ends the topic, until it is passed on request", async () => {
  await once();
  shiftMs += 2 * HOUR;
  await putAfterGap("b");
  const error = (await mirror(topic).errors).get(topic);
  expect(error?.message).toMatch(/delete it at the target.*--skip-gaps \[missed-deletions]/);
  expect([await once({ follow: true }), await copied(topic)]).toEqual(["missed-deletions", ["a"]]);
  expect(await once({ skipGaps: true })).toBeUndefined();
  await putAfterGap("c");
  expect([await once(), await copied(topic)]).toEqual([undefined, ["a", "b", "c"]]);
});

test("a gap at the end counts, and a new copy ends it", async () => {
  await once();
  shiftMs += 2 * HOUR;
  await abort(topic);
  expect(await once()).toBe("missed-deletions");
  await target.deleteTopic(topic);
  expect([await once(), await copied(topic)]).toEqual([undefined, ["a"]]);
});

test("a trim that may have removed a tombstone stops the topic, however recent the copy is", async () => {
  await once();
  await source.topic(topic).append([{ key: "a", value: null }]);
  await put(topic, "b");
  await source.topic(topic).trim(2);
  expect(await once()).toBe("gap");
  const { ended, notices } = mirror(topic, { skipGaps: true });
  expect([await ended, notices, await copied(topic)]).toEqual([
    undefined,
    ["gap-skipped"],
    ["a", "b"],
  ]);
});

test("an interrupted first copy counts from its beginning", async () => {
  const { hook, reached, open } = gate(/^commitCursor .*\/seen\//);
  const first = mirror(topic, {}, hook);
  await reached;
  shiftMs += 2 * HOUR;
  await putAfterGap("b");
  expect([await once(), await copied(topic)]).toEqual(["missed-deletions", ["a"]]);
  open();
  await first.ended;
});

test("a short tombstoneMs counts as it is, also if it is raised afterwards", async () => {
  await source.configureTopic(topic, { settings: { tombstoneMs: 60_000 } });
  await once();
  shiftMs += 61_000;
  await putAfterGap("b");
  expect(await once()).toBe("missed-deletions");
  await source.configureTopic(topic, { settings: { tombstoneMs: HOUR } });
  expect(await once()).toBe("missed-deletions");
});

test("a topic that was compacted during a long stop counts", async () => {
  await source.configureTopic(topic, { settings: { cleanup: "delete" } });
  await once();
  await source.configureTopic(topic, { settings: { cleanup: "compact" } });
  shiftMs += 2 * HOUR;
  await putAfterGap("b");
  expect(await once()).toBe("missed-deletions");
});

test.each([
  ["compaction is turned on", { cleanup: "delete" }],
  ["tombstoneMs is lowered", { tombstoneMs: 24 * HOUR }],
] as const)("a running mirror goes on when %s", async (_, settings) => {
  await source.configureTopic(topic, { settings });
  const completed = vi.spyOn(DeletionWatch.prototype, "completed");
  const { hook, reached, open } = gate(/^listCursors .*\/topic\/[^/]*\/$/, 1);
  const { notices } = mirror(topic, { follow: true }, hook);
  await vi.waitFor(() => expect(completed).toHaveBeenCalled(), PATIENCE);
  shiftMs += 2 * HOUR;
  const shiftedMs = clock.wallNow();
  await vi.waitFor(() => expect(completed.mock.lastCall?.[0]).toBeGreaterThan(shiftedMs), PATIENCE);
  await source.configureTopic(topic, { settings: { cleanup: "compact", tombstoneMs: HOUR } });
  // The job that begins for the new settings meets the gap.
  await reached;
  await putAfterGap("b");
  open();
  await vi.waitFor(async () => expect(await copied(topic)).toEqual(["a", "b"]), PATIENCE);
  expect(notices).not.toContain("missed-deletions");
});

test("a partition whose copy has no keys can miss no deletion", async () => {
  await source.topic(topic).trim(1);
  await once();
  shiftMs += 2 * HOUR;
  await putAfterGap("b");
  expect([await once(), await copied(topic)]).toEqual([undefined, ["b"]]);
});

test("a short stop, or a long one without a new gap, is harmless", async () => {
  await once();
  shiftMs += 0.9 * HOUR;
  await putAfterGap("b");
  await abort(topic);
  expect(await once()).toBeUndefined();
  shiftMs += 2 * HOUR;
  await put(topic, "c");
  expect([await once(), await copied(topic)]).toEqual([undefined, ["a", "b", "c"]]);
});

test("a first copy, and one without a stored time, pass gaps", async () => {
  await putAfterGap("b");
  shiftMs += 2 * HOUR;
  expect(await once()).toBeUndefined();
  await target.deleteCursor((await timeCursor())?.name ?? "");
  shiftMs += 2 * HOUR;
  await putAfterGap("c");
  expect([await once(), await copied(topic)]).toEqual([undefined, ["a", "b", "c"]]);
});

test("a running mirror renews the time of an idle topic, and writes nothing in between", async () => {
  const written: string[] = [];
  await once();
  shiftMs += HOUR / 2;
  const running = mirror(topic, { follow: true }, (method, name) => {
    if (method === "commitCursor") written.push(name);
  });
  for (let step = 0; step < 4; step++) {
    const reachedMs = clock.wallNow();
    await vi.waitFor(async () => {
      expect((await timeCursor())?.offset).toBeGreaterThan(reachedMs - HOUR / 4);
    }, PATIENCE);
    written.length = 0;
    await sleep(200);
    expect(written).toEqual([]);
    shiftMs += HOUR / 2;
  }
  await running.stop();
  await putAfterGap("b");
  expect([await once(), running.notices]).toEqual([undefined, []]);
});

test("a topic forgets its time while it is not compacted", async () => {
  await once();
  await source.configureTopic(topic, { settings: { cleanup: "delete" } });
  await once();
  shiftMs += 2 * HOUR;
  await putAfterGap("b");
  expect(await once()).toBeUndefined();
});
