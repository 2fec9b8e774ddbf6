// Since when a group has made no progress and why, as a client of a simulated cluster sees it.

import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";

import { simulateApp } from "../../../sim/sim.ts";
import type { CairnClient, WorkOptions } from "../../../src/client/client.ts";
import { alone, fill } from "./worker-tools.ts";

const findStall = async (client: CairnClient, name = "g") =>
  (await client.group(name).describe()).stall;
const throwing = (facts: object) => () => {
  throw new Error("no card", { cause: Object.assign(new Error("db"), facts) });
};
const ERROR = "Error: no card; caused by Error: db";

test.each<[string, WorkOptions, object]>([
  ["outage", { deadLetter: "dead" }, { code: "ECONNREFUSED" }],
  ["outage", { retries: Infinity }, { code: "ECONNREFUSED" }],
  ["retrying", { retries: Infinity }, {}],
  ["stopped", {}, {}],
])("a failing worker's group is stuck with its error: %s, %o", (reason, options, facts) =>
  alone(async (client, _, { connect }) => {
    await fill(client, 1, 300);
    const beganMs = Date.now();
    const worker = connect()
      .group("g")
      .work("jobs", throwing(facts), { ...options, onError() {} });
    worker.catch(() => undefined);
    await sleep(100_000);
    const stall = await findStall(client);
    expect(stall).toMatchObject({ topic: "jobs", reason, isStuck: true, error: ERROR });
    expect((stall?.sinceMs ?? 0) - beganMs).toBeGreaterThanOrEqual(0);
    expect((stall?.sinceMs ?? 0) - beganMs).toBeLessThan(15_000);
  })(),
);

test(
  "one partition without progress shows, although another goes on, until it moves",
  alone(async (client) => {
    await fill(client, 2, 300);
    const { promise: released, resolve } = Promise.withResolvers<void>();
    const handle = ({ partition }: { partition: number }) => (partition ? released : sleep(1000));
    void client.group("g").work("jobs", handle, { concurrency: 2 });
    await sleep(30_000);
    expect(await findStall(client)).toBeUndefined();
    await sleep(60_000);
    expect(await findStall(client)).toMatchObject({ partition: 1, reason: "unknown", error: "" });
    resolve();
    await sleep(1000);
    expect(await findStall(client)).toBeUndefined();
  }),
);

test(
  "a paused group counts from its first waiting record, and one without members only rests",
  alone(async (client) => {
    await fill(client, 1, 1);
    await client.group("resting").commit("jobs", 0);
    const worker = client.group("g").work("jobs", () => undefined);
    await sleep(1000);
    worker.pause();
    await sleep(100_000);
    const { stall, members } = await client.group("g").describe();
    expect([stall, members[0]?.worker?.state]).toEqual([undefined, "paused"]);
    const appendedMs = Date.now();
    await fill(client, 1, 1);
    const paused = await findStall(client);
    expect(paused).toMatchObject({ reason: "paused", isStuck: true });
    expect(paused?.sinceMs).toBeGreaterThanOrEqual(appendedMs - 1000);
    const resting = await findStall(client, "resting");
    expect(resting).toMatchObject({ reason: "no-members", isStuck: false });
  }),
);

test(
  "the open transaction that holds a group back is named, and waiting retries are no stall",
  alone(async (client) => {
    await fill(client, 1, 1);
    const options = { retries: 0, retryDelaysMs: [3_600_000], deadLetter: "dead", onError() {} };
    void client.group("g").work("jobs", throwing({}), options);
    await sleep(100_000);
    expect(await findStall(client)).toBeUndefined();
    await client.transaction(
      async (tx) => {
        await tx.topic("jobs").append([{ value: "held" }]);
        await sleep(30_000);
        const [open] = await client.listTransactions();
        const stall = await findStall(client);
        expect(stall).toMatchObject({ reason: "transaction", transaction: open?.id, error: "" });
      },
      { timeoutMs: 100_000 },
    );
  }),
);

test("a new leader knows since when, and learns the reason again", async () => {
  const plan = {
    seed: "1",
    nodes: 3,
    faults: [{ kind: "leader-crash", atMs: 30_000, forMs: 5000 }],
  } as const;
  await simulateApp(
    plan,
    async ({ connect }) => {
      const [client, handler] = [connect(), throwing({ code: "ECONNRESET" })];
      await fill(client, 1, 1);
      void connect()
        .group("g")
        .work("jobs", handler, { onError() {}, onState() {} });
      await sleep(25_000);
      const findLeader = async () =>
        (await client.servers()).find(({ isLeader }) => isLeader)?.address;
      const [before, leader] = [await findStall(client), await findLeader()];
      await sleep(45_000);
      const after = await findStall(client);
      expect(await findLeader()).not.toBe(leader);
      expect(after).toMatchObject({ reason: "outage", error: ERROR });
      expect(Math.abs((after?.sinceMs ?? 0) - (before?.sinceMs ?? 0))).toBeLessThan(10_000);
    },
    { limitMs: 200_000, runsTwice: false },
  );
});
