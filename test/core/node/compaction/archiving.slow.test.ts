// What the archive costs and how soon it frees space, on a node with the simulator's clock and disk.

import { expect, test } from "vitest";
import { WALL_AT_START_MS } from "../../../../sim/world/sim-clock.ts";
import type { SimDisk } from "../../../../sim/world/sim-disk.ts";
import { REAL_PACKING } from "../../../../src/adapters/packing.ts";
import { encodeUtf8 } from "../../../../src/core/base/encoding/utf8.ts";
import { millis, type Offset, type WallMs } from "../../../../src/core/base/ids.ts";
import { controlDraft } from "../../../../src/core/entries/control.ts";
import type { Draft } from "../../../../src/core/entries/entry.ts";
import { draftOf } from "../../../../src/core/entries/record-batch.ts";
import { TOPIC_SETTINGS, type TopicSettings } from "../../../../src/core/entries/topics.ts";
import type { TransactionChange } from "../../../../src/core/entries/transactions.ts";
import { checkpointFile } from "../../../../src/core/log/format/file-names.ts";
import type { NodeOptions } from "../../../../src/core/node/protocol.ts";
import { READABLE_PACKING, runAlone } from "../lone-node.ts";

const ROUND_MS = 500;
const SEGMENT_BYTES = 16_384;

function start(
  topics: Record<string, Partial<TopicSettings>>,
  more: Partial<NodeOptions> = {},
  packing = READABLE_PACKING,
) {
  const disks: SimDisk[] = [];
  const node = runAlone({
    packing,
    options: {
      segmentBytesMax: SEGMENT_BYTES,
      indexEntriesMax: 64,
      reserveEntriesBytes: 8192,
      cleanAfter: millis(ROUND_MS),
      ...more,
    },
    wrap: (disk) => {
      disks.push(disk as SimDisk);
      return disk;
    },
  });
  const disk = disks[0] as SimDisk;
  const time = () => Math.floor(WALL_AT_START_MS + node.timeline.now / 1000) as WallMs;
  const append = (draft: Draft, place = {}) => {
    expect(node.ask({ kind: "append", draft, expectedEndOffset: null, ...place }).kind).toBe(
      "appended",
    );
  };
  for (const [name, own] of Object.entries(topics)) {
    const change = {
      kind: "create",
      name,
      partitions: 1,
      settings: { ...TOPIC_SETTINGS, ...own },
    } as const;
    append(controlDraft({ kind: "topic", change }, time()));
  }
  const files = () =>
    [...disk.readImage()]
      .filter(([name]) => name !== "reserve")
      .map(([, bytes]) => Buffer.from(bytes));
  return {
    ...node,
    disk,
    files,
    append,
    time,
    logged: (event: string) => node.notices.filter(({ what }) => what === event).length,
    bytes: () => files().reduce((sum, { length }) => sum + length, 0),
    /** How many records of a topic are anywhere on the disk. */
    stored: (name: string) =>
      Buffer.concat(files()).toString("latin1").split(`<${name}>`).length - 1,
    rounds: (count: number) => node.wait(count * ROUND_MS),
    remove: (name: string) =>
      append(controlDraft({ kind: "topic", change: { kind: "delete", name } }, time())),
    put(name: string, count = 1, key?: string) {
      const value = encodeUtf8(`<${name}>`.padEnd(900));
      for (let n = 0; n < count; n++)
        append(draftOf([key === undefined ? { value } : { key: encodeUtf8(key), value }], time()), {
          topic: { name, partition: 0 },
        });
    },
  };
}

test.each([15, 150])(
  "files follow the live records, with %i expired ones between them",
  (count) => {
    const node = start({ quiet: {}, busy: { retentionMs: 2000 } });
    for (let n = 0; n < 12; n++) {
      node.put("quiet");
      node.put("busy", count);
      node.rounds(2);
    }
    node.rounds(30);
    expect(node.stored("quiet")).toBe(12);
    expect(node.bytes()).toBeLessThan(2 * 12_000 + 2 * SEGMENT_BYTES);
    // Up to eight are older checkpoints.
    expect(node.files().length).toBeLessThan(20 + 8);
    const { archive, freedBytes } = node.host.log();
    expect(archive.copiedBytes).toBeLessThan(freedBytes);
  },
);

