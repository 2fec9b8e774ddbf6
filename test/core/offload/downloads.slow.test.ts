// What readers of offloaded records download: with more partitions than the cache holds, and around bad objects.

import { expect, test } from "vitest";
import { isFault } from "../../../src/core/base/faults.ts";
import type { LogSizes } from "../../../src/core/base/log-sizes.ts";
import { onlyEntries } from "../../../src/core/entries/joining/joined-batch.ts";
import type { StoreResult } from "../../../src/core/ports/object-store.ts";
import { AWAY, Cluster, range } from "./cluster.ts";

const MISSING: StoreResult = { kind: "failed", reason: "missing", what: "no such key" };

function filled(partitions: number, each: number, sizes: LogSizes): Cluster {
  const cluster = new Cluster(1, { logSizes: { objectBytesMin: 1, ...sizes } });
  cluster.create("t", { offload: false }, partitions);
  for (const partition of range(0, partitions)) cluster.put("t", each, partition);
  cluster.wait(2000);
  cluster.configure("t", { offload: true });
  for (const partition of range(0, partitions)) cluster.offloadAll("t", partition, each >> 6);
  cluster.operations.length = 0;
  return cluster;
}

const downloads = ({ operations }: Cluster) => operations.filter((each) => each.kind === "get");

/** Readers take turns, and get about one record in an answer. Returns downloaded by delivered bytes. */
function replay(cluster: Cluster, shares: number[][], end: number, isKept = true): number {
  let readers = shares.map((partitions) => ({
    parts: partitions.flatMap((partition) => cluster.fetchOf("t", { wait: true }, partition).parts),
    continues: undefined as number | undefined,
  }));
  let delivered = 0;
  while (readers.length > 0) {
    for (const reader of readers) {
      const answer = cluster.ask({ kind: "fetch-partitions", ...reader, bytesMax: 600, isKept });
      if (answer.kind !== "fetched-partitions") expect.fail(answer.kind);
      const parts = [...reader.parts];
      for (const { nth, result } of answer.parts) {
        const part = parts[nth];
        if (isFault(result) || part === undefined) expect.fail(JSON.stringify(result));
        for (const { frame } of onlyEntries(result.entries)) delivered += frame.length;
        parts[nth] = { ...part, from: part.from + result.entries.length };
      }
      reader.parts = parts.filter(({ from }) => from < end);
      if (isKept) reader.continues = answer.requestId;
      else reader.parts.push(...reader.parts.splice(0, 1));
    }
    readers = readers.filter(({ parts }) => parts.length > 0);
  }
  const blocks = downloads(cluster).filter(({ position }) => position > 0);
  return blocks.reduce((sum, { length }) => sum + length, 0) / delivered;
}

/** A block has 5 records, and the cache 10 blocks. */
const TIGHT = { objectBlockBytes: 2700, objectCacheBytes: 46_000 };

test.each([
  ["a stream of 24 partitions", [range(0, 24)], true, 1.1],
  ["single fetches of 24 partitions", [range(0, 24)], false, 1.1],
  ["three streams of 8 partitions", [0, 8, 16].map((from) => range(from, from + 8)), true, 1.2],
  ["one more reader than the cache has blocks", range(0, 11).map((each) => [each]), true, 1.5],
])("a replay downloads little twice: %s", (_, shares, isKept, ratioMax) => {
  expect(replay(filled(shares.flat().length, 15, TIGHT), shares, 15, isKept)).toBeLessThan(
    ratioMax,
  );
});

test("small blocks are downloaded together, but only those that are wanted", () => {
  const cluster = filled(40, 2, {});
  expect(replay(cluster, [[0]], 2)).toBeLessThan(1.1);
  replay(cluster, [range(1, 40)], 2);
  expect(downloads(cluster).length).toBeLessThanOrEqual(4);
});

test("a reader that stops early has wasted at most half as much as it got", () => {
  expect(replay(filled(1, 100, { objectBlockBytes: 1100 }), [[0]], 30)).toBeLessThanOrEqual(1.5);
});

const MANY = { objectBlockBytes: 1100, objectBytesMax: 900 };

test.each([
  ["missing", MISSING, "damaged"],
  ["archived", AWAY, "store-unavailable"],
])("%s objects hide no others, and the fault has their offsets", (_, failure, code) => {
  const cluster = filled(1, 120, MANY);
  expect(cluster.objects).toHaveLength(60);
  const bad = cluster.objects.slice(5, 45).filter((_, nth) => nth !== 20);
  cluster.intercept = (_, operation) =>
    operation.kind === "get" && bad.includes(operation.name) ? failure : undefined;
  expect(cluster.read("t", { from: 40 })).toMatchObject({ fault: { code, firstOffset: 10 } });
  for (const from of [90, 9]) expect(cluster.read("t", { from }).kind).toBe("fetched");
  cluster.until(() => cluster.read("t", { from: 50 }).kind === "fetched", 500);
  const fault = { code, topic: "t", partition: 0, firstOffset: 52, lastOffset: 89 };
  expect(cluster.read("t", { from: 60 })).toMatchObject({ fault });
  expect(cluster.logged("object-unreadable")).toMatch(/offsets 10 to \d+ of t\/0/);
  bad.length = 0;
  cluster.wait(5000);
  expect(cluster.offsets("t")).toEqual(range(0, 120));
});

test("the status shows an unreadable object until its reader goes on or gives up", () => {
  const cluster = filled(1, 120, MANY);
  const bad = cluster.objects.slice(5, 7);
  cluster.intercept = (_, operation) =>
    operation.kind === "get" && bad.includes(operation.name) ? MISSING : undefined;
  const problem = () => cluster.leader.host.offload()?.problem;
  const readsFrom = (from: number) => cluster.read("t", { from }).kind === "fetched";
  expect([readsFrom(10), readsFrom(90)]).toEqual([false, true]);
  expect(problem()).toContain(`a reader cannot go on: the offloaded object ${bad[0]} is damaged`);
  // Whoever may see the status need not have a right to the topic.
  expect(problem()).not.toContain("t/0");
  cluster.wait(31_000);
  expect(problem()).toBe("");

  expect([readsFrom(10), problem() === ""]).toEqual([false, false]);
  bad.length = 0;
  cluster.until(() => readsFrom(10), 500);
  expect(problem()).toBe("");
});

test("a store that is away gets few requests, however often a reader asks", () => {
  const cluster = filled(1, 120, MANY);
  cluster.intercept = () => AWAY;
  for (const _ of range(0, 400)) {
    expect(cluster.read("t", { from: 60 }).kind).toBe("fault");
    cluster.wait(100);
  }
  expect(downloads(cluster).length).toBeLessThan(45);
});
