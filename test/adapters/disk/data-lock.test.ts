// The data lock between real processes, one of which is killed.

import {
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { createServer, Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";

import { DataDirectoryInUse, lockDataDirectory } from "../../../src/adapters/disk/data-lock.ts";
import { type Child, startChild } from "../child-program.ts";

describe("the data lock", () => {
  let root: string;
  let directory: string;
  const children: Child[] = [];

  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), "cairn-lock-"));
    directory = join(root, "a/b/data");
  });
  afterEach(async () => {
    for (const child of children.splice(0)) await child.kill();
    rmSync(root, { recursive: true });
  });

  const startHolder = (path = directory): Child => {
    const child = startChild("lock-holder.ts", path);
    children.push(child);
    return child;
  };

  test.runIf(process.getuid?.() === 0)("the lock of another user is named as such", async () => {
    const holder = startHolder();
    await holder.line();
    await holder.kill();
    chmodSync(root, 0o755);
    for (const folder of ["a", "a/b", "a/b/data"]) chownSync(join(root, folder), 65534, 65534);
    process.seteuid?.(65534);
    const refusal = await lockDataDirectory(directory)
      .catch(String)
      .finally(() => process.seteuid?.(0));
    expect(refusal).toMatch(/\.lock: EACCES: it belongs to user 0 .*chown -R/);
  });

  test("a second process is refused with the directory and the pid of the first", async () => {
    const first = startHolder();
    expect(await first.line()).toBe(`locked ${first.process.pid}`);
    const second = startHolder();
    const refusal = await second.line();
    expect(refusal).toContain(`data directory ${directory} is in use`);
    expect(refusal).toContain(`pid ${first.process.pid}:`);
    expect(await second.exited()).toBe(1);
  });

  test("the directory of a killed process can be locked at once, repeatedly", async () => {
    for (let round = 0; round < 4; round++) {
      const holder = startHolder();
      expect(await holder.line()).toBe(`locked ${holder.process.pid}`);
      // Not waited for: the next one starts while this one is dying.
      holder.signal("SIGKILL");
    }
  });

  test("a stopped process still has the lock, even if it cannot report its pid", async () => {
    const holder = startHolder();
    await holder.line();
    holder.signal("SIGSTOP");
    await expect(lockDataDirectory(directory)).rejects.toMatchObject({
      name: "DataDirectoryInUse",
      pid: null,
      message: expect.stringContaining(directory),
    });
  });

  test("a released directory can be locked by another process", async () => {
    const holder = startHolder();
    await holder.line();
    holder.process.stdin?.end();
    expect(await holder.line()).toBe("released");
    expect(await holder.exited()).toBe(0);
    const lock = await lockDataDirectory(directory);
    await lock.release();
    expect(readdirSync(directory)).toEqual([]);
  });

  test("the same process is refused too, also by another path to the directory", async () => {
    const lock = await lockDataDirectory(directory);
    const detour = join(root, "detour");
    symlinkSync(directory, detour);
    const refused = await lockDataDirectory(detour).catch((error: unknown) => error);
    expect(refused).toBeInstanceOf(DataDirectoryInUse);
    expect(refused).toMatchObject({ pid: process.pid, directory: detour });
    await lock.release();
    await (await lockDataDirectory(detour)).release();
  });

  test("two directories have separate locks, however long their paths are", async () => {
    const deep = join(root, "x".repeat(150), "y".repeat(150));
    const locks = await Promise.all([lockDataDirectory(directory), lockDataDirectory(deep)]);
    for (const lock of locks) await lock.release();
  });

  test("of many processes that start at once after a crash, one gets the directory", async () => {
    const dead = startHolder();
    await dead.line();
    await dead.kill();
    expect(readdirSync(directory)).toEqual([".lock"]);
    const starts = Array.from({ length: 8 }, () => lockDataDirectory(directory));
    const settled = await Promise.allSettled(starts);
    const locks = settled.filter((start) => start.status === "fulfilled");
    expect(locks).toHaveLength(1);
    for (const { value } of locks) await value.release();
  });

  test("a process in another network namespace is found by its socket file", async () => {
    mkdirSync(directory, { recursive: true });
    const other = createServer((asker) => asker.end("4242\n"));
    await new Promise<void>((done) => other.listen(join(directory, ".lock"), done));
    await expect(lockDataDirectory(directory)).rejects.toMatchObject({ pid: 4242 });
    await new Promise((done) => other.close(done));
    await (await lockDataDirectory(directory)).release();
  });

  describe("where each process has its own abstract sockets, and the file system has none", () => {
    beforeEach(() => {
      const { listen } = Server.prototype;
      let count = 0;
      vi.spyOn(Server.prototype, "listen").mockImplementation(function (this: Server, ...args) {
        const { path } = args[0] as { path: string };
        if (path.startsWith("\0")) return listen.call(this, { path: path + count++ }, args[1]);
        process.nextTick(() => this.emit("error", Object.assign(new Error(), { code: "ENOTSUP" })));
        return this;
      });
    });
    afterEach(() => void vi.restoreAllMocks());

    test("a lease refuses the second, and the first learns of the weakness", async () => {
      const lock = await lockDataDirectory(directory);
      expect(lock.weakness).toMatch(/frozen.*ENOTSUP/);
      await expect(lockDataDirectory(directory)).rejects.toBeInstanceOf(DataDirectoryInUse);
      vi.restoreAllMocks();
      await expect(lockDataDirectory(directory)).rejects.toBeInstanceOf(DataDirectoryInUse);
      await lock.release();
      expect(readdirSync(directory)).toEqual([]);
    });

    test("one of several gets the lease that a crash has left", async () => {
      mkdirSync(directory, { recursive: true });
      writeFileSync(join(directory, ".lease"), "0123456789abcdef 99\n");
      const settled = await Promise.allSettled([1, 2, 3].map(() => lockDataDirectory(directory)));
      const locks = settled.filter((start) => start.status === "fulfilled");
      expect(locks).toHaveLength(1);
      for (const { value } of locks) await value.release();
    });
  });

  test("an invalid path is refused with the system's reason", async () => {
    mkdirSync(join(root, "a"));
    await (await lockDataDirectory(join(root, "a/b"))).release();
    rmSync(join(root, "a/b"), { recursive: true });
    symlinkSync("/nowhere/at/all", join(root, "a/b"));
    await expect(lockDataDirectory(directory)).rejects.toThrow(/a\/b/);
  });
});
