// The page of `cairn console` in Chromium, against three nodes.

import { type Browser, chromium } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";

import { type ConsoleServer, serveConsole } from "../../src/cli/console/server.ts";
import { startCluster, type TestCluster } from "../../src/exports/testing.ts";
import { executablePath, isExcused } from "./chromium.ts";

describe.skipIf(isExcused)("the console", () => {
  let cluster: TestCluster;
  let server: ConsoleServer;
  let browser: Browser;

  beforeAll(async () => {
    cluster = await startCluster({ nodes: 3, electionTimeoutMs: 1500 });
    server = await serveConsole({ addresses: cluster.addresses }, 0);
    browser = await chromium.launch({ executablePath, args: ["--no-sandbox"] });
  });

  afterAll(async () => {
    await browser?.close();
    server?.close();
    await cluster?.stop();
  });

  test.each([
    [1366, "light"],
    [375, "dark"],
  ] as const)("creates, appends and resets at %i px, %s", async (width, colorScheme) => {
    const page = await browser.newPage({ viewport: { width, height: 800 }, colorScheme });
    const errors: string[] = [];
    page.on("pageerror", ({ message }) => errors.push(message));
    page.on("dialog", (dialog) => void dialog.accept());
    const click = async (role: "button" | "link", name: string) => {
      await page.getByRole(role, { name, exact: true }).click();
      expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(width);
    };
    const [topic, group] = [`t${width}`, cluster.client.group(`g${width}`)];
    await page.goto(server.url);
    await page.getByLabel("Name").fill(topic);
    await click("button", "Create topic");
    await click("link", topic);
    expect(page.url()).not.toContain("token");

    const markup = "<img src=x><b>bold</b>";
    await page.getByLabel("Value").fill(markup);
    await click("button", "Append record");
    expect(await page.locator("article pre").textContent()).toBe(markup);
    expect(await page.locator("img, b").count()).toBe(0);

    await group.commit(topic, 1);
    await click("link", "Cairn");
    await click("link", group.name);
    await page.getByRole("link", { name: topic }).waitFor();
    await click("button", "Reset group");
    await page.getByText("Reset.").waitFor();
    expect(await group.committed(topic)).toEqual([0]);
    expect(errors).toEqual([]);
    await page.close();
  });

  test("shows a member that is down", async () => {
    const page = await browser.newPage();
    await cluster.kill("n3");
    await page.goto(server.url);
    expect(await page.getByRole("row", { name: "no answer" }).last().textContent()).toContain("n3");
  });
});
