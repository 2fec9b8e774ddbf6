// The usual tools of tests work in a run, or the failure says what to use.

import assert from "node:assert/strict";
import { expect, onTestFinished, test, vi } from "vitest";
import { type App, simulateApp } from "../../../sim/sim.ts";
import { CALM, failureOf, ONCE } from "./helpers.ts";

test("a mock of fetch answers, and the real one advises a mock", async () => {
  const app: App = async () => expect(await (await fetch("data:,")).json()).toEqual({ price: 3 });
  await expect(simulateApp(CALM, app)).rejects.toThrow("Replace globalThis.fetch with a mock");
  vi.stubGlobal("fetch", async () => Response.json({ price: 3 }));
  onTestFinished(() => void vi.unstubAllGlobals());
  await simulateApp(CALM, app);
});

test("dates equal those from before the run, and the use of memory is constant", async () => {
  const fixture = new Date(86_400_000);
  await simulateApp(CALM, async ({ log }) => {
    assert.deepEqual(new Date(86_400_000), fixture);
    assert.deepEqual(structuredClone(new Date()), new Date(Date.parse(Date())));
    class Day extends Date {}
    expect([new Day() instanceof Day, fixture instanceof Date]).toEqual([true, true]);
    log(JSON.stringify([process.memoryUsage(), process.memoryUsage.rss(), process.cpuUsage()]));
  });
});

test.each<[string, (isDue: () => boolean, timeout: number) => Promise<unknown>]>([
  ["expect.poll", async (isDue, timeout) => await expect.poll(isDue, { timeout }).toBe(true)],
  ["vi.waitFor", (isDue, timeout) => vi.waitFor(() => assert(isDue()), timeout)],
  ["vi.waitUntil", (isDue, timeout) => vi.waitUntil(isDue, timeout)],
])("%s waits in virtual time", async (_, wait) => {
  const run = (timeout: number) =>
    simulateApp(CALM, async () => {
      const due = Date.now() + 2000;
      await wait(() => Date.now() > due, timeout);
    });
  await run(3000);
  const { story } = await failureOf(run(1000));
  expect(story).toEqual([
    expect.stringContaining("Vitest stops waiting after 1 s"),
    expect.stringContaining("main throws"),
  ]);
});

test("a lazy import fails with its remedy", async () => {
  const app: App = async () => void (await import("../worker-tools.ts?lazy" as string));
  const { code, message } = await failureOf(simulateApp(CALM, app, { limitMs: 1000 }));
  expect(code).toBe("never-ends");
  expect(message).toContain("import that module at the top");
  await vi.dynamicImportSettled();
});

test("a lock that has survived a crash is named as a suspect", async () => {
  let lock: Promise<unknown> = Promise.resolve();
  const app: App = ({ spawn, crash }) =>
    spawn("worker", () => {
      lock = lock.then(crash);
      return lock;
    });
  await expect(simulateApp(CALM, app, { ...ONCE, limitMs: 1000 })).rejects.toThrow(
    /worker was restarted.*Modules survive a crash/,
  );
});
