// Where a worker's options meet each other, the settings of topics, and the cluster's troubles.
// test/suites/properties/worker draws them together; these are the cases that it does not judge.

import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";

import { type App, type AppFault, simulateApp } from "../../../sim/sim.ts";
import type { Delivery, TopicRecord, WorkOptions } from "../../../src/client/client.ts";
import { deadLetters, fill, until, warnings } from "./worker-tools.ts";

const run = (app: App, faults: readonly AppFault[] = []) =>
  simulateApp({ seed: "1", faults }, app, { runsTwice: false }).then(() => undefined);
const fail = () => Promise.reject(new Error("no"));
const LATER = {
  retries: 0,
  retryDelaysMs: [2000],
  deadLetter: "dead",
  instance: "a",
  onError() {},
};

test("a harmful pair warns at the start, and no other does", () =>
  run(async ({ connect }) => {
    const [client, warned] = [connect(), warnings("message")];
    await client.createTopic("jobs");
    await client.createTopic("compacted", { settings: { cleanup: "compact" } });
    await client.createTopic("brief", { settings: { retentionMs: 60_000 } });
    const pairs: [string, WorkOptions, ...string[]][] = [
      ["jobs", { ...LATER, order: "key", commitIntervalMs: 100 }],
      ["brief", LATER],
      ["jobs", { retryDelaysMs: [] }],
      ["jobs", { retryDelaysMs: [2000] }, "has no deadLetter"],
      ["compacted", LATER, "old value after its new one"],
      ["jobs", { deadLetter: "brief" }, "deletes records sooner"],
      ["jobs", { batchTimeoutMs: 600_000 }],
      ["jobs", { batchTimeoutMs: 9000, rebalanceTimeoutMs: 8000 }, "raise rebalanceTimeoutMs"],
    ];
    for (const [nth, [topic, options, ...texts]] of pairs.entries()) {
      await client
        .group(`g${nth}`)
        .work(topic, fail, { ...options, signal: AbortSignal.timeout(200) });
      expect(warned.splice(0)).toEqual(texts.map((text) => expect.stringContaining(text)));
    }
    const circular = { deadLetter: "g.retry-1s.jobs", signal: AbortSignal.timeout(200) };
    await expect(client.group("g").work("jobs", fail, circular)).rejects.toThrow("no retry topic");
  }));

test("a worker with topics to create waits for a cluster that is out of reach", () =>
  run(
    async ({ connect, spawn }) => {
      await fill(connect(), 1, 1);
      let starts = 0;
      await spawn("worker", async () => {
        const [warned, stop] = [warnings(), new AbortController()];
        starts++;
        await sleep(500);
        await connect({ timeoutMs: 500 })
          .group("g")
          .work("jobs", () => stop.abort(), { ...LATER, signal: stop.signal });
        expect([starts, warned]).toEqual([1, ["CAIRN_GROUP_STALLED"]]);
      });
    },
    [{ kind: "disconnected", atMs: 300, forMs: 3000 }],
  ));

test("a poison record gets its delays, for one crash each", () =>
  run(async ({ connect, spawn, crash }) => {
    const client = connect();
    await fill(client, 1, 1);
    const [attempts, warned]: [number[], string[][]] = [[], []];
    const options = { ...LATER, retryDelaysMs: [1000, 2000], isRetryable: () => false };
    void spawn("worker", () => {
      warned.push(warnings());
      return connect()
        .group("g")
        .work("jobs", (_, { attempt }) => attempts.push(attempt) && crash(), options);
    });
    await until(async () => attempts.length > 0 && (await deadLetters(client)).length > 0);
    expect(attempts).toEqual([1, 1, 1, 1, 1, 2, 3]);
    expect(warned.slice(0, 3)).toEqual([[], [], ["CAIRN_CRASH_SEARCH"]]);
  }));

test("an outage in which every call kills makes no dead letter before the delays are over", () =>
  run(async ({ connect, spawn, crash }) => {
    const client = connect();
    await fill(client, 1, 10);
    const done = new Set<number>();
    const backAt = Date.now() + 8000;
    const handle = ({ offset }: TopicRecord) => (Date.now() < backAt ? crash() : done.add(offset));
    void spawn("worker", () =>
      connect()
        .group("g")
        .work("jobs", handle, { ...LATER, retryDelaysMs: [10_000] }),
    );
    await until(() => done.size === 10);
    expect(await client.topic("g.retry-10s.jobs").checkTail()).toBeGreaterThan(0);
    expect(await deadLetters(client)).toEqual([]);
  }));

