// A node whose own records fill its disk: what it refuses, and what brings appends back.

import { describe, expect, test } from "vitest";
import { WALL_AT_START_MS } from "../../../../sim/world/sim-clock.ts";
import { encodeUtf8 } from "../../../../src/core/base/encoding/utf8.ts";
import { millis, type Offset, type WallMs } from "../../../../src/core/base/ids.ts";
import { controlDraft } from "../../../../src/core/entries/control.ts";
import type { Control, Draft } from "../../../../src/core/entries/entry.ts";
import { draftOf } from "../../../../src/core/entries/record-batch.ts";
import { TOPIC_SETTINGS, type TopicSettings } from "../../../../src/core/entries/topics.ts";
import { runAlone } from "../lone-node.ts";

/** The manual promises that space is freed within one round. */
const ROUND_MS = 6000;
/** On a nearly full disk. */
const HURRIED_ROUND_MS = ROUND_MS / 30;
const DISK_BYTES = 256 * 1024;
/** `small` gets a fifth of every file. */
const MIX = ["large", "large", "small", "large", "large"];

function start(more = {}) {
  const options = {
    ...more,
    segmentBytesMax: 32_768,
    indexEntriesMax: 256,
    preallocateBytes: 1024,
    reserveEntriesBytes: 8192,
    workBytes: 8192,
    cleanAfter: millis(ROUND_MS),
  };
  const node = runAlone({ options });
  node.disk.fill(0, DISK_BYTES);
  node.wait(1000);
  const time = () => Math.floor(WALL_AT_START_MS + node.timeline.now / 1000) as WallMs;
  const append = (draft: Draft, name = "default") => {
    const topic = { name, partition: 0 };
    const answer = node.ask({ kind: "append", draft, expectedEndOffset: null, topic });
    return answer.kind === "fault" ? answer.fault.code : "ok";
  };
  const control = (entry: Control, name?: string) => append(controlDraft(entry, time()), name);
  const put = (name: string, bytes = 900) =>
    append(draftOf([{ value: encodeUtf8(`<${name}>`.padEnd(bytes)) }], time()), name);
  const stored = (name: string) =>
    Buffer.concat([...node.disk.readImage().values()])
      .toString("latin1")
      .split(`<${name}>`).length - 1;
  const create = (names: readonly string[]) => {
    for (const name of new Set(names))
      control({
        kind: "topic",
        change: { kind: "create", name, partitions: 1, settings: TOPIC_SETTINGS },
      });
  };
  return {
    ...node,
    create,
    control,
    put,
    stored,
    configure: (name: string, settings: Partial<TopicSettings>) =>
      control({ kind: "topic", change: { kind: "configure", name, partitions: null, settings } }),
    /** Returns how many records were taken. */
    fill(names: readonly string[]): number {
      create(names);
      let count = 0;
      // Merges first free the space of markers and padding.
      for (let before = -1; count > before; node.wait(ROUND_MS)) {
        before = count;
        while (put(names[count % names.length] as string) === "ok") count++;
      }
      return count;
    },
  };
}
type Filled = ReturnType<typeof start>;

test("records are refused before the disk is full, and the log names the largest topic", () => {
  const node = start();
  expect(node.fill(MIX) * 1000).toBeGreaterThan(DISK_BYTES / 2);
  expect(node.put("small", 10)).toBe("disk-full");
  expect(node.host.log().room).toBe("plenty");
  expect(node.host.status().disk).toMatchObject({
    room: "full",
    totalBytes: DISK_BYTES,
    spareBytes: 0,
    isReserved: true,
  });
  const warnings = node.notices.filter(({ what }) => what === "disk-filling");
  expect(warnings.map(({ facts }) => facts["largestTopic"])).toEqual(["large", "large"]);
  node.restart();
  node.wait(1000);
  expect(node.fill(MIX)).toBeLessThan(10);
});

