// A partition that gets no more records is still compacted to its end, and then left alone. The
// node is a real one on the simulator's clock and disk.

import { beforeEach, expect, test, vi } from "vitest";
import { decodeUtf8, encodeUtf8 } from "../../../../src/core/base/encoding/utf8.ts";
import { millis, type WallMs } from "../../../../src/core/base/ids.ts";
import { controlDraft } from "../../../../src/core/entries/control.ts";
import { bodyOf, type Draft, isEmptied } from "../../../../src/core/entries/entry.ts";
import { decodeBatch, draftOf } from "../../../../src/core/entries/record-batch.ts";
import { TOPIC_SETTINGS } from "../../../../src/core/entries/topics.ts";
import { Compacting } from "../../../../src/core/node/compaction/compaction.ts";
import { runAlone } from "../lone-node.ts";

const NOW = 5 as WallMs;
const PLACE = { topic: { name: "prices", partition: 0 } };
const TIMEOUT_MS = 1000;
/** A day, if the timeout were a minute. */
const DAY_MS = 1440 * TIMEOUT_MS;

let node: ReturnType<typeof runAlone>;

function append(draft: Draft, place = {}): void {
  node.wait(20);
  expect(node.ask({ kind: "append", draft, expectedEndOffset: null, ...place })).not.toHaveProperty(
    "fault",
  );
}

/** An empty value deletes the key. */
function put(key: string, value: string): void {
  append(draftOf([{ key: encodeUtf8(key), value: encodeUtf8(value) }], NOW), PLACE);
}

/** Fills the segment with records of the default topic. */
function fill(): void {
  for (let n = 0; n < 10; n++) append(draftOf([{ value: new Uint8Array(400) }], NOW));
}

/** What a reader gets, as "key:value". */
function records(from = 0): string[] {
  const answer = node.read({ ...PLACE, from, bytesMax: 65_536, wait: false });
  if (from > 0 && answer.kind === "fault" && answer.fault.code === "offset-out-of-range") return [];
  if (!("entries" in answer)) throw new Error(JSON.stringify(answer));
  const last = answer.entries.at(-1)?.partition;
  if (last === undefined) return [];
  return answer.entries
    .flatMap((entry) => (isEmptied(entry) ? [] : (decodeBatch(bodyOf(entry)) ?? [])))
    .map(({ key, value }) => `${decodeUtf8(key ?? new Uint8Array())}:${decodeUtf8(value)}`)
    .concat(records(last.offset + last.count));
}

beforeEach(() => {
  node = runAlone({
    options: {
      segmentBytesMax: 4096,
      reserveEntriesBytes: 4096,
      cleanAfter: millis(TIMEOUT_MS),
    },
  });
  const settings = { ...TOPIC_SETTINGS, cleanup: "compact", tombstoneMs: 100 } as const;
  const change = { kind: "create", name: "prices", partitions: 1, settings } as const;
  append(controlDraft({ kind: "topic", change }, NOW));
  // The first key stays, so that the node cannot simply trim the partition.
  put("fig", "1");
  put("apple", "2");
  put("apple", "");
  put("pear", "3");
});

function expectIdle(): void {
  expect(passesDuring(() => node.wait(2 * DAY_MS))).toBe(0);
}

test("a deleted key goes although the active segment never fills", () => {
  node.wait(3 * DAY_MS);
  expect(records()).toEqual(["fig:1", "pear:3"]);
  expectIdle();
});

test("an idle node without peers compacts the records after its last checkpoint", () => {
  fill();
  put("pear", "4");
  node.wait(3 * DAY_MS);
  expect(records()).toEqual(["fig:1", "pear:4"]);
  expectIdle();
});

/** Compacts many keys under Kafka's settings, so that few changes are not worth another pass. */
function settle(settings: object): void {
  const change = { kind: "configure", name: "prices", partitions: null, settings } as const;
  append(controlDraft({ kind: "topic", change }, NOW));
  for (let key = 0; key < 100; key++) put(`key-${key}`, "secret");
  node.wait(30 * TIMEOUT_MS);
}

test.each([5, 19, 20, 60])(
  "a deleted value is erased within a deadline of %i minutes",
  (rounds) => {
    settle({ "kafka.max.compaction.lag.ms": `${rounds * TIMEOUT_MS}` });
    // Each deletion but the first comes just after a pass.
    for (const key of ["key-7", "key-8", "key-9"]) {
      put(key, "");
      let waitedMs = 0;
      for (
        ;
        records().includes(`${key}:secret`) && waitedMs <= rounds * TIMEOUT_MS;
        waitedMs += 250
      )
        node.wait(250);
      expect(waitedMs).toBeLessThanOrEqual(rounds * TIMEOUT_MS);
    }
    node.wait(3 * rounds * TIMEOUT_MS);
    expectIdle();
  },
);

test.each([
  ["0.01", false],
  ["0.5", true],
])("with a dirty ratio of %s, five changes of 100 keys wait: %s", (ratio, waits) => {
  settle({ "kafka.min.cleanable.dirty.ratio": ratio });
  for (let key = 0; key < 5; key++) put(`key-${key}`, "new");
  node.wait(30 * TIMEOUT_MS);
  expect(records().includes("key-1:secret")).toBe(waits);
});

function passesDuring(work: () => void): number {
  const begin = vi.spyOn(Compacting.prototype, "begin");
  work();
  const passes = begin.mock.results.filter(({ value }) => value).length;
  begin.mockRestore();
  return passes;
}

test("records that are too young are not read again until they are old enough", () => {
  settle({ compactAfterMs: 200 * TIMEOUT_MS });
  put("key-1", "new");
  node.wait(30 * TIMEOUT_MS);
  expect(passesDuring(() => node.wait(100 * TIMEOUT_MS))).toBe(0);
  expect(records()).toContain("key-1:secret");
  node.wait(2 * DAY_MS);
  expect(records()).not.toContain("key-1:secret");
});

test("a steady load with a lag is compacted by its ratio, not in every round", () => {
  settle({ compactAfterMs: 200 * TIMEOUT_MS });
  const load = (rounds: number) => {
    for (let round = 0; round < rounds; round++) {
      put(`key-${round % 100}`, "new");
      node.wait(TIMEOUT_MS);
    }
  };
  load(400);
  const passes = passesDuring(() => load(300));
  expect(passes).toBeGreaterThan(0);
  expect(passes).toBeLessThan(10);
  expect(records()).not.toContain("key-1:secret");
});
