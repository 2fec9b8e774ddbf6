// A user's program in the simulator.

import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { readFile } from "node:fs/promises";
import timers from "node:timers";
import { setInterval as every, setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { Kafka, logLevel } from "kafkajs";
import { expect, test } from "vitest";
import { type App, type AppFault, simulateApp } from "../../sim/sim.ts";
import { cases } from "../effort.ts";

const CALM = { seed: "1", faults: [] };
const only = (kind: AppFault["kind"]) => ({
  seed: "1",
  faults: [{ kind, atMs: 500, forMs: 3000, process: 0 }],
});

test("the example counts twice because of one fault, and passes once it is fixed", () => {
  const run = (...args: string[]) =>
    spawnSync(process.execPath, ["dist/examples/counts-twice.js", ...args], { encoding: "utf8" });
  const { status, stdout } = run();
  expect([status, stdout.match(/ s {2}/g)?.length]).toEqual([1, 1]);
  expect(stdout).toContain("were counted as");
  expect(run("--fixed").status).toBe(0);
});

test("time and randomness come from the seed, and are real again afterwards", async () => {
  const app: App = async ({ log }) => {
    await sleep(2000);
    log(`${new Date().toISOString()} ${Math.random()} ${crypto.randomUUID()}`);
  };
  const globals = () => [
    Date,
    setTimeout,
    clearImmediate,
    performance.now,
    process.hrtime,
    process.nextTick,
    sleep,
    timers.setTimeout,
  ];
  const before = globals();
  const [one, same, other] = await Promise.all([1, 1, 2].map((seed) => simulateApp(seed, app)));
  expect(same).toEqual(one);
  expect(other?.story.at(-1)).not.toBe(one?.story.at(-1));
  expect(one?.story.at(-1)).toContain("2030-01-01T00:00:03");
  expect(globals()).toEqual(before);
});

test("timers can be refreshed, and cleared at the last moment", async () => {
  await simulateApp(CALM, async () => {
    const began = Date.now();
    const rung: number[] = [];
    const ring = () => rung.push(Date.now() - began);
    const slept = sleep(50);
    const [refreshed, cleared] = [setTimeout(ring, 100), setTimeout(ring, 50)];
    await slept;
    refreshed.refresh();
    clearTimeout(cleared);
    await sleep(200);
    expect(rung).toEqual([150]);
  });
});

test.each<[string, () => Promise<unknown>]>([
  ["node:timers", () => new Promise((resolve) => timers.setTimeout(resolve, 1000))],
  ["promisify", () => promisify(setTimeout)(1000)],
  ["an iterator", () => every(1000)[Symbol.asyncIterator]().next()],
])("a timer from %s waits while its process is paused", async (_, wait) => {
  await simulateApp(only("pause"), async ({ spawn }) => {
    const began = Date.now();
    await spawn("worker", async () => void (await wait()));
    expect(Date.now() - began).toBe(3500);
  });
});

test.each(["pause", "cut-off", "no-answers", "leader-crash", "leader-isolated"] as const)(
  "%s delays an append, which happens once",
  async (kind) => {
    await simulateApp(only(kind), async ({ connect, spawn }) => {
      await spawn("producer", async () => {
        const client = connect();
        const began = Date.now();
        await client.append([{ value: "x".repeat(900_000) }]);
        await sleep(began + 501 - Date.now());
        await client.append([{ value: "b" }]);
        expect(Date.now() - began).toBeGreaterThan(550);
        expect(await client.checkTail()).toBe(2);
      });
    });
  },
);

test("a crashed process runs no further line, and starts again", async () => {
  await simulateApp(only("crash"), async ({ spawn, crash }) => {
    let lives = 0;
    const finished: number[] = [];
    await spawn("worker", async () => {
      const life = ++lives;
      await (life === 2 ? crash() : sleep(1000)).finally(() => finished.push(life));
    });
    expect(finished).toEqual([3]);
  });
});

test.each<[string, App]>([
  [
    "not-deterministic",
    async ({ connect }) => void (await connect().append([{ value: randomBytes(8) }])),
  ],
  ["never-ends", async () => void (await readFile("package.json"))],
  ["threw", ({ spawn }) => spawn("worker", () => Promise.reject(new Error("wrong")))],
])("a program is told: %s", async (code, app) => {
  await expect(simulateApp(CALM, app, { limitMs: 5000 })).rejects.toMatchObject({ code });
});

test.each(Array.from({ length: cases(3) }, (_, n) => n))(
  "a group of unmodified kafkajs gets every record under the faults of seed %i",
  async (seed) => {
    await simulateApp(
      seed,
      async ({ connect, kafka, spawn }) => {
        await connect().createTopic("orders", { partitions: 2 });
        const client = () =>
          new Kafka({
            ...kafka,
            logLevel: logLevel.NOTHING,
            retry: { retries: 100, maxRetryTime: 1000 },
          });
        const seen = new Set<string>();
        let sent = 0;
        void spawn("producer", async () => {
          const producer = client().producer();
          await producer.connect();
          for (; sent < 20; sent++)
            await sleep(
              250,
              await producer.send({ topic: "orders", messages: [{ value: `${sent}` }] }),
            );
        });
        for (const name of ["a", "b"]) {
          void spawn(name, async () => {
            const consumer = client().consumer({
              groupId: "g",
              sessionTimeout: 6000,
              heartbeatInterval: 1000,
              maxWaitTimeInMs: 500,
            });
            await consumer.connect();
            await consumer.subscribe({ topic: "orders", fromBeginning: true });
            await consumer.run({
              eachMessage: async ({ message }) => void seen.add(`${message.value}`),
            });
            await new Promise(() => undefined);
          });
        }
        while (seen.size < 20) await sleep(100);
        expect([...seen].map(Number).sort((a, b) => a - b)).toEqual([...Array(20).keys()]);
      },
      { limitMs: 90_000 },
    );
  },
);
