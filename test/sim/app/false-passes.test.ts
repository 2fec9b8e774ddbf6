// Wrong programs and empty tests that once passed in silence.

import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import * as fc from "fast-check";
import { Kafka } from "kafkajs";
import { expect, test } from "vitest";
import {
  type App,
  type AppChoices,
  type AppTools,
  appPlans,
  type EntryHead,
  exploreApp,
  simulateApp,
} from "../../../sim/sim.ts";
import { runDetails } from "../../run-details.ts";
import { failureOf, ONCE, watchWarnings } from "./helpers.ts";

const ALONE = { seed: 1, nodes: 1, faults: [] };
const SWEEP = { sweep: true, seeds: 1, nodes: 1, print: () => undefined };

async function order({ connect }: AppTools): Promise<void> {
  const client = connect();
  await client.createTopic("orders");
  await client.topic("orders").append([{ value: "a" }]);
}

async function awaitCommit({ connect, healed, until }: AppTools): Promise<void> {
  const group = connect().group("billers");
  await healed;
  await until(async () => `${await group.committed("orders")}` === "1");
}

/** A worker of Cairn's client handles one order. */
const billing =
  (handle: (tools: AppTools) => unknown, options = {}): App =>
  async (tools) => {
    await order(tools);
    const work = () =>
      tools
        .connect()
        .group("billers")
        .work("orders", async () => void (await handle(tools)), options);
    void tools.spawn("biller", work);
    await awaitCommit(tools);
  };

test.each<[string, () => Promise<unknown>]>([
  ["a long timer", () => sleep(1500)],
  [
    "an interval",
    () =>
      new Promise((done) => {
        const poll = setInterval(() => done(clearInterval(poll)), 100);
      }),
  ],
])("the sweep crashes a process during a call that waits for %s", async (_, callBank) => {
  const app: App = async ({ spawn, healed }) => {
    const state = { isSeen: false, isCharged: false };
    await spawn("biller", async () => {
      if (state.isSeen) return;
      state.isSeen = true;
      await callBank();
      state.isCharged = true;
    });
    await healed;
    assert.ok(state.isCharged);
  };
  const { plan, message } = await failureOf(exploreApp(app, SWEEP));
  expect(plan?.faults).toMatchObject([{ kind: "crash", at: "long-timer" }]);
  expect(message).toContain("at the timer of false-passes.test.ts");
  expect((await failureOf(simulateApp(plan ?? 0, app))).code).toBe("threw");
});

test.each<[string, () => unknown, object]>([
  ["of node:assert", () => assert.fail("twice"), {}],
  ["of Vitest, despite onError", () => expect("twice").toBe("once"), { onError: () => undefined }],
  [
    "that is the cause of another error",
    () =>
      Promise.reject(new Error("bank", { cause: new assert.AssertionError({ message: "twice" }) })),
    {},
  ],
  [
    "after the call has timed out",
    () => sleep(60).then(() => assert.fail("twice")),
    { batchTimeoutMs: 50 },
  ],
])("an assertion %s does not become a dead letter", async (_, handle, options) => {
  const app = billing(handle, { deadLetter: "dead", retries: 0, ...options });
  const { code, message } = await failureOf(simulateApp(ALONE, app, ONCE));
  expect(code).toBe("threw");
  expect(message).toMatch(/an assertion fails in a handler of biller.*twice/s);
});

test("other errors of handlers pass, and the summary counts them", async () => {
  let summary = "";
  const app = billing(() => Promise.reject(new Error("no funds")), {
    deadLetter: "dead",
    retries: 0,
  });
  await exploreApp(app, { seeds: 1, nodes: 1, kinds: [], print: (text) => (summary = text) });
  expect(summary).toMatch(/caught 2 errors of handlers.*no funds/);
});

