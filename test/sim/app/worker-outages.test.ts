// How a worker tells an outage from bad records, against a simulated cluster, in which hours pass quickly.

import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";

import type {
  CairnClient,
  Delivery,
  RunningWorker,
  WorkerState,
  WorkOptions,
} from "../../../src/client/client.ts";
import { CairnError, RetryLater } from "../../../src/client/client.ts";
import { alone, deadLetters, fill, numbers, until, warnings } from "./worker-tools.ts";

const MINUTE_MS = 60_000;
const BY_KEY = { order: "key", concurrency: 50 } as const;
const QUIET = { deadLetter: "dead", onError: () => undefined };

const refused = (address = "10.0.0.7:5432") =>
  Object.assign(new Error(`connect ECONNREFUSED ${address}`), { code: "ECONNREFUSED" });
/** As `fetch` reports it. */
const wrapped = () => new TypeError("fetch failed", { cause: new AggregateError([refused()]) });
const failWith = (error: () => unknown) => (_: Delivery, isUp: boolean) => {
  if (!isUp) throw error();
};
/** Ten records, and one after each pause that doubles from a second. */
const asideWithin = (ms: number) => 10 + Math.floor(Math.log2(ms / 1000 + 1));

/** A worker whose handler needs a database, and fails at every record whose value is "bad". */
class Service {
  isUp = true;
  calls = 0;
  readonly states: WorkerState[] = [];
  readonly worker: RunningWorker;

  constructor(
    client: CairnClient,
    options: WorkOptions,
    work: (delivery: Delivery, isUp: boolean) => unknown = () => sleep(5),
  ) {
    const handle = async (record: { text(): string }, delivery: Delivery) => {
      const { isUp } = this;
      this.calls++;
      if (record.text() === "bad") throw new RangeError("a bad record");
      if (record.text() === "ignored") return;
      await work(delivery, isUp);
      if (!isUp) throw new Error("the database is down");
    };
    const onState = (state: WorkerState) => void this.states.push(state);
    this.worker = client.group("g").work("jobs", handle, { ...QUIET, onState, ...options });
  }

  get aside(): number {
    return this.worker.counts.dead + this.worker.counts.delayed;
  }

  async lose(ms: number): Promise<void> {
    this.isUp = false;
    await sleep(ms);
    this.isUp = true;
  }

  finish(records: number): Promise<void> {
    return until(() => this.worker.counts.done + this.worker.counts.dead >= records);
  }
}

async function append(client: CairnClient, value: string, count: number, partition = 0) {
  await client.topic("jobs").append(Array(count).fill({ value }), { partition });
}

test.each<[string, number, WorkOptions]>([
  ["one partition", 1, {}],
  ["many partitions", 30, { concurrency: 8 }],
  ["order by key", 3, BY_KEY],
  ["no limit and no retries", 3, { order: "key", concurrency: Infinity, retries: 0 }],
  ["delayed retries", 3, { concurrency: 3, retryDelaysMs: [1000, MINUTE_MS] }],
  ["no dead letters", 3, { ...BY_KEY, deadLetter: undefined as never }],
])("ten minutes without the database set few records aside: %s", (_, partitions, options) =>
  alone(async (client) => {
    await fill(client, partitions, 3000 / partitions);
    const service = new Service(client, options, () => undefined);
    service.isUp = false;
    await sleep(MINUTE_MS);
    const [callsBefore, { members }] = [service.calls, await client.group("g").describe()];
    await service.lose(9 * MINUTE_MS);
    expect(service.calls - callsBefore).toBeLessThanOrEqual((9 * 60) / 5 + 12);
    expect([service.worker.state, service.worker.isReady]).toEqual(["outage", true]);
    expect((await client.group("g").describe()).members.map(({ id }) => id)).toEqual(
      expect.arrayContaining(members.map(({ id }) => id)),
    );
    await service.finish(3000);
    expect(service.worker.counts.dead).toBeLessThanOrEqual(asideWithin(10 * MINUTE_MS));
    // A record counts once for each retry topic that it passes.
    const moves = (options.retryDelaysMs?.length ?? 0) * asideWithin(10 * MINUTE_MS);
    expect(service.worker.counts.delayed).toBeLessThanOrEqual(moves);
    expect(service.states).toEqual(["outage", "running"]);
  })(),
);