const REMEDIES: Record<string, (node: Filled) => string> = {
  "a deletion": (node) =>
    node.control({ kind: "topic", change: { kind: "delete", name: "small" } }),
  "a trim": (node) =>
    node.control({ kind: "trim", startOffset: (node.stored("small") - 1) as Offset }, "small"),
  "a shorter retention": (node) => node.configure("small", { retentionMs: 1000 }),
  "a smaller retention": (node) => node.configure("small", { retentionBytes: 1 }),
};

test.each(Object.keys(REMEDIES))("%s of a fifth of each file frees that space", (remedy) => {
  const node = start();
  node.fill(MIX);
  const [large, small] = [node.stored("large"), node.stored("small")];
  expect(REMEDIES[remedy]?.(node)).toBe("ok");
  node.wait(ROUND_MS);
  expect(node.stored("small")).toBeLessThanOrEqual(1);
  expect(node.stored("large")).toBe(large);
  expect(node.fill(["large"])).toBeGreaterThan(small / 2);
});

// Whether the entry itself needs the reserve depends on how many zeros are left ahead of the log.
describe.each([0, ROUND_MS * 3])("other programs take the last byte after %i ms", (ms) => {
  function filledByOthers(name: string, count: number) {
    const node = start();
    node.create(["kept", "small"]);
    for (let n = 0; n < count; n++)
      expect(n % 30 === 0 ? node.put("kept", 10) : node.put(name)).toBe("ok");
    node.wait(ms);
    node.disk.fill(0, 0);
    node.wait(ROUND_MS);
    expect(node.put("kept", 10)).toBe("disk-full");
    return node;
  }
  const remedies: typeof REMEDIES = {
    "a deletion": REMEDIES["a deletion"] as (node: Filled) => string,
    "a trim": REMEDIES["a trim"] as (node: Filled) => string,
    "a trim of default": (node) =>
      node.control({ kind: "trim", startOffset: node.stored("default") as Offset }),
  };

  test.each(Object.keys(remedies))("%s frees space, also across a restart", (remedy) => {
    for (let count = 100; count < 108; count++) {
      const node = filledByOthers(remedy.endsWith("default") ? "default" : "small", count);
      expect(remedies[remedy]?.(node)).toBe("ok");
      if (count % 2 === 1) node.restart();
      node.wait(ROUND_MS);
      expect(node.put("kept", 10), `after ${count} records`).toBe("ok");
      expect(node.stored("kept")).toBe(5);
      expect(node.disk.readImage().has("reserve")).toBe(true);
    }
  });

  const spenders: Record<string, (node: Filled, nth: number) => void> = {
    trims: (node, nth) =>
      expect(node.control({ kind: "trim", startOffset: nth as Offset }, "small")).toBe("ok"),
    restarts: (node) => node.restart(),
  };

  test.each(Object.keys(spenders))("and again after %s, a deletion still frees space", (name) => {
    for (let count = 100; count < 108; count++) {
      const node = filledByOthers("small", count);
      for (let nth = 1; nth <= 3; nth++) {
        spenders[name]?.(node, nth);
        node.wait(50);
        node.disk.fill(0, 0);
      }
      node.wait(ROUND_MS);
      node.disk.fill(0, 0);
      expect(REMEDIES["a deletion"]?.(node)).toBe("ok");
      node.wait(2 * ROUND_MS);
      expect(node.put("kept", 10), `after ${count} records`).toBe("ok");
      expect(node.stored("kept")).toBe(5);
    }
  });
});

test("a trim of less than a segment frees its space in a log without topics", () => {
  const node = start();
  const count = node.fill(["default"]);
  expect(node.control({ kind: "trim", startOffset: 20 as Offset })).toBe("ok");
  node.wait(ROUND_MS);
  expect(node.stored("default")).toBe(count - 20);
  expect(node.put("default")).toBe("ok");
});

test("entries without records pass for ever, although they add up to more than the free space", () => {
  const node = start();
  node.fill(MIX);
  const cursor = { kind: "cursor", name: "c".repeat(200), offset: 0 as Offset, ttlMs: 0 } as const;
  for (let count = 0; count < 400; count++) {
    expect(node.control(cursor)).toBe("ok");
    node.wait(50);
  }
  expect(node.notices.filter(({ what }) => what === "disk-room")).not.toContainEqual(
    expect.objectContaining({ facts: { room: "full" } }),
  );
});

