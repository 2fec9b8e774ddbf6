// Workers with slow handlers against a simulated cluster: order by key, turns, delayed retries, fatal
// records and deployments.

import { AsyncLocalStorage } from "node:async_hooks";
import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect, test } from "vitest";

import { type App, type AppFault, exploreApp, simulateApp } from "../../sim/sim.ts";
import {
  type CairnClient,
  CairnError,
  type Delivery,
  type TopicRecord,
  type WorkOptions,
} from "../../src/client/client.ts";
import { cases } from "../effort.ts";
import { calm, deadLetters, fill, numbers, until, warnings } from "./app/worker-tools.ts";

const BY_KEY = { order: "key", concurrency: 32 } as const;
const fail = () => Promise.reject(new Error("no"));
const run = (faults: readonly AppFault[], app: App, seed = 1) =>
  simulateApp({ seed: `${seed}`, faults }, app, { runsTwice: false }).then(() => undefined);
const isAt =
  (client: CairnClient, offsets: string, topic = "jobs") =>
  async () =>
    `${await client.group("g").committed(topic)}` === offsets;

async function fillKeys(
  client: CairnClient,
  count: number,
  keyOf: (n: number) => unknown,
  partitions = 1,
) {
  await client.createTopic("jobs", { partitions });
  await client
    .topic("jobs")
    .append(numbers(count).map((n) => ({ key: `${keyOf(n)}`, value: `${n}` })));
}

describe("order by key", () => {
  test(
    "keeps all slots busy across batches, and each key in order",
    calm(async (client, stop) => {
      await fillKeys(client, 3200, (n) => n % 100);
      const done = new Set<number>();
      const starts: number[] = [];
      await client.group("g").work(
        "jobs",
        async ({ offset }) => {
          expect(offset < 100 || done.has(offset - 100)).toBe(true);
          starts.push(Date.now());
          await sleep(10);
          if (done.add(offset).size === 3200) stop.abort();
        },
        { ...BY_KEY, retries: 0, signal: stop.signal },
      );
      expect(new Set(starts).size).toBe(100);
      expect(await client.group("g").committed("jobs")).toEqual([3200]);
    }),
  );

  test(
    "stops reading behind a stuck record, and repeats only that one after a stop",
    calm(async (client, stop) => {
      await fillKeys(client, 5000, (n) => n);
      const seen: number[] = [];
      await client
        .group("g")
        .work("jobs", ({ offset }) => (offset === 0 ? fail() : seen.push(offset)), {
          ...BY_KEY,
          retries: Infinity,
          signal: AbortSignal.timeout(3000),
        });
      expect(seen).toHaveLength(1499);
      await client
        .group("g")
        .work("jobs", ({ offset }) => seen.push(offset) === 5000 && stop.abort(), {
          signal: stop.signal,
        });
      expect(seen.sort((a, b) => a - b)).toEqual(numbers(5000));
    }),
  );

  test.each(["reset", "trim"])("forgets the gaps after a %s", (how) =>
    calm(async (client) => {
      await fillKeys(client, 6, (n) => n % 2);
      const options = () => ({ ...BY_KEY, retries: Infinity, signal: AbortSignal.timeout(1000) });
      await client.group("g").work("jobs", ({ offset }) => offset === 0 && fail(), options());
      if (how === "reset") await client.group("g").reset("jobs", 0);
      else await client.topic("jobs").trim(3);
      const seen: number[] = [];
      await client.group("g").work("jobs", ({ offset }) => seen.push(offset), options());
      expect(seen.sort()).toEqual(how === "reset" ? numbers(6) : [4]);
      expect(await client.group("g").committed("jobs")).toEqual([6]);
    })(),
  );

  test(
    "commits past the markers of transactions that arrive during a call",
    calm(async (client) => {
      await fill(client, 1, 1);
      const append = () => client.transaction((tx) => tx.topic("jobs").append([{ value: "x" }]));
      await client
        .group("g")
        .work("jobs", ({ offset }) => offset === 0 && append().then(() => sleep(300)), {
          ...BY_KEY,
          signal: AbortSignal.timeout(1500),
        });
      expect(await client.group("g").committed("jobs")).toEqual([
        await client.topic("jobs").checkTail(),
      ]);
    }),
  );

  test.each(numbers(cases(3)))(
    "repeats nothing through deployments and rebalances (seed %i)",
    (seed) => {
      const faults = numbers(5).map(
        (n): AppFault => ({
          kind: "deploy",
          process: n,
          atMs: 500 + n * 2600 + (seed % 9) * 37,
          forMs: 300,
        }),
      );
      return run(
        faults,
        async ({ connect, spawn, healed }) => {
          // The queue of key 0 is too long for a stop to close its gaps.
          const keyOf = (n: number) => (n % 4 === 0 ? 0 : n % 23);
          await fillKeys(connect(), 400, keyOf, 3);
          const seen: number[] = [];
          const handle = (record: TopicRecord) =>
            sleep(300 * Math.random()).then(() => seen.push(record.json()));
          const options = {
            ...BY_KEY,
            concurrency: 4,
            commitIntervalMs: (seed % 2) * 5000,
            deadLetter: "dead",
            stopOn: ["SIGTERM"],
          } as const;
          for (const name of ["a", "b"])
            void spawn(name, () => connect().group("g").work("jobs", handle, options));
          await healed;
          await until(() => new Set(seen).size === 400);
          const byKey = (a: number, b: number) => keyOf(a) - keyOf(b);
          expect(seen.sort(byKey)).toEqual(numbers(400).sort(byKey));
        },
        seed,
      );
    },
  );
});