test(
  "only a few records get quick retries before an outage is known",
  alone(async (client) => {
    await fill(client, 1, 3000);
    const tried = new Set<number>();
    const retried = new Set<number>();
    const service = new Service(client, { order: "key", concurrency: 30 }, ({ offset }) =>
      (tried.has(offset) ? retried : tried).add(offset),
    );
    service.isUp = false;
    await until(() => service.worker.state === "outage");
    expect(retried.size).toBeLessThanOrEqual(30);
    expect(service.calls).toBeLessThanOrEqual(tried.size + 100);
    service.isUp = true;
    await service.finish(3000);
    expect(service.aside).toBe(0);
  }),
);

test(
  "bad records that are retried without end do not keep others from their retries",
  alone(async (client) => {
    await client.createTopic("jobs");
    await append(client, "bad", 100);
    await append(client, "good", 100);
    const service = new Service(client, { ...BY_KEY, retries: Infinity }, () => undefined);
    await service.lose(MINUTE_MS);
    await service.finish(100);
    expect(service.worker.counts).toMatchObject({ done: 100, dead: 0 });
  }),
);

test.each<[string, (delivery: Delivery, isUp: boolean) => unknown]>([
  ["slow calls from before it succeed", ({ offset }, isUp) => isUp && sleep(100 * (offset % 50))],
  ["calls fail only after it has ended", ({ offset }, isUp) => sleep(isUp ? 5 : 20_000 + offset)],
])("an outage sets few records aside when %s", (_, work) =>
  alone(async (client) => {
    await fill(client, 1, 600);
    const service = new Service(client, { ...BY_KEY, retries: 0 }, work);
    await until(() => service.calls >= 50);
    await service.lose(30_000);
    await service.finish(600);
    expect(service.aside).toBeLessThanOrEqual(asideWithin(30_000));
  })(),
);

test(
  "a database that fails again soon after it is back costs only the records of its pauses",
  alone(async (client) => {
    await fill(client, 1, 1000);
    const service = new Service(client, BY_KEY, (_, isUp) => isUp && sleep(200));
    for (const _ of numbers(3)) {
      await service.lose(MINUTE_MS);
      const { done } = service.worker.counts;
      await until(() => service.worker.counts.done > done + 10);
    }
    await service.finish(1000);
    expect(service.aside).toBeLessThanOrEqual(3 * (asideWithin(MINUTE_MS) - 10));
    expect(service.states).toHaveLength(6);
  }),
);

test(
  "records that trickle in during an outage are not taken for lone bad ones",
  alone(async (client) => {
    await client.createTopic("jobs");
    const service = new Service(client, {});
    service.isUp = false;
    for (const _ of numbers(40)) await Promise.all([append(client, "good", 1), sleep(30_000)]);
    service.isUp = true;
    await service.finish(40);
    expect(service.aside).toBeLessThanOrEqual(asideWithin(20 * MINUTE_MS));
  }),
);

test(
  "a transactional worker commits each record once across an outage",
  alone(async (client) => {
    await fill(client, 12, 5);
    await client.createTopic("out");
    const service = new Service(client, { concurrency: 4 }, (consumes, isUp) =>
      client.transaction(
        async (tx) => {
          await tx.topic("out").append([{ value: `${consumes.partition}@${consumes.offset}` }]);
          if (!isUp) throw refused();
        },
        { consumes },
      ),
    );
    await service.lose(10 * MINUTE_MS);
    await service.finish(60);
    const outputs = await Array.fromAsync(client.topic("out").read(), (record) => record.text());
    expect([service.aside, outputs.length, new Set(outputs).size]).toEqual([0, 60, 60]);
  }),
);

