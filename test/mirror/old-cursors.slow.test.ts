// A mirror continues from what 0.8 has left in the target. The cursors are those that its mirror wrote
// for these records: a, an aborted one and its marker, b, c, and another aborted one with its marker.

import { createHash } from "node:crypto";
import { beforeEach, expect, test } from "vitest";
import { useClusters } from "./real-clusters.ts";

const { source, target, mirror, clock, put, abort, copied } = await useClusters();
const DAY = 86_400_000;

/** By key below the partition's prefix. FIRST and LAST stand for the hashes of those records. */
const STATES = {
  "at its end": { "": 0, "/done": 7, "/first/FIRST": 0, "/last/LAST": 4, "/skipped": 2 },
  "killed after an append": { "": 0, "/after/3": 5, "/first/FIRST": 0 },
  "at the end of a compacted topic": {
    "": 0,
    "/at/3": 5,
    "/done": 7,
    "/first/FIRST": 0,
    "/last/LAST": 4,
  },
  "killed in a compacted topic": { "": 0, "/first/FIRST": 0 },
  "of 0.7": { "": 0, "/skipped": 2 },
};

let [tests, topic, shiftMs] = [0, "", 0];
beforeEach(() => {
  [topic, shiftMs] = [`topic${++tests}`, 0];
  clock.wallNow = () => Date.now() + shiftMs;
});

const sha256 = (text: string) => createHash("sha256").update(text).digest();

/** Returns how the mirror of 0.8 would append at a sequence. `count` of the three records are copied. */
async function leaveOld(cursors: Record<string, number>, cleanup: "delete" | "compact", count = 3) {
  for (const side of [source, target]) await side.createTopic(topic, { settings: { cleanup } });
  await put(topic, "a");
  await abort(topic);
  await put(topic, "b", "c");
  await abort(topic);
  const prefix = `dr/topic/${topic}`;
  const { id: sourceId } = await source.describeTopic(topic);
  const log = `${prefix}/${sourceId}/0`;
  const id = 1 + sha256(`mirror of ${log}`).readUIntBE(0, 6);
  const append = (sequence: number, ...values: string[]) =>
    target.topic(topic).appendAs(
      { id, epoch: 0, sequence },
      values.map((value) => ({ key: value, value })),
    );
  if (count > 0) await append(0, ...["a", "b", "c"].slice(0, count));
  const [first = "", , last = ""] = await Array.fromAsync(source.topic(topic).read(), (record) => {
    const text = `${topic}/0 ${record.offset} ${record.timestampMs} ${record.text()}`;
    return sha256(text).toString("hex").slice(0, 16);
  });
  const store = (name: string, value: number) =>
    target.commitCursor(`mirror/${name}`, value, { anyOffset: true });
  await store(
    `${prefix}/into/${(await source.status()).founding}`,
    (await target.describeTopic(topic)).id,
  );
  for (const [key, value] of Object.entries(cursors))
    await store(log + key.replace("FIRST", first).replace("LAST", last), value);
  if (cleanup === "compact" && "/done" in cursors)
    await store(`${prefix}/${sourceId}/complete`, Date.now());
  return append;
}

const once = (options = {}) => mirror(topic, options).ended;

async function listOld(): Promise<string[]> {
  const cursors = await target.listCursors(`mirror/dr/topic/${topic}/`);
  return cursors.map(({ name }) => name).filter((name) => !name.includes("/to/"));
}

test.each([
  ["at its end", "delete", "abcd"],
  ["killed after an append", "delete", "abcd"],
  ["at the end of a compacted topic", "compact", "abcd"],
  // 0.8 has stored nothing that says where that append ended.
  ["killed in a compacted topic", "compact", "abcbcd"],
  ["of 0.7", "delete", "abcd"],
  ["of 0.7", "compact", "abcd"],
] as const)("a copy %s goes on, and loses its old cursors: %s", async (state, cleanup, values) => {
  await leaveOld(STATES[state], cleanup);
  expect(await once()).toBeUndefined();
  await put(topic, "d");
  expect([await once(), await once()]).toEqual([undefined, undefined]);
  expect([await copied(topic), await listOld()]).toEqual([[...values], []]);
});

test("a mirror of 0.8 may append until the new one does, and is fenced then", async () => {
  const append = await leaveOld({ "": 0 }, "delete", 1);
  const lost = mirror(topic, {}, async (method) => {
    if (method !== "append") return;
    const { id } = await source.describeTopic(topic);
    await target.commitCursor(`mirror/dr/topic/${topic}/${id}/0/after/2`, 4, { anyOffset: true });
    await append(1, "b");
  });
  expect([await lost.ended, await once()]).toEqual(["overtaken", undefined]);
  await expect(append(2, "c")).rejects.toMatchObject({ code: "producer-fenced" });
  expect(await copied(topic)).toEqual(["a", "b", "c"]);
});

test("the last record of a deleted copy does not count against the producer", async () => {
  await leaveOld({ "": 0, "/last/LAST": 4 }, "delete", 1);
  expect([await once(), await copied(topic)]).toEqual([undefined, ["a", "b", "c"]]);
});

test("the last record counts if the target has forgotten the producer", async () => {
  await leaveOld({ "": 0, "/last/LAST": 4, "/skipped": 2 }, "delete", 0);
  await put(topic, "d");
  const { ended, notices } = mirror(topic);
  expect([await ended, notices, await copied(topic)]).toEqual([
    undefined,
    ["producer-forgotten"],
    ["d"],
  ]);
});

test.each(["at the end of a compacted topic", "killed in a compacted topic"] as const)(
  "a copy %s is as old as its cursors",
  async (state) => {
    await leaveOld(STATES[state], "compact");
    await abort(topic);
    shiftMs = 2 * DAY;
    expect([await once(), await once()]).toEqual(["missed-deletions", "missed-deletions"]);
  },
);

test("old cursors still show that the source has other records", async () => {
  await leaveOld({ "": 0, "/skipped": 2, "/last/0123456789abcdef": 4 }, "delete");
  expect(await once()).toBe("source-restored");
});

test("old cursors show a changed name, and end with their copy", async () => {
  await leaveOld(STATES["at its end"], "delete");
  expect(await once({ name: "other" })).toBe("source-restored");
  await target.deleteTopic(topic);
  expect([await once(), await copied(topic), await listOld()]).toEqual([
    undefined,
    ["a", "b", "c"],
    [],
  ]);
});

test("the copy of the default topic goes on", async () => {
  await source.append([{ value: "a" }, { value: "b" }, { value: "c" }]);
  const id = 1 + sha256("mirror of dr").readUIntBE(0, 6);
  await target.appendAs({ id, epoch: 0, sequence: 0 }, [{ value: "b" }]);
  const cursors = { "": 1, [`/into/${(await source.status()).founding}`]: 0 };
  for (const [key, value] of Object.entries(cursors))
    await target.commitCursor(`mirror/dr${key}`, value, { anyOffset: true });
  for (const _ of [1, 2]) expect(await mirror("default", { begin: 1 }).ended).toBeUndefined();
  expect(await copied("default")).toEqual(["b", "c"]);
});
