// Scheduled backups: all members look at one bucket, and one of them takes each backup when it is
// due. Failures and wrong clocks delay it, and never end the schedule.

import { setImmediate } from "node:timers/promises";
import { beforeEach, expect, test } from "vitest";
import { BackupBucket } from "../../src/backup/bucket/bucket.ts";
import { BackupPath } from "../../src/backup/bucket/path.ts";
import { type Promotion, ScheduledBackups } from "../../src/backup/bucket/schedule.ts";
import { takeBackup } from "../../src/backup/bucket/upload.ts";
import type { LogIndex } from "../../src/core/base/ids.ts";
import type { Notice } from "../../src/core/base/notice.ts";
import { BackedUpLog, SEGMENT_BYTES } from "./backed-up-log.ts";
import { MemoryStore } from "./memory-store.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
const BUSY = new Error("one backup at a time");

let store: MemoryStore;
let first: BackedUpLog;
let sleepers: { atMs: number; wake: () => void; stop: (why: Error) => void }[];
let serial: number;
/** The entry that marks a removal which waits for a backup, and the last entries of those that ended a wait. */
let removal: LogIndex | null;
let marks: number[];
let takesMarks: boolean;

beforeEach(() => {
  store = new MemoryStore();
  first = new BackedUpLog();
  first.append(30);
  sleepers = [];
  serial = 0;
  [removal, marks, takesMarks] = [null, [], true];
});

interface Member {
  readonly notices: Notice[];
  newestMs?: () => number | null;
  role: "leader" | "other" | null;
  mayLackRecords?: boolean;
}