test("they also pass if the node restarts after each round", () => {
  const node = start();
  node.fill(MIX);
  const cursor = { kind: "cursor", name: "c".repeat(200), offset: 0 as Offset, ttlMs: 0 } as const;
  for (let life = 0; life < 30; life++) {
    const host = node.restart();
    while (host.status().role !== "leader") node.wait(10);
    for (let count = 0; count < 8; count++) expect(node.control(cursor)).toBe("ok");
    node.wait(1.5 * HURRIED_ROUND_MS);
    expect(host.log().room).toBe("plenty");
  }
});

test("a full node begins to archive as soon as it starts", () => {
  const node = start();
  node.fill(MIX);
  const cursor = { kind: "cursor", name: "c".repeat(200), offset: 0 as Offset, ttlMs: 0 } as const;
  for (let count = 0; count < 8; count++) node.control(cursor);
  node.host.stop();
  node.disk.fill(4096, 0);
  const segments = () =>
    [...node.disk.readImage().keys()].filter((name) => name.endsWith(".store"));
  node.restart();
  const before = segments();
  node.wait(HURRIED_ROUND_MS / 2);
  expect(segments()).not.toEqual(before);
});

test("a batch is refused if its copy would not fit afterwards, and smaller ones still pass", () => {
  const node = start();
  node.disk.fill(100_000, 0);
  node.wait(1000);
  expect(node.put("default", 60_000)).toBe("disk-full");
  expect(node.put("default", 30_000)).toBe("ok");
  expect(node.host.status().disk.freeBytes).toBeGreaterThan(30_000 + 8192);
});

test("batches that are refused under load do not count against the disk", () => {
  const node = start({ requestsWaitingMax: 100 });
  const draft = draftOf([{ value: new Uint8Array(6000) }], WALL_AT_START_MS as WallMs);
  // Together they are larger than the disk.
  for (let requestId = 1000; requestId < 1060; requestId++)
    node.host.offer({ kind: "append", requestId, draft, expectedEndOffset: null } as never);
  node.wait(1000);
  const codes = node.answers.map((answer) => (answer.kind === "fault" ? answer.fault.code : "ok"));
  expect(new Set(codes)).toEqual(new Set(["ok", "overloaded"]));
});

test("added space lets records pass again", () => {
  const node = start();
  node.fill(MIX);
  node.disk.free();
  node.wait(1000);
  expect(node.put("small")).toBe("ok");
  expect(node.host.status().disk.room).toBe("plenty");
});

test("a backup may run on a full disk, but does not hold up a deletion", () => {
  const node = start();
  node.fill(MIX);
  // With spare bytes left, the deletion would let records in at once, and the backup could go on.
  node.disk.fill(0, DISK_BYTES - 8192);
  expect(node.ask({ kind: "begin-backup" }).kind).toBe("backup-begun");
  const ended = () => node.notices.filter(({ what }) => what === "backup-ended").length;
  node.wait(ROUND_MS);
  expect(ended()).toBe(0);
  REMEDIES["a deletion"]?.(node);
  node.wait(ROUND_MS);
  expect([ended(), node.stored("small")]).toEqual([1, 0]);
});

test.each([400, 700, 1000, 1300])("nor does one that begins %i ms after the deletion", (ms) => {
  const node = start();
  node.fill(["large"]);
  node.create(["small"]);
  // The record stays in the active segment, so one round cannot free it.
  node.disk.fill(0, 2 * DISK_BYTES);
  node.wait(ROUND_MS);
  expect(node.put("small")).toBe("ok");
  node.disk.fill(0, DISK_BYTES - 12_288);
  for (let left = 600; left > 0 && node.host.status().disk.room !== "full"; left--) node.wait(10);
  REMEDIES["a deletion"]?.(node);
  node.wait(ms);
  expect(node.host.status().disk.room).toBe("full");
  expect(node.ask({ kind: "begin-backup" }).kind).toBe("backup-begun");
  node.wait(ROUND_MS);
  expect(node.stored("small")).toBe(0);
});