describe("turns", () => {
  test.each([
    ["partition", 1, 10],
    ["key", 40, 10],
    ["partition", 1, 10_000],
  ] as const)(
    "a backlog lets another topic pass (by %s, %i partitions, %i bytes)",
    (order, partitions, bytes) =>
      run([], async ({ connect }) => {
        const [client, stop] = [connect(), new AbortController()];
        await client.createTopic("news", { partitions });
        await client.createTopic("resets");
        const records = numbers(25).map(() => ({ value: new Uint8Array(bytes) }));
        for (const _ of numbers(40)) await client.topic("news").append(records);
        let sent = 0;
        const work = client
          .group("g")
          .work(
            ["news", "resets"],
            (_, { topic }) => (topic === "resets" ? stop.abort() : sleep(100).then(() => sent++)),
            { order, signal: stop.signal },
          );
        await until(() => sent === 10);
        await client.topic("resets").append([{ value: "ann" }]);
        await work;
        expect(sent).toBeLessThan(14);
      }),
  );

  test(
    "a burst without keys spreads evenly, and each call stays together",
    calm(async (client) => {
      await client.createTopic("jobs", { partitions: 4 });
      const results = await Promise.all(
        numbers(20).map(() => client.topic("jobs").append([{ value: "a" }, { value: "b" }])),
      );
      expect(results.flat().map(({ count }) => count)).toEqual(Array(20).fill(2));
      expect(
        (await client.describeTopic("jobs")).partitions.map(({ endOffset }) => endOffset),
      ).toEqual([10, 10, 10, 10]);
    }),
  );
});

describe("delayed retries", () => {
  const LATER = { retries: 0, retryDelaysMs: [5000, 20_000], deadLetter: "dead" };

  test.each([0, 300_000, -300_000])(
    "keep their times through restarts and elections, with a producer's clock that is %i ms off",
    (offMs) =>
      run(
        [
          { kind: "crash", atMs: 2000, forMs: 1000 },
          { kind: "leader-crash", atMs: 8000, forMs: 1000 },
          { kind: "deploy", atMs: 15_000, forMs: 5000 },
        ],
        async ({ connect, spawn }) => {
          const client = connect();
          await client.changeSettings({ "topic-retention-ms": 2000 });
          await client.createTopic("dead", { settings: { retentionMs: null } });
          await fill(client, 2, 1);
          const [began, createdMs] = [performance.now(), Date.now() + offMs];
          await client
            .topic("jobs")
            .append(
              [{ key: "k", value: "bad", headers: { via: "web" }, createdMs }, { value: "good" }],
              { partition: 1 },
            );
          const [calls, records]: [string[], TopicRecord[]] = [[], []];
          const handle = async (
            record: TopicRecord,
            { topic, partition, offset, attempt }: Delivery,
          ) => {
            if (offset > 0)
              calls.push(
                `${topic}/${partition}@${offset}#${attempt} ${Math.floor((performance.now() - began) / 1000)} s`,
              );
            if (record.text() === "bad" && records.push(record)) await fail();
          };
          void spawn("worker", () =>
            connect()
              .group("g")
              .work("jobs", handle, { ...LATER, instance: "a", stopOn: ["SIGTERM"] }),
          );
          await sleep(27_000);
          expect(calls).toEqual([
            "jobs/1@1#1 0 s",
            "jobs/1@2#1 0 s",
            "jobs/1@1#2 5 s",
            "jobs/1@1#3 25 s",
          ]);
          expect(records[2]).toEqual(records[0]);
          expect((await deadLetters(client)).map(({ headers }) => headers)).toMatchObject([
            {
              via: "web",
              "cairn-dead-topic": "jobs",
              "cairn-dead-offset": "1",
              "cairn-dead-attempts": "3",
            },
          ]);
          expect(await client.topic("jobs").checkTail({ partition: 1 })).toBe(3);
        },
      ),
  );

  test("hold up no new record, however many wait, and are trimmed when they are done", () =>
    run([], async ({ connect }) => {
      const client = connect();
      await fill(client, 1, 2500);
      const done: number[] = [];
      void client
        .group("g")
        .work(
          "jobs",
          ({ offset }, { attempt }) =>
            offset < 2499 && attempt === 1 ? fail() : done.push(offset),
          { ...BY_KEY, ...LATER, outagePatienceMs: 0 },
        );
      await sleep(4000);
      expect(done).toEqual([2499]);
      await sleep(58_000);
      expect(done.sort((a, b) => a - b)).toEqual(numbers(2500));
      expect((await client.describeTopic("g.retry-5s.jobs")).partitions).toMatchObject([
        { startOffset: 2499 },
      ]);
    }));

  test(
    "outlast a change of the delays, and nothing removes one without a warning",
    calm(async (client) => {
      await fill(client, 1, 2);
      const [warned, seen]: [string[], number[]] = [warnings(), []];
      const work = (ms: number, options: WorkOptions) =>
        client
          .group("My group")
          .work("jobs", ({ offset }, { attempt }) => (attempt === 1 ? fail() : seen.push(offset)), {
            ...options,
            onError() {},
            signal: AbortSignal.timeout(ms),
          });
      await work(1000, LATER);
      await work(1000, {});
      const name = `${(await client.listTopics()).find((each) => each.name.includes("5s"))?.name}`;
      await client.configureTopic(name, { settings: { retentionMs: 3_600_000 } });
      await client.topic(name).trim(1, { force: true });
      await work(4000, { retryDelaysMs: [], from: "latest", ifTrimmed: "latest" });
      expect(seen).toEqual([1]);
      expect(warned).toEqual(["CAIRN_RETRY_TOPIC", "CAIRN_RETRY_TOPIC", "CAIRN_RECORDS_MISSED"]);
    }),
  );
});