test.each<[string, "eachMessage" | "eachBatch", object]>([
  ["the simulator's", "eachMessage", {}],
  ["off", "eachMessage", { logLevel: 0 }],
  ["replaced", "eachBatch", { logCreator: () => () => undefined }],
])("an assertion in a handler of kafkajs fails if its log is %s", async (_, name, options) => {
  const appOf =
    (first: () => unknown): App =>
    async (tools) => {
      let calls = 0;
      await order(tools);
      const consumer = new Kafka({ ...tools.kafka, ...options }).consumer({ groupId: "billers" });
      await consumer.subscribe({ topic: "orders", fromBeginning: true });
      await consumer.run({ [name]: () => (calls++ === 0 ? first() : undefined) });
      await awaitCommit(tools);
    };
  const fail = () => assert.fail("too early");
  for (const first of [fail, () => sleep(5).then(fail)]) {
    const { cause } = await failureOf(simulateApp(ALONE, appOf(first), ONCE));
    expect(cause).toMatchObject({ name: "AssertionError", message: "too early" });
  }
  const warnings = watchWarnings();
  const retried = appOf(() => Promise.reject(new Error("no funds")));
  const caught = appOf(() => assert.throws(fail));
  for (const app of [retried, caught]) await simulateApp(ALONE, app, ONCE);
  expect(warnings()).toBe("");
  expect(name in EventEmitter.prototype).toBe(false);
});

test("a stall finds a commit that runs ahead of its work, which no crash finds", async () => {
  const appOf =
    (isAwaited: boolean): App =>
    async (tools) => {
      let isStored = false;
      const store = async () => {
        await tools.mark("store");
        isStored = true;
      };
      await billing(() => (isAwaited ? store() : void store()))(tools);
      assert.ok(isStored);
    };
  const { plan } = await failureOf(exploreApp(appOf(false), SWEEP));
  expect(plan?.faults).toMatchObject([{ kind: "stall", at: "mark" }]);
  const { story } = await simulateApp(plan ?? 0, appOf(true), ONCE);
  expect(story.join("\n")).toMatch(/kept waiting.*"store".*\n.*crashes while it still waits/);
});

test("a stall holds an append back while commits go on, and needs such a point", async () => {
  const app: App = async (tools) => {
    await billing(({ connect }) => void connect().append([{ value: "invoice" }]))(tools);
    assert.equal(await tools.connect().checkTail(), 1);
  };
  const stall = { kind: "stall", at: "before-append", forMs: 1000 } as const;
  const { cause } = await failureOf(simulateApp({ ...ALONE, faults: [stall] }, app, ONCE));
  expect(cause).toMatchObject({ actual: 0, expected: 1 });
  const late = simulateApp({ ...ALONE, faults: [{ ...stall, at: "after-append" }] }, app);
  await expect(late).rejects.toThrow("a stall needs one of these points");
});

test("a generated plan warns if the work waits for the end of its faults", async () => {
  const faults = [{ kind: "node-crash", forMs: 100 }] as const;
  const plan = { ...ALONE, faults, mayMiss: true };
  const warnings = watchWarnings();
  await simulateApp(plan, (tools) => order(tools).then(() => tools.healed), ONCE);
  expect(warnings()).toBe("");
  await simulateApp(plan, async (tools) => void [await tools.healed, await order(tools)], ONCE);
  expect(warnings()).toContain("first appends or commits after `healed`");
});

/** Ten runs, as in the manual. Resolves with the error of a failure. */
async function checkProperty(
  kinds: AppChoices["kinds"],
  appOf: (run: number) => App,
): Promise<unknown> {
  let run = 0;
  const property = fc.property(
    appPlans(fc, { kinds, nodes: 1 }),
    async (plan) => void (await simulateApp(plan, appOf(run++), ONCE)),
  );
  return (await runDetails(property, { numRuns: 10, endOnFailure: true })).errorInstance;
}

const idleUntilHealed: App = async (tools) => {
  const client = tools.connect();
  await client.createTopic("orders", { ifMissing: true });
  void tools.spawn("biller", () =>
    tools
      .connect()
      .group("billers")
      .work("orders", () => sleep(20)),
  );
  await tools.healed;
  await client.topic("orders").append([{ value: "a" }]);
  await awaitCommit(tools);
};

test.each<[string, AppChoices["kinds"], App, string]>([
  [
    "its work waits for `healed`",
    ["node-crash"],
    async (tools) => void [await tools.healed, await order(tools)],
    "await `healed` only before you check",
  ],
  ["its worker is idle until then", ["crash"], idleUntilHealed, "came after the last fault"],
  ["its faults have no process to strike", ["crash"], order, "Spawn the work"],
])("a property fails if %s", async (_, kinds, app, advice) => {
  watchWarnings();
  const error = await checkProperty(kinds, () => app);
  expect(error).toMatchObject({ code: "proves-nothing", message: expect.stringContaining(advice) });
});

test("a property passes if its faults can meet the work of one run", async () => {
  watchWarnings();
  const appOf =
    (run: number): App =>
    async (tools) => {
      if (run === 9) await tools.mark("work");
      await tools.healed;
      await order(tools);
    };
  expect(await checkProperty(["node-crash"], appOf)).toBeNull();
});