test(
  "ten minutes in which every call kills the process set at most ten records aside",
  alone(async (client, _, { connect, crash, spawn }) => {
    await fill(client, 3, 100);
    void spawn("worker", () =>
      connect()
        .group("g")
        .work("jobs", crash, { ...BY_KEY, ...QUIET }),
    );
    await sleep(10 * MINUTE_MS);
    const { length } = await deadLetters(client);
    expect([length > 0, length <= 10]).toEqual([true, true]);
  }),
);

test(
  "a lone bad record gets only its retries, however many came before it and however many delays it has",
  alone(async (client) => {
    await client.createTopic("jobs");
    const service = new Service(client, { retryDelaysMs: Array(12).fill(100) });
    await append(client, "bad", 10);
    await service.finish(10);
    await sleep(11 * MINUTE_MS);
    await append(client, "bad", 1);
    await service.finish(11);
    expect([service.calls, service.states]).toEqual([11 * (4 + 12), []]);
  }),
);

test.each<[string, WorkOptions]>([
  ["default retries", BY_KEY],
  ["no retries", { ...BY_KEY, retries: 0 }],
])("a run of bad records is set aside at once if one behind it succeeds: %s", (_, options) =>
  alone(async (client) => {
    await client.createTopic("jobs");
    await append(client, "bad", 1000);
    await append(client, "good", 1);
    const service = new Service(client, options);
    await sleep(10_000);
    expect(service.worker.counts).toMatchObject({ done: 1, dead: 1000 });
  })(),
);

test(
  "a run of bad records that looked like an outage is set aside when a new record succeeds",
  alone(async (client) => {
    await client.createTopic("jobs");
    await append(client, "bad", 1000);
    const service = new Service(client, BY_KEY);
    await sleep(MINUTE_MS);
    expect([service.worker.state, service.aside <= 6]).toEqual(["outage", true]);
    await append(client, "good", 1);
    await sleep(10_000);
    expect([service.worker.state, service.aside]).toEqual(["running", 1000]);
  }),
);

test(
  "a partition of bad records gets only its retries while another one succeeds",
  alone(async (client) => {
    await client.createTopic("jobs", { partitions: 2 });
    await append(client, "bad", 1000, 0);
    await append(client, "good", 5000, 1);
    const service = new Service(client, { backoffMs: 1 });
    await until(() => service.aside === 1000);
    expect([service.worker.counts.failed, service.states]).toEqual([4000, []]);
  }),
);

test.each<[string, WorkOptions]>([
  ["isRetryable says so", { isRetryable: (error) => !(error instanceof RangeError) }],
  ["the patience is 0", { outagePatienceMs: 0, retries: 0 }],
])("a run of bad records is set aside at once if %s", (_, options) =>
  alone(async (client) => {
    await client.createTopic("jobs");
    await append(client, "bad", 1000);
    const service = new Service(client, options);
    await service.finish(1000);
    expect([service.calls, service.states]).toEqual([1000, []]);
  })(),
);

test(
  "a run of bad records alone is set aside after an hour, and the next outage has a new patience",
  alone(async (client) => {
    await client.createTopic("jobs");
    await append(client, "bad", 1000);
    const service = new Service(client, BY_KEY);
    await sleep(59 * MINUTE_MS);
    expect(service.aside).toBeLessThanOrEqual(12);
    await sleep(2 * MINUTE_MS);
    expect([(await deadLetters(client)).length, service.worker.state]).toEqual([1000, "running"]);
    await append(client, "good", 1);
    await service.finish(1001);
    await Promise.all([service.lose(MINUTE_MS), append(client, "good", 100)]);
    await service.finish(1101);
    expect(service.aside).toBeLessThanOrEqual(1000 + asideWithin(MINUTE_MS));
  }),
);

test.each<[string, number, WorkOptions, object?]>([
  ["one partition", 1, {}],
  ["no retries", 1, { retries: 0 }],
  ["three partitions", 3, {}],
  ["fifteen partitions", 15, { concurrency: 4 }],
  ["a short delayed retry", 1, { retries: 1, backoffMs: 10, retryDelaysMs: [300] }],
  ["two delayed retries", 3, { retries: 0, retryDelaysMs: [1000, 3000] }, { delayed: 30 }],
])(
  "fifteen bad records hold good ones up for less than a minute: %s",
  (_, partitions, options, aside = { dead: 15 }) =>
    alone(async (client) => {
      await client.createTopic("jobs", { partitions });
      for (const partition of numbers(partitions)) {
        await append(client, "bad", 15 / partitions, partition);
        await append(client, "good", 2, partition);
      }
      const service = new Service(client, options);
      await sleep(55_000);
      expect(service.worker.counts).toMatchObject({ done: 2 * partitions, ...aside });
    })(),
);