function start(
  name: string,
  {
    clockMs = 0,
    keepMs = null as number | null,
    promotion = null as Promotion | null,
    log = first,
    isCopy = false,
    atPart = () => undefined as void | Promise<void>,
  } = {},
): Member {
  const member: Member = { notices: [], role: name === "n1" ? "leader" : "other" };
  const now = () => store.nowMs + clockMs;
  const schedule = new ScheduledBackups(
    { everyMs: HOUR_MS, keepMs },
    {
      path: new BackupPath(store, null),
      nodeName: name,
      founding: () => log.founding,
      promotion: () => promotion,
      isCopy: () => isCopy,
      take: (bucket, received) => {
        return takeBackup({
          bucket,
          version: "0.1.0",
          open: (known) => log.stream(known, { member: Number(name.slice(1)) }),
          mayContinue: () => false,
          now,
          random: () => String(++serial).padStart(8, "0"),
          received: () => Promise.resolve(atPart()).then(received),
          segmentBytes: SEGMENT_BYTES,
        });
      },
      isBusy: (error) => error === BUSY,
      role: () => member.role,
      awaited: () => removal && { index: removal, mayLackRecords: member.mayLackRecords === true },
      markBackup: async (lastIndex) => {
        if (!takesMarks) return false;
        marks.push(lastIndex);
        removal = null;
        return true;
      },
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
    await setImmediate();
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
const countOf = (wanted: string, member: Member) =>
  said(member).filter((what) => what === wanted).length;

async function expectAllFiles(): Promise<void> {
  for (const { key } of await backups()) {
    const { files = [] } = (await new BackupBucket(store, null).read(key)) ?? {};
    expect(files.filter(({ object }) => !store.objects.has(object))).toEqual([]);
  }
}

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

test("a backup by hand delays the scheduled one, and is no failure", async () => {
  const endMs = store.nowMs + 5 * MINUTE_MS;
  const member = start("n1", {
    atPart: () => (store.nowMs < endMs ? Promise.reject(BUSY) : undefined),
  });
  await pass(6 * MINUTE_MS);
  expect(said(member)).toEqual(["backup-stored"]);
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

test("old backups are deleted once a day; if that fails, the new one still counts", async () => {
  const member = start("n1", { keepMs: 30 * HOUR_MS });
  for (let hour = 0; hour < 120; hour++) {
    first.append(1);
    await pass(HOUR_MS);
    expect((await backups()).length).toBeLessThanOrEqual(30 + 24 + 1);
  }
  expect(countOf("backups-deleted", member)).toBe(3);
  store.before = (operation) => {
    if (operation === "remove") throw new Error("access denied");
  };
  member.notices.length = 0;
  await pass(30 * HOUR_MS);
  expect(countOf("backup-stored", member)).toBe(30);
  expect(countOf("backups-not-deleted", member)).toBe(1);
});

test("three members read each kept manifest once a day, and ask little between backups", async () => {
  for (const name of ["n1", "n2", "n3"]) start(name, { keepMs: 4 * DAY_MS });
  await pass(5 * DAY_MS);
  const reads: string[] = [];
  store.before = (operation, key) => void (operation === "get" && reads.push(key));
  await pass(2 * DAY_MS + HOUR_MS);
  const manifests = reads.filter((key) => key.startsWith("backups/"));
  expect(manifests.length).toBeLessThan(3 * (4 * 24 + 24));
  expect(reads.length - manifests.length).toBeLessThan(49 * 3 * 5);
});

test("backups go on in a bucket that neither replaces nor deletes young objects", async () => {
  store.before = (operation, key) => {
    const isYoung = (store.objects.get(key)?.writtenMs ?? 0) > store.nowMs - 5 * DAY_MS;
    if (isYoung && ["put", "remove"].includes(operation)) throw new Error("locked");
  };
  const member = start("n1", { keepMs: DAY_MS });
  for (let day = 0; day < 9; day++) {
    // So many files make each backup store its progress.
    first.append(day < 2 ? 300 : 2);
    await pass(DAY_MS - MINUTE_MS);
  }
  expect(said(member)).not.toContain("backup-failed");
  expect(countOf("backup-stored", member)).toBe(9 * 24);
  // What the lock has released is deleted, although younger backups have expired too.
  expect((await backups()).length).toBeLessThan(7 * 24);
  expect(store.puts.some((key) => key.startsWith("files/") && !store.objects.has(key))).toBe(true);
  await expectAllFiles();
});

// ---- machines that rest ----

/** The wall clock leaps, and timers stand still. */
function sleepFor(ms: number): void {
  store.nowMs += ms;
  for (const sleeper of sleepers) sleeper.atMs += ms;
}

/** All members lose their memory. */
function switchOffFor(ms: number): void {
  sleepers = [];
  store.nowMs += ms;
}

test.each([
  ["is off at weekends", 104 * HOUR_MS, 64 * HOUR_MS, false],
  ["sleeps at weekends", 104 * HOUR_MS, 64 * HOUR_MS, true],
  ["runs an hour a day", HOUR_MS, 23 * HOUR_MS, false],
  ["wakes for three minutes a day", 3 * MINUTE_MS, DAY_MS, true],
])("a machine that %s takes backups, and deletes them in time", async (_, upMs, restMs, sleeps) => {
  const keepMs = 7 * DAY_MS;
  start("n1", { keepMs });
  const taken = new Map<string, number>();
  for (const endMs = store.nowMs + 20 * DAY_MS; store.nowMs < endMs;) {
    first.append(1);
    await pass(2 * MINUTE_MS);
    const kept = await backups();
    expect(kept.at(-1)?.lastIndex).toBe(first.end.index);
    expect(kept[0]?.writtenMs).toBeGreaterThan(store.nowMs - keepMs - DAY_MS - HOUR_MS);
    await pass(upMs - 2 * MINUTE_MS);
    const left = await backups();
    for (const { key, writtenMs } of [...kept, ...left]) taken.set(key, writtenMs);
    const young = [...taken].filter(([, writtenMs]) => writtenMs >= store.nowMs - keepMs);
    expect(young.filter(([key]) => !store.objects.has(key))).toEqual([]);
    (sleeps ? sleepFor : switchOffFor)(restMs);
    if (!sleeps) start("n1", { keepMs });
  }
  await expectAllFiles();
});

test("a first backup that takes many short days is continued on each", async () => {
  first.append(1000);
  let days = 0;
  for (; days < 12 && (await backups()).length === 0; days++) {
    let parts = 0;
    start("n1", { atPart: () => (++parts > 120 ? new Promise(() => undefined) : undefined) });
    await pass(MINUTE_MS);
    switchOffFor(DAY_MS);
  }
  expect(days).toBeGreaterThan(2);
  expect(await backups()).toHaveLength(1);
  await expectAllFiles();
});

test("a backup during which the machine slept is not stored if its files were deleted meanwhile", async () => {
  let parts = 0;
  const atPart = () => {
    if (++parts !== 10) return;
    store.nowMs += 4 * DAY_MS;
    store.objects.delete(store.puts.find((key) => key.startsWith("files/")) as string);
  };
  const member = start("n1", { atPart });
  await pass(5 * DAY_MS);
  expect(said(member).slice(0, 2)).toEqual(["backup-failed", "backup-stored"]);
  await expectAllFiles();
});

test.each([400, -400])(
  "a machine whose clock is off by %i days deletes nothing early",
  async (days) => {
    const keepMs = 7 * DAY_MS;
    for (const clockMs of [0, days * DAY_MS, 0]) {
      start("n1", { keepMs, clockMs });
      first.append(1);
      await pass(DAY_MS);
      switchOffFor(DAY_MS);
    }
    const taken = store.puts.filter((key) => key.startsWith("backups/"));
    expect(taken.length).toBeGreaterThanOrEqual(48);
    expect(await backups()).toHaveLength(taken.length);
  },
);

test.each([true, false])(
  "another cluster's backups do not count (cluster.json: %s)",
  async (has) => {
    const owner = start("n2");
    await pass(MINUTE_MS);
    owner.role = null;
    if (!has) store.objects.delete("cluster.json");
    first.founding = "e1".repeat(16);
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

test("a cluster that is marked as a copy deletes none of its stopped original's backups", async () => {
  const original = start("n1", { keepMs: HOUR_MS });
  await pass(2 * HOUR_MS);
  original.role = null;
  const taken = await backups();
  const copy = start("n2", { keepMs: HOUR_MS, isCopy: true });
  await pass(52 * HOUR_MS);
  expect(said(copy)).toContain("backup-stored");
  expect(await backups()).toEqual(expect.arrayContaining(taken));
});

// ---- clusters that were restored or recovered, at the same path ----

/** Starts a restored cluster with a shorter log than the first one's. `mark` is how it was created. */
function startRestored(digit: string, mark?: "stated" | { heirOf: string }, keepMs = HOUR_MS) {
  const log = new BackedUpLog();
  log.founding = digit.repeat(14) + first.founding.slice(0, 18);
  log.append(10);
  const heirOf = typeof mark === "object" ? mark.heirOf : null;
  const promotion = mark && { founding: log.founding, sinceMs: store.nowMs, heirOf };
  const restart = () => start("n2", { log, keepMs, promotion: promotion ?? null });
  return Object.assign(restart(), { id: log.founding, restart });
}

async function runFor(ms: number, ...members: Member[]): Promise<void> {
  for (const member of members) member.role = "other";
  await pass(ms);
  for (const member of members) member.role = null;
  await pass(15 * MINUTE_MS);
}

/** The cluster whose backups a restore takes. */
async function restored(untilMs: number | null = null): Promise<string | undefined> {
  const { bucket } = await new BackupPath(store, null).choose(untilMs);
  return (await bucket.cluster())?.founding;
}

test("a cluster that replaces production goes on at its path, and touches none of its objects", async () => {
  await runFor(3 * HOUR_MS, start("n1"));
  const before = new Map(store.objects);
  const next = startRestored("a", "stated");
  await runFor(54 * HOUR_MS, next);
  expect(said(next).filter((what) => what === "backups-promoted")).toHaveLength(1);
  expect(said(next)).toContain("backups-deleted");
  expect(await restored()).toBe(next.id);
  for (const [key, object] of before) expect(store.objects.get(key), key).toBe(object);
});

test("a restore refuses while a trial has the newest backup, and then names it", async () => {
  const production = start("n1");
  await runFor(2 * HOUR_MS, production);
  const trial = startRestored("b");
  await runFor(MINUTE_MS, trial);
  await expect(restored()).rejects.toThrow(
    new RegExp(`backups/.*production.*clusters/${trial.id}/backups/`, "s"),
  );
  await runFor(2 * HOUR_MS, production);
  const { bucket, others } = await new BackupPath(store, null).choose(null);
  expect([bucket.name, others.map(({ founding }) => founding)]).toEqual(["memory", [trial.id]]);
});

test("old machines that return do not take the path back, and a restore does not pass over them", async () => {
  await runFor(HOUR_MS, start("n1"));
  const second = startRestored("a", "stated");
  await runFor(HOUR_MS, second);
  const third = startRestored("b", "stated");
  await runFor(HOUR_MS, third);
  await runFor(2 * HOUR_MS, second.restart());
  expect(await new BackupPath(store, null).production()).toBe(third.id);
  await expect(restored()).rejects.toThrow(/not of the cluster that is marked as production/);
});

test("a recovery in place takes over from production, but not from a trial", async () => {
  await runFor(HOUR_MS, start("n1"));
  const trial = startRestored("a");
  await runFor(HOUR_MS, trial);
  await runFor(HOUR_MS, startRestored("b", { heirOf: trial.id }));
  expect(await new BackupPath(store, null).production()).toBe(first.founding);
  const heir = startRestored("c", { heirOf: first.founding });
  await runFor(HOUR_MS, heir);
  expect(await restored()).toBe(heir.id);
});

test("while the mark cannot be written, backups go on and a restore refuses", async () => {
  await runFor(HOUR_MS, start("n1"));
  store.before = (operation, key) => {
    if (operation === "put" && key === "production.json") throw new Error("access denied");
  };
  const next = startRestored("a", "stated");
  await runFor(2 * HOUR_MS + MINUTE_MS, next);
  expect(said(next)).toEqual(Array(3).fill("backup-stored"));
  await expect(restored()).rejects.toThrow(/not of the cluster that is marked/);
  store.before = () => undefined;
  await runFor(MINUTE_MS, next);
  expect(await restored()).toBe(next.id);
});

test("a restore to a time takes the cluster that was production then", async () => {
  const beganMs = store.nowMs;
  await runFor(3 * HOUR_MS, start("n1"));
  const lostMs = store.nowMs;
  await pass(HOUR_MS);
  const next = startRestored("a", "stated");
  await runFor(3 * HOUR_MS, next);
  expect(await restored(beganMs + HOUR_MS)).toBe(first.founding);
  // The first cluster's backups end before this time.
  expect(await restored(lostMs)).toBe(next.id);
  expect(await restored(store.nowMs - 2 * HOUR_MS)).toBe(next.id);
});

test("a cluster keeps its folder when the first cluster's backups are deleted", async () => {
  await runFor(HOUR_MS, start("n1"));
  const next = startRestored("a", "stated");
  await runFor(HOUR_MS, next);
  const isKept = (key: string) => key.startsWith("clusters/") || key === "production.json";
  for (const key of [...store.objects.keys()]) if (!isKept(key)) await store.remove(key);
  await runFor(2 * HOUR_MS, next);
  expect([...store.objects.keys()].every(isKept)).toBe(true);
  expect(await restored()).toBe(next.id);
  await expect(new BackupPath(store, null).bucketOf("e1".repeat(16))).rejects.toThrow(
    /another path/,
  );
});

test("a drill that had the mark for a while is not taken for the past", async () => {
  const production = start("n1");
  await runFor(HOUR_MS, production);
  const drillMs = store.nowMs + MINUTE_MS;
  await runFor(2 * HOUR_MS, startRestored("a", "stated"));
  await new BackupPath(store, null).promote({ founding: first.founding, sinceMs: store.nowMs });
  await runFor(2 * HOUR_MS, production);
  expect([await restored(), await restored(drillMs)]).toEqual([first.founding, first.founding]);
});

test("a trial without backups passes no mark on to its recovery", async () => {
  await runFor(HOUR_MS, start("n1"));
  await runFor(
    HOUR_MS,
    startRestored("b", { heirOf: "a".repeat(14) + first.founding.slice(0, 18) }),
  );
  expect(await new BackupPath(store, null).production()).toBe(first.founding);
});

test("after a disk was rolled back, the schedule holds, and a restore does not take the longer log unasked", async () => {
  first.entries.splice(3);
  const node = start("n1");
  await runFor(MINUTE_MS, node);
  first.entries.splice(2);
  await runFor(3 * HOUR_MS, node);
  expect(said(node)).toEqual(Array(4).fill("backup-stored"));
  await expect(restored()).rejects.toThrow(/rolled back.*0003-.*0002-/s);
  first.append(2);
  await runFor(2 * HOUR_MS, node);
  expect(await restored()).toBe(first.founding);
});

/** Appends an entry that stands for a removal by hand. As in a node, it shares the mark of one that waits. */
async function remove(): Promise<void> {
  first.append(1);
  removal ??= (((await backups()).at(-1)?.lastIndex ?? 0) + 1) as LogIndex;
}

test("a removal by hand makes one backup due, which ends its wait", async () => {
  for (const name of ["n1", "n2", "n3"]) start(name);
  await pass(20 * MINUTE_MS);
  await remove();
  await pass(2 * MINUTE_MS);
  const [, taken] = await backups();
  expect(marks).toEqual([taken?.lastIndex]);
  await pass(50 * MINUTE_MS);
  expect(await backups()).toHaveLength(2);
});

test("a program that trims twice a minute causes four backups an hour", async () => {
  for (const name of ["n1", "n2", "n3"]) start(name);
  await pass(MINUTE_MS);
  for (let nth = 0; nth < 130; nth++) {
    await remove();
    await pass(MINUTE_MS / 2);
  }
  expect([(await backups()).length, marks.length]).toEqual([5, 4]);
});

test("a wait that could not be ended is ended later, without another backup", async () => {
  start("n1");
  await pass(20 * MINUTE_MS);
  takesMarks = false;
  await remove();
  await pass(3 * MINUTE_MS);
  takesMarks = true;
  await pass(MINUTE_MS);
  expect([(await backups()).length, marks.length]).toEqual([2, 1]);
});

test("a member that may lack the removed records lets another take their backup", async () => {
  const [early, late] = [start("n2"), start("n3")];
  await pass(20 * MINUTE_MS);
  early.mayLackRecords = true;
  await remove();
  await pass(10 * MINUTE_MS);
  expect([said(early), said(late)]).toEqual([["backup-stored"], ["backup-stored"]]);
});