test("records that expire with their neighbours are not copied", () => {
  const node = start({ quiet: {}, busy: { retentionMs: 8000 } });
  node.put("quiet");
  let filesMax = 0;
  for (let n = 0; n < 60; n++) {
    node.put("busy", 7);
    node.rounds(1);
    filesMax = Math.max(filesMax, node.host.log().archive.files);
  }
  node.rounds(40);
  expect(filesMax).toBeGreaterThan(4);
  expect(node.stored("busy")).toBe(0);
  expect(node.host.log().archive.copiedBytes).toBeLessThan(SEGMENT_BYTES / 2);
});

test("a deleted topic leaves a dense file by its deadline, which a restart does not extend", () => {
  const node = start({ kept: {}, secret: {} }, { logSizes: { coldRounds: 100_000 } });
  node.put("kept", 12);
  node.put("secret");
  node.remove("secret");
  node.rounds(1000);
  expect(node.stored("secret")).toBe(1);
  node.restart();
  node.rounds(460);
  expect([node.stored("kept"), node.stored("secret")]).toEqual([12, 0]);
});

test("the size of a partition follows its records from the log into the archive", () => {
  const node = start({ kept: {}, deleted: {} });
  const thousands = () => {
    const answer = node.ask({ kind: "read-sizes" });
    const sizes = new Map<number, number>(answer.kind === "sizes" ? answer.sizes : []);
    return [0, 1, 2].map((id) => Math.round((sizes.get(id) ?? 0) / 1000));
  };
  node.put("kept", 20);
  node.put("deleted", 40);
  expect(thousands()).toEqual([0, 20, 40]);
  node.rounds(5);
  expect(node.host.log().archive.files).toBeGreaterThan(0);
  expect(thousands()).toEqual([0, 20, 40]);
  node.remove("deleted");
  node.rounds(30);
  expect(thousands()).toEqual([0, 20, 0]);
});

test("packs lower a partition's size on disk, and not the size that retention counts", () => {
  const topics = { packed: {}, loose: { "kafka.compression.type": "uncompressed" } } as const;
  const node = start({}, { logSizes: { coldRounds: 2 } }, REAL_PACKING);
  node.rounds(1);
  for (const [name, own] of Object.entries(topics)) {
    const settings = { ...TOPIC_SETTINGS, ...own };
    const change = { kind: "create", name, partitions: 1, settings } as const;
    node.append(controlDraft({ kind: "topic", change }, node.time()));
    node.put(name, 60);
  }
  const measure = () => {
    const answer = node.ask({ kind: "read-sizes" });
    if (answer.kind !== "sizes") throw new Error(answer.kind);
    const ofTopics = (sizes: ReadonlyMap<number, number>) => [1, 2].map((id) => sizes.get(id) ?? 0);
    return { records: ofTopics(answer.sizes), disk: ofTopics(answer.diskSizes) };
  };
  const before = measure();
  expect(before.disk).toEqual(before.records);
  node.rounds(20);
  const {
    records,
    disk: [packed = 0, loose = 0],
  } = measure();
  expect(records).toEqual(before.records);
  expect(packed).toBeLessThan(20_000);
  expect(loose).toBeGreaterThan(54_000);
});

test("size limits count archived records", () => {
  const node = start({ limited: { retentionBytes: 40_000 } }, { retentionBytes: 200_000 });
  for (const name of ["limited", "default"]) {
    for (let n = 0; n < 30; n++) {
      node.put(name, 10);
      node.rounds(1);
    }
  }
  node.rounds(20);
  expect(node.stored("limited")).toBeGreaterThanOrEqual(39);
  expect(node.stored("limited")).toBeLessThan(70);
  expect(node.stored("default")).toBeGreaterThanOrEqual(195);
  expect(node.stored("default")).toBeLessThan(260);
});

test("the size limit of default counts no records of other topics", () => {
  const node = start({ other: {} }, { retentionBytes: 40_000 });
  node.put("default", 10);
  node.put("other", 200);
  node.rounds(20);
  expect(node.host.status().startOffset).toBe(0);

  // The last of these reach the archive only after the writes have ended.
  node.put("default", 200);
  node.rounds(20);
  const kept = 210 - node.host.status().startOffset;
  expect(kept).toBeGreaterThanOrEqual(39);
  expect(kept).toBeLessThan(70);
  expect(node.stored("other")).toBe(200);
});

