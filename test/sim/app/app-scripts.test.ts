// Scripts in `simulateApp`: the verbs of `cluster`, `until`, the checkers, and what a failure says.

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect, onTestFinished, test } from "vitest";
import {
  type App,
  type AppFailure,
  type AppPlan,
  exploreApp,
  simulateApp,
} from "../../../sim/sim.ts";
import { loadBroken } from "../../suites/mutants/build.ts";
import { mutantNamed } from "../../suites/mutants/catalogue.ts";

const CALM = { seed: "1", faults: [] };
const run = async (app: App, plan: Partial<AppPlan> = {}) => {
  await simulateApp({ ...CALM, ...plan }, app, { runsTwice: false, limitMs: 70_000 });
};
const failureOf = (failing: Promise<unknown>): Promise<AppFailure> =>
  failing.then(
    () => expect.unreachable("the run has passed"),
    (error) => error,
  );

const outlivesItsLeader: App = async ({ connect, cluster, until }) => {
  const client = connect();
  await client.createTopic("orders");
  const orders = client.topic("orders");
  await orders.append([{ value: "a" }]);
  const old = await cluster.leader();
  const { lastIndex } = cluster.status(old);
  cluster.isolate(old);
  const sent = orders.append([{ value: "b" }]);
  await until(() => cluster.status(old).lastIndex > lastIndex);
  await cluster.restart(old);
  await sent;
  expect(await cluster.leader()).not.toBe(old);
  cluster.heal();
  const texts = [];
  for await (const record of orders.read()) texts.push(record.text());
  expect(texts).toEqual(["a", "b"]);
};

test.each([3, 4, 7])("an append outlives the leader of %i nodes", async (nodes) => {
  const { story } = await simulateApp({ ...CALM, nodes }, outlivesItsLeader);
  expect(story.join("\n")).toMatch(/(n\d) cannot reach .*\n.*\1 is restarted\n.*is healed$/);
});

test("the checkers find a bug that the script does not notice", async () => {
  const broken = await loadBroken(mutantNamed("client-answered-before-commit"));
  onTestFinished(broken.remove);
  const app: App = async ({ connect, cluster }) => {
    const client = connect();
    await client.append([{ value: "a" }]);
    cluster.isolate(await cluster.leader());
    await client.append([{ value: "b" }]);
  };
  const { code, message } = await failureOf(broken.simulateApp(CALM, app));
  expect(code).toBe("violation");
  expect(message).toContain("promise-answer does not hold");
  await broken.simulateApp(CALM, app, { checksCluster: false });
});

describe("the cluster", () => {
  test.each([1, 3])("of %i keeps its records when all power is cut", (nodes) =>
    run(
      async ({ connect, cluster }) => {
        const client = connect();
        await client.append([{ value: "a" }]);
        await cluster.cutPower();
        expect(cluster.names.map((name) => cluster.status(name).role)).toEqual(
          Array(nodes).fill("down"),
        );
        await Promise.all(cluster.names.map((name) => cluster.restart(name)));
        expect(await client.checkTail()).toBe(1);
      },
      { nodes },
    ),
  );

  test("elects a leader on the larger side, and never returns the deposed one", () =>
    run(
      async ({ cluster, until }) => {
        const old = await cluster.leader();
        const [ally = "", ...majority] = cluster.names.filter((name) => name !== old);
        cluster.partition([old, ally], majority);
        const next = await cluster.leader();
        expect(majority).toContain(next);
        cluster.heal();
        expect(await cluster.leader()).toBe(next);
        await until(() => cluster.status(old).leader === next);
      },
      { nodes: 5 },
    ));

  test("keeps the faults of the script apart from those of the plan", () =>
    run(
      async ({ cluster, healed, until }) => {
        await sleep(10);
        for (const _ of [1, 2]) await cluster.kill("n0");
        for (const _ of [1, 2]) cluster.isolate("n1");
        cluster.heal();
        await until(() => cluster.status("n1").leader === null, { withinMs: 2900 });
        await healed;
        await cluster.leader();
        expect(cluster.status("n0").role).toBe("down");
      },
      {
        faults: [
          { kind: "node-crash", nodes: [0], atMs: 0, forMs: 100 },
          { kind: "partition", nodes: [1], atMs: 0, forMs: 3000 },
        ],
      },
    ));

  test("takes the options of a plan", () =>
    run(
      async ({ connect }) => {
        await expect(connect().append([{ value: "x".repeat(200) }])).rejects.toThrow(/100/);
      },
      { options: { recordBytesMax: 100 } },
    ));

  test("refuses mistakes", async () => {
    await run(async ({ cluster, until }) => {
      await expect(cluster.kill("n3")).rejects.toThrow("n3 is none of the nodes n0, n1, n2");
      expect(() => cluster.isolate(cluster.leader() as never)).toThrow("`await` is missing");
      expect(() => cluster.partition("n0" as never)).toThrow("lists of names");
      expect(() => cluster.partition(["n0"], ["n0"])).toThrow("n0 is named twice");
      await expect(until(true as never)).rejects.toThrow("pass a function");
    });
    const idle: App = async () => undefined;
    await expect(run(idle, { nodes: 8 })).rejects.toThrow("nodes");
    const faults = [{ kind: "partition", nodes: [3], atMs: 0, forMs: 1 }] as const;
    await expect(run(idle, { faults })).rejects.toThrow("the plan does not have");
  });
});

