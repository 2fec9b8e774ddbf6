// Two instances of a mirror at once, as in a rolling restart, on topics whose offsets have gaps.

import { setTimeout as sleep } from "node:timers/promises";
import { beforeEach, expect, test, vi } from "vitest";
import { gate, useClusters } from "./real-clusters.ts";

const { source, target, mirror, put, commit, abort, copied } = await useClusters();
const COMPACT = { settings: { cleanup: "compact" } } as const;
/** The first cursor that an instance stores after its first append. */
const AFTER_APPEND = /^commitCursor .*\/(done|seen\/)/;

let [tests, topic] = [0, ""];
beforeEach(() => {
  topic = `topic${++tests}`;
});

const once = async () => expect(await mirror(topic).ended).toBeUndefined();

async function startUntil(pattern: RegExp, options = {}, skipped = 0) {
  const { hook, reached, open } = gate(pattern, skipped);
  const { ended } = mirror(topic, options, hook);
  await reached;
  return () => {
    open();
    return ended;
  };
}

test("an instance that opens slowly continues after what the other has copied meanwhile", async () => {
  await source.createTopic(topic);
  await put(topic, "a");
  await once();
  await abort(topic);
  await put(topic, "b", "c");
  const resume = await startUntil(/^askSequence/);
  // The other instance has not stored its last record yet.
  const finish = await startUntil(AFTER_APPEND);
  await resume();
  await finish();
  expect(await copied(topic)).toEqual(["a", "b", "c"]);
});

test("records that the other instance has copied meanwhile are no sign of a restored source", async () => {
  await source.createTopic(topic);
  await put(topic, "a");
  await once();
  const resume = await startUntil(/^askSequence/);
  await put(topic, "b");
  await once();
  expect(await resume()).toBeUndefined();
});

