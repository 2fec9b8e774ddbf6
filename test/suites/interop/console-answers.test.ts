// The console's answers about groups, keys, times and letters in Chromium, on a desktop and on a phone.

import { Kafka, logLevel } from "kafkajs";
import { type Browser, chromium } from "playwright-core";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";

import type { WorkOptions } from "../../../src/client/client.ts";
import { type ConsoleServer, serveConsole } from "../../../src/console/server.ts";
import { startCluster, type TestCluster } from "../../../src/exports/testing.ts";
import { executablePath, isExcused } from "./chromium.ts";
import { findCutOff, openPage } from "./console-page.ts";

const PATIENCE = { timeout: 60_000 };
const QUIET = { onError() {}, onState() {} };
const WIDTHS = [1280, 375];
const numbers = (length: number) => Array.from({ length }, (_, nth) => nth);
const refuse = () => {
  throw Object.assign(new Error("<b>db</b> refuses"), { code: "ECONNREFUSED" });
};

describe.skipIf(isExcused)("the console", { timeout: 180_000 }, () => {
  let cluster: TestCluster;
  let server: ConsoleServer;
  let browser: Browser;
  const open = (place: string, width: number, url = server.url) =>
    openPage(browser, url + place, { viewport: { width, height: 800 }, timezoneId: "UTC" });

  async function create(name: string, values: readonly string[], options = {}) {
    await cluster.client.createTopic(name, options);
    const records = values.map((value, nth) => ({ key: `key-${nth}`, value }));
    if (records.length > 0) await cluster.client.topic(name).append(records);
    return cluster.client.topic(name);
  }

  /** Runs a worker until it has set `count` records aside. */
  async function failAll(name: string, count: number, options: WorkOptions = {}) {
    const stop = new AbortController();
    const given = {
      ...QUIET,
      retries: 0,
      deadLetter: `${name}-dead`,
      signal: stop.signal,
      ...options,
    };
    const worker = cluster.client
      .group(name)
      .work(name, () => Promise.reject(new Error("declined")), given);
    await expect.poll(() => worker.counts.dead + worker.counts.delayed, PATIENCE).toBe(count);
    return () => {
      stop.abort();
      return worker;
    };
  }

  beforeAll(async () => {
    cluster = await startCluster({ electionTimeoutMs: 1500 });
    server = await serveConsole({ addresses: cluster.addresses }, 0);
    browser = await chromium.launch({ executablePath, args: ["--no-sandbox"] });
  });

  afterAll(async () => {
    await browser?.close();
    server?.close();
    await cluster?.stop();
  });

  test("puts stuck groups first, each with its reason, also one of Kafka's clients", async () => {
    const { client } = cluster;
    await create("work", numbers(300).map(String));
    await create("held", ["first"]);
    await Promise.all(numbers(110).map((nth) => client.group(`a${nth}`).commit("work", 300)));
    const stop = new AbortController();
    const [options, ended] = [{ ...QUIET, signal: stop.signal }, Promise.withResolvers<void>()];
    const decline = () => Promise.reject(new Error("declined"));
    const paused = client.group("z-paused").work("work", decline, options);
    paused.pause();
    const running = Promise.allSettled([
      paused,
      client.group("z-letters").work("work", refuse, { ...options, deadLetter: "work-dead" }),
      client.group("z-endless").work("work", decline, { ...options, retries: Infinity }),
      client.group("z-default").work("work", decline, options),
      client.transaction(
        (tx) =>
          tx
            .topic("held")
            .append([{ value: "open" }])
            .then(() => ended.promise),
        { name: "slow", timeoutMs: 170_000 },
      ),
    ]);
    const kafka = new Kafka({ brokers: [...cluster.kafkaBrokers], logLevel: logLevel.NOTHING });
    const consumer = kafka.consumer({ groupId: "z-kafka" });
    onTestFinished(async () => {
      stop.abort();
      ended.resolve();
      await Promise.all([running, consumer.disconnect()]);
    });
    await consumer.subscribe({ topic: "held", fromBeginning: true });
    await consumer.run({ eachMessage: async () => undefined });
    const reasons = {
      "z-paused": /is paused/,
      "z-letters": /outage: Error: <b>db<\/b> refuses/,
      "z-endless": /waits to try a record again: Error: declined/,
      "z-default": /an error has stopped its worker: Error: declined/,
      "z-kafka": /an open transaction holds it back: slow\//,
    };
    for (const width of WIDTHS) {
      const { page, click, sees } = await open("#/", width);
      const rows = page
        .locator("section", { has: page.getByLabel("Search groups") })
        .locator("tbody tr");
      for (const [name, reason] of Object.entries(reasons))
        await expect
          .poll(() => rows.filter({ hasText: name }).allTextContents(), PATIENCE)
          .toEqual([expect.stringMatching(reason)]);
      for (const text of (await rows.allTextContents()).slice(0, 5))
        expect(text).toMatch(/^z-.*Stuck: no progress in \w+\/0 since \d{4}-/);
      await sees("The first 100 of 115.");
      expect([await findCutOff(page), await page.locator("b").count()]).toEqual([[], 0]);
      await click("link", "z-letters");
      await page.getByRole("cell", { name: "outage", exact: true }).waitFor();
      expect(await findCutOff(page)).toEqual([]);
    }
  });

  test("says that the majority is gone when an append fails for that reason", async () => {
    const three = await startCluster({ nodes: 3, electionTimeoutMs: 1500, topics: { lost: 1 } });
    const own = await serveConsole({ addresses: three.addresses }, 0);
    onTestFinished(() => three.stop().finally(() => own.close()));
    const { page, click, fill } = await open("#/topics/lost", 1280, own.url);
    await fill("Value", "late");
    const leader = await three.leader();
    for (const name of three.names) if (name !== leader) await three.kill(name);
    await click("button", "Append record");
    const problem = page.locator("form", { hasText: "Append record" }).getByRole("alert");
    await expect
      .poll(() => problem.allTextContents(), PATIENCE)
      .toEqual([expect.stringContaining("has no majority")]);
  });

  describe.each(WIDTHS)("at %i px", (width) => {
    test("shows a key's latest value, and asks before the key goes to another partition", async () => {
      const settings = { cleanup: "compact" };
      const topic = await create(`users${width}`, numbers(2000).map(String), {
        partitions: 2,
        settings,
      });
      const [{ partition }] = await topic.append([{ key: "key-1", value: "<b>new</b>" }]);
      await topic.append([{ key: "key-2", value: null }]);
      const { page, user, click, fill, sees } = await open(`#/topics/${topic.name}`, width);
      const answers = {
        "key-1": /was set at.*<b>new<\/b>$/,
        "key-2": /was deleted at/,
        key: /has no value/,
      };
      for (const [key, answer] of Object.entries(answers)) {
        await fill("Current value of the key", key);
        await click("button", "Show value");
        await expect.poll(() => page.locator(".lookup").textContent(), PATIENCE).toMatch(answer);
      }
      for (const part of [".key", ".time", ".value"])
        expect(
          (await page.locator(`.record ${part}`).first().boundingBox())?.width,
        ).toBeGreaterThan(30);

      user.answer = null;
      await fill("Key", "key-1");
      await fill("To partition", `${1 - partition}`);
      await click("button", "Append record");
      await expect
        .poll(() => user.questions, PATIENCE)
        .toEqual([expect.stringContaining(`key is in partition ${partition}`)]);

      user.answer = "";
      await fill("Retention time", "48h");
      await click("button", "Save changes");
      await sees("Saved.");
      expect(await page.getByLabel("Retention time").inputValue()).toBe("2d");
    });

    test("goes to the time that the rows show", async () => {
      const topic = await create(`imported${width}`, []);
      const day = (nth: number) => Date.UTC(2020, 0, 1 + nth);
      await topic.append(numbers(5).map((nth) => ({ value: `day ${nth}`, createdMs: day(nth) })));
      const { page, click, fill, sees } = await open(`#/topics/${topic.name}`, width);
      await fill("Offset or time", "2020-01-03 12:00");
      await click("button", "Go");
      await sees("2 records, up to the end.");
      expect(await page.locator(".record .value").allTextContents()).toEqual(["day 3", "day 4"]);
    });

    test("counts one worker and one replayed letter, and warns of a reset that loses it", async () => {
      const { name } = await create(`web${width}`, ["a", "b", "c"]);
      const stop = await failAll(name, 3);
      const group = await open(`#/groups/${name}`, width);
      const members = group.page.locator("section", {
        has: group.page.getByRole("heading", { name: "Members" }),
      });
      await expect
        .poll(async () => (await cluster.client.group(name).describe()).members.length, PATIENCE)
        .toBe(2);
      await group.page.reload();
      await expect
        .poll(() => members.locator("tbody tr").allTextContents(), PATIENCE)
        .toEqual([expect.stringContaining(`-${process.pid}-`)]);
      await stop();

      const { page, click, fill, sees } = await open(`#/topics/${name}-dead`, width);
      await cluster.client.group(`other${width}`).commit(name, 0);
      await fill("Only letters of the group", `other${width}`);
      await click("button", "Replay");
      await sees(`The group other${width} has no waiting letters here.`);
      await cluster.client.discardDeadLetter(`${name}-dead`, { offset: 0 });
      await fill("Only letters of the group", "");
      await fill("Limit", "1");
      await click("button", "Replay");
      await expect
        .poll(() => page.locator(".record .state").allTextContents(), PATIENCE)
        .toEqual(["waiting", "replayed", "discarded"]);
      for (const part of [".key", ".error", ...(width < 760 ? [".time"] : [])])
        expect(
          (await page.locator(`.record ${part}`).first().boundingBox())?.width,
        ).toBeGreaterThan(30);
      await click("link", "Cairn");
      await page.getByLabel("Search groups").fill(name);
      await expect
        .poll(() => page.locator('[data-title="Waiting retries"]').allTextContents(), PATIENCE)
        .toEqual(["1"]);

      expect(await group.page.locator("[name=topic]").inputValue()).toBe(name);
      await group.page.locator("[name=topic]").selectOption(`${name}.retry-0s.${name}`);
      group.user.answer = null;
      await group.fill("New position", "end");
      await group.click("button", "Reset group");
      await expect
        .poll(() => group.user.questions, PATIENCE)
        .toEqual([expect.stringContaining("skips 1 waiting retry")]);
    });

    test("counts delayed retries, and names the page's option in an error", async () => {
      const { name } = await create(`hooks${width}`, ["a", "b"]);
      await (await failAll(name, 2, { retryDelaysMs: [3_600_000] }))();
      const headers = Object.entries({ topic: name, partition: 0, offset: 0, error: "old" });
      const letter = {
        value: "x",
        headers: headers.map(([fact, value]) => ({
          name: `cairn-dead-${fact}`,
          value: `${value}`,
        })),
      };
      await cluster.client.topic(`${name}-dead`).append([letter]);
      const { page, click, sees } = await open(`#/topics/${name}-dead`, width);
      await click("button", "Replay");
      await sees('the option "Append to the source" appends it');
      await click("link", "Cairn");
      await page.getByLabel("Search groups").fill(name);
      await expect
        .poll(() => page.locator('[data-title="Waiting retries"]').allTextContents(), PATIENCE)
        .toEqual(["2"]);
    });
  });
});
