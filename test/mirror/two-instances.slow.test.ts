// Two instances of a mirror at once, as in a rolling restart, on topics whose offsets have gaps.

import { setTimeout as sleep } from "node:timers/promises";
import { beforeEach, expect, test, vi } from "vitest";
import { gate, useClusters } from "./real-clusters.ts";

const { source, target, mirror, put, commit, abort, copied } = await useClusters();
const COMPACT = { settings: { cleanup: "compact" } } as const;
/** The cursor that an instance stores after an append that passed a gap. */
const AFTER_GAP = /^commitCursor .*\/(skipped|at\/)/;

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
  const finish = await startUntil(/^commitCursor .*\/last\//);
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
  const resume = await startUntil(AFTER_GAP);
  await abort(topic);
  await put(topic, "b", "c");
  const finish = await startUntil(/^commitCursor .*\/last\//);
  await resume();
  await once();
  await finish();
  expect(await copied(topic)).toEqual(["a", "b", "c"]);
});

test("an instance that repeats a batch of a compacted topic makes the next one skip nothing", async () => {
  await source.createTopic(topic, COMPACT);
  await abort(topic);
  await put(topic, "a", "b");
  const resume = await startUntil(AFTER_GAP);
  await once();
  await resume();
  await put(topic, "c", "d", "e");
  await once();
  expect(await copied(topic)).toEqual([..."ababcde"]);
});

test("records that were trimmed after the other instance had copied them are no gap", async () => {
  await source.createTopic(topic);
  await put(topic, "a");
  await once();
  await put(topic, "b", "c");
  const { hook, reached, open } = gate(/^commitCursor .*\/last\//);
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
    const got = await copied(topic);
    expect(cleanup === "compact" ? [...new Set(got)] : got).toEqual(values);
    expect(got.at(-1)).toBe(values.at(-1));
    const codes = all.flatMap(({ notices }) => notices);
    expect(codes.filter((code) => code !== "overtaken" && code !== "recovered")).toEqual([]);
    expect((await target.listCursors(`mirror/dr/topic/${topic}/`)).length).toBeLessThan(10);
  },
  120_000,
);

test.each(["delete", "compact"] as const)("the cursors of 0.7 hold: %s", async (cleanup) => {
  await source.createTopic(topic, { settings: { cleanup } });
  await abort(topic);
  await put(topic, "a", "b");
  await once();
  const prefix = `mirror/dr/topic/${topic}/${(await source.describeTopic(topic)).id}/`;
  for (const { name } of await target.listCursors(prefix))
    if (name !== `${prefix}0`) await target.deleteCursor(name);
  await target.commitCursor(`${prefix}0/skipped`, 2, { anyOffset: true });
  await put(topic, "c");
  await once();
  expect(await copied(topic)).toEqual(["a", "b", "c"]);
});
