// The story and the picture of a failure show the program, and do not contradict themselves.

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { type App, simulateApp } from "../../../sim/sim.ts";
import { AppStory } from "../../../sim/tools/app/story/story.ts";
import type { Instant } from "../../../src/core/base/ids.ts";
import { failureOf } from "./helpers.ts";

test("a failure has the process, its faults and its output", async () => {
  const folder = mkdtempSync(path.join(tmpdir(), "cairn-"));
  const printed: unknown[] = [];
  vi.stubGlobal("console", { ...console, log: (text: unknown) => printed.push(text) });
  onTestFinished(() => {
    vi.unstubAllGlobals();
    rmSync(folder, { recursive: true });
  });
  const draw = path.join(folder, "run.svg");
  const faults = [
    { kind: "crash", atMs: 100, forMs: 100 },
    { kind: "pause", atMs: 300, forMs: 200 },
    { kind: "pause", atMs: 400, forMs: 200 },
  ] as const;
  const app: App = async ({ spawn, cluster }) => {
    const done = spawn("stocktaker", () => sleep(1000).then(() => console.log("counted %d", 3)));
    cluster.isolate("stocktaker");
    await done;
    throw new Error("wrong");
  };
  const { story, message } = await failureOf(simulateApp({ seed: 1, faults }, app, { draw }));
  expect(story).toContain("   1.200 s  stocktaker prints: counted 3");
  expect(printed).toHaveLength(1);
  expect(story.filter((line) => line.includes("runs again"))).toEqual([
    "   0.600 s  stocktaker runs again",
  ]);
  expect(message).toContain(`Its picture is in ${draw}.`);
  for (const tooltip of [
    "0.100 s: stocktaker crashes",
    "stocktaker is frozen, 0.300 s to 0.500 s",
    "stocktaker cannot reach n0, n1, n2",
  ])
    expect(readFileSync(draw, "utf8")).toContain(tooltip);
});

test("a merged line has its span and its gaps, and a commit follows the work before it", () => {
  const stage = { now: 0 as Instant };
  const story = new AppStory(stage);
  for (const nth of [0, 1, 2]) {
    stage.now = ((nth + 1) * 1_000_000) as Instant;
    if (nth > 0) story.offsets("w appends", 2 * nth, 2 * nth);
    story.position("w commits up to", nth);
  }
  expect(story.lines).toEqual([
    "   1.000 s  w appends offsets 2 to 4 (2 of them, until 2.000 s)",
    "   2.000 s  w commits up to offset 2",
  ]);
});

test("an append that is stored after its sender has died says so", async () => {
  const app: App = async ({ spawn, cluster, connect, until }) => {
    const leader = await cluster.leader();
    const { lastIndex } = cluster.status(leader);
    void spawn("writer", () => connect().append([{ value: "a" }]));
    await until(() => cluster.status(leader).lastIndex > lastIndex);
    await cluster.kill("writer");
    await sleep(500);
    throw new Error("wrong");
  };
  await expect(simulateApp({ seed: 1 }, app)).rejects.toThrow(
    /is killed\n.*writer appends.*sent before it stopped/,
  );
});

test.each([
  ["gives up", true],
  ["crashes", true],
  ["crashes", false],
])("an append is told once if its node %s (checkers: %s)", async (fate, checksCluster) => {
  const app: App = async ({ cluster, connect }) => {
    const client = connect({ timeoutMs: fate === "crashes" ? 30_000 : 1000 });
    await client.append([{ value: "a" }]);
    const leader = await cluster.leader();
    const others = cluster.names.filter((name) => name !== leader);
    for (const name of others) await cluster.freeze(name);
    const sent = client.append([{ value: "b" }]).catch(() => undefined);
    if (fate === "crashes") await sleep(100).then(() => cluster.kill(leader));
    else await sent;
    for (const name of others) await cluster.resume(name);
    await sent;
    await connect().append([{ value: "c" }]);
    throw new Error("wrong");
  };
  const { story } = await failureOf(simulateApp({ seed: 1 }, app, { checksCluster }));
  expect(story.filter((line) => line.includes("offset")).map((line) => line.slice(12))).toEqual([
    "main appends to default/0, offset 0",
    "an append by main is stored in default/0 although its answer is lost, offset 1",
    "main appends to default/0, offset 2",
  ]);
});

test("an append that a new leader overwrites is not told as stored", async () => {
  const app: App = async ({ cluster, connect }) => {
    const client = connect({ timeoutMs: 300 });
    await client.append([{ value: "a" }]);
    cluster.isolate(await cluster.leader());
    await expect(client.append([{ value: "b" }])).rejects.toThrow();
    client.close();
    await cluster.leader();
    cluster.heal();
    await connect().append([{ value: "b" }]);
    throw new Error("wrong");
  };
  const { story, cause } = await failureOf(simulateApp({ seed: 1 }, app));
  expect(cause).toEqual(new Error("wrong"));
  expect(story.join("\n")).toContain("main appends to default/0, offset 1");
  expect(story.join("\n")).not.toContain("is stored");
});