describe("crashes", () => {
  const OPTIONS = {
    instance: "a",
    deadLetter: "dead",
    concurrency: 32,
    stopOn: ["SIGTERM"],
  } as const;

  test.each([
    ["key", 1, 32, 50],
    ["partition", 32, 1, 50],
    ["key", 1, 400, 10],
    ["partition", 1, 400, 0],
  ] as const)(
    "only the fatal record is blamed (by %s, %i partitions of %i, %i ms)",
    (order, partitions, each, ms) =>
      run([], async ({ connect, spawn, crash }) => {
        const client = connect();
        await fill(client, partitions, each);
        const [fatal, done] = [`${partitions >> 1}/${each >> 1}`, new Set<string>()];
        let crashes = 0;
        const handle = async ({ partition, offset }: TopicRecord) => {
          if (`${partition}/${offset}` === fatal && ++crashes) await crash();
          if (ms > 0) await sleep(ms);
          done.add(`${partition}/${offset}`);
        };
        void spawn("worker", () =>
          connect()
            .group("g")
            .work("jobs", handle, { ...OPTIONS, order }),
        );
        await until(isAt(client, `${Array(partitions).fill(each)}`));
        const dead = (await deadLetters(client)).map(
          ({ headers }) => `${headers["cairn-dead-partition"]}/${headers["cairn-dead-offset"]}`,
        );
        expect([dead, done.size]).toEqual([[fatal], partitions * each - 1]);
        // The third process does not hold fast calls back for their notes.
        expect(crashes).toBe(ms < 50 ? 6 : 5);
      }),
  );

  test("another worker of the same process gets no blame", () =>
    run([], async ({ connect, spawn, crash }) => {
      await fill(connect(), 1, 1);
      void spawn("worker", async () => {
        const client = connect();
        await Promise.all([
          client.group("g").work("jobs", () => sleep(3000), OPTIONS),
          client.group("fatal").work("jobs", () => sleep(200).then(crash), OPTIONS),
        ]);
      });
      await sleep(30_000);
      expect(
        (await deadLetters(connect())).map(({ headers }) => headers["cairn-dead-group"]),
      ).toEqual(["fatal"]);
    }));

  test.each(["dies by itself", "is killed by deployments"])(
    "a process that %s during each call blames no record",
    (how) =>
      run([], async ({ connect, spawn, crash }) => {
        const client = connect();
        await fill(client, 1, 1);
        let lives = 0;
        void spawn("worker", () => {
          const isDoomed = ++lives < 9;
          if (isDoomed && how === "dies by itself") setTimeout(crash, 2500);
          const handle = async () => {
            if (isDoomed && how !== "dies by itself" && process.emit("SIGTERM"))
              setTimeout(crash, 500);
            await sleep(3000);
          };
          return connect().group("g").work("jobs", handle, OPTIONS);
        });
        await until(isAt(client, "1"));
        expect([lives, await deadLetters(client)]).toEqual([9, []]);
      }),
  );

  test(
    "a missing right, or consumes with order by key, makes work reject",
    calm(async (client) => {
      await fill(client, 1, 3);
      const denied = new Error("wrapped", { cause: new CairnError("permission-denied", "no") });
      await expect(
        client.group("g").work("jobs", () => Promise.reject(denied), OPTIONS),
      ).rejects.toBe(denied);
      await expect(
        client
          .group("g")
          .work("jobs", (_, consumes) => client.transaction(() => null, { consumes }), {
            ...OPTIONS,
            ...BY_KEY,
          }),
      ).rejects.toThrow('order "key"');
      expect([await deadLetters(client), await client.group("g").committed("jobs")]).toEqual([
        [],
        [0],
      ]);
    }),
  );
});

