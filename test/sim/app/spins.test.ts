// A program that loops without letting time pass fails with its plan and the line of the loop.

import "../../built.ts";
import { spawnSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { type App, exploreApp, simulateApp } from "../../../sim/sim.ts";
import { CALM, failureOf } from "./helpers.ts";

const SOON = { busyLimitMs: 300 };
const library = new URL("../../../dist/bundle/library/sim.js", import.meta.url);

test("a retry without a pause fails a search with its plan, and later runs work", async () => {
  let hasCrashed = false;
  const app: App = async ({ spawn, connect, mark }) => {
    hasCrashed = false;
    await spawn("writer", async function retry() {
      const client = connect();
      if (hasCrashed) client.close();
      hasCrashed = true;
      await mark("connected");
      while (
        await client.append([{ value: "a" }]).then(
          () => false,
          () => true,
        )
      );
    });
  };
  const options = { ...SOON, kinds: ["crash"], sweep: true, print: () => undefined } as const;
  const { code, message, plan } = await failureOf(exploreApp(app, options));
  expect(code).toBe("never-ends");
  expect(message).toMatch(
    /writer spins in a loop of promises.*\n +at .*retry.*spins\.test\.ts:\d+/,
  );
  expect(plan?.faults).toMatchObject([{ kind: "crash", mark: "connected" }]);
  expect(Promise.prototype.constructor).toBe(Promise);
  await simulateApp(CALM, app);
});

test("many promises are no loop while time passes", () =>
  simulateApp(
    CALM,
    async () => {
      for (let round = 0; round < 100; round++, await sleep(1))
        for (let nth = 0; nth < 2000; nth++) await Promise.resolve();
    },
    SOON,
  ));

const programOf = (loop: string, options = SOON): string => `
  import(${JSON.stringify(library)}).then(({ simulateApp }) =>
    simulateApp({ seed: 7, faults: [] }, async function guilty() { ${loop} }, ${JSON.stringify(options)}))`;
const inThread = (source: string): string =>
  `new Worker(${JSON.stringify(source)}, { eval: true }).on("exit", process.exit)`;

test.each([
  ["without promises", programOf("for (;;);")],
  ["that awaits no promise", programOf("for (;;) await null;")],
  [
    "in a worker thread",
    `const { Worker } = require("node:worker_threads"); ${inThread(programOf("for (;;);"))}`,
  ],
])("a loop %s ends the process with its plan and its stack", { timeout: 120_000 }, (_, source) => {
  const { status, stderr } = spawnSync(process.execPath, ["-e", source], {
    encoding: "utf8",
    timeout: 100_000,
  });
  expect(stderr).toMatch(
    /^seed 7:\n.*at guilty .*simulateApp\(\{"seed":"7","faults":\[\]\}.*\)\n$/s,
  );
  expect(status).toBe(1);
});

test("a loop that fills the heap fails before the process does", { timeout: 120_000 }, () => {
  const loop = "const again = () => Promise.reject(1).catch(again); await again();";
  const words = ["--max-old-space-size=400", "-e", programOf(loop, { busyLimitMs: 3_600_000 })];
  const { stderr } = spawnSync(process.execPath, words, { encoding: "utf8", timeout: 100_000 });
  expect(stderr).toContain("main spins in a loop of promises");
});
