// Backups of a node without an archive. Such releases remove records from their log, which these tests
// imitate by emptying the frames that a real node sends.

import { mkdirSync, readdirSync, readFileSync } from "node:fs";
import path from "node:path";
import { beforeEach, describe, expect, test } from "vitest";
import { messagesOf } from "../../src/agent/agent-backups.ts";
import { BACKUP_MANIFEST_FILE } from "../../src/api/backup-format/manifest.ts";
import { BackupRequests } from "../../src/api/service/requests/backups.ts";
import { BackupBucket } from "../../src/backup/bucket/bucket.ts";
import { loadBackup } from "../../src/backup/bucket/load.ts";
import { type BucketBackup, encodeObject } from "../../src/backup/bucket/manifest.ts";
import { bucketSource, chosenBackup } from "../../src/backup/bucket/source.ts";
import { takeBackup } from "../../src/backup/bucket/upload.ts";
import { BackupCheck } from "../../src/backup/check.ts";
import { sha256Of } from "../../src/backup/sha256.ts";
import { restore } from "../../src/cli/storage/restore.ts";
import { decodeUtf8, encodeUtf8 } from "../../src/core/base/encoding/utf8.ts";
import {
  millis,
  type NodeId,
  type Offset,
  type RequestId,
  type WallMs,
} from "../../src/core/base/ids.ts";
import { controlDraft } from "../../src/core/entries/control.ts";
import { bodyOf, type Draft, type Entry, isEmptied } from "../../src/core/entries/entry.ts";
import type { Founding } from "../../src/core/entries/founding.ts";
import { decodeBatch, draftOf } from "../../src/core/entries/record-batch.ts";
import { TOPIC_SETTINGS, type TopicChange } from "../../src/core/entries/topics.ts";
import { compactedFrame, withFrame } from "../../src/core/log/format/frame.ts";
import { temporaryFolder } from "../cli/temporary.ts";
import { runAlone } from "../core/node/lone-node.ts";
import { MemoryStore } from "./memory-store.ts";
import { BUCKET, serveS3 } from "./s3-server.ts";
import { askWith } from "./service-answers.ts";

const SEGMENT_BYTES = 3000;
/** So large that its segment has room for more entries without it. */
const APPLE = "2".repeat(1200);
const folder = temporaryFolder();

let node: ReturnType<typeof runAlone>;
let store: MemoryStore;
let bucket: BackupBucket;
/** The last entry that the bucket had, for each stream that was opened. */
let streams: number[];
/** The offsets of the topic whose records are removed. */
let removed: number[];
let serial = 0;
/** The time that appends propose. */
let now: WallMs;

beforeEach(() => {
  now = 5 as WallMs;
  const logSizes = { readBytesMax: 1024 };
  node = runAlone({ options: { segmentBytesMax: 4096, logSizes } });
  store = new MemoryStore();
  bucket = new BackupBucket(store, null);
  streams = [];
  removed = [];
});

function append(draft: Draft, place = {}): void {
  const send = () => {
    node.wait(5);
    return node.ask({ kind: "append", draft, expectedEndOffset: null, ...place });
  };
  // With such small segments, the node refuses an append while a digest is not committed.
  let answer = send();
  if (answer.kind === "fault" && answer.fault.code === "overloaded") answer = send();
  expect(answer.kind === "fault" ? answer.fault : null).toBeNull();
}

const change = (what: TopicChange) => append(controlDraft({ kind: "topic", change: what }, now));

function create(cleanup: "compact" | "delete" = "compact"): void {
  const settings = { ...TOPIC_SETTINGS, cleanup, tombstoneMs: 100 };
  change({ kind: "create", name: "prices", partitions: 1, settings });
}

/** An empty value deletes the key. */
function put(key: string, value: string): void {
  const draft = draftOf([{ key: encodeUtf8(key), value: encodeUtf8(value) }], now);
  append(draft, { topic: { name: "prices", partition: 0 } });
}

/** Fills segments with records of the default topic. */
function fill(count = 20): void {
  for (let n = 0; n < count; n++) append(draftOf([{ value: new Uint8Array(400) }], now));
}

/** The first key stays, so that the node cannot simply trim the partition. */
function begin(cleanup?: "compact" | "delete"): void {
  fill();
  create(cleanup);
  put("fig", "1");
  fill();
  put("apple", APPLE);
  fill();
}

/** Removes the record, and then its deletion. */
function deleteApple(): void {
  put("apple", "");
  removed = [1, 2];
  for (const value of ["3", "4", "5"]) {
    put("pear", value);
    fill();
    node.wait(2000);
  }
}

function ask(request: object): ReturnType<typeof node.ask> {
  const answer = node.ask(request);
  if (answer.kind !== "backup-part" || answer.part.kind !== "entries") return answer;
  const entries = answer.part.entries.map((entry) =>
    removed.includes(entry.partition?.offset ?? -1)
      ? withFrame(entry, compactedFrame(entry.frame, 0))
      : entry,
  );
  return { ...answer, part: { kind: "entries", entries } };
}