test.each([
  [2500, [8000]],
  [7500, [15_000]],
  [25_000, []],
])("the search's pause has a limit, if the record kills after %i ms", (afterMs, pausesMs) =>
  simulateApp(
    { seed: "1", faults: [] },
    async ({ connect, spawn, crash }) => {
      const client = connect();
      await fill(client, 1, 1);
      const warned: string[][] = [];
      void spawn("worker", () => {
        warned.push(warnings("message"));
        const options = { deadLetter: "dead", instance: "a" };
        return connect()
          .group("g")
          .work("jobs", () => sleep(afterMs).then(crash), options);
      });
      do await sleep(5000);
      while ((await deadLetters(client)).length === 0);
      const pauses = warned.flat().flatMap((text) => /waits for (\d+) ms/.exec(text)?.[1] ?? []);
      expect(pauses.map((ms) => 1000 * Math.floor(Number(ms) / 1000))).toEqual(pausesMs);
    },
    { runsTwice: false, limitMs: 200_000 },
  ).then(() => undefined),
);

test("a process that dies of something else during each long call makes no dead letter", () =>
  run(async ({ connect, spawn, crash }) => {
    const client = connect();
    await fill(client, 1, 1);
    let lives = 0;
    let isDone = false;
    void spawn("worker", () => {
      if (lives++ < 8) setTimeout(crash, 3000);
      const handle = () => sleep(4000).then(() => (isDone = true));
      return connect().group("g").work("jobs", handle, { deadLetter: "dead", instance: "a" });
    });
    await until(() => isDone);
    expect([lives, await deadLetters(client)]).toEqual([9, []]);
  }));

test("a crash counts although the partition was being handed over", () =>
  run(async ({ connect, spawn, crash }) => {
    const client = connect();
    await client.createTopic("jobs", { partitions: 2 });
    await client.topic("jobs").append([{ value: "huge" }], { partition: 1 });
    let crashes = 0;
    const handle = () => sleep(1500).then(() => ++crashes && crash());
    for (const instance of ["a", "b"]) {
      let lives = 0;
      void spawn(instance, async () => {
        // It returns after the session timeout, during the survivor's call.
        if (lives++ > 0) await sleep(1500);
        await connect()
          .group("g")
          .work("jobs", handle, { deadLetter: "dead", instance, sessionTimeoutMs: 1000 });
      });
    }
    do await sleep(1000);
    while (crashes < 9 && (await deadLetters(client)).length === 0);
    expect(crashes).toBe(5);
  }));

test("a transaction keeps the note of finished records", () =>
  run(async ({ connect }) => {
    const client = connect();
    await fill(client, 1, 4);
    const [group, stop] = [client.group("g"), new AbortController()];
    const briefly = () => ({ retries: Infinity, signal: AbortSignal.timeout(500) });
    await group.work("jobs", ({ offset }) => offset < 2 && fail(), { ...briefly(), order: "key" });
    const commit = (_: unknown, consumes: Delivery) =>
      client.transaction(() => stop.abort(), { consumes });
    await group.work("jobs", commit, { signal: stop.signal });
    const seen: number[] = [];
    await group.work("jobs", ({ offset }) => seen.push(offset), briefly());
    expect(seen).toEqual([1]);
  }));

test("a group stands right at the retry that waits, so that nothing counts as overdue", () =>
  run(async ({ connect }) => {
    const client = connect();
    await fill(client, 1, 2);
    const handle = ({ offset }: TopicRecord, { attempt }: Delivery) =>
      attempt === 1 && sleep(offset * 1000).then(fail);
    // The second worker gets both retries in one batch.
    for (const ms of [1500, 1100])
      await client.group("g").work("jobs", handle, { ...LATER, signal: AbortSignal.timeout(ms) });
    expect(await client.group("g").committed("g.retry-2s.jobs")).toEqual([2]);
  }));

test("a running worker notices that the source of a waiting retry was created again", () =>
  run(async ({ connect }) => {
    const [client, warned] = [connect(), warnings()];
    await fill(client, 1, 1);
    const seen: string[] = [];
    const handle = (record: TopicRecord, { attempt }: Delivery) =>
      attempt === 1 ? fail() : seen.push(record.text());
    const signal = AbortSignal.timeout(10_000);
    const working = client.group("g").work("jobs", handle, { ...LATER, signal });
    await sleep(500);
    await client.deleteTopic("jobs");
    await client.createTopic("jobs");
    await client.topic("jobs").append([{ value: "new" }]);
    await working;
    expect([seen, warned]).toEqual([["new"], ["CAIRN_RETRY_TOPIC"]]);
    expect((await deadLetters(client)).map(({ value }) => value)).toEqual(["0"]);
  }));

test.each(["dead", "g.retry-2s.jobs"])("a running worker creates %s again", (name) =>
  run(async ({ connect }) => {
    const client = connect();
    await fill(client, 1, 1);
    const signal = AbortSignal.timeout(15_000);
    const working = client.group("g").work("jobs", fail, { ...LATER, signal });
    await sleep(4000);
    const { settings } = await client.describeTopic(name);
    await client.deleteTopic(name, { force: true });
    await client.topic("jobs").append([{ value: "later" }]);
    await working;
    expect((await deadLetters(client)).at(-1)?.value).toBe("later");
    expect((await client.describeTopic(name)).settings).toEqual(settings);
  }),
);

