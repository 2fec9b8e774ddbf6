import { existsSync, mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { type App, exploreApp, type SequentialModel, simulateApp } from "../../../sim/sim.ts";
import { CALM, failureOf } from "./helpers.ts";

const counter: SequentialModel<number, string, number> = {
  init: 0,
  step: (count, input) => (input === "add" ? [count + 1, count + 1] : [count, count]),
};

/** With `repeats`, it appends again after two seconds without an answer. */
const counting =
  (repeats: boolean): App =>
  async ({ connect, spawn, history }) => {
    const calls = history(counter);
    await spawn("user", async () => {
      const client = connect();
      const add = async () => {
        const sent = client.append([{ value: "+" }]);
        const result = repeats ? await Promise.race([sent, sleep(2000)]) : await sent;
        return (result ?? (await client.append([{ value: "+" }]))).offset + 1;
      };
      await calls.call("add", add);
      await calls.call("get", () => client.checkTail());
    });
  };

const SEARCH = {
  sweep: true,
  seeds: 1,
  kinds: ["crash", "no-answers"],
  print: () => undefined,
} as const;

test("a call whose process crashes has an unknown outcome", async () => {
  expect((await exploreApp(counting(false), SEARCH)).faults).toBeGreaterThan(2);
});

test("a command that takes effect twice fails the run, and is drawn", async () => {
  using folder = mkdtempDisposableSync(path.join(tmpdir(), "cairn-history-"));
  const draw = path.join(folder.path, "run.svg");
  const options = { ...SEARCH, kinds: ["no-answers"], draw } as const;
  const { code, message } = await failureOf(exploreApp(counting(true), options));
  expect(code).toBe("not-linearizable");
  expect(message).toMatch(/user calls 'add'.*1 {2}user {2}├─┤ {2}'add' returns 2.*gives 1/s);
  expect(existsSync(path.join(folder.path, "run.history.svg"))).toBe(true);
});

test("calls at one instant keep their order", async () => {
  const run = simulateApp(CALM, async ({ history }) => {
    const calls = history(counter);
    await calls.call("add", () => 1);
    await calls.call("get", () => 0);
  });
  expect((await failureOf(run)).code).toBe("not-linearizable");
});

test("a history that is empty or beyond its budget does not pass", async () => {
  const empty = simulateApp(CALM, async ({ history }) => void history(counter));
  expect((await failureOf(empty)).code).toBe("unknown");
  const long = simulateApp(CALM, async ({ history }) => {
    const calls = history(counter, { maxSteps: 50 });
    for (let count = 1; count < 50; count++) await calls.call("add", () => count);
  });
  expect((await failureOf(long)).code).toBe("unknown");
});
