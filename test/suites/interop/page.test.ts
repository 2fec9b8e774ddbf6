// The simulator's page in a real browser: it runs there as in Node.js, and does what its reader
// does. On Chromium; without it this fails under CAIRN_REQUIRE_ALL=1 and says so otherwise.

import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { type Browser, chromium, type Locator, type Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";

import { DEFAULT_PROFILE } from "../../../sim/plan/profiles.ts";
import { drawSeed } from "../../../sim/plan/swarm.ts";
import { executablePath, isExcused } from "./chromium.ts";

const repository = fileURLToPath(new URL("../../../", import.meta.url));
const folder = mkdtempSync(path.join(tmpdir(), "cairn-page-"));
const file = path.join(folder, "run.html");

/** It has no programs, so the browser runs it itself. */
const PLAN = "scenarios/elections/new-voter-outvotes-a-wrong-clock.json";
const PLAN_WITH_PROGRAMS = "scenarios/groups/owner-asks-a-deposed-leader.json";

let browser: Browser;
const troubles: string[] = [];

beforeAll(async () => {
  if (isExcused) return;
  const text = sim("--plan", PLAN, "--page", file);
  expect(text).toContain("run.html");
  browser = await chromium.launch({ executablePath, args: ["--no-sandbox"] });
});

afterEach(async () => {
  for (const context of browser?.contexts() ?? []) await context.close();
  expect(troubles.splice(0)).toEqual([]);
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

async function open(address = "", options = {}, which = file): Promise<Page> {
  const page = await browser.newPage(options);
  page.on("pageerror", (error) => troubles.push(String(error)));
  page.on("request", (request) => {
    // A page that needs no network works from a file, and on a plane.
    if (!/^(file|blob|data):/.test(request.url())) troubles.push(request.url());
  });
  await page.goto(`${pathToFileURL(which)}${address}`);
  await settle(page);
  return page;
}

/** Waits for the engine's answer. */
function settle(page: Page): Promise<void> {
  return page.locator("#wait").waitFor({ state: "hidden", timeout: 100_000 });
}

function read(page: Page, selector: string): Promise<string> {
  return page.locator(selector).innerText();
}

function findButton(page: Page, name: string): Locator {
  return page.getByRole("button", { name, exact: true });
}

async function press(page: Page, name: string): Promise<void> {
  await findButton(page, name).click();
  await settle(page);
}

/** Saves the run, and returns the digests that the page and the command have for it. */
async function saveAndRepeat(page: Page): Promise<[string | undefined, string]> {
  const downloading = page.waitForEvent("download");
  await page.locator("#save").click();
  const plan = path.join(folder, "plan.json");
  await (await downloading).saveAs(plan);
  const said = /digest (\w+)/.exec(await read(page, "#kept"))?.[1];
  return [said, JSON.parse(sim("--plan", plan, "--json")).digest];
}

function findSeedWithPrograms(): string {
  for (let seed = 1; ; seed++)
    if (drawSeed(String(seed), DEFAULT_PROFILE).programs?.length) return String(seed);
}

/** Goes to the end of what is known of the run. */
async function goToEnd(page: Page): Promise<void> {
  await page.locator("#time").evaluate((time: { value: string; max: string }) => {
    time.value = time.max;
    (time as unknown as EventTarget).dispatchEvent(new Event("input"));
  });
}

/** Whether the element is on the screen, and above a phone's bar of buttons. */
function isInView(page: Page, selector: string): Promise<boolean> {
  return page.evaluate(`{
    const [box, bar] = ["${selector}", "#bar"].map((each) => document.querySelector(each));
    const end = getComputedStyle(bar).position === "fixed" ? bar.getBoundingClientRect().top : innerHeight;
    box.getBoundingClientRect().top > -1 && box.getBoundingClientRect().bottom < end + 1;
  }`);
}

describe.skipIf(isExcused)("the simulator's page", () => {
  test("stays at the moment of a link, also after an action", async () => {
    const page = await open("#seed=1&nodes=3&at=3000");
    await press(page, "Crash");
    expect([await read(page, "#play"), await read(page, "#clock")]).toEqual(["Play", "3.00 s"]);
  });

  test("offers a link if it is served from a site", async () => {
    const page = await browser.newPage();
    // The browser gets the file from this test, and opens no connection.
    await page.route("**", (route) => route.fulfill({ path: file }));
    await page.goto("https://pages.invalid/run.html#seed=1&nodes=3&at=3000");
    await settle(page);
    await press(page, "Copy a link");
    expect(await page.getByLabel("The link").inputValue()).toBe(
      "https://pages.invalid/run.html#link&seed=1&nodes=3&at=3000",
    );
  });

  test("goes to any fault at once, and lists all events", async () => {
    const crashes = Array.from(
      { length: 8 },
      (_, nth) => `${2000 * (nth + 1)}crash1_${2000 * nth + 3000}start1`,
    );
    const page = await open(`#seed=1&nodes=3&do=${crashes.join("_")}_18000end&at=18000`);
    expect(await read(page, "#explanations")).not.toContain("n0 starts.");
    await page.getByLabel("All events").check();
    expect(await read(page, "#explanations")).toMatch(/All promises were kept.*n0 starts\./s);
    await page.getByLabel("Go to a fault").selectOption({ index: 1 });
    expect(await read(page, "#clock")).toBe("2.00 s");
    expect(await page.getByRole("button", { name: /^n1: down/ }).count()).toBe(1);
  });

  test("has the same run as Node.js", async () => {
    const page = await open();
    await goToEnd(page);
    const { digest } = JSON.parse(sim("--plan", PLAN, "--json"));
    expect(await page.locator("#verdict").textContent()).toContain(`digest ${digest}`);
  });

  test("crashes the leader when asked, elects another, and has both in its address", async () => {
    const page = await open("#seed=1&nodes=3&at=3000");
    await press(page, "Play");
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
    expect(await lastMessage.textContent()).toContain("I have stored up to entry");
    expect(await read(page, "#sequence .cause")).toContain("has fsynced only");
    expect(await page.locator("#sequence li").last().textContent()).toContain("broken");
    await page.locator("#bug").selectOption("");
    await settle(page);
    await goToEnd(page);
    expect(await verdict.textContent()).not.toContain("A promise is broken");
    expect(await read(page, "#why")).toMatch(
      /for the bug ack-before-fsync\. .* with none, it may pass/,
    );
  });

  test("begins with a leader, and has the buttons for faults on a phone's first screen", async () => {
    const viewport = { width: 360, height: 640 };
    const page = await open("#seed=1&nodes=3", { viewport, reducedMotion: "reduce" });
    expect(await page.getByRole("button", { name: /^n\d: leader/ }).count()).toBe(1);
    const crash = await page.getByRole("button", { name: "Crash", exact: true }).boundingBox();
    expect((crash?.y ?? Number.NaN) + (crash?.height ?? 0)).toBeLessThanOrEqual(viewport.height);
  });

  test("labels a second cluster, and does not link it to the first", async () => {
    const second = { nodes: 1, operations: [] };
    const plan = { format: 1, seed: "1", nodes: 3, second, operations: [], mishaps: [] };
    const text = JSON.stringify({ ...plan, healAtMs: 1000 });
    const page = await open(`#${new URLSearchParams({ plan: text })}`);
    await goToEnd(page);
    expect(await page.getByRole("button", { name: /leader, cluster [12], term/ }).count()).toBe(2);
    expect(await page.locator("#cluster .link").count()).toBe(1);
  });

  test("fits a phone, and can be used by keyboard", async () => {
    const page = await open("#seed=1&nodes=5", { viewport: { width: 360, height: 740 } });
    expect(await page.evaluate("document.documentElement.scrollWidth")).toBeLessThanOrEqual(360);
    await page.getByRole("button", { name: /^n1/ }).press("Enter");
    // The run is computed in parts, and the focus stays when another one has come.
    await page.locator("#speed").selectOption("5");
    await page.getByRole("button", { name: "Freeze" }).focus();
    const seconds = async () =>
      Number.parseFloat((await page.locator("#clock").textContent()) ?? "");
    const later = (await seconds()) + 25;
    await expect.poll(seconds).toBeGreaterThan(later);
    expect(await page.evaluate("document.activeElement.textContent.slice(0, 9)")).toBe("Freeze");
    await page.getByRole("button", { name: "Freeze" }).press("Enter");
    await expect.poll(() => page.evaluate("location.hash")).toMatch(/freeze1/);
  });
});

const SCREENS = [
  { name: "a desktop", viewport: { width: 1280, height: 800 } },
  { name: "a phone", viewport: { width: 360, height: 740 } },
];

describe.skipIf(isExcused).each(SCREENS)("what the page shows on $name", ({ viewport }) => {
  // Such a page begins paused.
  const screen = { viewport, reducedMotion: "reduce" };

  test("opens with a seed that has the command's digest, and warns at the top of another", async () => {
    const page = await open("#seed=1&nodes=3", screen);
    await page.locator("#source").selectOption("seed");
    await page.locator("#seed").waitFor();
    const { digest } = JSON.parse(
      sim("--seed", await page.locator("#seed").inputValue(), "--json"),
    );
    expect(await read(page, "#why")).toContain(digest);
    expect(await page.locator("#notice").isVisible()).toBe(false);
    const seed = findSeedWithPrograms();
    await page.locator("#seed").fill(seed);
    await page.locator("#seed").press("Enter");
    await settle(page);
    expect(await read(page, "#notice")).toMatch(new RegExp(`program.*--seed ${seed} --page`));
    expect((await page.locator("#notice").boundingBox())?.y).toBeLessThan(100);
    await press(page, "Next seed that runs whole");
    await expect.poll(() => page.locator("#notice").isVisible()).toBe(false);
    expect(Number(await page.locator("#seed").inputValue())).toBeGreaterThan(Number(seed));
  });

  test("names a scenario in its menu, and marks the node that fails for good", async () => {
    const page = await open("#seed=1&nodes=3", screen);
    await page.locator("#source").selectOption("hung-disk-deposes-its-leader");
    await settle(page);
    await goToEnd(page);
    expect(await page.locator("#source").inputValue()).toBe("hung-disk-deposes-its-leader");
    expect(await page.getByRole("button", { name: /^n\d: .*failed for good$/ }).count()).toBe(1);
  });

  test("returns to a failure by Next, by the arrow keys and by the slider", async () => {
    const page = await open("#seed=1&nodes=3&bug=quorum-half", screen);
    await press(page, "Show a run that it breaks");
    const verdict = page.locator("#verdict");
    await verdict.waitFor();
    expect(await read(page, "#sequence")).toContain("leads without a majority");
    const next = () => press(page, "Next event");
    for (const goOn of [next, () => page.keyboard.press("ArrowRight"), () => goToEnd(page)]) {
      await press(page, "Previous event");
      expect(await verdict.isVisible()).toBe(false);
      await goOn();
      expect(await verdict.isVisible()).toBe(true);
    }
  });

  test.for([
    ["#plan=%7B%22format%22%3A1%2C%22se", "cut off"],
    ["#plan=%7B%22nodes%22%3A0%7D", "nodes"],
    ["#seed=1&nodes=3&bug=unheard-of", 'no bug "unheard-of"'],
    ["#seed=1&nodes=3&do=1500crash6", "there are 3 nodes"],
    ["#seed=1&nodes=3&do=9500crash0_25", 'at "25"'],
    ["#seed=1&nodes=3&do=2001isolate0_2702append", "cut off"],
  ] as const)("has an error for %s, and still works", async ([address, why]) => {
    const page = await open(address, screen);
    await findButton(page, "Crash").waitFor();
    expect(await read(page, "#error")).toContain(why);
    await press(page, "Crash");
    await press(page, "Play");
    const clock = await read(page, "#clock");
    await expect.poll(() => read(page, "#clock")).not.toBe(clock);
    expect(await page.locator("#error").isVisible()).toBe(false);
  });

  test("has the newest entries and all buttons in view without a sideways scroll", async () => {
    const page = await open("#seed=1&nodes=5&at=9000", screen);
    const sticksOut = `[...document.querySelectorAll("button, .log *")].filter(
      (each) => each.getBoundingClientRect().right > ${viewport.width}).length`;
    expect(await page.evaluate(sticksOut)).toBe(0);
    const newest = page.locator("#logs .log i:last-of-type:not(.none)");
    expect(await newest.count()).toBeGreaterThan(0);
    const isolate = await findButton(page, "Isolate").boundingBox();
    expect(isolate?.y).toBeLessThan(viewport.height);
  });
});

describe.skipIf(isExcused).each(SCREENS)("what a user does on $name", ({ viewport }) => {
  const screen = { viewport, reducedMotion: "reduce" };

  test("is kept as a page, and as a plan with the command's digest", async () => {
    const page = await open("#seed=1&nodes=3&at=2000", screen);
    await press(page, "Isolate");
    await press(page, "Append a record");
    const [said, repeated] = await saveAndRepeat(page);
    expect(said).toBe(repeated);
    await press(page, "End the faults and check all promises");
    const downloading = page.waitForEvent("download");
    await press(page, "Save as a page");
    const sent = path.join(folder, "colleague", "sent.html");
    await (await downloading).saveAs(sent);
    const other = await open("", screen, sent);
    expect(new URL(other.url()).hash).toBe(new URL(page.url()).hash);
    const [, digest] = await saveAndRepeat(page);
    expect(await read(other, "#verdict")).toContain(`digest ${digest}`);
  });

  test("is not offered by a recording, whose plan can be saved", async () => {
    const recording = path.join(folder, "recording.html");
    const { digest } = JSON.parse(
      sim("--plan", PLAN_WITH_PROGRAMS, "--page", recording, "--json").split("\n")[0] ?? "",
    );
    const page = await open("", screen, recording);
    expect(await page.locator("body").innerText()).not.toMatch(/a link|as a page|Crash/);
    expect(await saveAndRepeat(page)).toEqual([digest, digest]);
  });

  test("is refused with a reason after the faults have ended", async () => {
    const page = await open("#seed=1&nodes=3&do=1500crash0_2500end&at=4000", screen);
    expect(await read(page, "#refusal")).toContain("The faults end at 2.50 s");
    for (const name of ["Crash", "Append a record", "End the faults and check all promises"]) {
      expect(await findButton(page, name).isDisabled()).toBe(true);
      await findButton(page, name).press("Enter");
    }
    expect(page.url()).toContain("do=1500crash0_2500end&");
  });

  test("shows progress at once, and quick clicks keep their order", async () => {
    const page = await open("#seed=1&nodes=3&at=3000", screen);
    const isWaiting = await page.evaluate(`
      for (const each of ["#actions button:last-child", "#heal"]) document.querySelector(each).click();
      document.querySelector("#wait").checkVisibility()`);
    expect(isWaiting).toBe(true);
    await settle(page);
    expect(page.url()).toMatch(/do=3001isolate\d_3002heal&/);
    expect(await read(page, "#explanations")).toMatch(/partition between .* ends/);
  });

  test("comes back by the browser's Back button, after it was replaced", async () => {
    const page = await open("#seed=1&nodes=3&do=5000crash1&at=3000", screen);
    await press(page, "Append a record");
    expect(page.url()).not.toContain("crash");
    expect(await read(page, "#kept")).toContain("replaced");
    await page.goBack();
    await expect.poll(() => read(page, "#clock")).toBe("3.00 s");
    expect(page.url()).toContain("do=5000crash1&");
  });

  test("shows the verdict as soon as the faults are ended", async () => {
    const page = await open("#seed=1&nodes=3&at=2000", screen);
    await press(page, "End the faults and check all promises");
    expect(await read(page, "#verdict")).toContain("All promises were kept");
    expect(await isInView(page, "#verdict")).toBe(true);
  });

  test("keeps the cluster in view, and says why appends wait", async () => {
    const page = await open("#seed=1&nodes=3&do=2001isolate0&at=2100", screen);
    await page.locator("#cluster").evaluate((cluster) => cluster.scrollIntoView());
    const top = await page.evaluate("scrollY");
    await press(page, "Append a record");
    expect(await read(page, "#requests")).toContain(
      "you: append: waits, because no leader has a majority",
    );
    await press(page, "Heal everything");
    expect(await page.evaluate("scrollY")).toBe(top);
    expect(await isInView(page, "#cluster")).toBe(true);
  });

  test("keeps the guide after an append, and the focus after a crash", async () => {
    const page = await open("#seed=1&nodes=3&at=3000", screen);
    await press(page, "Append a record");
    expect(await read(page, "#guide")).toMatch(/^1 of 4/);
    await findButton(page, "Crash").press("Enter");
    await settle(page);
    expect(await read(page, ":focus")).toBe("Start it again");
  });
});
