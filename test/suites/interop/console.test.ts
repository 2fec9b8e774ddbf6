// The page of `cairn console` in Chromium, against three nodes.

import { text } from "node:stream/consumers";

import { Kafka, logLevel } from "kafkajs";
import { type Browser, chromium } from "playwright-core";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";

import { type ConsoleServer, serveConsole } from "../../../src/console/server.ts";
import { UNSAFE_CHARACTER } from "../../../src/core/base/encoding/visible-text.ts";
import { startCluster, type TestCluster } from "../../../src/exports/testing.ts";
import { executablePath, isExcused } from "./chromium.ts";
import { findCutOff, openPage, type PageOptions } from "./console-page.ts";

const PATIENCE = { timeout: 30_000 };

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

  const open = (place = "", options: PageOptions = {}) =>
    openPage(browser, server.url + place, options);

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
    await sees("1 record, up to the end.");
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
    await page.getByRole("row", { name: "bounce 0 replayed" }).waitFor();
    await page.getByRole("row", { name: "bounce 1 waiting" }).waitFor();
    expect(await page.getByRole("button", { name: "Retry" }).isDisabled()).toBe(true);
    await page.getByText("bounce 0").first().click();
    await page.getByText("bounce 1").click();
    await click("button", "Discard");
    await sees("Discarded.");
    await page.getByRole("row", { name: "bounce 1 discarded" }).waitFor();
    expect(await page.locator(".record .state").allTextContents()).toEqual([
      "discarded",
      "replayed",
    ]);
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

  /** Appends a dead letter of the group "web" for each of these offsets of `source`. */
  async function addLetters(source: string, offsets: number[], stack = "") {
    const letters = offsets.map((offset) => {
      const facts = {
        topic: source,
        partition: 0,
        offset,
        group: "web",
        error: `failed ${offset}`,
        stack,
      };
      const headers = Object.entries(facts).map(([fact, value]) => ({
        name: `cairn-dead-${fact}`,
        value: `${value}`,
      }));
      return { value: "line\n".repeat(60), headers };
    });
    await cluster.client.topic(`${source}-dead`).append(letters);
  }

  describe.each([1280, 375])("at %i px", (width) => {
    const viewport = { width, height: 800 };
    const create = async (name: string, partitions = 1) => {
      await cluster.client.createTopic(`${name}${width}`, { partitions });
      return cluster.client.topic(`${name}${width}`);
    };

    test("spares the transaction that a Kafka producer begins during the question", async () => {
      const { name: topic } = await create("paid");
      const kafka = new Kafka({ brokers: [...cluster.kafkaBrokers], logLevel: logLevel.NOTHING });
      const producer = kafka.producer({
        transactionalId: topic,
        idempotent: true,
        maxInFlightRequests: 1,
      });
      await producer.connect();
      onTestFinished(() => producer.disconnect());
      const begin = async (value: string) => {
        const transaction = await producer.transaction();
        await transaction.send({ topic, messages: [{ value }] });
        return transaction;
      };
      let transaction = await begin("first");
      const { page, user, click, sees } = await open(`#/topics/${topic}`, { viewport });
      user.whileAsked = async () => {
        await transaction.commit();
        transaction = await begin("second");
      };
      await click("button", "Abort");
      await sees("That transaction has ended");
      expect(await findCutOff(page)).toEqual([]);
      await transaction.commit();
      await sees("second");
    });

    test("appends once for two quick clicks, and again for a later one", async () => {
      const topic = await create("twice");
      const { page, fill, sees } = await open(`#/topics/${topic.name}`, { viewport });
      await page.clock.install();
      await fill("Value", "once");
      const button = page.getByRole("button", { name: "Append record" });
      await page.clock.pauseAt(Date.now() + 60_000);
      await button.dblclick();
      await sees("at offset 0.");
      await page.clock.runFor(200);
      await button.click();
      await page.clock.runFor(2000);
      await button.click();
      await page.clock.resume();
      await sees(/at offset [1-9]/);
      expect(await topic.checkTail()).toBe(2);
    });

    test("turns the pages of a search in the order of time, and keeps the focus", async () => {
      const topic = await create("sought", 12);
      const numbers = Array.from({ length: 400 }, (_, nth) => nth);
      await topic.append(
        numbers.map((n) => ({
          key: `${n}`,
          value: n % 2 ? "no" : `hit ${n}`,
          createdMs: 1000 + n,
        })),
      );
      const { page, click, fill, sees } = await open(
        `#/topics/${topic.name}?from=begin&search=hit`,
        { viewport },
      );
      const shows = (first: number) =>
        expect
          .poll(() => page.locator(".record td:nth-child(5)").allTextContents(), PATIENCE)
          .toEqual(numbers.slice(first, first + 50).map((n) => `hit ${2 * n}`));
      const focus = () =>
        page.evaluate("document.activeElement.ariaLabel ?? document.activeElement.textContent");
      await shows(0);
      await click("button", "Newer");
      await shows(50);
      expect(await focus()).toBe("Newer");
      await click("button", "Older");
      await sees("hit 0");
      expect(await page.locator(".record").first().textContent()).toContain("hit 98");
      const saved = page.waitForEvent("download");
      await click("button", "Download list");
      await saved;
      expect(await focus()).toBe("Download list");
      await fill("Offset or time", "1970-01-01");
      await page.keyboard.press("Enter");
      await shows(0);
      expect(await focus()).toBe("Offset or time");
    });

    test("replays only the letters of its question, and has a letter's buttons in view", async () => {
      const { name } = await create("calls");
      await cluster.client.createTopic(`${name}-dead`);
      await cluster.client.group("web").commit(name, 0);
      await addLetters(name, [0, 1, 2, 3], "at frame\n".repeat(60));
      const { page, user, click, sees } = await open(`#/topics/${name}-dead`, { viewport });
      user.whileAsked = () => addLetters(name, [4, 5, 6]);
      await click("button", "Replay");
      await sees("Replayed: 4 letters");
      await expect
        .poll(() => page.getByRole("cell", { name: "waiting" }).count(), PATIENCE)
        .toBe(3);
      await page.locator(".record").first().click();
      await page.evaluate("scrollTo(0, 0)");
      const box = await page.getByRole("button", { name: "Discard" }).boundingBox();
      expect(box?.y).toBeLessThan(viewport.height / 2);

      const source = await open(`#/topics/${name}`, { viewport });
      source.user.answer = null;
      await source.click("button", "Delete topic");
      await expect
        .poll(() => source.user.questions[0], PATIENCE)
        .toContain(`letters of ${name} wait in ${name}-dead`);
    });

    test("refuses times that never were, and says what a reset does", async () => {
      const topic = await create("timed");
      await topic.append(["a", "b", "c"].map((value) => ({ value })));
      await cluster.client.group(topic.name).commit(topic.name, 2);
      const { page, user, click, fill, sees } = await open(`#/groups/${topic.name}`, {
        viewport,
        timezoneId: "Europe/Paris",
      });
      const refusals = {
        "2027-02-31": 'no such time as "2027-02-31"',
        "2026-03-29 02:30": 'no such time as "2026-03-29',
        "2999-01-01": "in the future",
        noon: "Enter begin, end, an offset, 2026-01-31 12:00",
      };
      for (const [to, refusal] of Object.entries(refusals)) {
        await fill("New position", to);
        await click("button", "Reset group");
        await sees(refusal);
      }
      await fill("New position", "2020-01-31 12:00");
      await click("button", "Reset group");
      await sees("Reset.");
      expect(user.questions).toEqual([
        expect.stringMatching(
          /to 2020-01-31 12:00:00 \(Europe\/Paris\)\?\s+This skips no records, and repeats up to 2 records/,
        ),
      ]);

      await page.getByRole("link", { name: topic.name }).click();
      await fill("Offset or time", "2027-02-31 12:00");
      await click("button", "Go");
      await sees("no such time");
      await fill("Offset or time", "18:59");
      await click("button", "Go");
      await expect.poll(() => page.url()).toMatch(/from=[\d-]+T1[67]:59:00.000Z$/);
    });

    test("shows control characters, and keeps right-to-left text in its place", async () => {
      const topic = await create("scripts");
      const unsafe = Array.from({ length: 0xffff }, (_, code) => String.fromCharCode(code + 1))
        .filter((one) => UNSAFE_CHARACTER.test(one) && !"\t\n".includes(one))
        .join("");
      const headers = [{ name: "a\u202eb", value: unsafe }];
      await topic.append([{ key: "x\u202ey", value: '["אחד","שתיים"]', headers }]);
      const { page, sees } = await open(`#/topics/${topic.name}?offset=0`, { viewport });
      await sees("Download value");
      const facts = await page.locator("dl").textContent();
      expect(facts).toContain("x\\u202eya\\u202eb:\\u0001");
      expect(facts).not.toMatch(UNSAFE_CHARACTER);
      const findLeft = async (word: string) =>
        (await page.locator(".record").getByText(word, { exact: true }).boundingBox())?.x ??
        Number.NaN;
      expect(await findLeft("אחד")).toBeLessThan(await findLeft("שתיים"));
    });

    test("keeps figures in view beside long names", async () => {
      const topic = await create("n".repeat(65));
      await topic.append([{ value: "x" }]);
      await cluster.client.group(topic.name).commit(topic.name, 0);
      const { page, sees } = await open("#/", { viewport });
      const links = page.getByRole("link", { name: topic.name });
      await links.nth(1).waitFor();
      await sees("healthy");
      expect(await findCutOff(page)).toEqual([]);
      await links.nth(1).click();
      await page.getByRole("button", { name: "Reset group" }).waitFor();
      expect(await findCutOff(page)).toEqual([]);
    });
  });

  test("drops deleted records from a list that follows", async () => {
    await cluster.client.createTopic("short");
    await cluster.client.topic("short").append([{ value: "goes" }, { value: "stays" }]);
    const { page, sees } = await open("#/topics/short");
    await sees("goes");
    await cluster.client.topic("short").trim(1);
    await sees("1 record.");
    expect(await page.locator(".record").textContent()).toContain("stays");
  });

  test("says that a group is missing, and does not go on loading", async () => {
    const { page } = await open("#/groups/nobody");
    await page.getByRole("alert").waitFor();
    expect(await page.getByText("Loading…").isVisible()).toBe(false);
  });

  test("shows members that are down, marks old figures, and recovers", async () => {
    const { page, sees } = await open();
    const count = (name: string) =>
      expect.poll(() => page.getByRole("cell", { name, exact: true }).count(), PATIENCE);
    await count("healthy").toBe(3);
    await cluster.kill("n3");
    expect(await page.getByRole("row", { name: "no answer" }).last().textContent()).toContain("n3");
    await cluster.kill("n2");
    await count("no leader").toBe(1);
    await sees("the cluster has no majority without these voters");
    await cluster.kill("n1");
    await count("no answer").toBe(3);
    await count("leader").toBe(0);
    await page.locator("section", { hasText: "Create topic" }).getByText("Old figures").waitFor();
    await Promise.all(["n1", "n2", "n3"].map((name) => cluster.restart(name)));
    await count("healthy").toBe(3);
    await expect.poll(() => page.getByText("Old figures").count(), PATIENCE).toBe(0);
    await sees("leader");
  }, 180_000);
});
