// Copies that the checker of the mirror must refuse, each beside one that it must accept.

import { expect, test } from "vitest";
import { MirroredHistory } from "../../sim/checks/history/mirrored-topic.ts";

/** "a" sets that key, and "-a" deletes it. The serials begin at 1. */
function written(isCompacted: boolean, ...writes: string[]) {
  const topic = new MirroredHistory("t", isCompacted);
  for (const [offset, write] of writes.entries()) {
    const value = write.startsWith("-") ? null : `${offset}`;
    topic.committed({ serial: offset + 1, partition: 0, offset, key: write.slice(-1), value });
  }
  const records = topic.list(0);
  const copy = (serials: number[]) => serials.flatMap((serial) => records[serial - 1] ?? []);
  return {
    topic,
    records,
    trim: (count: number) => {
      for (const record of records.slice(0, count)) record.isTrimmed = true;
    },
    part: (...serials: number[]) => topic.checkPart(copy(serials))?.property,
    whole: (...serials: number[]) => topic.checkWhole(copy(serials))?.property,
  };
}

test("records are committed ones, each once and in order", () => {
  const { topic, records, part } = written(true, "a", "b");
  expect(part(1, 2)).toBeUndefined();
  expect(part(2, 1)).toBe("mirror-order");
  expect(part(1, 2, 2)).toBe("mirror-order");
  for (const change of [{ serial: 9 }, { value: "x" }, { key: "x" }, { partition: 1 }])
    expect(topic.checkPart(records.map((each) => ({ ...each, ...change })))?.property).toBe(
      "mirror-order",
    );
});

test("where a repeat is allowed, another order is not", () => {
  const { topic, part } = written(true, "a", "b");
  topic.mayRepeat = true;
  expect([part(1, 2, 1, 2), part(2, 1)]).toEqual([undefined, "mirror-order"]);
});

test("a record may be missing only if it was trimmed, and the mirror has said so or began later", () => {
  const { topic, trim, part, whole } = written(false, "a", "b", "c", "d");
  expect([part(1, 2), whole(1, 2, 3, 4)]).toEqual([undefined, undefined]);
  expect(whole(1, 2)).toBe("mirror-whole");
  expect(part(2)).toBe("mirror-whole");
  trim(2);
  expect([part(3), part(1, 3)]).toEqual([undefined, "mirror-whole"]);
  topic.reported.add("gap-skipped");
  expect([part(1, 3), part(1, 4)]).toEqual([undefined, "mirror-whole"]);
});

test("a compacted copy has each key's latest value or deletion", () => {
  const { topic, whole } = written(true, "a", "b", "-a", "b");
  expect([whole(4), whole(1, 3, 4)]).toEqual([undefined, undefined]);
  expect([whole(1, 4), whole(2, 3)]).toEqual(["mirror-whole", "mirror-whole"]);
  topic.reported.add("deletions-skipped");
  expect([whole(1, 4), whole(2, 3)]).toEqual([undefined, "mirror-whole"]);
});

test("a trimmed tombstone is a loss if the copy has its key", () => {
  const { trim, whole } = written(true, "a", "-a", "b");
  trim(2);
  expect([whole(3), whole(1, 3)]).toEqual([undefined, "mirror-whole"]);
});

test("a stop needs its own cause", () => {
  const { topic } = written(false);
  topic.causes.add("gap");
  expect(topic.checkStop("gap", "")).toBeNull();
  expect(topic.checkStop("source-restored", "")?.property).toBe("mirror-stop");
});
