// Fetches by log time: the log is searched once, and entries that are committed later are read from
// there on.

import { beforeEach, expect, test } from "vitest";
import { longFetch, type ShortFetch, shortAnswer } from "../../../../sim/cluster/requests.ts";
import type {
  Instant,
  LogIndex,
  Offset,
  RequestId,
  WallMs,
} from "../../../../src/core/base/ids.ts";
import type { Entry } from "../../../../src/core/entries/entry.ts";
import { OutputDraft } from "../../../../src/core/node/output.ts";
import { Fetches } from "../../../../src/core/node/requests/fetches.ts";
import type { FoundPartition } from "../../../../src/core/state/topic-state.ts";
import { Asked } from "../asked.ts";

const NOW = 0 as Instant;
const kind = "fetch" as const;
const requestId = 7 as RequestId;
const entry = (offset: number, count: number, timestamp: number) =>
  ({ kind: count === 0 ? "noop" : "records", offset, count, timestamp }) as unknown as Entry;
const found = (...entries: Entry[]) => ({ kind: "entries" as const, entries });
const fetch = (notBefore: number, wait: boolean) => ({
  kind,
  requestId,
  from: 0 as Offset,
  notBefore: notBefore as WallMs,
  bytesMax: 1000,
  wait,
});

/** The topics of this log, by name. */
const topics = new Map<string, FoundPartition>();
const unknown = (topic: string) => ({ code: "unknown-topic", topic }) as const;

let log: Asked;
let output: OutputDraft;
let fetches: Fetches;
let isBehind = false;
const ask = (request: ShortFetch) => fetches.request(NOW, longFetch(request));
const answers = () => (output.take()?.answers ?? []).map(shortAnswer);

function holds(endOffset: number, startOffset = 0): void {
  topics.set("default", { id: 0, startOffset, endOffset } as FoundPartition);
}

function commit(): void {
  fetches.wakeAll();
  fetches.advanced(NOW);
}

beforeEach(() => {
  topics.clear();
  isBehind = false;
  log = new Asked();
  output = new OutputDraft();
  holds(9);
  const source = {
    read: log.read,
    state: {
      committed: { index: 100 as LogIndex },
      topics: {
        ranges: null as never,
        offload: null as never,
        isKept: () => true,
        committedPartition: ({ name }: { name: string }) => {
          const found = topics.get(name);
          if (found === undefined) return unknown(name);
          return { ...found, localStart: found.startOffset, stableOffset: found.endOffset };
        },
      },
    },
    log: { origin: { index: 20 as LogIndex, timestamp: 30 as WallMs } },
    get isBehind() {
      return isBehind;
    },
  };
  fetches = new Fetches(source, output, 10, { read: () => "loading" });
});

test("a fetch by time goes on behind the records of other topics", () => {
  ask(fetch(50, false));
  const other = { ...entry(5, 0, 45), partition: { id: 1, offset: 0, count: 2 } } as Entry;
  log.giveRead(found(entry(4, 1, 40), other));
  expect(log.reads).toMatchObject([{ from: { partition: 0, offset: 5 } }]);
});

test("a fetch by time that finds nothing is at the end, or waits there and continues", () => {
  ask(fetch(50, false));
  log.giveRead(found());
  const fault = { code: "offset-out-of-range", offset: 9, endOffset: 9 };
  expect(answers()).toMatchObject([{ kind: "fault", fault }]);
  ask(fetch(50, true));
  log.giveRead(found());
  expect(answers()).toEqual([]);
  holds(10);
  commit();
  expect(log.reads).toMatchObject([{ from: { partition: 0, offset: 9 } }]);
  log.giveRead(found(entry(9, 1, 40)));
  expect(answers()).toEqual([]);
  holds(11);
  commit();
  expect(log.reads).toMatchObject([{ from: { partition: 0, offset: 10 } }]);
  log.giveRead(found(entry(10, 1, 50)));
  expect(answers()).toMatchObject([{ entries: [{ offset: 10 }] }]);
});

test("a fetch by time leaves nothing out after a late record, even if log time was set back", () => {
  ask(fetch(50, false));
  const late = [entry(5, 1, 900), entry(6, 0, 45), entry(6, 1, 46), entry(7, 1, 51)];
  log.giveRead(found(entry(4, 1, 40), ...late));
  expect(answers()).toMatchObject([{ entries: [{ offset: 5 }, { offset: 6 }, { offset: 7 }] }]);
});

test("entries that were committed during the search are searched, too", () => {
  ask(fetch(50, false));
  holds(12);
  log.giveRead(found());
  expect(log.reads).toMatchObject([{ from: { partition: 0, offset: 9 } }]);
});