test("a late instance does not move the position back", async () => {
  await source.createTopic(topic);
  await abort(topic);
  await put(topic, "a");
  const resume = await startUntil(/^commitCursor .*\/seen\//);
  await abort(topic);
  await put(topic, "b", "c");
  const finish = await startUntil(AFTER_APPEND);
  await resume();
  await once();
  await finish();
  expect(await copied(topic)).toEqual(["a", "b", "c"]);
});

test("a second instance repeats no batch of a compacted topic", async () => {
  await source.createTopic(topic, COMPACT);
  await abort(topic);
  await put(topic, "a", "b");
  const resume = await startUntil(/^commitCursor .*\/seen\//);
  await once();
  await resume();
  await put(topic, "c", "d", "e");
  await once();
  expect(await copied(topic)).toEqual([..."abcde"]);
});

test("records that were trimmed after the other instance had copied them are no gap", async () => {
  await source.createTopic(topic);
  await put(topic, "a");
  await once();
  await put(topic, "b", "c");
  const { hook, reached, open } = gate(AFTER_APPEND);
  const late = mirror(topic, { skipGaps: true, follow: true }, hook);
  await reached;
  await put(topic, "d", "e");
  await once();
  await source.topic(topic).trim(5);
  open();
  await put(topic, "f", "g", "h");
  await vi.waitFor(async () => expect(await copied(topic)).toContain("h"), { timeout: 30_000 });
  await late.stop();
  expect([await copied(topic), late.notices]).toEqual([[..."abcdefgh"], []]);
});

test("an instance that passes a trim skips nothing if the other had read the trimmed records", async () => {
  await source.createTopic(topic);
  await put(topic, "a");
  await once();
  await put(topic, "b");
  const resumeFirst = await startUntil(/^append/);
  await source.topic(topic).trim(2);
  await put(topic, "c");
  const resumeSecond = await startUntil(/^append/, { skipGaps: true });
  await resumeFirst();
  expect(await resumeSecond()).toBe("overtaken");
  await once();
  expect(await copied(topic)).toEqual(["a", "b", "c"]);
});

test("an instance whose sequence is taken does not pause compaction", async () => {
  await source.createTopic(topic, COMPACT);
  await put(topic, "a");
  const { hook, reached, open } = gate(/^append/);
  const methods: string[] = [];
  const late = mirror(topic, {}, (method, name) => methods.push(method) && hook(method, name));
  await reached;
  await put(topic, "b");
  await once();
  open();
  expect(await late.ended).toBe("overtaken");
  expect(methods).not.toContain("configureTopic");
});

test("an instance that opens while the other has paused compaction does not keep it off", async () => {
  await source.createTopic(topic);
  await source.topic(topic).append([{ value: "no key" }]);
  await source.configureTopic(topic, { settings: { cleanup: "compact", recordBytesMax: 100 } });
  const resumeFirst = await startUntil(/^configureTopic/, {}, 1);
  const resumeSecond = await startUntil(/^askSequence/);
  await resumeFirst();
  await resumeSecond();
  expect((await target.describeTopic(topic)).settings.cleanup).toBe("compact");
});

test.each(["delete", "compact"] as const)(
  "two instances that restart in turn copy a busy topic: %s",
  async (cleanup) => {
    await source.createTopic(topic, { settings: { cleanup } });
    const start = () => mirror(topic, { follow: true }, () => sleep(Math.random() * 4));
    const all = [start(), start()];
    const values: string[] = [];
    for (let round = 0; round < 150; round++) {
      values.push(`${round}a`, `${round}b`);
      await (round % 3 === 0 ? put : commit)(topic, ...values.slice(-2));
      if (round % 7 === 0) await abort(topic);
      if (round % 10 !== 9) continue;
      await all.at(-2)?.stop();
      all.push(start());
    }
    for (const { stop } of all) await stop();
    await vi.waitFor(once, { timeout: 30_000 });
    expect(await copied(topic)).toEqual(values);
    const codes = all.flatMap(({ notices }) => notices);
    expect(codes.filter((code) => code !== "overtaken" && code !== "recovered")).toEqual([]);
    expect((await target.listCursors(`mirror/dr/topic/${topic}/`)).length).toBeLessThan(10);
  },
  120_000,
);

test("an instance that sleeps through the deletion of the copy leaves the new one alone", async () => {
  await source.createTopic(topic);
  await put(topic, "a", "b");
  const resume = await startUntil(/^commitCursor .*\/seen\//);
  await target.deleteTopic(topic);
  const finish = await startUntil(/^append/);
  await resume();
  await once();
  await finish();
  expect(await copied(topic)).toEqual(["a", "b"]);
});

test("a late append does not reach the topic that has replaced its copy", async () => {
  await source.createTopic(topic);
  await put(topic, "a");
  const resume = await startUntil(/^append/);
  await target.deleteTopic(topic);
  await target.createTopic(topic);
  expect([await resume(), await copied(topic)]).toEqual(["topic-deleted", []]);
});

test("a late append of a deleted source topic does not follow the records of the new one", async () => {
  await source.createTopic(topic);
  await put(topic, "old");
  const resume = await startUntil(/^append/);
  await source.deleteTopic(topic);
  await source.createTopic(topic);
  await put(topic, "new");
  await once();
  expect([await resume(), await copied(topic)]).toEqual(["overtaken", ["new"]]);
});

test("a mirror begins in a partition that another program appends to without a pause", async () => {
  for (const side of [source, target]) await side.createTopic(topic);
  await put(topic, "a");
  const other = () => target.topic(topic).append([{ value: "other" }]);
  expect(await mirror(topic, {}, (method) => method === "append" && other()).ended).toBeUndefined();
  expect((await copied(topic)).filter((value) => value !== "other")).toEqual(["a"]);
});

test("a running mirror passes a transaction's end before a trim makes it a gap", async () => {
  await source.createTopic(topic);
  const running = mirror(topic, { follow: true });
  await commit(topic, "a");
  await vi.waitFor(
    async () => {
      const cursors = await target.listCursors(`mirror/dr/topic/${topic}/`);
      expect(cursors.find(({ name }) => name.endsWith("/done"))?.offset).toBe(2);
    },
    { timeout: 30_000 },
  );
  await running.stop();
  await source.topic(topic).trim(2);
  await put(topic, "b");
  await once();
  expect(await copied(topic)).toEqual(["a", "b"]);
});

test("a copy whose cursors were deleted stops", async () => {
  await source.createTopic(topic);
  await put(topic, "a");
  await once();
  for (const { name } of await target.listCursors(`mirror/dr/topic/${topic}/`))
    await target.deleteCursor(name);
  expect([await mirror(topic).ended, await copied(topic)]).toEqual(["position-lost", ["a"]]);
});