/** `atFile` is called after each file of a stream, with their number so far. */
function take(atFile: (files: number, name: string) => void = () => undefined) {
  const release = (requestId: RequestId) => void node.host.offer({ kind: "cancel", requestId });
  const asked = { status: () => node.host.status(), release };
  const requests = new BackupRequests(
    { ...asked, ask: askWith(ask) },
    { refusal: () => null },
    millis(1000),
    SEGMENT_BYTES,
  );
  let files = 0;
  streams = [];
  return takeBackup({
    bucket,
    version: "0.1.0",
    open: async function* (known) {
      streams.push(known.lastIndex);
      for await (const message of messagesOf(requests, known)) {
        yield message;
        if (message.kind === "file") atFile(++files, message.file.name);
      }
    },
    mayContinue: (error) => String(error).includes("broken off"),
    now: () => store.nowMs,
    random: () => String(++serial).padStart(8, "0"),
    segmentBytes: SEGMENT_BYTES,
  });
}

async function restoredEntries(): Promise<Entry[]> {
  const check = new BackupCheck(null, sha256Of);
  const entries: Entry[] = [];
  const { files } = bucketSource(bucket, await chosenBackup(bucket, null));
  for await (const { name, bytes } of files) {
    const content = name === BACKUP_MANIFEST_FILE ? null : check.file(name, bytes);
    if (content?.kind === "entries") entries.push(...content.entries);
  }
  return entries;
}

/** What a reader of the topic gets from the newest backup. */
async function restoredKeys(): Promise<Record<string, string>> {
  const values = new Map<string, string>();
  for (const entry of await restoredEntries()) {
    if (entry.partition === undefined || isEmptied(entry)) continue;
    for (const { key, value } of decodeBatch(bodyOf(entry)) ?? []) {
      values.set(decodeUtf8(key ?? new Uint8Array()) ?? "", decodeUtf8(value) ?? "");
    }
  }
  return Object.fromEntries([...values].filter(([, value]) => value !== ""));
}

/** Writes a manifest as the releases did that knew nothing of the topics in a file. */
async function asOfEarlierRelease(key: string, backup: BucketBackup): Promise<void> {
  const files = backup.files.map(({ hasTopics: _, compacts: __, ...file }) => file);
  await store.put(key, Buffer.from(encodeObject({ ...backup, files }, null)));
}

describe("a deletion that comes and goes", () => {
  test("between two backups is not missed, and only changed segments are uploaded", async () => {
    begin();
    const first = await take();
    expect(await restoredKeys()).toEqual({ fig: "1", apple: APPLE });
    deleteApple();
    store.nowMs += 48 * 3_600_000;
    const { backup, files } = await take();
    expect(await restoredKeys()).toEqual({ fig: "1", pear: "5" });
    const objects = new Set(backup.files.map(({ object }) => object));
    const replaced = first.backup.files.filter((file) => file.isFull && !objects.has(file.object));
    expect(replaced).toHaveLength(1);
    const kept = first.backup.files.filter(({ object }) => objects.has(object));
    expect(files).toBe(backup.files.length - kept.length);
    // The segments before the first record of a topic are not read again.
    expect(streams.at(-1)).toBeGreaterThan(10);
    await take();
    expect(streams).toHaveLength(1);
  });

  test("while a backup is interrupted is not missed", async () => {
    begin();
    fill();
    let isBroken = false;
    await take((files) => {
      if (isBroken || files < 10) return;
      isBroken = true;
      // The node ends the backup of a silent client.
      node.wait(61_000);
      deleteApple();
      throw new Error("broken off");
    });
    expect(await restoredKeys()).toEqual({ fig: "1", pear: "5" });
  });

  test("is found in the backups of an earlier release that has missed it", async () => {
    begin();
    const before = await take();
    deleteApple();
    const { key, backup } = await take();
    const stale = before.backup.files.filter(({ isFull }) => isFull);
    const files = [...stale, ...backup.files.slice(stale.length)];
    await asOfEarlierRelease(key, { ...backup, files });
    expect(await restoredKeys()).toHaveProperty("apple");
    expect((await take()).files).toBe(0);
    expect(await restoredKeys()).toEqual({ fig: "1", pear: "5" });
  });
});

test.each([
  ["compact", fill],
  ["delete", deleteApple],
] as const)("the records of a topic with cleanup %s are sent once", async (cleanup, act) => {
  begin(cleanup);
  const { backup } = await take();
  act();
  await take();
  expect(streams).toEqual([backup.files.findLast(({ isFull }) => isFull)?.end.index]);
});

test("a backup gives up if it is broken off each time that it reads the log again", async () => {
  begin();
  const { commitIndex } = node.host.status();
  deleteApple();
  const breaks = (_: number, name: string) => {
    if (Number.parseInt(name, 10) > commitIndex - 15) throw new Error("broken off");
  };
  await expect(take(breaks)).rejects.toThrow("broken off");
});