test("a fetch of records that this node has removed early is for another node", () => {
  const topic = { name: "orders", partition: 0 };
  for (const [keptFrom, code] of [
    [21, "offset-out-of-range"],
    [20, "not-serving"],
  ] as const) {
    const orders = { id: 3, keptFrom, commitIndex: 100, startOffset: 0, endOffset: 6 };
    topics.set("orders", orders as unknown as FoundPartition);
    ask({
      kind,
      requestId,
      from: 1 as Offset,
      bytesMax: 1000,
      wait: false,
      topic,
    });
    log.giveRead(found());
    expect(answers()).toMatchObject([{ fault: { code } }]);
  }
});

test("a fetch that waits for a record of a topic learns that it was trimmed", () => {
  const orders = { id: 3, keptFrom: 12, commitIndex: 100, startOffset: 0, endOffset: 6 };
  topics.set("orders", orders as unknown as FoundPartition);
  const topic = { name: "orders", partition: 0 };
  const entry = { kind: "topic-records", timestamp: 1, partition: { id: 3, offset: 9, count: 1 } };
  for (const [startOffset, keptFrom, code] of [
    [9, 30, "offset-out-of-range"],
    [0, 12, "not-serving"],
  ] as const) {
    topics.set("orders", orders as unknown as FoundPartition);
    ask({ kind, requestId, from: 6 as Offset, bytesMax: 1000, wait: true, topic });
    const now = { ...orders, startOffset, keptFrom, endOffset: 10 };
    topics.set("orders", now as unknown as FoundPartition);
    commit();
    if (startOffset === 0) log.giveRead(found(entry as unknown as Entry));
    expect(answers()).toMatchObject([{ fault: { code } }]);
  }
  // Compaction leaves gaps, also in topics that are trimmed by age.
  for (const changes of [{ startOffset: 9, isCompacted: true }, { keptFrom: 30 }]) {
    topics.set("orders", orders as unknown as FoundPartition);
    ask({ kind, requestId, from: 6 as Offset, bytesMax: 1000, wait: true, topic });
    const compacted = { ...orders, endOffset: 10, ...changes };
    topics.set("orders", compacted as unknown as FoundPartition);
    commit();
    log.giveRead(found(entry as unknown as Entry));
    expect(answers()).toMatchObject([{ entries: [{ partition: { offset: 9 } }] }]);
  }
});

test.each([true, false])(
  "a read that finds nothing is repeated if records were committed meanwhile (wait: %s)",
  (wait) => {
    // Compaction has removed the last records: they were deletions.
    const orders = { id: 3, keptFrom: 30, startOffset: 0, endOffset: 6, isCompacted: true };
    const topic = { name: "orders", partition: 0 };
    topics.set("orders", orders as unknown as FoundPartition);
    ask({ kind, requestId, from: 4 as Offset, bytesMax: 1000, wait, topic });
    topics.set("orders", { ...orders, endOffset: 7 } as unknown as FoundPartition);
    commit();
    log.giveRead(found());
    expect(log.reads).toMatchObject([{ from: { kind: "partition", offset: 4 } }]);
    const partition = { id: 3, offset: 6, count: 1 };
    log.giveRead(found({ kind: "topic-records", timestamp: 1, partition } as unknown as Entry));
    expect(answers()).toMatchObject([{ entries: [{ partition }] }]);
  },
);

test("a fetch that waits fails when its records are trimmed, also if no later ones exist", () => {
  const orders = { id: 3, keptFrom: 30, startOffset: 0, endOffset: 6 };
  const topic = { name: "orders", partition: 0 };
  topics.set("orders", orders as unknown as FoundPartition);
  ask({ kind, requestId, from: 6 as Offset, bytesMax: 1000, wait: true, topic });
  const trimmed = { ...orders, keptFrom: 40, startOffset: 7, endOffset: 7 };
  topics.set("orders", trimmed as unknown as FoundPartition);
  commit();
  const fault = { code: "offset-out-of-range", offset: 6, startOffset: 7 };
  expect(answers()).toMatchObject([{ fault }]);
});

