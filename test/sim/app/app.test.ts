// A user's program in the simulator.

import "../../built.ts";
import assert from "node:assert";
import { AsyncLocalStorage } from "node:async_hooks";
import { createHash, randomBytes, randomFillSync, randomInt, randomUUID } from "node:crypto";
import { readFile } from "node:fs/promises";
import { createRequire } from "node:module";
import timers from "node:timers";
import { setInterval as every, setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import * as fc from "fast-check";
import { Kafka } from "kafkajs";
import { describe, expect, test } from "vitest";
import { z } from "zod";
import { CLIENTS } from "../../../examples/classic-bugs/clients.ts";
import {
  type App,
  type AppFailure,
  type AppFault,
  type AppPoint,
  appPlans,
  exploreApp,
  simulateApp,
} from "../../../sim/sim.ts";
import { cases } from "../../effort.ts";
import { runDetails } from "../../run-details.ts";

/** What a CommonJS module holds that was loaded before the run. */
const required: typeof import("node:timers/promises") = {
  ...createRequire(import.meta.url)("node:timers/promises"),
};

const CALM = { seed: "1", faults: [] };
const only = (kind: AppFault["kind"]) => ({
  seed: "1",
  faults: [{ kind, atMs: 500, forMs: 3000, process: 0 }],
});

const failureOf = (run: Promise<unknown>): Promise<AppFailure> =>
  run.then(
    () => expect.unreachable("the run has passed"),
    (error) => error,
  );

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
    randomBytes,
    crypto.getRandomValues,
    crypto.subtle.digest,
    process.emit,
    process.on,
    process.exit,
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
  ["CommonJS", () => required.setTimeout(1000)],
  ["an iterator of CommonJS", () => required.setInterval(1000)[Symbol.asyncIterator]().next()],
  ["an iterator", () => every(1000)[Symbol.asyncIterator]().next()],
])("a timer from %s waits while its process is paused", async (_, wait) => {
  await simulateApp(only("pause"), async ({ spawn }) => {
    const began = Date.now();
    await spawn("worker", async () => void (await wait()));
    expect(Date.now() - began).toBe(3500);
  });
});

test("a timer from CommonJS has its value and its signal, and does not outlive the run", async () => {
  let hasOutlived = false;
  await simulateApp(CALM, async () => {
    expect(await required.setTimeout(60_000, "late")).toBe("late");
    expect(await required.setImmediate("soon")).toBe("soon");
    const signal = AbortSignal.timeout(10);
    await expect(required.setTimeout(20, null, { signal })).rejects.toThrow("aborted");
    await sleep(50);
    void required.setTimeout(1).then(() => {
      hasOutlived = true;
    });
  });
  await sleep(5);
  expect(hasOutlived).toBe(false);
});

test("a run that waits for another real timer names it", async () => {
  const copy = setTimeout;
  const app: App = () => new Promise((resolve) => copy(resolve, 60_000).unref());
  await expect(simulateApp(CALM, app, { limitMs: 1000 })).rejects.toThrow("A real timer was set");
});

test.each([
  "pause",
  "cut-off",
  "disconnected",
  "no-answers",
  "leader-crash",
  "leader-isolated",
  "node-crash",
  "power-loss",
  "partition",
  "node-pause",
] as const)("%s delays an append, which happens once", async (kind) => {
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
});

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