test(
  "an hour in which every error says nothing costs about two dozen letters",
  alone(async (client) => {
    await fill(client, 1, 100);
    const service = new Service(client, {});
    await service.lose(59 * MINUTE_MS);
    await service.finish(100);
    expect(service.aside).toBe(21);
  }),
);

test(
  "with a retry topic, such an hour sets no more records aside",
  alone(async (client) => {
    await fill(client, 1, 100);
    const service = new Service(client, { retryDelaysMs: [1000] });
    await service.lose(59 * MINUTE_MS);
    await service.finish(100);
    const { dead, delayed } = service.worker.counts;
    expect(delayed).toBe(21);
    expect(dead).toBeLessThanOrEqual(21);
  }),
);

test(
  "no outage is reported while slower calls may still succeed",
  alone(async (client) => {
    await client.createTopic("jobs");
    const records = numbers(60).map((n) => ({ value: n % 4 === 0 ? "bad" : "good" }));
    await client.topic("jobs").append(records);
    const service = new Service(client, BY_KEY, () => sleep(2 * MINUTE_MS));
    await service.finish(60);
    expect([service.aside, service.states]).toEqual([15, []]);
  }),
);

test.each<[string, WorkOptions, () => unknown]>([
  ["order by key", BY_KEY, refused],
  ["one call at a time", {}, wrapped],
  ["no retries", { ...BY_KEY, retries: 0 }, wrapped],
  ["endless retries", { retries: Infinity }, refused],
  ["delayed retries", { ...BY_KEY, retryDelaysMs: [1000] }, refused],
  ["no dead letters", { deadLetter: undefined as never }, refused],
  ["Cairn is down", BY_KEY, () => new CairnError("unreachable", "no server answers")],
  [
    "isOutage",
    { ...BY_KEY, isOutage: async (e) => e === 503, isRetryable: () => false },
    () => 503,
  ],
])("an error that names an outage costs no letter, whatever succeeds: %s", (_, options, error) =>
  alone(async (client) => {
    await client.createTopic("jobs");
    const records = numbers(100).map((n) => ({ value: n % 10 === 9 ? "ignored" : "good" }));
    await client.topic("jobs").append(records);
    const service = new Service(client, options, failWith(error));
    service.isUp = false;
    for (const _ of numbers(6)) await Promise.all([append(client, "ignored", 1), sleep(10_000)]);
    service.isUp = true;
    await service.finish(106);
    expect([service.worker.counts.dead, service.worker.state]).toEqual([0, "running"]);
    expect(service.states).toContain("outage");
  })(),
);

test.each<[string, WorkOptions]>([
  ["isOutage", { isOutage: () => false }],
  ["isRetryable", { isRetryable: () => false }],
  ["a patience of 0", { outagePatienceMs: 0 }],
])("%s overrules the default rule", (_, options) =>
  alone(async (client) => {
    await fill(client, 1, 3);
    const service = new Service(client, options, failWith(refused));
    await service.lose(10_000);
    expect([service.aside, service.states]).toEqual([3, []]);
  })(),
);

test(
  "a handler that times out names no outage",
  alone(async (client) => {
    await fill(client, 1, 1);
    const service = new Service(client, { batchTimeoutMs: 1000 }, () => sleep(MINUTE_MS));
    await sleep(10_000);
    expect([service.aside, service.states]).toEqual([1, []]);
  }),
);