describe("the library", () => {
  test(
    "gives each call its own signal and context",
    calm(async (client, stop) => {
      await fill(client, 1, 3);
      const storage = new AsyncLocalStorage<string>();
      const [stores, signals]: [unknown[], AbortSignal[]] = [[], []];
      const handle = ({ offset }: TopicRecord, { lost }: Delivery) => {
        stores.push(storage.getStore());
        signals.push(lost);
        storage.enterWith("call");
        return offset === 2 && sleep(5000);
      };
      await storage.run("program", () =>
        client.group("g").work("jobs", handle, {
          batchTimeoutMs: 1000,
          signal: stop.signal,
          onError: () => stop.abort(),
        }),
      );
      storage.disable();
      expect([stores, signals.map(({ aborted }) => aborted)]).toEqual([
        Array(3).fill("program"),
        [false, false, true],
      ]);
    }),
  );

  test.each([
    ["close", undefined],
    ["destroy", "closed"],
  ] as const)("says whether a worker is ready, and leaves the group at %s", (end, outcome) =>
    calm(async (client, _, { connect }) => {
      await fill(client, 1, 1);
      const own = connect();
      const worker = own.group("g").work("jobs", () => null);
      expect(worker.isReady).toBe(false);
      await until(() => worker.isReady);
      own[end]();
      expect([worker.isReady, await worker.catch(({ code }) => code)]).toEqual([false, outcome]);
      await sleep(1000);
      expect((await client.group("g").describe()).members).toEqual([]);
    })(),
  );

  test.each(["close", Symbol.asyncDispose] as const)("waits for pending appends at %s", (end) =>
    calm(async (client, _, { connect }) => {
      await client.createTopic("jobs");
      const own = connect();
      const codec = { encode: (text: string) => sleep(500, text), decode: String };
      void own.append([{ value: "a" }]);
      void own.topic("jobs").append([{ value: "b" }]);
      void own.topic("jobs", { codec }).append([{ value: "c" }]);
      void own.flush();
      await own[end]();
      expect([await client.checkTail(), await client.topic("jobs").checkTail()]).toEqual([1, 2]);
      await expect(own.checkTail()).rejects.toMatchObject({ code: "closed" });
    })(),
  );

  test("warns of what it limits, and of nothing else", () =>
    run([], async ({ connect }) => {
      const warned = warnings();
      const client = connect({ lingerMs: 600, timeoutMs: 1000 });
      await client.append([{ value: "a" }]);
      for await (const record of client.read()) await client.append([record]);
      const options = {
        stopOn: ["SIGTERM"],
        batchTimeoutMs: 7,
        signal: AbortSignal.timeout(500),
      } as const;
      await Promise.all(
        numbers(11).map((n) => client.group(`g${n}`).work("default", () => null, options)),
      );
      expect(warned).toEqual(["CAIRN_OPTION_LIMITED", "CAIRN_OPTION_LIMITED"]);
    }));
});

test("seeds find a service that closes its pool before its worker has stopped", async () => {
  const service =
    (isCareful: boolean): App =>
    async ({ connect, spawn }) => {
      const client = connect();
      await fill(client, 1, 20);
      const saved = new Set<number>();
      void spawn("service", () => {
        let isOpen = true;
        process.on("SIGTERM", () => {
          isOpen = isCareful;
        });
        return connect()
          .group("g")
          .work("jobs", ({ offset }) => sleep(20).then(() => isOpen && saved.add(offset)), {
            stopOn: ["SIGTERM"],
          });
      });
      while (!(await isAt(client, "20")())) await sleep(2000);
      expect(saved.size).toBe(20);
    };
  const failure = await exploreApp(service(false), { seeds: 20, forMs: Infinity }).catch(
    (error) => error,
  );
  expect(failure.message).toContain("service gets SIGTERM");
  await simulateApp(failure.plan, service(true));
});