describe("an empty node", () => {
  async function load(): Promise<number> {
    const directory = path.join(folder, `n${++serial}`);
    mkdirSync(directory);
    const { founding, clusterId } = node.host.status();
    const empty = { directory, nodeName: "b" as NodeId, clusterId, founding: founding as Founding };
    return (await loadBackup(bucket, empty)).end.index;
  }

  const beforeTopics = async () =>
    (await restoredEntries()).findIndex(({ partition }) => partition !== undefined);

  test("loads no record of a topic if one is compacted: its deletion may be gone", async () => {
    begin("delete");
    change({
      kind: "configure",
      name: "prices",
      partitions: null,
      settings: { cleanup: "compact" },
    });
    await take();
    expect(await load()).toBe(await beforeTopics());
  });

  test("loads other topics, unless the backup does not say whether one is compacted", async () => {
    begin("delete");
    const { key, backup } = await take();
    expect(await load()).toBe(backup.end.index);
    await asOfEarlierRelease(key, backup);
    expect(await load()).toBe(await beforeTopics());
  });
});

describe("a restore to a time", () => {
  const PLUM = "p".repeat(1500);
  const prices = { topic: "prices", partition: 0 };
  const deleteTopic = () => change({ kind: "delete", name: "prices" });
  const trim = (startOffset: number, place = {}) => {
    append(controlDraft({ kind: "trim", startOffset: startOffset as Offset }, now), place);
  };

  /** By a backup to another bucket. */
  async function logEnd() {
    bucket = new BackupBucket(new MemoryStore(), null);
    const { backup } = await take();
    bucket = new BackupBucket(store, null);
    return backup.end;
  }

  /** Backup, `before`, the time to restore, `after`, backup. */
  async function history(before: () => void, after: () => void) {
    await serveS3(store);
    store.nowMs = (await logEnd()).timestamp;
    const older = `${BUCKET}/${(await take()).key}`;
    now = (store.nowMs + 1) as WallMs;
    fill();
    before();
    const { timestamp, index: commitIndex } = await logEnd();
    const until = new Date(timestamp).toISOString();
    now = (timestamp + 1) as WallMs;
    removed = [0, 1, 2, 3];
    after();
    fill();
    node.wait(5000);
    store.nowMs = now + 5000;
    const newer = `${BUCKET}/${(await take()).key}`;
    return { older, newer, until, commitIndex, into: path.join(folder, `r${++serial}`) };
  }

  const contains = (directory: string, text: string) =>
    readdirSync(directory).some((name) => readFileSync(path.join(directory, name)).includes(text));

  test("takes records that were trimmed later from the older backup", async () => {
    begin("delete");
    const { newer, until, into, commitIndex } = await history(fill, () => {
      deleteTopic();
      trim(55);
    });
    const whole = await restore(BUCKET, into, { until });
    expect([whole.missing, whole.point.index, contains(into, APPLE)]).toEqual([
      [],
      commitIndex,
      true,
    ]);
    const alone = await restore(newer, `${into}-alone`, { until });
    expect(alone.missing).toMatchObject([
      { topic: "default", startOffset: 0 },
      { ...prices, startOffset: 0, endOffset: 2 },
    ]);
  });

  test.each([
    ["deleted", deleteTopic],
    ["trimmed", () => trim(4, { topic: { name: "prices", partition: 0 } })],
  ])("names records that were written and %s between two backups", async (_, remove) => {
    begin("delete");
    const { older, until, into } = await history(() => {
      put("plum", PLUM);
      put("plum", PLUM);
    }, remove);
    expect(await restore(BUCKET, into, { until })).toMatchObject({
      older,
      // The partition begins after the gap, so the records of the older backup are missing too.
      missing: [{ ...prices, startOffset: 0, endOffset: 4 }],
    });
    await restore(older, `${into}-older`, {});
    expect(contains(`${into}-older`, APPLE)).toBe(true);
  });

  test("misses nothing that was deleted before it", async () => {
    begin("delete");
    const { newer, until, into } = await history(deleteTopic, fill);
    expect(await restore(newer, into, { until })).toMatchObject({ missing: [], compacted: [] });
  });

  test("has a value that was compacted later, or warns", async () => {
    begin();
    const { newer, until, into } = await history(fill, deleteApple);
    const { compacted } = await restore(BUCKET, into, { until });
    expect([compacted, contains(into, APPLE)]).toEqual([[], true]);
    const alone = await restore(newer, `${into}-alone`, { until });
    expect(alone.compacted).toEqual([{ ...prices, startOffset: 1, endOffset: 2 }]);
    const exactly = (allowMissing: boolean) =>
      restore(newer, `${into}-exact`, { until, exact: true, allowMissing });
    await expect(exactly(false)).rejects.toThrow("compaction may have removed");
    expect(await exactly(true)).toMatchObject({ missing: [] });
  });
});