test(
  "a dependency that is gone for good costs one patience, and another one has its own",
  alone(async (client) => {
    await fill(client, 1, 20);
    const options = { outagePatienceMs: MINUTE_MS };
    const service = new Service(client, options, ({ offset }, isUp) => {
      if (!isUp) throw refused();
      if (offset < 20 && offset % 2 === 0) throw refused("192.0.2.1:443");
    });
    await sleep(MINUTE_MS);
    expect([service.aside, service.worker.state]).toEqual([0, "outage"]);
    await sleep(30_000);
    expect(service.worker.counts).toMatchObject({ done: 10, dead: 10 });
    await Promise.all([service.lose(50_000), append(client, "good", 5)]);
    await service.finish(25);
    expect(service.aside).toBe(10);
  }),
);

test(
  "a database that first answers with other errors when it is back costs no letter",
  alone(async (client) => {
    await client.createTopic("jobs");
    await client.topic("jobs").append([{ value: "good" }, { value: "ignored" }]);
    let starting = 2;
    const service = new Service(client, BY_KEY, (_, isUp) => {
      if (!isUp) throw refused();
      if (starting-- > 0) throw new Error("the database is starting up");
    });
    await service.lose(10_000);
    await service.finish(2);
    expect(service.aside).toBe(0);
  }),
);

test(
  "RetryLater waits for its delay, keeps the order, and uses up no attempt",
  alone(async (client) => {
    await fill(client, 1, 2);
    const calls: { offset: number; attempt: number; atMs: number }[] = [];
    const service = new Service(client, { retries: 0 }, ({ offset, attempt }) => {
      const nth = calls.push({ offset, attempt, atMs: performance.now() });
      if (nth === 1) throw new Error("429", { cause: new RetryLater(new Date(Date.now() + 7000)) });
      if (nth <= 12) throw new RetryLater(7000);
    });
    await service.finish(2);
    expect(calls.map(({ offset, attempt }) => [offset, attempt])).toEqual([
      ...Array(13).fill([0, 1]),
      [1, 1],
    ]);
    for (const nth of numbers(12))
      expect((calls[nth + 1]?.atMs ?? 0) - (calls[nth]?.atMs ?? 0)).toBeCloseTo(7000, -2);
    expect([service.worker.counts.failed, service.aside, service.states]).toEqual([0, 0, []]);
    for (const delay of [Number.NaN, -1, "soon", Infinity, new Date("soon")])
      expect(() => new RetryLater(delay as number)).toThrow(/RetryLater: delay/);
  }),
);

test(
  "RetryLater delays no stop, and leaves its record to the next worker",
  alone(async (client, stop) => {
    await fill(client, 1, 1);
    const first = new Service(client, { signal: stop.signal }, () => {
      throw new RetryLater(1000 * MINUTE_MS);
    });
    await until(() => first.calls === 1);
    stop.abort();
    await first.worker;
    await new Service(client, {}).finish(1);
  }),
);

test(
  "a long pause in an outage uses up no patience",
  alone(async (client) => {
    await fill(client, 1, 100);
    const service = new Service(
      client,
      { ...BY_KEY, outagePatienceMs: 5 * MINUTE_MS },
      failWith(refused),
    );
    service.isUp = false;
    await until(() => service.worker.state === "outage");
    service.worker.pause();
    await sleep(11 * MINUTE_MS);
    service.worker.resume();
    await service.lose(MINUTE_MS);
    await service.finish(100);
    expect([service.aside, ...service.states]).toEqual([
      0,
      "outage",
      "paused",
      "outage",
      "running",
    ]);
  }),
);

test(
  "a worker in an outage warns, hands its partitions over, and stops",
  alone(async (client, stop, { connect }) => {
    const warned = warnings("message");
    await fill(client, 2, 100);
    const options = { ...BY_KEY, onState: undefined as never, signal: stop.signal };
    const first = new Service(client, options, failWith(refused));
    first.isUp = false;
    await until(() => first.worker.state === "outage");
    const second = new Service(connect(), BY_KEY);
    await second.finish(100);
    stop.abort();
    await first.worker;
    await second.finish(200);
    expect([first.worker.state, first.aside + second.aside]).toEqual(["stopped", 0]);
    expect(warned).toEqual([expect.stringMatching(/assumes an outage.*ECONNREFUSED/)]);
  }),
);