describe("until", () => {
  test("sees a state that lasts less than an fsync", () =>
    run(async ({ connect, cluster, until }) => {
      const leader = await cluster.leader();
      const unsynced = () => cluster.status(leader).lastIndex - cluster.status(leader).durableIndex;
      void connect().append([{ value: "a" }]);
      expect(await until(unsynced)).toBe(unsynced());
    }));

  test("polls an async condition, and passes errors on", () =>
    run(async ({ connect, until }) => {
      const client = connect();
      void sleep(1000).then(() => client.append([{ value: "a" }]));
      expect(await until(() => client.checkTail())).toBe(1);
      await expect(until(() => Promise.reject(new Error("wrong")))).rejects.toThrow("wrong");
    }));

  test.each(["pause", "crash"] as const)("does not wake a process during a %s", (kind) =>
    run(
      async ({ spawn, until }) => {
        const [began, wokenMs] = [Date.now(), [] as number[]];
        await spawn("worker", async () => {
          await until(() => Date.now() - began >= 1000);
          wokenMs.push(Date.now() - began);
        });
        expect(wokenMs).toEqual([3500]);
      },
      { faults: [{ kind, atMs: 500, forMs: 3000 }] },
    ),
  );

  test.each<[string, App]>([
    ["a leader that can reach a majority", async ({ cluster }) => void (await cluster.leader())],
    [
      "() => cluster.names.length > 3",
      async ({ cluster, until }) => void (await until(() => cluster.names.length > 3)),
    ],
  ])("fails with what it waits for: %s", async (what, wait) => {
    const { code, message } = await failureOf(
      run((tools) => tools.cluster.cutPower("n0", "n1").then(() => wait(tools))),
    );
    expect(code).toBe("never-reached");
    expect(message).toContain(`Waited in vain for ${what}\n`);
    expect(message).toContain("n1 is down");
  });

  test("keeps the fault that it waits for when a failure is shrunk", async () => {
    const app: App = async ({ cluster, connect, until }) => {
      void connect().append([{ value: "a" }]);
      const isDown = () => cluster.names.some((name) => cluster.status(name).role === "down");
      if (await until(isDown, { withinMs: 6000 }).catch(() => false))
        await until(() => false, { what: "the bug", withinMs: 1 });
    };
    const { plan, message } = await failureOf(
      exploreApp(app, { kinds: ["node-crash"], nodes: 2, seeds: 20 }),
    );
    expect(plan).toMatchObject({ nodes: 2, faults: [{ kind: "node-crash", forMs: 100 }] });
    expect(message).toContain("Waited in vain for the bug");
  });
});

test("a failure tells its story, and how to replay and draw it", async () => {
  const app: App = (tools) => outlivesItsLeader(tools).then(() => expect.fail("wrong"));
  const { message, story } = await failureOf(simulateApp({ ...CALM, nodes: 5 }, app));
  expect(message).toMatch(/cannot reach.*becomes the leader.*main appends.*wrong\nTo draw it/s);
  const folder = mkdtempSync(path.join(tmpdir(), "cairn-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const draw = path.join(folder, "new", "run.svg");
  const [, printed = ""] = /simulateApp\((.*), app\)$/.exec(message) ?? [];
  expect((await failureOf(simulateApp(JSON.parse(printed), app, { draw }))).story).toEqual(story);
  expect(readFileSync(draw, "utf8")).toMatch(/FAIL seed 1: threw.*n4/s);
});
