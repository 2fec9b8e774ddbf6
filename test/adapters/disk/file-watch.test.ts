// Watches real files: what counts as a change, and when it is reported.

import { renameSync, symlinkSync, unlinkSync, utimesSync, writeFileSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, describe, expect, onTestFinished, test, vi } from "vitest";

import { FileWatch } from "../../../src/adapters/disk/file-watch.ts";
import { SharedInterval } from "../../../src/adapters/shared-interval.ts";
import { temporaryFolder } from "../../cli/temporary.ts";

const folder = temporaryFolder();
const NEVER_BY_ITSELF = 2 ** 30;
const watches: FileWatch[] = [];
afterEach(() => {
  for (const watch of watches.splice(0)) watch.close();
});

let made = 0;
function newFile(text: string): string {
  const file = path.join(folder, `file-${made++}`);
  writeFileSync(file, text);
  return file;
}

/** A watch that told its first word already. */
async function watchOf(
  files: readonly string[],
): Promise<{ watch: FileWatch; reported: number[] }> {
  const reported: number[] = [];
  let looks = 0;
  const changed = async () => {
    reported.push(looks);
    return true;
  };
  const watch = new FileWatch(files, changed, NEVER_BY_ITSELF);
  watches.push(watch);
  const poll = watch.poll.bind(watch);
  watch.poll = () => {
    looks++;
    return poll();
  };
  await watch.poll();
  await watch.poll();
  expect(reported).toEqual([2]);
  return { watch, reported };
}

async function looks(watch: FileWatch, count: number): Promise<void> {
  for (let i = 0; i < count; i++) await watch.poll();
}

describe("a watched file", () => {
  test("is reported once at the start and then not while nothing changes", async () => {
    const { watch, reported } = await watchOf([newFile("a"), newFile("b")]);
    await looks(watch, 5);
    expect(reported).toEqual([2]);
  });

  test("is reported once, at the second check that sees the change", async () => {
    const file = newFile("a");
    const { watch, reported } = await watchOf([newFile("b"), file]);
    writeFileSync(file, "other");
    await looks(watch, 4);
    expect(reported).toEqual([2, 4]);
  });

  test("is not reported while it is still being written", async () => {
    const file = newFile("");
    const { watch, reported } = await watchOf([file]);
    for (let length = 1; length <= 3; length++) {
      writeFileSync(file, "x".repeat(length));
      await watch.poll();
    }
    expect(reported).toEqual([2]);
    await watch.poll();
    expect(reported).toEqual([2, 6]);
  });

  test("is reported when a file of the same size and time is renamed into its place", async () => {
    const file = newFile("old");
    const { watch, reported } = await watchOf([file]);
    const other = newFile("new");
    utimesSync(other, 1000, 1000);
    utimesSync(file, 1000, 1000);
    await looks(watch, 2);
    renameSync(other, file);
    await looks(watch, 2);
    expect(reported).toEqual([2, 4, 6]);
  });

  test("is reported when its symbolic link points elsewhere", async () => {
    const link = path.join(folder, "link");
    symlinkSync(newFile("one"), link);
    const { watch, reported } = await watchOf([link]);
    unlinkSync(link);
    symlinkSync(newFile("two"), link);
    await looks(watch, 2);
    expect(reported).toEqual([2, 4]);
  });

  test("is reported when it is removed, and when it returns", async () => {
    const file = newFile("a");
    const { watch, reported } = await watchOf([file]);
    unlinkSync(file);
    await looks(watch, 3);
    writeFileSync(file, "a");
    await looks(watch, 3);
    expect(reported).toEqual([2, 4, 7]);
  });

  test("is reported again until it can be used", async () => {
    let calls = 0;
    const changed = async () => ++calls >= 3;
    const watch = new FileWatch([newFile("a")], changed, NEVER_BY_ITSELF);
    watches.push(watch);
    await looks(watch, 10);
    expect(calls).toBe(3);
  });

  test("is not reported again while the first call is not done", async () => {
    const file = newFile("a");
    let finish: () => void = () => undefined;
    let calls = 0;
    const changed = () => {
      calls++;
      return new Promise<boolean>((resolve) => {
        finish = () => resolve(true);
      });
    };
    const watch = new FileWatch([file], changed, NEVER_BY_ITSELF);
    watches.push(watch);
    await watch.poll();
    const telling = watch.poll();
    await expect.poll(() => calls).toBe(1);
    writeFileSync(file, "changed meanwhile");
    await looks(watch, 3);
    expect(calls).toBe(1);
    finish();
    await telling;
    await watch.poll();
    const again = watch.poll();
    await expect.poll(() => calls).toBe(2);
    finish();
    await again;
  });
});

test("a watch that is closed during a check reports nothing", async () => {
  const file = newFile("a");
  const { watch, reported } = await watchOf([file]);
  writeFileSync(file, "changed");
  await watch.poll();
  const check = watch.poll();
  watch.close();
  await check;
  expect(reported).toEqual([2]);
});

test("a watch at rest hears of a file that is renamed into place", async () => {
  const file = newFile("a");
  let calls = 0;
  const watch = new FileWatch([file], async () => ++calls > 0, 10);
  watches.push(watch);
  await expect.poll(() => calls).toBe(1);
  const poll = vi.spyOn(watch, "poll");
  await sleep(500);
  // Fifty without the rest. One check may have been due already, and one may be the slow one.
  expect(poll.mock.calls.length).toBeLessThan(4);
  const wake = vi.spyOn(SharedInterval.prototype, "wake");
  onTestFinished(() => wake.mockRestore());
  poll.mockImplementation(async () => undefined);
  renameSync(newFile("b"), file);
  await expect.poll(() => wake).toHaveBeenCalled();
  poll.mockRestore();
  await expect.poll(() => calls, { timeout: 20_000 }).toBe(2);
});
