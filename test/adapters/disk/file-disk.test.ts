// What test/adapters/contract/disk.contract.ts cannot test for every disk: short writes, the system's own
// errors, and descriptors.

import {
  constants,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";

import { diskErrorCode, FileDisk } from "../../../src/adapters/disk/file-disk.ts";
import { FileIndex } from "../../../src/adapters/disk/file-index.ts";
import { writeFully } from "../../../src/adapters/disk/file-transfer.ts";
import { isShortage } from "../../../src/adapters/disk/shortages.ts";
import { UnreadableFiles } from "../../../src/adapters/disk/unreadable-files.ts";
import { concat } from "../../../src/core/base/encoding/bytes.ts";
import type { OpId, Position } from "../../../src/core/base/ids.ts";
import type { Notice } from "../../../src/core/base/notice.ts";
import { DiskDesk } from "../contract/disk.contract.ts";
import { nextRound } from "../peers/peer-end.ts";

const START = 0 as Position;

describe("a file disk", () => {
  let directory: string;
  let disk: FileDisk;
  let desk: DiskDesk;

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "cairn-disk-"));
    disk = new FileDisk({ directory, index: new FileIndex(), openFilesMax: 3 });
    const nothing = async (): Promise<never> => Promise.reject(new Error("not reopened here"));
    desk = new DiskDesk({ disk, drive: nextRound, reopen: nothing, close: () => disk.close() });
  });
  afterEach(async () => {
    await disk.close();
    rmSync(directory, { recursive: true });
  });

  test("keeps no more files open than allowed, while all of them work", async () => {
    const names = Array.from({ length: 20 }, (_, number) => `f${number}`);
    for (const file of names) {
      await desk.done({ kind: "create", file });
      await desk.write(file, 0, Uint8Array.of(1));
      expect(disk.openFiles).toBeLessThanOrEqual(3);
    }
    const reads = names.map((file) => desk.read(file, 0, 1));
    expect(await Promise.all(reads)).toEqual(names.map(() => [1]));
    expect(disk.openFiles).toBeLessThanOrEqual(3);
  });

  test.runIf(process.platform === "linux")(
    "says how to bring back a file that was deleted while it was open",
    async () => {
      await desk.done({ kind: "create", file: "a" });
      await desk.write("a", 0, Uint8Array.of(1, 2));
      rmSync(join(directory, "a"));
      const result = JSON.stringify(await desk.perform({ kind: "sync", file: "a" }));
      const [, source = ""] = /`cp (\S+) DATA-DIR\/a`/.exec(result) ?? [];
      expect([...readFileSync(source)]).toEqual([1, 2]);
    },
  );

  test("waits while the system is short of memory or descriptors, and reports it", async () => {
    const reported: string[] = [];
    const index = new FileIndex();
    const shortage = Object.assign(new Error("ENOMEM: out of memory"), { code: "ENOMEM" });
    const short = vi.spyOn(index, "map");
    short.mockRejectedValueOnce(shortage).mockRejectedValueOnce(shortage);
    const telemetry = { notice: ({ what }: Notice) => void reported.push(what) };
    const waiting = new FileDisk({ directory, index, telemetry });
    const its = new DiskDesk({
      disk: waiting,
      drive: nextRound,
      reopen: () => Promise.reject(new Error("not reopened here")),
      close: () => waiting.close(),
    });
    await its.done({ kind: "create", file: "index" });
    await its.write("index", 0, Uint8Array.of(1));
    const mapped = await its.perform({ kind: "map", file: "index", length: 1 });
    expect(mapped.kind).toBe("mapped");
    expect(reported).toEqual(["disk-waits", "disk-goes-on"]);
    await waiting.close();
  });

  test("reports when a file becomes unreadable, and when it is readable again", async () => {
    const reported: string[] = [];
    const telemetry = {
      notice: ({ what, facts }: Notice) => void reported.push(`${what} ${facts["file"]}`),
    };
    const read = {
      kind: "read-at",
      opId: 1 as OpId,
      file: "s",
      position: START,
      length: 1,
    } as const;
    let failure: Error | null = Object.assign(new Error("EACCES: denied"), { code: "EACCES" });
    const files = new UnreadableFiles(telemetry, async () => {
      if (failure !== null) throw failure;
    });
    for (let time = 0; time < 3; time++) files.failed(read, failure);
    await files.poll();
    expect(files.trouble).toBe("s cannot be read: EACCES: denied");
    failure = null;
    await files.poll();
    expect(files.trouble).toBeNull();
    expect(reported).toEqual(["file-unreadable s", "file-readable s"]);
  });

  test("reports errors of its own reads, but not a file that was removed", async () => {
    symlinkSync("loop", join(directory, "loop"));
    for (const file of ["gone", "loop"]) {
      expect(
        await desk.perform({ kind: "read-at", file, position: START, length: 1 }),
      ).toMatchObject({ kind: "failed" });
    }
    expect(disk.trouble).toMatch(/^loop cannot be read: ELOOP/);
  });

  test("stops using a file that was removed by hand, and reports it", async () => {
    await desk.done({ kind: "create", file: "store" });
    await desk.write("store", 0, Uint8Array.of(1));
    await desk.done({ kind: "sync", file: "store" });
    rmSync(join(directory, "store"));
    await desk.write("store", 1, Uint8Array.of(2));
    const synced = await desk.perform({ kind: "sync", file: "store" });
    expect(synced).toMatchObject({
      kind: "failed",
      message: expect.stringContaining("removed"),
    });
  });

  test("reports a failed sync at once, whatever the reason", () => {
    const failure = (syscall: string) => Object.assign(new Error("x"), { code: "ENOMEM", syscall });
    expect(["open", "fdatasync", "fsync"].map((call) => isShortage(failure(call)))).toEqual([
      true,
      false,
      false,
    ]);
  });

  test("reports that the disk is full, and which file did not fit", async () => {
    symlinkSync("/dev/full", join(directory, "full"));
    const parts = [new Uint8Array(4096)];
    const result = await desk.perform({ kind: "write-at", file: "full", position: START, parts });
    expect(result).toMatchObject({ kind: "failed", code: "ENOSPC" });
    expect(result.kind === "failed" && result.message).toMatch(/write-at full: .*ENOSPC/);
  });

  test("reports the name of a system error that has no code here", async () => {
    mkdirSync(join(directory, "d"));
    const result = await desk.perform({ kind: "sync", file: "d" });
    expect(result).toMatchObject({ kind: "failed", code: "EOTHER" });
    expect(result.kind === "failed" && result.message).toMatch(/sync d: .*EISDIR/);
  });

  test("lists neither directories nor names that begin with a dot", async () => {
    mkdirSync(join(directory, "d"));
    writeFileSync(join(directory, ".lock"), "");
    await desk.done({ kind: "create", file: "a" });
    expect(await desk.list()).toEqual([["a", 0]]);
  });

  test("changes nothing outside its directory", () => {
    for (const file of ["../a", "a/b", "/etc/passwd", "", ".", "..", ".lock", "a\0b"]) {
      const opId = 1 as OpId;
      expect(() => disk.submit({ kind: "unlink", opId, file })).toThrow(/not plain/);
      expect(() => disk.submit({ kind: "rename", opId, from: "a", to: file })).toThrow(/not plain/);
    }
  });

  test.runIf(process.platform === "linux")(
    "writes and syncs in one call only if nothing else of the file waits to be synced",
    async () => {
      const written = { kind: "write-at", file: "a", position: START, parts: [Uint8Array.of(1)] };
      const write = () => desk.perform(written as Parameters<typeof desk.perform>[0]);
      const both = async () => {
        const results = [write(), desk.perform({ kind: "sync", file: "a" })];
        expect(await Promise.all(results)).toEqual([{ kind: "done" }, { kind: "done" }]);
      };
      await desk.done({ kind: "create", file: "a" });
      await write();
      await both();
      expect(durableDescriptors(directory)).toBe(0);
      await both();
      expect(durableDescriptors(directory)).toBe(1);
      await disk.close();
      expect(durableDescriptors(directory)).toBe(0);
    },
  );

  test("writes synchronously only after the messages of this tick were sent", async () => {
    const direct = new FileDisk({ directory, index: new FileIndex(), directAfter: 0 });
    const seen: string[] = [];
    direct.attach({ diskDone: (opId) => void seen.push(`done ${opId}`) });
    const write = (opId: number): void => {
      const parts = [Uint8Array.of(opId)];
      direct.submit({ kind: "write-at", opId: opId as OpId, file: "a", position: START, parts });
      direct.submit({ kind: "sync", opId: (opId + 1) as OpId, file: "a" });
    };
    direct.submit({ kind: "create", opId: 1 as OpId, file: "a" });
    write(2);
    while (seen.length < 3) await nextRound();
    // In a microtask, as a turn may be.
    write(4);
    process.nextTick(() => void seen.push("sent"));
    while (seen.length < 6) await nextRound();
    expect(seen.slice(3)).toEqual(["sent", "done 4", "done 5"]);
    await direct.close();
  });

  describe.each([
    ["on this thread", 0],
    ["in the thread pool", Infinity],
  ])("a write with its sync %s", (_, directAfter) => {
    let direct: FileDisk;
    let results: Map<number, string>;
    const submit = (opId: number, operation: object) =>
      direct.submit({ file: "a", opId, ...operation } as Parameters<FileDisk["submit"]>[0]);
    const writeAndSync = (opId: number) => {
      submit(opId, { kind: "write-at", position: START, parts: [Uint8Array.of(opId)] });
      submit(opId + 1, { kind: "sync" });
    };
    const untilDone = async (count: number) => {
      while (results.size < count) await nextRound();
      return [...results].slice(3).map(([opId, kind]) => `${opId} ${kind}`);
    };

    beforeEach(async () => {
      results = new Map();
      direct = new FileDisk({ directory, index: new FileIndex(), directAfter });
      direct.attach({ diskDone: (opId, { kind }) => void results.set(opId, kind) });
      submit(1, { kind: "create" });
      writeAndSync(2);
      await untilDone(3);
    });
    afterEach(() => direct.close());

    test("fails if its file was removed by hand", async () => {
      rmSync(join(directory, "a"));
      writeAndSync(4);
      expect(await untilDone(5)).toEqual(["4 failed", "5 failed"]);
    });

    test("comes before a later operation on its file", async () => {
      writeAndSync(4);
      submit(6, { kind: "unlink" });
      expect(await untilDone(6)).toEqual(["4 done", "5 done", "6 done"]);
    });

    test.each([false, true])(
      "comes before an operation of a later tick; removed: %s",
      async (isRemoved) => {
        if (isRemoved) rmSync(join(directory, "a"));
        writeAndSync(4);
        await new Promise((resolve) => process.nextTick(process.nextTick, resolve));
        submit(6, { kind: "read-at", position: START, length: 1 });
        const kind = isRemoved ? "failed" : "done";
        expect(await untilDone(6)).toEqual([`4 ${kind}`, `5 ${kind}`, "6 read"]);
      },
    );

    test("is made before the disk closes", async () => {
      writeAndSync(4);
      await direct.close();
      expect([results.get(4), results.get(5)]).toEqual(["done", "done"]);
    });
  });

  test("reports a write and the sync after it in their order", async () => {
    await desk.done({ kind: "create", file: "a" });
    const ids = Array.from({ length: 5 }, (_, at) => {
      const parts = [Uint8Array.of(at)];
      const id = desk.submit({ kind: "write-at", file: "a", position: START, parts });
      return [id, desk.submit({ kind: "sync", file: "a" })];
    }).flat();
    await disk.close();
    expect(desk.completed.slice(-10)).toEqual(ids);
  });

  test("reports a failed write and the sync after it", async () => {
    symlinkSync("/dev/full", join(directory, "full"));
    const parts = [new Uint8Array(4096)];
    const write = desk.perform({ kind: "write-at", file: "full", position: START, parts });
    const sync = desk.perform({ kind: "sync", file: "full" });
    expect(await write).toMatchObject({ kind: "failed", code: "ENOSPC" });
    expect(await sync).toMatchObject({
      kind: "failed",
      message: expect.stringMatching(/sync full/),
    });
  });

  test("completes what was submitted before it closes, and accepts nothing after", async () => {
    const ids = [desk.submit({ kind: "create", file: "a" }), desk.submit({ kind: "list" })];
    const parts = [new Uint8Array(1_000_000)];
    ids.push(desk.submit({ kind: "write-at", file: "a", position: START, parts }));
    await disk.close();
    expect([...desk.completed].sort((a, b) => a - b)).toEqual(ids);
    expect(() => desk.submit({ kind: "list" })).toThrow(/closed/);
    expect(disk.openFiles).toBe(0);
  });
});

