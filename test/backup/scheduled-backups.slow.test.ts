// Scheduled backups: all members look at one bucket, and one of them takes each backup when it is
// due. Failures and wrong clocks delay it, and never end the schedule.

import { beforeEach, expect, test } from "vitest";
import { BackupBucket } from "../../src/backup/bucket/bucket.ts";
import { ScheduledBackups } from "../../src/backup/bucket/schedule.ts";
import { takeBackup } from "../../src/backup/bucket/upload.ts";
import type { Notice } from "../../src/core/base/notice.ts";
import { BackedUpLog, SEGMENT_BYTES } from "./backed-up-log.ts";
import { MemoryStore } from "./memory-store.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

let store: MemoryStore;
let log: BackedUpLog;
let sleepers: { readonly atMs: number; wake: () => void; stop: (why: Error) => void }[];
let serial: number;

beforeEach(() => {
  store = new MemoryStore();
  log = new BackedUpLog();
  log.append(30);
  sleepers = [];
  serial = 0;
});

interface Member {
  readonly notices: Notice[];
  newestMs?: () => number | null;
  role: "leader" | "other" | null;
}

function start(name: string, { clockMs = 0, keepMs = null as number | null } = {}): Member {
  const member: Member = { notices: [], role: name === "n1" ? "leader" : "other" };
  const bucket = new BackupBucket(store, null);
  const now = () => store.nowMs + clockMs;
  const schedule = new ScheduledBackups(
    { everyMs: HOUR_MS, keepMs },
    {
      bucket,
      nodeName: name,
      founding: () => log.founding,
      take: (received) => {
        return takeBackup({
          bucket,
          version: "0.1.0",
          open: (known) => log.stream(known, { member: Number(name.slice(1)) }),
          mayContinue: () => false,
          now,
          random: () => String(++serial).padStart(8, "0"),
          received,
          segmentBytes: SEGMENT_BYTES,
        });
      },
      role: () => member.role,
      notice: (notice) => member.notices.push(notice),
      time: {
        now,
        sleep: (ms) => {
          const atMs = store.nowMs + ms;
          return new Promise((wake, stop) => sleepers.push({ atMs, wake, stop }));
        },
        random: () => Number(name.slice(1)) / 10,
      },
    },
  );
  member.newestMs = () => schedule.newestMs;
  schedule.run().catch(() => undefined);
  return member;
}

/** Lets time pass, as far as `ms`, and everything happen that is due. */
async function pass(ms: number): Promise<void> {
  const endMs = store.nowMs + ms;
  for (;;) {
    for (let turn = 0; turn < 500; turn++) await Promise.resolve();
    sleepers.sort((a, b) => a.atMs - b.atMs);
    const [next] = sleepers;
    if (next === undefined || next.atMs > endMs) break;
    sleepers.shift();
    store.nowMs = Math.max(store.nowMs, next.atMs);
    next.wake();
  }
  store.nowMs = endMs;
}

const backups = () => new BackupBucket(store, null).backups();
const said = ({ notices }: Member) => notices.map(({ what }) => what);

test("one member takes each backup, and not the leader", async () => {
  const members = ["n1", "n2", "n3"].map((name) => start(name));
  await pass(5 * HOUR_MS);
  expect(await backups()).toHaveLength(5);
  expect(said(members[0] as Member)).toEqual([]);
  expect(members.flatMap(said)).toEqual(Array(5).fill("backup-stored"));
});

test("the leader takes them when no other member can", async () => {
  const [leader, other] = [start("n1"), start("n2")];
  other.role = null;
  await pass(3 * HOUR_MS);
  expect(said(leader)).toHaveLength(3);
});

test("a place that refuses is reported and tried again, with longer pauses", async () => {
  const member = start("n1");
  store.before = () => {
    throw new Error("access denied");
  };
  await pass(24 * HOUR_MS);
  const { length } = member.notices;
  expect(length).toBeGreaterThan(20);
  expect(length).toBeLessThan(35);
  expect(member.notices.at(-1)).toMatchObject({
    level: "error",
    what: "backup-failed",
    facts: { to: "memory", why: "access denied", retryInMs: HOUR_MS },
  });
  store.before = () => undefined;
  await pass(2 * HOUR_MS);
  expect(await backups()).not.toHaveLength(0);
});

test("another member goes on when one died during a backup", async () => {
  const note = { node: "n9", atMs: store.nowMs };
  await store.put("running.json", Buffer.from(JSON.stringify(note)));
  start("n1");
  await pass(4 * MINUTE_MS);
  expect(await backups()).toHaveLength(0);
  await pass(3 * MINUTE_MS);
  expect(await backups()).toHaveLength(1);
});

test("neither a backup nor a note from the future stops the schedule", async () => {
  const wrong = start("n2", { clockMs: 5000 * HOUR_MS });
  await pass(2 * MINUTE_MS);
  wrong.role = null;
  const note = { node: "n9", atMs: store.nowMs + 5000 * HOUR_MS };
  await store.put("running.json", Buffer.from(JSON.stringify(note)));
  expect(await backups()).toHaveLength(1);
  const right = start("n1");
  await pass(3 * HOUR_MS - MINUTE_MS);
  expect(said(right)).toEqual(Array(3).fill("backup-stored"));
});

test("old backups are deleted after each new one; if that fails, the new one still counts", async () => {
  const member = start("n1", { keepMs: 30 * HOUR_MS });
  for (let hour = 0; hour < 40; hour++) {
    log.append(1);
    await pass(HOUR_MS);
  }
  expect((await backups()).length).toBeLessThan(33);
  expect(said(member)).toContain("backups-deleted");
  store.before = (operation, key) => {
    if (operation === "remove" && key !== "running.json") throw new Error("access denied");
  };
  await pass(HOUR_MS);
  expect(said(member).slice(-2)).toEqual(["backup-stored", "backups-not-deleted"]);
});

test.each([true, false])(
  "another cluster's backups do not count (cluster.json: %s)",
  async (has) => {
    const owner = start("n2");
    await pass(MINUTE_MS);
    owner.role = null;
    if (!has) store.objects.delete("cluster.json");
    log.founding = "e1".repeat(16);
    const puts = store.puts.length;
    const other = start("n3");
    await pass(1);
    expect([said(other), other.newestMs?.()]).toEqual([["backup-failed"], null]);
    await pass(2 * HOUR_MS);
    expect(store.puts).toHaveLength(puts);
  },
);

test("a copy with a shorter backup-keep deletes nothing until its original has been gone for a day", async () => {
  const original = start("n1", { keepMs: 100 * HOUR_MS });
  const copy = start("n2", { keepMs: HOUR_MS });
  await pass(28 * HOUR_MS);
  expect(said(copy)).not.toContain("backups-deleted");
  original.role = null;
  store.nowMs += 24 * HOUR_MS;
  await pass(2 * HOUR_MS);
  expect(said(copy)).toContain("backups-deleted");
});