test("a node that is behind does not skip records that others have removed", () => {
  const orders = { id: 3, keptFrom: 30, commitIndex: 100, startOffset: 0, endOffset: 6 };
  const topic = { name: "orders", partition: 0 };
  const records = (offset: number) =>
    ({
      kind: "topic-records",
      timestamp: 1,
      partition: { id: 3, offset, count: 1 },
    }) as unknown as Entry;
  const read = (from: number, wait: boolean, ...offsets: number[]) => {
    ask({ kind, requestId, from: from as Offset, bytesMax: 1000, wait, topic });
    log.giveRead(found(...offsets.map(records)));
    return answers();
  };
  isBehind = true;
  topics.set("orders", { ...orders, isGapless: true } as unknown as FoundPartition);
  const elsewhere = [{ fault: { code: "not-serving" } }];
  for (const wait of [true, false]) {
    expect(read(0, wait, 3, 4)).toMatchObject(elsewhere);
    expect(read(0, wait)).toMatchObject(elsewhere);
    const before = [{ partition: { offset: 1 } }, { partition: { offset: 2 } }];
    expect(read(1, wait, 1, 2, 5)).toMatchObject([{ entries: before }]);
  }
  // Compaction has removed them.
  isBehind = false;
  expect(read(1, true, 1, 5)).toMatchObject([{ entries: [{}, {}] }]);
  expect(read(0, true, 3)).toMatchObject([{ entries: [{}] }]);
  isBehind = true;
  topics.set("orders", { ...orders, isGapless: false } as unknown as FoundPartition);
  expect(read(0, true, 3, 5)).toMatchObject([{ entries: [{}, {}] }]);
});

test("a search by time ends at records that are gone", () => {
  const orders = { id: 3, keptFrom: 12, commitIndex: 100, startOffset: 0, endOffset: 6 };
  topics.set("orders", orders as unknown as FoundPartition);
  ask({ ...fetch(50, false), topic: { name: "orders", partition: 0 } });
  topics.set("orders", { ...orders, endOffset: 9 } as unknown as FoundPartition);
  log.giveRead(found());
  log.giveRead(found());
  expect(log.reads).toHaveLength(0);
  expect(answers()).toHaveLength(1);
});

const overtaken = () => {
  const range = { offset: 4, startOffset: 6 as Offset, endOffset: 12 as Offset };
  log.giveRead({ kind: "failed", fault: { code: "offset-out-of-range", ...range } });
};

test("a fetch by time searches again if a trim overtakes it", () => {
  ask(fetch(50, false));
  log.giveRead(found(entry(4, 0, 60)));
  overtaken();
  log.giveRead(found(entry(6, 3, 60)));
  expect(answers()).toMatchObject([{ kind: "fetched", entries: [{ offset: 6 }] }]);
});

test("a fetch that a trim overtakes learns only the committed end", () => {
  ask({ kind, requestId, from: 4 as Offset, bytesMax: 1000, wait: false });
  overtaken();
  expect(answers()).toMatchObject([{ fault: { startOffset: 6, endOffset: 9 } }]);
});

test.each<[string, number, number, object]>([
  ["is skipped", 21, 0, { kind: "fetched" }],
  ["is refused if the log lacks kept entries", 20, 2, { fault: { state: "mending" } }],
  ["before the start is refused then, too", 20, 0, { fault: { state: "mending" } }],
])("a gap in a compacted topic %s", (_, keptFrom, from, answer) => {
  const keys = { id: 3, keptFrom, commitIndex: 100, startOffset: 2, endOffset: 9 };
  topics.set("keys", { ...keys, isCompacted: true } as unknown as FoundPartition);
  const topic = { name: "keys", partition: 0 };
  ask({
    kind,
    requestId,
    from: from as Offset,
    bytesMax: 1000,
    wait: false,
    topic,
  });
  log.giveRead(found({ ...entry(0, 0, 45), partition: { id: 3, offset: 6, count: 3 } } as Entry));
  expect(answers()).toMatchObject([answer]);
});

// This node has lost the entries that list the object with the records before offset 6.
test.each<[string, number, number, object]>([
  ["is refused if they may be late enough", 20, 30, { fault: { state: "mending" } }],
  ["passes over them if they are too old", 20, 31, { kind: "fetched" }],
  ["is served if none of them is kept", 21, 30, { kind: "fetched" }],
])("when the log lacks its first entries, a fetch by time %s", (_, keptFrom, time, answer) => {
  const orders = { id: 3, keptFrom, startOffset: 2, endOffset: 9, isGapless: true };
  topics.set("orders", orders as unknown as FoundPartition);
  ask({ ...fetch(time, false), topic: { name: "orders", partition: 0 } });
  log.giveRead(found({ ...entry(0, 0, 45), partition: { id: 3, offset: 6, count: 3 } } as Entry));
  expect(answers()).toMatchObject([answer]);
});