test("deleting a topic frees a full disk, although every file has a record that stays", () => {
  const node = start({ quiet: {}, busy: {} });
  for (let n = 0; n < 10; n++) {
    node.put("quiet");
    node.put("busy", 13);
  }
  node.rounds(5);
  node.disk.fill(0, 1);
  node.remove("busy");
  node.rounds(60);
  expect([node.stored("quiet"), node.stored("busy")]).toEqual([10, 0]);
  node.put("quiet", 20);
});

test("trims of older segments do not cut the log into small files, which would be joined", () => {
  const node = start({ slow: { retentionMs: 100 * ROUND_MS } });
  for (let n = 0; n < 100; n++) {
    node.put("slow");
    node.rounds(4);
  }
  expect(node.stored("slow")).toBeLessThan(50);
  expect(node.host.log().archive.copiedBytes).toBe(0);
});

test("trimmed records leave a log that has only the default topic and never fills a segment", () => {
  const node = start({});
  node.put("default", 10);
  node.append(controlDraft({ kind: "trim", startOffset: 2 as Offset }, node.time()));
  node.rounds(1400);
  expect(node.host.log().archive.files).toBe(0);
  node.rounds(1550);
  expect(node.stored("default")).toBe(8);
});

test("records reach compactAfterMs while nothing is written", () => {
  const node = start({ keys: { cleanup: "compact", compactAfterMs: 100 * ROUND_MS } });
  node.put("keys", 3, "key");
  node.rounds(95);
  expect(node.stored("keys")).toBe(3);
  node.rounds(20);
  expect(node.stored("keys")).toBe(1);
});

test.each(["default", "quiet"])("replaced fences of %s leave the disk after a week", (name) => {
  const hourMs = 3_600_000;
  const slow = {
    heartbeatInterval: millis(hourMs / 10),
    electionTimeoutMin: millis(hourMs / 2),
    electionTimeoutMax: millis(hourMs),
  };
  const node = start({ quiet: {} }, { cleanAfter: millis(120_000), ...slow });
  node.put(name);
  for (let n = 0; n < 256; n++) {
    const fence = controlDraft({ kind: "fence", token: `<fence>${n}` }, node.time());
    node.append(fence, { topic: { name, partition: 0 } });
  }
  node.wait(6 * 24 * hourMs);
  expect(node.stored("fence")).toBeGreaterThanOrEqual(256);
  node.wait(4 * 24 * hourMs);
  expect(node.stored("fence")).toBeLessThan(70);
  expect(node.stored(name)).toBe(1);
});

test("a compaction that finds no room is reported, and repeated without new records", () => {
  const node = start({ keys: { cleanup: "compact", compactAfterMs: 20 * ROUND_MS } });
  for (let n = 0; n < 41; n++) node.put("keys", 1, `key ${Math.min(n, 39)}`);
  node.rounds(15);
  node.disk.fill(0, 1);
  node.rounds(30);
  expect(node.logged("merge-failed")).toBeGreaterThan(0);
  expect(node.stored("keys")).toBe(41);
  node.disk.free();
  node.rounds(70);
  expect(node.stored("keys")).toBe(40);
});

test("a merge reports a corrupt record, and keeps its file", () => {
  const node = start({ quiet: {}, busy: {} }, { scrubEvery: millis(1e9) });
  node.put("quiet", 2);
  node.put("busy", 20);
  node.rounds(5);
  const file = node.disk.files.find((name) => name.endsWith(".archive")) ?? "";
  const at = Buffer.from(node.disk.contentOf(file).read).indexOf("<quiet>");
  node.disk.forge(file, at + 20, Uint8Array.of(1));
  node.remove("busy");
  node.rounds(20);
  expect([node.logged("archive-damaged"), node.logged("merge-failed")]).toEqual([1, 1]);
  expect(node.stored("quiet")).toBe(2);
});