/** Of this process, on files of the directory: open for writes that are durable at once. */
function durableDescriptors(directory: string): number {
  const isDurable = (fd: string) => {
    try {
      if (!readlinkSync(`/proc/self/fd/${fd}`).startsWith(directory)) return false;
      const flags = /flags:\s+(\d+)/.exec(readFileSync(`/proc/self/fdinfo/${fd}`, "utf8"))?.[1];
      return (Number.parseInt(flags ?? "0", 8) & constants.O_DSYNC) !== 0;
    } catch {
      return false; // The one that lists them.
    }
  };
  return readdirSync("/proc/self/fd").filter(isDurable).length;
}

describe("a complete write", () => {
  test("continues after each short one until all parts are written", async () => {
    const parts = [Uint8Array.of(1, 2, 3), Uint8Array.of(), Uint8Array.of(4), Uint8Array.of(5, 6)];
    for (const step of [1, 2, 3, 4, 5, 6]) {
      const file = new Uint8Array(10);
      await writeFully(0, 2, parts, async (_fd, rest, position) => {
        const bytes = concat(rest).subarray(0, step);
        file.set(bytes, position);
        return bytes.length;
      });
      expect([...file]).toEqual([0, 0, 1, 2, 3, 4, 5, 6, 0, 0]);
    }
  });

  test("ends with an error when the system writes nothing", async () => {
    const write = writeFully(0, 7, [Uint8Array.of(1)], async () => 0);
    await expect(write).rejects.toThrow("position 7");
  });
});

describe("an error code", () => {
  test("is one of the few that the log distinguishes", () => {
    const codes = ["ENOSPC", "EDQUOT", "EIO", "ENOENT", "EEXIST", "EROFS", "EMFILE", null];
    expect(codes.map(diskErrorCode)).toEqual([
      "ENOSPC",
      "ENOSPC",
      "EIO",
      "ENOENT",
      "EEXIST",
      "EOTHER",
      "EOTHER",
      "EOTHER",
    ]);
  });
});
