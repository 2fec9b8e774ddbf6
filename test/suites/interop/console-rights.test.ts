// The console in Chromium and the commands, for a user with partial rights, against a real agent that offloads.

import { readFileSync } from "node:fs";
import path from "node:path";
import { type Browser, chromium } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";

import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { type CairnClient, connect } from "../../../src/client/client.ts";
import { type ConsoleServer, serveConsole } from "../../../src/console/server.ts";
import { rule } from "../../api/service/rules.ts";
import { until } from "../../until.ts";
import { cairn, start, useFolder, useProgram } from "../e2e/program.ts";
import { executablePath, isExcused } from "./chromium.ts";
import { findCutOff, openPage } from "./console-page.ts";

useProgram();
const cwd = useFolder();
const PATIENCE = { timeout: 90_000 };
const password = "open-sesame";
const RULES = ["describe group/*", "describe topic/wages", "read topic/prices"];

describe.skipIf(isExcused)("a user with partial rights", { timeout: 180_000 }, () => {
  let address: string;
  let metrics: string;
  let admin: CairnClient;
  let server: ConsoleServer;
  let browser: Browser;
  const ask = (line: string) =>
    cairn(`${line} --certs-dir certs --addr ${address}`.split(" "), { cwd });

  beforeAll(async () => {
    [address = "", metrics = ""] = (await findFreePorts(2)).map((port) => `127.0.0.1:${port}`);
    await cairn(["certs", "cluster", "n0=127.0.0.1"], { cwd });
    const line = `agent --node-name n0 --data-dir data --certs-dir certs --password-login --peers n0=${address}
      --metrics-addr ${metrics} --segment-bytes 65536 --offload-to objects`;
    await start(line.split(/\s+/), { cwd }).says(/became-leader/);
    const pem = (name: string) => readFileSync(path.join(cwd, "certs", `${name}.pem`));
    const [addresses, ca] = [[address], pem("ca")];
    admin = connect({
      addresses,
      credentials: { ca, cert: pem("root-client"), key: pem("root-client-key") },
    });
    expect((await ask("access enable")).code).toBe(0);
    const addRules = RULES.map((text) => rule(`allow ann ${text}`));
    await admin.changeAccess({ setUsers: [{ name: "ann", password }], addRules });
    for (const name of ["wages", "prices", "hidden"]) {
      await admin.createTopic(name, { settings: { cleanup: "compact" } });
      await admin.topic(name).append([{ key: "plum", value: `${name} secret` }]);
      const refuse = (record: { text(): string }) => {
        throw Object.assign(new Error(`cannot store ${record.text()}`), { code: "ECONNREFUSED" });
      };
      admin
        .group(`of-${name}`)
        .work(name, refuse, { onError() {}, onState() {}, stopOn: [] })
        .catch(() => undefined);
    }
    server = await serveConsole({ addresses, credentials: { ca, user: "ann", password } }, 0);
    browser = await chromium.launch({ executablePath, args: ["--no-sandbox"] });
    const countStuck = async () =>
      (await admin.listGroups()).filter(({ stall }) => stall?.reason === "outage").length;
    await until(async () => (await countStuck()) === 3, PATIENCE.timeout);
  }, 180_000);

  afterAll(async () => {
    await browser?.close();
    server?.close();
    admin?.destroy();
  });

  test.each([1280, 375])(
    "sees an error only with the right to read its topic, at %i px",
    async (width) => {
      const { page, click, fill, sees } = await openPage(browser, server.url, {
        viewport: { width, height: 800 },
      });
      await sees("cannot store prices secret");
      await sees(/no progress in wages\/0 .* the end of an outage$/);
      expect(await page.locator("main").textContent()).not.toMatch(
        /wages secret|hidden secret|hidden\/0/,
      );
      expect(await findCutOff(page)).toEqual([]);
      await click("link", "of-wages");
      await page.getByRole("cell", { name: "outage", exact: true }).waitFor();
      expect(await page.locator("main").textContent()).not.toContain("secret");
      await page.getByRole("link", { name: "wages", exact: true }).click();
      await fill("Current value of the key", "plum");
      await click("button", "Show value");
      await page.locator(".lookup").getByRole("alert").waitFor();
      expect(await page.locator("main").textContent()).not.toContain("secret");
      await click("link", "Cairn");
      await click("link", "prices");
      await fill("Current value of the key", "plum");
      await click("button", "Show value");
      await page.locator(".lookup").getByText("prices secret").waitFor();
      await fill("Key", "plum");
      await click("button", "Append record");
      await page.locator("form", { hasText: "Append record" }).getByRole("alert").waitFor();
    },
  );

  test("the commands, the doctor and the metrics show the same stall, and the metrics no error", async () => {
    const stall = /no progress in wages\/0 since .*outage: Error: cannot store wages secret/;
    for (const line of ["groups list", "groups describe of-wages", "doctor"])
      expect((await ask(line)).stdout, line).toMatch(stall);
    const lines = (await ask("doctor")).stdout.match(/: of-\w+: no progress .*\[group-stuck]$/gm);
    expect(lines).toHaveLength(3);
    const scraped = await (await fetch(`http://${metrics}/metrics`)).text();
    expect(scraped).toMatch(
      /cairn_group_stuck_seconds\{group="of-wages",topic="wages",reason="outage"\} \d/,
    );
    expect(scraped).not.toContain("secret");
  });

  test("a command prints a key's value", async () => {
    const topic = admin.topic("stock");
    await admin.createTopic(topic, { settings: { cleanup: "compact" } });
    await topic.append(["old", "new"].map((value) => ({ key: "plum", value })));
    await topic.append(["old", null].map((value) => ({ key: "fig", value })));
    const ends = await Array.fromAsync(["plum", "fig", "kiwi"], (key) =>
      ask(`topics get stock ${key}`),
    );
    expect(ends).toMatchObject([
      { code: 0, stdout: "new\n" },
      { code: 2, stdout: "", stderr: expect.stringContaining("was deleted") },
      { code: 2, stdout: "", stderr: expect.stringContaining("has no value") },
    ]);
    expect(await ask("topics get no-such-topic plum")).toMatchObject({ code: 1, stdout: "" });
  });

  test("the console reads the offloaded records of a topic", async () => {
    const topic = admin.topic("cold");
    await admin.createTopic(topic, { settings: { localRetentionBytes: 1 } });
    await admin.changeAccess({ addRules: [rule("allow ann read topic/cold")] });
    await topic.append([{ value: "the oldest" }]);
    const findLocalStart = async () => {
      await topic.append([{ value: crypto.getRandomValues(new Uint8Array(40_000)) }]);
      return (await admin.describeTopic(topic)).partitions[0]?.localStartOffset ?? 0;
    };
    await expect.poll(findLocalStart, { ...PATIENCE, interval: 500 }).toBeGreaterThan(0);
    for (const width of [1280, 375]) {
      const place = `${server.url}#/topics/cold?from=2020-01-01T00:00Z`;
      const { page, sees } = await openPage(browser, place, { viewport: { width, height: 800 } });
      await sees("the oldest");
      await page.locator('[data-title="Local from"]').waitFor();
      expect(await findCutOff(page)).toEqual([]);
    }
  });
});