/** A compacted topic with one transactional producer. */
function startChangelog(more: Partial<NodeOptions> = {}) {
  const node = start({ keys: { cleanup: "compact", tombstoneMs: 10 * ROUND_MS } }, more);
  const [id, by, topic] = ["t", { producerId: 7, epoch: 0 }, { name: "keys", partition: 0 }];
  const change = (change: TransactionChange) =>
    node.append(controlDraft({ kind: "transaction", change }, node.time()));
  node.put("keys", 1, "first");
  change({ kind: "init", id, by: null, timeoutMs: 900_000, newProducerId: by.producerId });
  let sequence = 0;
  return {
    ...node,
    write(key: string, value: string) {
      const record = { key: encodeUtf8(key), value: encodeUtf8(value && `<${value}>`) };
      const draft = { ...draftOf([record], node.time()), ...by, sequence: sequence++ };
      node.append(
        { ...draft, transaction: "records" },
        { topic, transaction: { id, isImplicit: true } },
      );
    },
    end: (outcome: "commit" | "abort") =>
      change({ kind: "end", id, by, outcome, raisesEpoch: false, commits: [] }),
    /** What the partition's entries are, from its start to its end. */
    entries() {
      const kinds: string[] = [];
      for (let from = 0; ;) {
        const answer = node.read({
          topic,
          from,
          bytesMax: 1e6,
          wait: false,
          isolation: "uncommitted",
        });
        if (answer.kind !== "fetched") throw new Error(JSON.stringify(answer));
        kinds.push(...answer.entries.map(({ transaction = "plain" }) => transaction));
        from = (answer.entries.at(-1)?.partition?.offset ?? Infinity) + 1;
        if (from >= answer.endOffset) return kinds;
      }
    },
  };
}

test.each([
  ["commit", [0, 1]],
  ["abort", [1, 0]],
] as const)(
  "a transaction replaces nothing while it is open, and then ends with %s",
  (outcome, left) => {
    const node = startChangelog();
    const stored = () => [node.stored("old"), node.stored("new")];
    for (const value of ["older", "old"]) node.write("key", value);
    node.end("commit");
    node.write("key", "new");
    node.rounds(30);
    expect([node.stored("older"), ...stored()]).toEqual([0, 1, 1]);
    node.end(outcome);
    node.restart();
    node.rounds(30);
    expect(stored()).toEqual(left);
  },
);

test.each([1e6, 1])(
  "aborted records and markers leave a changelog (%i bytes for keys)",
  (keysBytesMax) => {
    const node = startChangelog({ logSizes: { keysBytesMax, compactReadBytes: 1000 } });
    for (let n = 0; n < 20; n++) {
      node.write("key", `good ${n}`);
      node.end("commit");
      node.write("key", n % 2 === 0 ? "aborted" : "");
      node.write(`key ${n}`, "aborted");
      node.end("abort");
    }
    node.rounds(150);
    expect([node.stored("aborted"), node.stored("good 19")]).toEqual([0, 1]);
    expect(node.entries()).toEqual(["plain", "records", "abort"]);
  },
);

test("the parts of one compaction follow each other without a round of rest", () => {
  const logSizes = { keysBytesMax: 1, compactReadBytes: 1000, compactRecordsMin: 1 };
  const roundMs = 10_000;
  const node = start(
    { prices: { cleanup: "compact" }, other: {} },
    { logSizes, cleanAfter: millis(roundMs) },
  );
  node.put("prices", 12, "key");
  node.put("other", 40);
  node.wait(4 * roundMs);
  expect(node.stored("prices")).toBe(1);
});

test("a compaction of many passes finishes on a node that restarts after a few of them", () => {
  const logSizes = { keysBytesMax: 1, compactReadBytes: 1000, compactRecordsMin: 1 };
  const compacted = { cleanup: "compact" } as const;
  const node = start({ prices: compacted, stock: compacted, other: {} }, { logSizes });
  for (const name of ["prices", "stock"]) node.put(name, 30, "key");
  node.put("other", 40);
  for (let run = 0; run < 30; run++) {
    node.rounds(4);
    node.restart();
  }
  expect([node.stored("prices"), node.stored("stock")]).toEqual([1, 1]);
});

test("compaction leaves the start of a partition where it is", () => {
  const node = start({ prices: { cleanup: "compact" }, other: {} });
  node.put("prices", 12, "key");
  node.put("other", 40);
  node.rounds(30);
  expect(node.stored("prices")).toBe(1);
  expect(node.host.partition({ name: "prices", partition: 0 })).toMatchObject({ startOffset: 0 });
});

test("a checkpoint has a transaction's decision before its records replace others", () => {
  const node = startChangelog({ logSizes: { compactRecordsMin: 1 } });
  node.write("key", "old");
  node.end("commit");
  for (let n = 0; n < 5; n++) node.write("key", "new");
  node.rounds(30);
  node.end("commit");
  const { index } = node.host.log().end;
  for (let n = 0; n < 200 && node.stored("old") > 0; n++) node.rounds(0.1);
  expect(node.stored("old")).toBe(0);
  expect(node.disk.files).toContain(checkpointFile(index));
});
