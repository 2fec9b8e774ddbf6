import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { isCopiedDirectory, OriginRenewal } from "../../../src/adapters/disk/origin-file.ts";

async function renewed() {
  const directory = mkdtempSync(join(tmpdir(), "cairn-origin-"));
  const file = join(directory, ".origin");
  const failures: unknown[] = [];
  const renewal = new OriginRenewal(directory, (error) => failures.push(error), 1);
  onTestFinished(() => renewal.stop().then(() => rmSync(directory, { recursive: true })));
  await expect.poll(() => existsSync(file)).toBe(true);
  return { directory, file, failures, renewal };
}

test("a copy of a running node's mark is outdated without a stop", async () => {
  const { directory, file, failures, renewal } = await renewed();
  const copy = readFileSync(file, "utf8");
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
