// What `close` waits for and what it gives up, wherever the program calls it.

import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";

import type { CairnClient } from "../../../src/client/client.ts";
import { alone, fill, until, warnings } from "./worker-tools.ts";

const NEVER = new Promise<never>(() => undefined);
const codeOf = (ended: PromiseLike<unknown>) =>
  ended.then(
    () => "resolved",
    (error) => error.code,
  );

async function describeGroup(client: CairnClient, name: string) {
  const { members, positions } = await client.group(name).describe();
  return { members: members.length, next: positions[0]?.offset ?? 0 };
}

/** Starts a worker, a loop and a transaction, and resolves when each runs `body`. */
async function startAll(client: CairnClient, body: (lost?: AbortSignal) => Promise<unknown>) {
  let begun = 0;
  const run = (lost?: AbortSignal) => {
    begun++;
    return body(lost);
  };
  const loop = async () => {
    for await (const { lost } of client.group("loop").consume(["jobs"], { batchRecordsMax: 1 }))
      await run(lost);
  };
  const ends = [
    client.group("worker").work("jobs", (_, { lost }) => run(lost)),
    loop(),
    client.transaction(async (tx) => {
      await tx.topic("out").append([{ value: "one" }]);
      await run();
    }),
  ].map(codeOf);
  await until(() => begun >= 3);
  return ends;
}

async function prepare(client: CairnClient): Promise<void> {
  await fill(client, 1, 5);
  await client.createTopic("out");
}

const countOutputs = async (client: CairnClient) =>
  (await Array.fromAsync(client.topic("out").read())).length;

test(
  "close lets a worker, a loop and a transaction finish, and leave their groups",
  alone(async (client, _, { connect }) => {
    await prepare(client);
    const [own, warned] = [connect(), warnings()];
    const ends = await startAll(own, () => sleep(5000));
    const closed = own.close();
    expect(await codeOf(own.transaction(() => undefined))).toBe("closed");
    await closed;
    expect(await Promise.all(ends)).toEqual(["resolved", "closed", "resolved"]);
    for (const name of ["worker", "loop"])
      expect(await describeGroup(client, name)).toEqual({ members: 0, next: 1 });
    expect([await countOutputs(client), warned]).toEqual([1, []]);
  }),
);

test(
  "after its timeout, close gives them up, and still leaves the groups",
  alone(async (client, _, { connect }) => {
    await prepare(client);
    const [own, warned, signals] = [connect(), warnings(), [] as AbortSignal[]];
    const [worker, , transaction] = await startAll(own, (lost) => {
      if (lost) signals.push(lost);
      return NEVER;
    });
    const beganMs = performance.now();
    await own.close({ timeoutMs: 3000 });
    expect(performance.now() - beganMs).toBeCloseTo(3000, -3);
    expect([await worker, await transaction]).toEqual(["resolved", "closed"]);
    expect(signals.map(({ aborted }) => aborted)).toEqual([true, true]);
    for (const name of ["worker", "loop"])
      expect(await describeGroup(client, name)).toEqual({ members: 0, next: 0 });
    expect([await client.listTransactions(), await countOutputs(client)]).toEqual([[], 0]);
    expect(warned).toEqual(["CAIRN_PARTITIONS_LOST"]);
  }),
);

test(
  "in handlers, close waits for all else, and their records are committed",
  alone(async (client, _, { connect }) => {
    await prepare(client);
    const [own, warned] = [connect(), warnings()];
    void (await startAll(own, () => sleep(5000)));
    const seen: unknown[] = [];
    const plain = own.group("a").work("jobs", async () => {
      await sleep(1000);
      await own.close();
      seen.push(await describeGroup(client, "worker"));
    });
    const inTransaction = own.group("b").work("jobs", (_, consumes) => {
      const work = () => sleep(2000).then(() => own.close());
      return own.transaction(work, { consumes });
    });
    await Promise.all([plain, inTransaction]);
    expect([seen, warned]).toEqual([[{ members: 0, next: 1 }], []]);
    for (const name of ["a", "b"])
      expect(await describeGroup(client, name)).toEqual({ members: 0, next: 1 });
    expect(await codeOf(own.listTopics())).toBe("closed");
  }),
);

test(
  "a close that an ended handler has left behind waits for its worker",
  alone(async (client, _, { connect }) => {
    await prepare(client);
    const own = connect();
    const { promise: closed, resolve } = Promise.withResolvers<void>();
    const worker = own.group("g").work("jobs", async ({ offset }) => {
      if (offset === 0) void sleep(100).then(() => own.close().then(resolve));
      else await sleep(5000);
    });
    await closed;
    expect(worker.state).toBe("stopped");
    expect(await describeGroup(client, "g")).toEqual({ members: 0, next: 2 });
  }),
);

test(
  "a loop or a transaction that calls close is given up at once",
  alone(async (client, _, { connect }) => {
    await prepare(client);
    const [first, second, beganMs] = [connect(), connect(), performance.now()];
    const loop = async () => {
      for await (const batch of first.group("g").consume(["jobs"], { batchRecordsMax: 2 }))
        if (batch.records[0]?.offset === 2) await first.close();
    };
    const transaction = second.transaction(async (tx) => {
      await tx.topic("out").append([{ value: "one" }]);
      await second.close();
    });
    expect(await Promise.all([loop(), transaction].map(codeOf))).toEqual(["closed", "closed"]);
    expect(performance.now() - beganMs).toBeLessThan(2000);
    expect(await describeGroup(client, "g")).toEqual({ members: 0, next: 2 });
    expect([await client.listTransactions(), await countOutputs(client)]).toEqual([[], 0]);
  }),
);

test(
  "a handler that throws at the signal of the stop leaves its record to the next worker",
  alone(async (client, _, { connect }) => {
    await prepare(client);
    const own = connect();
    let isRunning = false;
    const worker = own.group("g").work(
      "jobs",
      (_, { stopping }) => {
        isRunning = true;
        return sleep(100_000, null, { signal: stopping });
      },
      { retries: 0, deadLetter: "dead" },
    );
    await until(() => isRunning);
    await own.close();
    expect(worker.counts).toEqual({ done: 0, failed: 0, delayed: 0, dead: 0 });
    expect((await client.group("g").committed("jobs"))[0] ?? 0).toBe(0);
    expect(() => client.close({ timeoutMs: -1 })).toThrow(/close: timeoutMs/);
  }),
);