test("a fetch that is cancelled during a read gets what was found, and does not wait", () => {
  ask(fetch(50, true));
  fetches.maybeCancel(requestId);
  log.giveRead(found(entry(6, 3, 60)));
  expect(answers()).toMatchObject([{ kind: "fetched" }]);
  ask(fetch(50, true));
  fetches.maybeCancel(requestId);
  log.giveRead(found(entry(4, 0, 60)));
  log.giveRead(found(entry(4, 5, 40)));
  expect(answers()).toMatchObject([{ fault: { code: "cancelled" } }]);
  expect(fetches.size).toBe(0);
});

test("a fetch by time finds a record that follows only trimmed ones", () => {
  holds(9, 9);
  ask(fetch(50, true));
  log.giveRead(found(entry(4, 1, 60)));
  holds(10, 9);
  commit();
  expect(log.reads).toMatchObject([{ from: { partition: 0, offset: 9 } }]);
});

test("a fetch learns of a trim that is committed during its read", () => {
  const orders = { id: 3, keptFrom: 21, startOffset: 0, endOffset: 9, isGapless: true };
  const at = (offset: number) =>
    ({ ...entry(0, 0, 45), partition: { id: 3, offset, count: 1 } }) as Entry;
  topics.set("orders", orders as unknown as FoundPartition);
  const topic = { name: "orders", partition: 0 };
  ask({ kind, requestId, from: 2 as Offset, bytesMax: 1000, wait: false, topic });
  topics.set("orders", { ...orders, startOffset: 6 } as unknown as FoundPartition);
  log.giveRead(found(at(2), at(6)));
  expect(answers()).toMatchObject([{ fault: { code: "offset-out-of-range", startOffset: 6 } }]);
});

test("records do not wait for all other partitions of a slow disk", () => {
  const part = {
    topic: { name: "default", partition: 0 },
    from: 0 as Offset,
    bytesMax: 1000,
    wait: true,
  };
  fetches.request(NOW, {
    kind: "fetch-partitions",
    requestId,
    parts: [part, part, part],
    bytesMax: 9000,
  });
  const entries = [{ ...entry(0, 1, 1), bodyLength: 1 }];
  for (const at of [1e6, 2e6])
    log.reads.shift()?.then({ kind: "entries", readId: 0, entries }, at as Instant);
  expect(output.take()?.answers).toMatchObject([
    { parts: [entries, entries, []].map((each) => ({ result: { entries: each } })) },
  ]);
});

/** Fetches the nine records of `default` so many times. */
function askParts(count: number, bytesMax: number, id = requestId): void {
  const topic = { name: "default", partition: 0 };
  const parts = Array(count).fill({ topic, from: 0, bytesMax: 100_000, wait: true });
  fetches.request(NOW, { kind: "fetch-partitions", requestId: id, parts, bytesMax });
}

/** Answers all reads that have begun, the last one first. Returns their number. */
function giveWave(frameBytes = 900): number {
  const entries = [{ ...entry(0, 9, 1), bodyLength: frameBytes - 96 }];
  const wave = log.reads.splice(0).reverse();
  for (const read of wave) read.then({ kind: "entries", readId: 0, entries }, NOW);
  return wave.length;
}

/** For each answer, the number of its parts with records. */
const servedCounts = () =>
  (output.take()?.answers ?? []).map((answer) =>
    answer.kind === "fetched-partitions"
      ? answer.parts.filter(({ result }) => "entries" in result && result.entries.length > 0).length
      : answer.kind,
  );

test("partitions are read side by side, but only as many as the answer has room for", () => {
  askParts(100, 31 * 900);
  expect(Array.from({ length: 8 }, () => giveWave())).toEqual([1, 1, 2, 4, 8, 12, 3, 0]);
  expect(servedCounts()).toEqual([31]);
});

test("an answer keeps its limit if later partitions have larger records", () => {
  askParts(100, 10_000);
  expect([900, 900, 900, 3000, 3000].map(giveWave)).toEqual([1, 1, 2, 4, 0]);
  expect(servedCounts()).toEqual([6]);
});

test("many fetches together add only a few reads to one each", () => {
  for (let id = 0; id < 10; id++) askParts(50, 1e6, id as RequestId);
  while (log.reads.length > 0) expect(giveWave()).toBeLessThan(10 + 12);
  expect(servedCounts()).toEqual(Array(10).fill(50));
});

test("a fetch that is refused during a wave is answered once, and frees the wave's places", () => {
  for (let round = 0; round < 3; round++) {
    askParts(100, 1e6);
    for (let wave = 0; wave < 4; wave++) giveWave();
    fetches.refuseAll({ code: "cancelled" });
    expect([giveWave(), giveWave()]).toEqual([8, 0]);
    expect(servedCounts()).toEqual(["fault"]);
  }
});