describe("a simulated process", () => {
  test("gets valid UUIDs, and all of node:crypto's randomness from the seed", async () => {
    const app: App = async ({ log }) => {
      for (let n = 0; n < 50; n++) z.uuidv4().parse(n % 2 ? randomUUID() : crypto.randomUUID());
      const part = randomFillSync(new Uint16Array(4), 1, 2);
      expect([part[0], part[3]]).toEqual([0, 0]);
      expect(new Set(Array.from({ length: 50 }, () => randomInt(5, 8)))).toEqual(
        new Set([5, 6, 7]),
      );
      expect(() => randomBytes(-1)).toThrow("out of range");
      const digest = Buffer.from(await crypto.subtle.digest("SHA-256", Buffer.from("a")));
      expect(digest).toEqual(createHash("sha256").update("a").digest());
      const bytes = [randomBytes(8), await promisify(randomBytes)(8)];
      log(`${part} ${crypto.getRandomValues(new Uint8Array(8))} ${bytes.map((b) => [...b])}`);
    };
    const [one, other] = [
      await simulateApp(CALM, app),
      await simulateApp({ ...CALM, seed: "2" }, app),
    ];
    expect(one.story).not.toEqual(other.story);
  });

  const error = new Error("wrong");
  test.each<[string, () => Promise<unknown>]>([
    ["throws", () => Promise.reject(error)],
    ["has an unhandled rejection", async () => void Promise.reject(error)],
    [
      "has an unhandled rejection",
      async () => {
        const handledTooLate = Promise.reject(error);
        await sleep(10);
        await handledTooLate.catch(() => undefined);
      },
    ],
    ["throws", () => new Promise(() => setTimeout(() => assert.fail(error), 10))],
  ])("fails the run if it %s", async (what, main) => {
    const failure = await failureOf(
      simulateApp(CALM, ({ spawn }) => spawn("worker", async () => void (await main()))),
    );
    expect([failure.code, failure.cause]).toEqual(["threw", error]);
    expect(failure.story.at(-1)).toContain(`worker ${what}`);
  });

  test("has listeners and an exit of its own", async () => {
    const listeners = process.listenerCount("SIGTERM");
    await simulateApp(CALM, async ({ spawn }) => {
      let lives = 0;
      await spawn("worker", async () => {
        const code = ++lives < 3 ? 1 : 0;
        process.on("SIGTERM", () => undefined).on("unhandledRejection", () => process.exit(code));
        void Promise.reject(error);
        await sleep(1000);
        throw new Error("it has not exited");
      });
      expect(lives).toBe(3);
    });
    expect(process.listenerCount("SIGTERM")).toBe(listeners);
  });

  test("calls its hooks at a crash, before the restart, and at the end of the run", async () => {
    const seen: string[] = [];
    const app: App = async ({ spawn, crash, onCrash }) => {
      let lives = 0;
      void spawn("worker", async () => {
        const life = ++lives;
        seen.push(`start ${life}`);
        onCrash(() => seen.push("removed"))();
        onCrash(async () => seen.push(await sleep(1000, `hook ${life}`)));
        await (life === 1 ? crash() : new Promise(() => undefined));
      });
      await sleep(5000);
    };
    await simulateApp(CALM, app, { runsTwice: false });
    expect(seen).toEqual(["start 1", "hook 1", "start 2", "hook 2"]);
  });

  test.each([() => process.emit("SIGTERM"), () => process.kill(process.pid, "SIGTERM")])(
    "gets the signals of the test (%#)",
    async (signal) => {
      await simulateApp(CALM, async ({ connect, spawn }) => {
        const stopped = spawn("worker", () =>
          connect()
            .group("g")
            .work("default", () => undefined, { stopOn: ["SIGTERM"] }),
        );
        await sleep(1000);
        signal();
        await stopped;
      });
    },
  );

  test("keeps an AsyncLocalStorage in its timers", async () => {
    const storage = new AsyncLocalStorage<string>();
    await simulateApp(CALM, async () => {
      const ring = () => new Promise((resolve) => setTimeout(() => resolve(storage.getStore())));
      expect(await storage.run("kept", ring)).toBe("kept");
    });
    storage.disable();
  });

  test("can clear a timer from before the run", async () => {
    const timer = setTimeout(() => undefined, 60_000);
    await simulateApp(CALM, async () => clearTimeout(timer));
    expect(timer).toMatchObject({ _destroyed: true });
  });

  test("rings an interval once after a freeze", async () => {
    await simulateApp(only("pause"), async ({ spawn }) => {
      let rings = 0;
      await spawn("worker", async () => {
        setInterval(() => rings++, 400);
        await sleep(3600);
      });
      expect(rings).toBe(2);
    });
  });
});

