// The simulator's page in a real browser: it runs there as in Node.js, and does what its reader
// does. On Chromium; without it this fails under CAIRN_REQUIRE_ALL=1 and says so otherwise.

import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { type Browser, chromium, type Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";

import { executablePath, isExcused } from "./chromium.ts";

const repository = fileURLToPath(new URL("../../../", import.meta.url));
const folder = mkdtempSync(path.join(tmpdir(), "cairn-page-"));
const file = path.join(folder, "run.html");

/** It has no programs, so the browser runs it itself. */
const PLAN = "scenarios/elections/new-voter-outvotes-a-wrong-clock.json";

let browser: Browser;
const troubles: string[] = [];

beforeAll(async () => {
  if (isExcused) return;
  const text = sim("--plan", PLAN, "--page", file);
  expect(text).toContain("run.html");
  browser = await chromium.launch({ executablePath, args: ["--no-sandbox"] });
});

afterAll(async () => {
  await browser?.close();
  rmSync(folder, { recursive: true, force: true });
});

function sim(...args: string[]): string {
  const { stdout, stderr } = spawnSync(process.execPath, ["dist/sim/main.js", ...args], {
    cwd: repository,
    encoding: "utf8",
  });
  return stdout + stderr;
}

async function open(address = "", options = {}): Promise<Page> {
  const page = await browser.newPage(options);
  page.on("pageerror", (error) => troubles.push(String(error)));
  page.on("request", (request) => {
    // A page that needs no network works from a file, and on a plane.
    if (!/^(file|blob|data):/.test(request.url())) troubles.push(request.url());
  });
  await page.goto(`${pathToFileURL(file)}${address}`);
  await page.locator("#wait").waitFor({ state: "hidden" });
  return page;
}

/** Goes to the end of what is known of the run. */
async function goToEnd(page: Page): Promise<void> {
  await page.locator("#time").evaluate((time: { value: string; max: string }) => {
    time.value = time.max;
    (time as unknown as EventTarget).dispatchEvent(new Event("input"));
  });
}

describe.skipIf(isExcused)("the simulator's page", () => {
  test("has the same run as Node.js", async () => {
    const page = await open();
    await goToEnd(page);
    const { digest } = JSON.parse(sim("--plan", PLAN, "--json"));
    expect(await page.locator("#verdict").textContent()).toContain(`digest ${digest}`);
    await page.close();
  });

  test("crashes the leader when asked, elects another, and has both in its address", async () => {
    const page = await open("#seed=1&nodes=3&at=3000");
    const leader = page.getByRole("button", { name: /^n\d: leader/ });
    const first = (await leader.getAttribute("aria-label"))?.slice(0, 2);
    await leader.click();
    await page.getByRole("button", { name: "Crash", exact: true }).click();
    await page.locator("#speed").selectOption("5");
    const next = new RegExp(`^(?!${first})n\\d: leader`);
    await page.getByRole("button", { name: next }).waitFor();
    expect(await page.locator("#guide").textContent()).toMatch(/^3 of 4/);
    await page.locator("#append").click();
    const address = await page.evaluate("location.hash");
    expect(address).toMatch(/do=\d+crash\d_\d+append/);
    await page.close();
  });

  test("shows the bug that a reader puts in, with its facts and its last messages", async () => {
    const page = await open("#seed=1&nodes=3");
    await page.locator("#bug").selectOption("ack-before-fsync");
    await page.locator("#show-bug").click();
    const verdict = page.locator("#verdict");
    await verdict.waitFor({ timeout: 100_000 });
    expect(await verdict.textContent()).toContain("A promise is broken");
    expect(await verdict.locator("li").count()).toBeGreaterThan(1);
    const lastMessage = page.locator("#sequence li:has(i)").last();
    expect(await lastMessage.textContent()).toContain("append-reply");
    expect(await page.locator("#sequence li").last().textContent()).toContain("broken");
    await page.close();
  });

  test("begins with a leader, and has the buttons for faults on a phone's first screen", async () => {
    const viewport = { width: 360, height: 640 };
    const page = await open("#seed=1&nodes=3", { viewport, reducedMotion: "reduce" });
    expect(await page.getByRole("button", { name: /^n\d: leader/ }).count()).toBe(1);
    const crash = await page.getByRole("button", { name: "Crash", exact: true }).boundingBox();
    expect((crash?.y ?? Number.NaN) + (crash?.height ?? 0)).toBeLessThanOrEqual(viewport.height);
    await page.close();
  });

  test("labels a second cluster, and does not link it to the first", async () => {
    const second = { nodes: 1, operations: [] };
    const plan = { format: 1, seed: "1", nodes: 3, second, operations: [], mishaps: [] };
    const text = JSON.stringify({ ...plan, healAtMs: 1000 });
    const page = await open(`#${new URLSearchParams({ plan: text })}`);
    await goToEnd(page);
    expect(await page.getByRole("button", { name: /leader, cluster [12], term/ }).count()).toBe(2);
    expect(await page.locator("#cluster .link").count()).toBe(1);
    await page.close();
  });

  test("fits a phone, can be used by keyboard, and had no trouble", async () => {
    const page = await open("#seed=1&nodes=5", { viewport: { width: 360, height: 740 } });
    expect(await page.evaluate("document.documentElement.scrollWidth")).toBeLessThanOrEqual(360);
    await page.getByRole("button", { name: /^n1/ }).press("Enter");
    // The run is computed in parts, and the focus stays when another one has come.
    await page.locator("#speed").selectOption("5");
    await page.getByRole("button", { name: "Freeze" }).focus();
    const seconds = async () =>
      Number.parseFloat((await page.locator("#clock").textContent()) ?? "");
    const later = (await seconds()) + 25;
    await expect.poll(seconds, { timeout: 30_000 }).toBeGreaterThan(later);
    expect(await page.evaluate("document.activeElement.textContent.slice(0, 9)")).toBe("Freeze");
    await page.getByRole("button", { name: "Freeze" }).press("Enter");
    await expect.poll(() => page.evaluate("location.hash"), { timeout: 30_000 }).toMatch(/freeze1/);
    await page.close();
    expect(troubles).toEqual([]);
  });
});