test("a property passes if its process works with a mock, and appends only afterwards", async () => {
  const app: App = async (tools) => {
    await tools.spawn("job", () => sleep(20));
    await tools.healed;
    await order(tools);
  };
  expect(await checkProperty(["crash"], () => app)).toBeNull();
});

test("a search fails if its faults meet only an idle worker", async () => {
  const search = exploreApp(idleUntilHealed, { ...SWEEP, ...ONCE, kinds: ["crash"] });
  const { code, message } = await failureOf(search);
  expect(code).toBe("proves-nothing");
  expect(message).toContain("came after the last fault");
});

/** Runs a machine whose state is what `stateOf` has last returned. */
const runMachine = (
  nodes: number,
  stateOf: (head: EntryHead) => unknown,
  options = {},
  stampOf = (): unknown => "",
) =>
  simulateApp(
    { ...ALONE, nodes },
    async ({ connect }) => void (await connect().append([{ value: "a" }])),
    {
      ...ONCE,
      ...options,
      machine() {
        let state = "";
        return {
          apply(head: EntryHead) {
            state = `${stateOf(head)}`;
          },
          snapshot: () => Buffer.from(`${state} ${stampOf()}`),
          restore(bytes: Uint8Array) {
            [state = ""] = `${Buffer.from(bytes)}`.split(" ");
          },
        };
      },
    },
  );
const OWN_INVARIANT = { invariant: () => null };

test.each([
  [3, {}],
  [1, {}],
  [3, OWN_INVARIANT],
])("a machine fails if the clock changes its state: %i nodes, %o", async (nodes, options) => {
  const warnings = watchWarnings();
  const year = () => new Date().getUTCFullYear();
  const isLate = () => Date.now() > Date.UTC(2030, 5);
  const refuseLate = () => assert.ok(!isLate());
  for (const stateOf of [year, isLate, refuseLate]) {
    const { code, message } = await failureOf(runMachine(nodes, stateOf, options));
    expect(code).toBe("machine");
    expect(message).toMatch(/reads the clock.*offset 0 of default.*head\.timestamp/s);
  }
  const lags: number[] = [];
  const measuring = ({ timestamp }: EntryHead) => [timestamp, lags.push(Date.now() - timestamp)][0];
  await runMachine(nodes, measuring, options);
  expect(warnings()).toBe("");
});

test("with an invariant, snapshots may note their time, or differ for other reasons", async () => {
  const warnings = watchWarnings();
  await runMachine(
    1,
    () => "a",
    OWN_INVARIANT,
    () => Date.now(),
  );
  expect(warnings()).toBe("");
  let snapshots = 0;
  await runMachine(
    1,
    () => Date.now() * 0,
    OWN_INVARIANT,
    () => snapshots++,
  );
  expect(warnings()).toContain("the effect cannot be checked");
});

test("a partition that cuts nothing is refused", async () => {
  const app: App = async ({ cluster }) => cluster.partition(cluster.names);
  await expect(simulateApp({ seed: 1 }, app, ONCE)).rejects.toThrow("this cuts nothing");
});

test("appPlans draws no empty plan, but shrinks to one", async () => {
  const plans = appPlans(fc, { kinds: ["partition", "node-crash"] });
  expect(
    (await fc.sample(plans, { numRuns: 200 })).filter(({ faults }) => faults.length === 0),
  ).toEqual([]);
  const { counterexample } = await runDetails(fc.property(plans, (_) => false));
  expect(counterexample).toMatchObject([{ faults: [] }]);
});

test("a printed counterexample fails as a test once its faults no longer strike", async () => {
  const plans = appPlans(fc, { kinds: ["crash"], nodes: 1 });
  const { counterexample } = await runDetails(
    fc.property(plans, ({ faults }) => faults.length === 0),
  );
  const pasted = JSON.parse(fc.stringify(counterexample?.[0]));
  expect({ ...pasted, mayMiss: true }).toEqual(counterexample?.[0]);
  const idle = simulateApp(pasted, async () => undefined, ONCE);
  expect((await failureOf(idle)).code).toBe("proves-nothing");
  const failing = simulateApp({ ...pasted, mayMiss: true }, () => Promise.reject(new Error("no")));
  expect((await failureOf(failing)).message).not.toContain("mayMiss");
});