describe.each(["cairn", "kafkajs"] as const)("with %s", (name) => {
  /** A worker copies three orders, and the run fails so that it tells its story. */
  const storyOf = async (...faults: AppFault[]) => {
    const app: App = async (tools) => {
      const client = tools.connect();
      for (const topic of ["orders", "events"]) await client.createTopic(topic);
      await client.topic("orders").append([{ value: "a" }, { value: "b" }, { value: "c" }]);
      void tools.spawn("worker", () => {
        const own = CLIENTS[name](tools);
        return own.consume(({ id }) => own.publish(id));
      });
      await sleep(2000);
      throw new Error("the end");
    };
    const { story } = await failureOf(
      simulateApp({ seed: "1", faults }, app, { runsTwice: false }),
    );
    return story.map((line) => line.slice(12).replace(/ \(until .*/, "")).join("\n");
  };

  test("a story has rebalances, deliveries, appends and commits", async () => {
    expect((await storyOf()).split("\n")).toEqual(
      expect.arrayContaining([
        "worker owns orders/0 in the group shop",
        "the cluster delivers orders/0 to worker, offsets 0 to 2",
        "worker appends to events/0, offsets 0 to 2",
        "worker commits orders/0 up to offset 3",
      ]),
    );
  });

  test.each<[AppPoint, number, RegExp]>([
    ["before-append", 1, /to worker, offsets 0 to 2\n.*crashes.*\nmain throws$/],
    ["after-append", 2, /events\/0, offsets 0 to 1\n(.*commits.*\n)?.*crashes/],
    ["before-commit", 1, /^(?![\s\S]*commits).*[\s\S]*events\/0.*\n.*crashes/],
    ["after-commit", 1, /commits orders\/0 up to offset \d\n.*crashes/],
    ["after-handover", 1, /owns orders\/0.*\n.*crashes.*\nmain throws$/],
  ])("a fault strikes at %s", async (at, nth, expected) => {
    expect(await storyOf({ kind: "crash", atMs: 0, forMs: 9000, at, nth })).toMatch(expected);
  });

  test("a fault strikes the process that has to hand a partition over", async () => {
    const fault = { kind: "crash", atMs: 0, forMs: 9000, at: "before-handover" } as const;
    const { story } = await simulateApp({ seed: "1", faults: [fault] }, async (tools) => {
      await tools.connect().createTopic("orders", { partitions: 2 });
      for (const worker of ["first", "second"]) {
        void tools.spawn(worker, () => CLIENTS[name](tools).consume(async () => undefined));
        await sleep(7000);
      }
    });
    expect(story).toEqual([expect.stringMatching(/first crashes.*just before a handover/)]);
  });
});

describe("a fault", () => {
  test("strikes at the nth mark of its name", async () => {
    const fault = { kind: "pause", atMs: 0, forMs: 700, at: "mark", mark: "b", nth: 2 } as const;
    await simulateApp({ seed: "1", faults: [fault] }, async ({ spawn, mark }) => {
      const [began, times] = [Date.now(), [] as number[]];
      await spawn("worker", async () => {
        for (const name of "aabab") times.push(await mark(name).then(() => Date.now() - began));
      });
      expect(times).toEqual([0, 0, 0, 0, 700]);
    });
  });

  const long = { kind: "disconnected", atMs: 0, forMs: 1000, at: "before-append" } as const;
  test("outlasts the program's own timeout, and the process that gives up starts again", async () => {
    const plan = { seed: "1", faults: [{ ...long, outlastsTimeouts: true }] };
    const app: App = async ({ connect, spawn }) => {
      await spawn("producer", async () => {
        await connect({ timeoutMs: 40_000 }).append([{ value: "a" }]);
      });
      expect(await connect().checkTail()).toBe(1);
    };
    const { story } = await simulateApp(plan, app, { limitMs: 5000 });
    expect(story.join("\n")).toMatch(/for 60 s.*\n.*producer exits with CairnError/);
  });

  test("of a given length excuses no error", async () => {
    const app: App = ({ connect, spawn }) =>
      spawn("producer", async () => {
        await connect({ timeoutMs: 2000 }).append([{ value: "a" }]);
      });
    const failure = await failureOf(
      simulateApp({ seed: "1", faults: [{ ...long, forMs: 9000 }] }, app),
    );
    expect(failure.cause).toMatchObject({ name: "CairnError" });
  });

  test("that is misspelt is refused", async () => {
    const plan = { seed: "1", faults: [{ ...long, at: "before-apend" as AppPoint }] };
    await expect(simulateApp(plan, async () => undefined)).rejects.toThrow(/faults\[0\]\.at/);
  });
});

describe("a failure", () => {
  test("names the first difference between two runs", async () => {
    let runs = 0;
    const app: App = async ({ connect }) => void (await connect().append([{ value: `${runs++}` }]));
    const { code, message } = await failureOf(simulateApp(CALM, app));
    expect(code).toBe("not-deterministic");
    expect(message).toMatch(/first run: .*main sends .* for default.*\n {2}second run: /);
  });

  test("blames real files only if the program has used one, and shows warnings", async () => {
    const ends = (app: App) => failureOf(simulateApp(CALM, app, { limitMs: 5000 }));
    const [file, typo] = [
      await ends(async () => void (await readFile("package.json"))),
      await ends(({ connect }) =>
        connect()
          .group("g")
          .work("ordrs", () => undefined),
      ),
    ];
    expect([file.code, typo.code]).toEqual(["never-ends", "never-ends"]);
    expect(file.message).toContain("Real files");
    expect(typo.message).not.toContain("Real files");
    expect(typo.message).toMatch(/main warns: CAIRN_TOPIC_MISSING.*ordrs/);
  });

  /** It loses a step if it crashes at the mark. */
  const fragile: App = async ({ spawn, mark }) => {
    let [begun, ended] = [0, 0];
    await spawn("worker", async () => {
      while (begun < 30) {
        begun++;
        await mark("in between");
        ended++;
      }
    });
    expect(ended).toBe(30);
  };

  test("of an exploration has one short fault, and the call that replays it", async () => {
    const { message, plan, story } = await failureOf(exploreApp(fragile, { seeds: 20 }));
    expect(plan?.faults).toMatchObject([{ kind: "crash", at: "mark", forMs: 100 }]);
    const [, printed = ""] = /To replay it: await simulateApp\((.*), app\)$/.exec(message) ?? [];
    expect((await failureOf(simulateApp(JSON.parse(printed), fragile))).story).toEqual(story);
  });

  test("is shrunk by fast-check, too", async () => {
    const property = fc.property(appPlans(fc), async (plan) => {
      await simulateApp(plan, fragile, { runsTwice: false });
    });
    const { counterexample } = await runDetails(property, { seed: 1, numRuns: 20 });
    expect(counterexample?.[0].faults).toMatchObject([{ kind: "crash", at: "mark", forMs: 100 }]);
  });
});

test("an exploration stops after its time, but runs at least one seed", async () => {
  const app: App = ({ spawn, mark }) => spawn("worker", () => mark("here"));
  const report = await exploreApp(app, { forMs: 0, print: () => undefined });
  expect(report).toMatchObject({ seeds: 1, isSwept: false });
});

test.each(Array.from({ length: cases(3) }, (_, n) => n))(
  "a group of unmodified kafkajs gets every record under the faults of seed %i",
  async (seed) => {
    await simulateApp(
      seed,
      async ({ connect, crash, kafka, spawn }) => {
        await connect().createTopic("orders", { partitions: 2 });
        const client = () =>
          new Kafka({
            ...kafka,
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
            // kafkajs does not retry this call after a closed connection.
            await consumer.subscribe({ topic: "orders", fromBeginning: true }).catch((error) => {
              expect(error.retriable).toBe(true);
              return crash();
            });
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
