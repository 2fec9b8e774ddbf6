// The page of `cairn console` in Chromium, against three nodes.

import { text } from "node:stream/consumers";

import { type Browser, chromium } from "playwright-core";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";

import { type ConsoleServer, serveConsole } from "../../../src/console/server.ts";
import { startCluster, type TestCluster } from "../../../src/exports/testing.ts";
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

  /** A new user's page. It records the questions that it is asked, and gives `user.answer`. */
  async function open(place = "", options: Parameters<Browser["newPage"]>[0] = {}) {
    const page = await browser.newPage({ timezoneId: "Asia/Kolkata", ...options });
    const errors: string[] = [];
    const user = { questions: [] as string[], answer: "" as string | null };
    page.on("pageerror", ({ message }) => errors.push(message));
    page.on("dialog", (dialog) => {
      user.questions.push(dialog.message());
      void (user.answer === null ? dialog.dismiss() : dialog.accept(user.answer));
    });
    onTestFinished(async () => {
      await page.close();
      expect(errors).toEqual([]);
    });
    await page.goto(server.url + place);
    return {
      page,
      user,
      async click(role: "button" | "link", name: string) {
        await page.getByRole(role, { name, exact: true }).click();
        const width = await page.evaluate("document.documentElement.scrollWidth");
        expect(width).toBe(page.viewportSize()?.width);
      },
      fill: (label: string, text: string) => page.getByLabel(label, { exact: true }).fill(text),
      sees: (text: string | RegExp) => page.getByText(text).first().waitFor(),
    };
  }

  test("keeps its token when a link has a wrong one", async () => {
    const { page } = await open();
    await page.waitForResponse(/api/);
    await page.waitForResponse(/api/);
    const refused = page.waitForResponse((response) => response.status() === 403);
    await page.goto(server.url.replace(/=.*/, "=wrong"));
    await refused;
    await page.reload();
    await page.waitForResponse((response) => response.url().includes("/api/") && response.ok());
  });

  test("says that a plot has no data yet", async () => {
    const { page, sees } = await open();
    // The server keeps the series, and may have points from earlier tests.
    await page.route(/api\/throughput/, (route) => route.fulfill({ json: [] }));
    await sees("No data yet");
    await page.unrouteAll({ behavior: "wait" });
    await page.getByText("No data yet").waitFor({ state: "detached" });
  });

  test.each([
    [1366, "light"],
    [375, "dark"],
  ] as const)("creates, appends and resets at %i px, %s", async (width, colorScheme) => {
    const { page, click, fill, sees } = await open("", {
      viewport: { width, height: 800 },
      colorScheme,
    });
    const [topic, group] = [`t${width}`, cluster.client.group(`g${width}`)];
    await fill("Name", topic);
    await fill("Partitions", "2");
    await click("button", "Create topic");
    await click("link", topic);
    expect(page.url()).not.toContain("token");

    const markup = "<img src=x><b>bold</b>";
    await fill("Value", markup);
    await fill("To partition", "1");
    await click("button", "Add header");
    await fill("Name of header 1", "<b>");
    await fill("Text of header 1", "a: b");
    await click("button", "Append record");
    await page.locator(".record").click();
    expect(await page.locator(".details pre").textContent()).toBe(markup);
    expect(await page.locator(".details dl").textContent()).toContain("<b>:a: b");
    expect(await page.locator("img, b").count()).toBe(0);
    const saved = page.waitForEvent("download");
    await click("button", "Download value");
    expect((await saved).suggestedFilename()).toBe(`${topic}-1-0.txt`);
    expect(await text(await (await saved).createReadStream())).toBe(markup);

    await cluster.client.topic(topic).append([{ value: "other" }], { partition: 0 });
    await group.commit(topic, [1, 1]);
    await click("link", "Cairn");
    await click("link", group.name);
    await page.getByRole("link", { name: topic }).first().waitFor();
    await fill("Partition", "1");
    await fill("New position", "begin");
    await click("button", "Reset group");
    await sees("Reset.");
    expect(await group.committed(topic)).toEqual([1, 0]);
  });

  test("goes to an offset, a time and a text, by links that another user can open", async () => {
    const { client } = cluster;
    await client.createTopic("events", { partitions: 2 });
    const numbered = (first: number) =>
      Array.from({ length: 100 }, (_, nth) => ({ value: JSON.stringify({ n: first + nth }) }));
    await client.topic("events").append(numbered(0), { partition: 1 });
    const { page, click, fill, sees } = await open("#/topics/events");
    await sees('{"n":99}');
    await client.topic("events").append(numbered(100), { partition: 1 });
    await sees('{"n":199}');
    const time = await page.locator(".record .time").first().textContent();
    await click("button", "Older");
    await sees('{"n":100}');

    await page.getByLabel("Partition", { exact: true }).selectOption("1");
    await fill("Offset or time", "42");
    await click("button", "Go");
    await sees('"n": 42');
    const { hash } = new URL(page.url());
    expect(hash).toBe("#/topics/events?partition=1&offset=42");
    await (await open(hash, { timezoneId: "UTC" })).sees('"n": 42');

    await fill("Offset or time", time ?? "");
    await click("button", "Go");
    await sees('{"n":100}');
    expect(await page.locator(".record").first().textContent()).toContain('{"n":100}');
    expect(page.url()).toMatch(/from=[\d-]+T[\d:.]+Z$/);

    await click("button", "From the start");
    await page.getByLabel("Search records").pressSequentially('"N": 177');
    await sees("1 record found among 200");
    expect(await page.locator(".record").textContent()).toContain('{"n":177}');
  });

  test("asks before it configures or deletes a topic, and sends only the changes", async () => {
    await cluster.client.createTopic("tuned");
    const { page, user, click, fill, sees } = await open("#/topics/tuned");
    const sent: unknown[] = [];
    page.on("request", (request) => {
      if (/(configure|delete)Topic/.test(request.url())) sent.push(request.postDataJSON().changes);
    });
    await fill("Largest record", "2M");
    user.answer = null;
    await click("button", "Save changes");
    await click("button", "Delete topic");
    user.answer = "another";
    await click("button", "Delete topic");
    await sees("Nothing was deleted");
    await click("button", "Save changes");
    await sees("Saved.");
    expect(user.questions[0]).toContain("Largest record: not set → 2M");
    expect(sent).toEqual([{ recordBytesMax: "2M" }]);
    expect((await cluster.client.describeTopic("tuned")).settings.recordBytesMax).toBe(2 ** 21);

    user.answer = "tuned";
    await click("button", "Delete topic");
    await sees("Members");
    await expect(cluster.client.describeTopic("tuned")).rejects.toMatchObject({
      code: "unknown-topic",
    });
  });

  test("shows an open transaction, and aborts it", async () => {
    await cluster.client.createTopic("held");
    const { user, click, sees } = await open("#/topics/held");
    const transaction = cluster.client.transaction(
      async (tx) => {
        await tx.topic("held").append([{ value: "inside" }]);
        await cluster.client.topic("held").append([{ value: "behind" }]);
        await sees("held/0 at 0");
        await click("button", "Abort");
        await sees("behind");
      },
      { name: "stuck", timeoutMs: 120_000 },
    );
    await expect(transaction).rejects.toMatchObject({ name: "CairnError" });
    expect(user.questions).toEqual([expect.stringContaining("Abort the transaction stuck")]);
  });

  test("leads from a dead letter to its source, and replays it once", async () => {
    const { client } = cluster;
    await client.createTopic("jobs");
    await client.topic("jobs").append([{ value: "good" }, { value: "bad" }]);
    const stop = new AbortController();
    const handle = (record: { text(): string }) => {
      if (record.text() === "bad") throw new Error("card declined");
    };
    const options = { retries: 0, deadLetter: "jobs-dead", signal: stop.signal };
    const working = client.group("billing").work("jobs", handle, options);
    const { page, user, click, sees } = await open("#/topics/jobs-dead");
    await page.getByText("card declined").click();
    stop.abort();
    await working;

    await click("button", "Replay");
    await sees("Replayed: 1 letter to billing.retry-0s.jobs.");
    await click("button", "Replay");
    await sees("There are no new dead letters.");
    expect(user.questions).toEqual([expect.stringContaining("1 letter to billing.retry-0s.jobs")]);
    await click("link", "jobs, partition 0, offset 1");
    await sees("2 records, up to the end.");
    expect(await page.locator(".details pre").textContent()).toBe("bad");
  });

  test("shows waiting letters on the first page, and retries or discards one", async () => {
    const { client } = cluster;
    await client.createTopic("mails");
    await client.topic("mails").append(["ann", "bob", "end"].map((value) => ({ value })));
    const stop = new AbortController();
    await client
      .group("mail")
      .work(
        "mails",
        ({ offset }) => (offset < 2 ? Promise.reject(new Error(`bounce ${offset}`)) : stop.abort()),
        { retries: 0, deadLetter: "mails-dead", signal: stop.signal },
      );
    const { page, click, sees } = await open("#/");
    await page.getByRole("row", { name: "mails-dead 2", exact: true }).getByRole("link").click();
    await page.getByText("bounce 0").click();
    await click("button", "Retry");
    await sees("Replayed.");
    await page.getByRole("row", { name: "bounce 0 replayed or discarded" }).waitFor();
    await page.getByRole("row", { name: "bounce 1 waiting" }).waitFor();
    expect(await page.getByRole("button", { name: "Retry" }).isDisabled()).toBe(true);
    await page.getByText("bounce 0").first().click();
    await page.getByText("bounce 1").click();
    await click("button", "Discard");
    await sees("Discarded.");
    expect((await client.replayDeadLetters("mails-dead")).replayed).toEqual({});
    expect((await client.topic("mail.retry-0s.mails").read().next()).value?.text()).toBe("ann");
  });

  test("shows when a retry is due, warns before its deletion, and limits a replay", async () => {
    const { client } = cluster;
    await client.createTopic("hooks");
    await client.topic("hooks").append(["busy", "gone", "gone", "end"].map((value) => ({ value })));
    const stop = new AbortController();
    await client
      .group("web")
      .work(
        "hooks",
        (record) => (record.offset < 3 ? Promise.reject(new Error(record.text())) : stop.abort()),
        {
          retries: 0,
          retryDelaysMs: [3_600_000],
          isRetryable: (error) => `${error}`.endsWith("busy"),
          deadLetter: "hooks-dead",
          signal: stop.signal,
        },
      );
    const { value: retry } = await client.topic("web.retry-1h.hooks").read({ limit: 1 }).next();
    const due = new Date(Number(retry?.timestampMs) + 3_600_000)
      .toISOString()
      .slice(0, 19)
      .replace("T", " ");
    const retries = await open("#/topics/web.retry-1h.hooks", { timezoneId: "UTC" });
    await retries.page.getByRole("row", { name: `Error: busy due ${due}` }).waitFor();
    await retries.click("button", "Delete topic");
    await expect.poll(() => retries.user.questions[0]).toContain("deletes 1 waiting retry");

    const letters = await open("#/topics/hooks-dead");
    await letters.fill("Limit", "1");
    await letters.click("button", "Replay");
    await letters.sees("Replayed: 1 letter to web.retry-0s.hooks, 1 letter left waiting.");
  });

  test("shows a member that is down", async () => {
    const page = await browser.newPage();
    await cluster.kill("n3");
    await page.goto(server.url);
    expect(await page.getByRole("row", { name: "no answer" }).last().textContent()).toContain("n3");
  });
});
