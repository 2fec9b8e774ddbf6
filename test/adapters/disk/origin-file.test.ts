import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { isCopiedDirectory, OriginRenewal } from "../../../src/adapters/disk/origin-file.ts";

async function renewed(intervalMs = 1) {
  const directory = mkdtempSync(join(tmpdir(), "cairn-origin-"));
  const file = join(directory, ".origin");
  const failures: unknown[] = [];
  const renewal = new OriginRenewal(directory, (error) => failures.push(error), intervalMs);
  onTestFinished(() => renewal.stop().then(() => rmSync(directory, { recursive: true })));
  await expect.poll(() => existsSync(file)).toBe(true);
  return { directory, file, failures, renewal };
}

test("a node that writes nothing keeps its mark, and one write is followed by a few", async () => {
  const { file, renewal } = await renewed();
  const marks = new Set<string>();
  const watchFor = async (ms: number) => {
    for (let left = ms / 5; left > 0; left--) {
      marks.add(readFileSync(file, "utf8"));
      await sleep(5);
    }
  };
  await watchFor(300);
  expect(marks.size).toBe(1);
  renewal.noteWrite();
  await expect
    .poll(() => watchFor(50).then(() => marks.size), { timeout: 30_000 })
    .toBeGreaterThan(3);
  await watchFor(2000);
  expect(marks.size).toBeLessThanOrEqual(12);
});

test("a copy of a running node's mark is outdated without a stop", async () => {
  const { directory, file, failures, renewal } = await renewed();
  const copy = readFileSync(file, "utf8");
  renewal.noteWrite();
  await expect.poll(() => readFileSync(file, "utf8")).not.toBe(copy);
  await renewal.stop();
  expect([isCopiedDirectory(directory), failures]).toEqual([false, []]);
  writeFileSync(file, copy);
  expect(isCopiedDirectory(directory)).toBe(true);
});

test("failed renewals leave an original, and are reported once", async () => {
  const { directory, file, failures, renewal } = await renewed();
  await renewal.stop();
  mkdirSync(`${file}.new`);
  await new OriginRenewal(directory, (error) => failures.push(error)).stop();
  expect([isCopiedDirectory(directory), failures.length]).toEqual([false, 1]);
});
