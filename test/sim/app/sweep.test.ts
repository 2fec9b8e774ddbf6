// `exploreApp` strikes what the program did, and says what it has covered.

import "../../built.ts";
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { SERVICES } from "../../../examples/classic-bugs/services.ts";
import { type App, type AppPlan, exploreApp, simulateApp } from "../../../sim/sim.ts";
import { failureOf, ONCE, watchWarnings } from "./helpers.ts";

const CRASHES = {
  sweep: true,
  seeds: 1,
  kinds: ["crash"],
  nodes: 1,
  print: () => undefined,
} as const;

/** It wakes after a minute, and loses its row if it crashes in the second of two waits. */
const lateRelay: App = async ({ spawn }) => {
  const [outbox, sent, wakesAt] = [["row"], [] as string[], Date.now() + 60_000];
  await spawn("relay", async () => {
    await sleep(wakesAt - Date.now());
    await sleep(10);
    const rows = outbox.splice(0);
    await sleep(10);
    sent.push(...rows);
  });
  assert.equal(sent.length, 1);
};

test("work that begins after a minute is struck, and the plan replays the failure", async () => {
  const { plan, story, message } = await failureOf(exploreApp(lateRelay, CRASHES));
  expect(plan?.faults).toEqual([
    { kind: "crash", process: "relay", at: "timer", nth: 2, atMs: 55_000, forMs: 100 },
  ]);
  expect(message).toMatch(/struck at the timer of sweep\.test\.ts:\d+/);
  expect((await failureOf(simulateApp(plan as AppPlan, lateRelay))).story).toEqual(story);
});

test("a worker that faults meet only while it joins its group is reported", async () => {
  const warnings = watchWarnings();
  await exploreApp(
    async ({ connect, spawn, healed }) => {
      await connect().createTopic("orders");
      void spawn("idler", () =>
        connect()
          .group("g")
          .work("orders", () => assert.fail()),
      );
      await new Promise((resolve) => setTimeout(resolve, 2000));
      await healed;
    },
    { ...CRASHES, sweep: true, forMs: 0 },
  );
  expect(warnings()).toContain('no fault has met "idler" at its work');
});

test("the sweep steps in if all seeds miss such work, and a single plan warns", async () => {
  const warnings = watchWarnings();
  const options = { ...CRASHES, kinds: ["pause", "cut-off"], seeds: 6, sweep: false } as const;
  const { coverage } = await exploreApp(lateRelay, options);
  expect(coverage).toMatchObject([{ processes: ["relay"], struck: 1 }]);
  expect(warnings()).toBe("");
  const faults = [{ kind: "crash", at: "timer", forMs: 100 }] as const;
  await simulateApp({ seed: 1, nodes: 1, faults, mayMiss: true }, lateRelay, ONCE);
  expect(warnings()).toContain('"relay" begins its work after');
});

test.each([
  ["a buffer is flushed after its offsets are committed", "crash"],
  ["a periodic job outlives its lease", "pause"],
] as const)("a service is struck after its function has returned: %s", async (name, kind) => {
  const search = exploreApp((tools) => SERVICES[name](tools, false), {
    ...CRASHES,
    ...ONCE,
    kinds: [kind],
  });
  expect(await failureOf(search)).toMatchObject({
    cause: { name: "AssertionError" },
    plan: { faults: [{ kind }] },
  });
});

test("code that only runs after a crash is struck too", async () => {
  const app: App = async ({ spawn, mark }) => {
    let lives = 0;
    await spawn("worker", () => mark(++lives === 1 ? "work" : "recovery"));
    assert(lives < 3);
  };
  const { plan } = await failureOf(exploreApp(app, CRASHES));
  expect(plan?.faults).toMatchObject([{ mark: "work" }, { mark: "recovery" }]);
});

test("a pass says for each process what was struck, and what was not", async () => {
  const app: App = async ({ connect, spawn, mark, healed }) => {
    for (const topic of ["a", "b"]) await connect().createTopic(topic);
    for (const name of ["writer 1", "writer 2"])
      await spawn(name, async () => {
        for (const topic of ["a", "b"])
          await connect()
            .topic(topic)
            .append([{ value: name }]);
      });
    await healed;
    await spawn("auditor", () => mark("audit"));
  };
  const [warnings, printed] = [watchWarnings(), [] as string[]];
  const report = await exploreApp(app, { ...CRASHES, print: (text) => printed.push(text) });
  expect(report).toMatchObject({ isSwept: true, seeds: 1, pairs: 3 });
  expect(report.coverage).toEqual([
    { processes: ["writer 1", "writer 2"], points: 4, due: 4, struck: 4, missed: [] },
    { processes: ["auditor"], points: 1, due: 1, struck: 0, missed: ['crash at the mark "audit"'] },
  ]);
  expect(printed.at(-1)).toMatch(/writer 2: 4 of 4 faults.*not struck: crash at the mark "audit"/s);
  expect(warnings()).toContain('no fault has met "auditor"');
});

const marking: App = ({ spawn, mark }) => spawn("worker", () => mark("here"));

test("a signal ends the search", async () => {
  const stop = new AbortController();
  let runs = 0;
  const app: App = (tools) => {
    if (++runs === 3) stop.abort(new Error("enough"));
    return marking(tools);
  };
  await expect(exploreApp(app, { ...CRASHES, seeds: 1000, signal: stop.signal })).rejects.toThrow(
    "enough",
  );
  expect(runs).toBe(3);
});

let endless: Promise<unknown> | undefined;
test.fails("a search without an end times out", { timeout: 50 }, () => {
  endless = exploreApp(marking, { ...CRASHES, seeds: 1e9 });
  return endless;
});

test("and then it stops", async () => {
  await expect(endless).rejects.toThrow("timed out");
});