test("a retry of a deleted topic is not taken for a record of the new one", () =>
  run(async ({ connect }) => {
    const [client, warned] = [connect(), warnings()];
    await fill(client, 1, 1);
    await client.group("g").work("jobs", fail, { ...LATER, signal: AbortSignal.timeout(500) });
    await client.deleteTopic("jobs");
    await client.createTopic("jobs");
    await client.topic("jobs").append([{ value: "new" }]);
    const seen: string[] = [];
    const handle = (record: TopicRecord, { attempt }: Delivery) =>
      attempt === 1 ? fail() : seen.push(record.text());
    await client.group("g").work("jobs", handle, { ...LATER, signal: AbortSignal.timeout(3000) });
    expect([seen, warned]).toEqual([["new"], ["CAIRN_RETRY_TOPIC"]]);
    expect((await deadLetters(client)).map(({ value }) => value)).toEqual(["0"]);
  }));

test("a stop trims finished retries, and a new group misses none of them", () =>
  run(async ({ connect }) => {
    const [client, warned] = [connect(), warnings()];
    await fill(client, 1, 1);
    const work = (options: WorkOptions) =>
      client.group("g").work("jobs", fail, {
        ...LATER,
        ...options,
        instance: undefined,
        signal: AbortSignal.timeout(4000),
      });
    await work({});
    expect((await client.topic("g.retry-2s.jobs").read().next()).done).toBe(true);
    await client.group("g").delete();
    await work({ from: "latest" });
    expect([(await deadLetters(client)).length, warned]).toEqual([1, []]);
  }));

test("a running worker corrects a count of letters that another tool has changed", () =>
  run(async ({ connect }) => {
    const client = connect();
    await fill(client, 1, 2);
    const working = client
      .group("g")
      .work("jobs", fail, { ...LATER, signal: AbortSignal.timeout(63_000) });
    await sleep(5000);
    await client.group("dead.waiting").commit("dead", 2);
    await working;
    expect(await client.group("dead.waiting").committed("dead")).toEqual([0]);
  }));

test("deleting a group trims its finished retries, but no topic that only has such a name", () =>
  run(async ({ connect }) => {
    const client = connect();
    const [group, real, alike] = [client.group("g"), "g.retry-1h.jobs", "g.retry-1m.orders"];
    warnings();
    await fill(client, 1, 1);
    const options = { ...LATER, instance: undefined, retryDelaysMs: [3_600_000] };
    await group.work("jobs", fail, { ...options, signal: AbortSignal.timeout(3000) });
    await client.createTopic(alike);
    await client.topic(alike).append([{ value: "mine" }]);
    const isEmpty = async (name: string) =>
      (await client.topic(name).read({ limit: 1 }).next()).done;
    for (const name of [real, alike]) await group.reset(name, "end");
    expect(await isEmpty(real)).toBe(false);
    await group.delete();
    expect([await isEmpty(real), await isEmpty(alike)]).toEqual([true, false]);
  }));

test("deleting letters that cannot be counted still warns", () =>
  run(async ({ connect }) => {
    const [client, warned] = [connect(), warnings("message")];
    await fill(client, 1, 1);
    await client.group("g").work("jobs", fail, { ...LATER, signal: AbortSignal.timeout(5000) });
    // The progress is refused, because this topic is not compacted.
    await client.createTopic("dead.replayed");
    await client.deleteTopic("dead");
    expect(warned).toEqual([
      expect.stringContaining("an unknown number of waiting records in dead"),
    ]);
  }));

test("a handler that stops its worker and awaits it causes a warning, and a quick stop none", () =>
  run(async ({ connect }) => {
    const [client, warned] = [connect(), warnings("message")];
    await fill(client, 1, 1);
    for (const awaitsItself of [false, true]) {
      const stop = new AbortController();
      const handle = async (): Promise<void> => {
        stop.abort();
        await (awaitsItself ? working : sleep(5000));
      };
      const options = { signal: stop.signal, batchTimeoutMs: 20_000 };
      const working: Promise<void> = client.group(`${awaitsItself}`).work("jobs", handle, options);
      await working;
      await sleep(20_000);
      expect(warned).toEqual(
        awaitsItself ? [expect.stringContaining("awaits its own `work`")] : [],
      );
    }
  }));

test("a fast worker's commits stay close behind it, and a slow one commits each record at once", () =>
  run(async ({ connect }) => {
    const [client, stop] = [connect(), new AbortController()];
    await fill(client, 1, 105);
    const stored: Promise<unknown>[] = [];
    const handle = async ({ offset }: TopicRecord) => {
      await sleep(offset < 100 ? 1 : 100);
      if (offset >= 99) stored.push(client.group("g").committed("jobs"));
      await (offset >= 100 && stored.at(-1));
      if (offset === 104) stop.abort();
    };
    await client.group("g").work("jobs", handle, { signal: stop.signal });
    const [fast, ...slow] = (await Promise.all(stored)).flat();
    expect(fast).toBeGreaterThan(70);
    expect(slow).toEqual([100, 101, 102, 103, 104]);
  }));
