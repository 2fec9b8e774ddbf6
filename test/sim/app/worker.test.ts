// Workers against a simulated cluster, so that slow handlers and long pauses take no real time.

import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";

import { simulateApp } from "../../../sim/sim.ts";
import type { CairnClient, Delivery, Transaction } from "../../../src/client/client.ts";
import { cases } from "../../effort.ts";
import { calm, deadLetters, fill, numbers, until, warnings } from "./worker-tools.ts";

test(
  "a stop finishes the record, commits it, and begins no other",
  calm(async (client, stop) => {
    await fill(client, 1, 100);
    const finished: number[] = [];
    await client.group("g").work(
      "jobs",
      async ({ offset }) => {
        if (offset === 4) stop.abort();
        await sleep(100);
        finished.push(offset);
      },
      { signal: stop.signal },
    );
    expect(finished).toEqual(numbers(5));
    expect(await client.group("g").committed("jobs")).toEqual([5]);
  }),
);

test.each(["alone", "just after its signal"])(
  "closing the client %s lets the worker finish and commit its record",
  (when) =>
    calm(async (client, stop, { connect }) => {
      await fill(client, 1, 100);
      const own = connect();
      const begun: number[] = [];
      const warned = warnings();
      const handle = async ({ offset }: { offset: number }) => {
        begun.push(offset);
        await sleep(1000);
        await own.append([{ value: `${offset}` }]);
      };
      const options = { signal: stop.signal, commitIntervalMs: 60_000 };
      const codeOf = (worker: Promise<void>) =>
        worker.then(() => "resolved").catch(({ code }) => code);
      const ended = codeOf(own.group("g").work("jobs", handle, options));
      await until(() => begun.length === 5);
      if (when !== "alone") stop.abort();
      const closed = own.close();
      expect(await codeOf(own.group("late").work("jobs", handle))).toBe("closed");
      await closed;
      expect([await ended, begun, warned]).toEqual(["resolved", numbers(5), []]);
      expect([await client.group("g").committed("jobs"), await client.checkTail()]).toEqual([
        [5],
        5,
      ]);
    })(),
);

test(
  "closing the client waits for a stuck handler only for timeoutMs",
  calm(async (client, _, { connect }) => {
    await fill(client, 1, 3);
    const own = connect({ timeoutMs: 4000 });
    const warned = warnings();
    let isStuck = false;
    const worker = own.group("g").work("jobs", async ({ offset }, { lost }) => {
      isStuck = offset === 1;
      if (isStuck) await sleep(60_000, null, { signal: lost });
    });
    await until(() => isStuck);
    const began = Date.now();
    await own.close();
    expect(Math.round((Date.now() - began) / 1000)).toBe(4);
    await worker;
    await until(() => warned.length > 0);
    expect(warned).toEqual(["CAIRN_PARTITIONS_LOST"]);
    expect(await client.group("g").committed("jobs")).toEqual([1]);
  }),
);

test(
  "without dead letters, a record that keeps failing stops the worker before it",
  calm(async (client) => {
    await fill(client, 1, 10);
    const times: number[] = [];
    const error = new Error("no");
    const work = client.group("g").work("jobs", ({ offset }) => {
      if (offset < 3) return;
      times.push(Date.now());
      throw error;
    });
    expect(await work.catch((thrown) => thrown)).toBe(error);
    const pauses = times.slice(1).map((time, n) => time - (times[n] as number));
    expect(pauses.map((ms) => Math.round(Math.log2(ms / 200)) + 1)).toEqual([1, 2, 3]);
    expect(await client.group("g").committed("jobs")).toEqual([3]);
  }),
);

test(
  "a dead letter keeps key and headers, and names its cause",
  calm(async (client, stop) => {
    await client.createTopic("jobs");
    const values = ['"fails"', "{no json", '"final"', '"flaky"'];
    await client.topic("jobs").append(
      values.map((value) => ({
        key: "k",
        value,
        headers: { via: "web", "cairn-dead-offset": "99" },
      })),
    );
    // The retries together take longer than one handler may.
    const options = {
      deadLetter: "dead",
      signal: stop.signal,
      retries: 4,
      backoffMs: 400,
      rebalanceTimeoutMs: 2000,
    };
    await client.group("g").work(
      client.topic<string>("jobs", { codec: "json" }),
      ({ value }, { attempt }) => {
        if (value === "flaky" && attempt === 2) stop.abort();
        else throw value === "final" ? new RangeError(value) : new Error(value);
      },
      { ...options, isRetryable: (error) => !(error instanceof RangeError) },
    );
    const dead = await deadLetters(client);
    expect(
      dead.map(({ key, value, headers }) => [key, value, headers["cairn-dead-attempts"]]),
    ).toEqual([
      ["k", values[0], "5"],
      ["k", values[1], "1"],
      ["k", values[2], "1"],
    ]);
    expect(dead[0]?.headers).toMatchObject({
      via: "web",
      "cairn-dead-error": "Error: fails",
      "cairn-dead-topic": "jobs",
      "cairn-dead-offset": "0",
    });
    expect(dead[0]?.raw.headers).toHaveLength(9);
    expect(await client.group("g").committed("jobs")).toEqual([4]);
  }),
);

test(
  "a record whose dead letter is refused is not committed",
  calm(async (client) => {
    await client.createTopic("jobs");
    await client.topic("jobs").append([{ value: "x".repeat(21) }]);
    await client.createTopic("dead", { settings: { recordBytesMax: 20 } });
    const work = client
      .group("g")
      .work("jobs", () => Promise.reject("no"), { retries: 0, deadLetter: "dead" });
    expect(await work.catch((error) => [error.code, error.cause])).toEqual([
      "record-too-large",
      "no",
    ]);
    expect(await client.group("g").committed("jobs")).toEqual([0]);
  }),
);

type Work = (tx: Transaction) => unknown;
const never = () => new Promise<never>(() => undefined);
const errorsOf = async (client: CairnClient) =>
  (await deadLetters(client)).map(({ headers }) => headers["cairn-dead-error"]);

test(
  "a call that hangs or waits for its retry holds up no other partition, and ends as a dead letter",
  calm(async (client, stop) => {
    await fill(client, 3, 2);
    const seen: string[] = [];
    const signals: AbortSignal[] = [];
    await client.group("g").work(
      "jobs",
      ({ partition, offset }, { attempt, lost }) => {
        if (seen.push(`${partition}/${offset}#${attempt}`) === 8) stop.abort();
        if (offset > 0 || partition === 2) return null;
        if (partition === 1) throw new Error("no");
        signals.push(lost);
        return never();
      },
      {
        batchTimeoutMs: 1000,
        retries: 1,
        backoffMs: 4000,
        deadLetter: "dead",
        signal: stop.signal,
      },
    );
    expect(seen.slice(0, 4).sort()).toEqual(["0/0#1", "1/0#1", "2/0#1", "2/1#1"]);
    expect(seen.slice(4).sort()).toEqual(["0/0#2", "0/1#1", "1/0#2", "1/1#1"]);
    expect(signals.map(({ reason }) => reason.code)).toEqual(Array(2).fill("deadline-exceeded"));
    expect((await errorsOf(client)).sort()).toEqual([
      "CairnError: the handler has not ended within batchTimeoutMs, 1000 ms",
      "Error: no",
    ]);
    expect(await client.group("g").committed("jobs")).toEqual([2, 2, 2]);
  }),
);

test(
  "a transaction decides whether its record is done, whatever the handler does around it",
  calm(async (client, stop) => {
    await fill(client, 1, 6);
    await client.createTopic("out");
    const failures: string[] = [];
    const hanging = client.topic("out", { codec: { encode: never, decode: never } });
    const ways: ((commit: (inside?: Work) => Promise<unknown>) => unknown)[] = [
      (commit) => commit().then(() => Promise.reject(new Error("after"))),
      (commit) => commit().then(never),
      (commit) => sleep(1500).then(() => commit()),
      (commit) => commit((tx) => tx.topic(hanging).append([{ value: 1 as never }])),
      (commit) => void commit(() => Promise.reject(new Error("inside"))).catch(() => null),
      (commit) => void commit().then(() => stop.abort()),
    ];
    await client.group("g").work(
      "jobs",
      ({ offset, value }, consumes) =>
        ways[offset]?.((inside) =>
          client.transaction(
            (tx) =>
              tx
                .topic("out")
                .append([{ value }])
                .then(() => inside?.(tx)),
            { consumes },
          ),
        ),
      {
        batchTimeoutMs: 1000,
        retries: 1,
        deadLetter: "dead",
        signal: stop.signal,
        onError: (_, { offset }) => failures.push(`${offset}`),
      },
    );
    const outputs: string[] = [];
    for await (const record of client.topic("out").read()) outputs.push(record.text());
    const dead = (await deadLetters(client)).map(({ value }) => value);
    expect([outputs, dead, failures].map((each) => each.join(""))).toEqual([
      "015",
      "234",
      "01223344",
    ]);
  }),
);

test(
  "work rejects if another function of the program fails or hangs",
  calm(async (client) => {
    await fill(client, 1, 1);
    const refuse = () => Promise.reject(new Error("rejected"));
    const hanging = client.topic("jobs", { codec: { encode: never, decode: never } });
    const errors: string[] = [];
    for (const [topic, options] of [
      ["jobs", { onError: refuse }],
      ["jobs", { isRetryable: refuse }],
      ["jobs", { isRetryable: never }],
      ["jobs", { onError: never, isRetryable: async () => false }],
      [hanging, { retries: 0 }],
    ] as const) {
      const fail = () => Promise.reject(new Error("handler"));
      const given = { batchTimeoutMs: 1000, retries: 100, ...options };
      await client
        .group("g")
        .work(topic, fail, given)
        .catch(({ message }) => errors.push(message));
    }
    expect(errors.map((message) => message.split(" has not ended")[0])).toEqual([
      ...["rejected", "rejected", "isRetryable", "handler", "the handler"],
    ]);
    expect(await client.group("g").committed("jobs")).toEqual([]);
  }),
);

test(
  "a hanging call delays the handover of its own partition only, and is not blamed for that",
  calm(async (client, stop, { connect }) => {
    await fill(client, 2, 1);
    const options = { rebalanceTimeoutMs: 1000, batchTimeoutMs: 6000, retries: 0, concurrency: 2 };
    const signals: AbortSignal[] = [];
    const first = client.group("g").work("jobs", (_, { lost }) => signals.push(lost) && never(), {
      ...options,
      signal: stop.signal,
    });
    await until(() => signals.length === 2);
    await connect()
      .group("g")
      .work("jobs", () => stop.abort(), { signal: stop.signal });
    expect(signals.map(({ aborted }) => aborted).sort()).toEqual([false, true]);
    await first;
  }),
);

test.each([
  [false, 1, 0],
  [true, 3, 1],
])(
  "a record whose every call loses the partition ends (looks at lost: %s)",
  async (looks, calls, dead) => {
    const cuts = numbers(3).map(
      (n) => ({ kind: "cut-off", atMs: 1000 + n * 4000, forMs: 2000, process: 0 }) as const,
    );
    await simulateApp({ seed: "1", faults: cuts, mayMiss: !looks }, async ({ connect, spawn }) => {
      const [client, stop] = [connect(), new AbortController()];
      await fill(client, 1, 1);
      let count = 0;
      const handler = async (_: unknown, delivery: Delivery) => {
        count++;
        if (looks) await until(() => delivery.lost.aborted);
        else await sleep(2500);
      };
      const options = {
        sessionTimeoutMs: 1000,
        retries: 0,
        deadLetter: "dead",
        signal: stop.signal,
      };
      void spawn("worker", () =>
        connect({ attemptTimeoutMs: 200 }).group("g").work("jobs", handler, options),
      );
      await until(async () => (await client.group("g").committed("jobs"))[0] === 1);
      expect([count, (await deadLetters(client)).length]).toEqual([calls, dead]);
    });
  },
);

test(
  "partitions run in parallel up to the limit, and a handover repeats nothing",
  calm(async (client, stop, { connect }) => {
    await fill(client, 4, 40);
    const seen = numbers(4).map((): number[] => []);
    const most = [0, 0];
    const work = (nth: number) => {
      let running = 0;
      return connect()
        .group("g")
        .work(
          "jobs",
          async ({ partition, offset }) => {
            most[nth] = Math.max(most[nth] ?? 0, ++running);
            await sleep(200);
            running--;
            seen[partition]?.push(offset);
            if (seen.flat().length === 160) stop.abort();
          },
          { concurrency: 3, signal: stop.signal, rebalanceTimeoutMs: 2000 },
        );
    };
    await Promise.all([work(0), sleep(4000).then(() => work(1))]);
    expect(most).toEqual([3, 2]);
    expect(seen).toEqual(seen.map(() => numbers(40)));
  }),
);

test(
  "a stuck partition with a long backlog does not starve the others",
  calm(async (client, stop) => {
    await client.createTopic("jobs", { partitions: 2 });
    const jobs = client.topic("jobs");
    for (const _ of numbers(12))
      await jobs.append([{ value: new Uint8Array(500_000) }], { partition: 0 });
    const seen: string[] = [];
    await client.group("g").work(
      jobs,
      async ({ partition, offset }) => {
        if (partition === 0 && offset === 0) {
          await sleep(500);
          await jobs.append([{ value: "late" }], { partition: 1 });
          await until(() => seen.length > 0);
        }
        if (seen.push(`${partition}/${offset}`) === 13) stop.abort();
      },
      { concurrency: 2, signal: stop.signal },
    );
    expect(seen).toEqual(["1/0", ...numbers(12).map((n) => `0/${n}`)]);
  }),
);

test(
  "a start at the end skips only what was there at the first start",
  calm(async (client, stop) => {
    await fill(client, 1, 5);
    const seen: string[] = [];
    const work = (signal: AbortSignal) =>
      client
        .group("g")
        .work("jobs", ({ partition, offset }) => seen.push(`${partition}/${offset}`), {
          from: "latest",
          signal,
        });
    await work(AbortSignal.timeout(5000));
    await fill(client, 1, 1);
    const second = work(stop.signal);
    await until(() => seen.length === 1);
    await client.configureTopic("jobs", { partitions: 2 });
    await client.topic("jobs").append([{ value: "new" }], { partition: 1 });
    await until(() => seen.length === 2);
    stop.abort();
    await second;
    await client.configureTopic("jobs", { partitions: 4 });
    await client.group("g").reset("jobs", "latest", { partition: 3 });
    await client.topic("jobs").append([{ value: "while it is stopped" }], { partition: 2 });
    await work(AbortSignal.timeout(5000));
    await client.deleteTopic("jobs");
    await fill(client, 1, 1);
    await work(AbortSignal.timeout(5000));
    expect(seen).toEqual(["0/5", "1/0", "2/0", "0/0"]);
  }),
);

test(
  "a start at the end is stored before the worker is ready, and keeps an operator's offset",
  calm(async (client, stop) => {
    await fill(client, 2, 5);
    const group = client.group("g");
    await group.reset("jobs", 2, { partition: 0, create: true });
    const worker = group.work("jobs", () => sleep(1000), { from: "latest", signal: stop.signal });
    while (!worker.isReady) await sleep(1);
    expect(await group.committed("jobs")).toEqual([2, 5]);
    stop.abort();
    await worker;
  }),
);

test.each(["killed", "stopped just after its topic appears"])(
  "a start at the end beside another member holds if the worker is %s",
  (how) =>
    calm(async (client, stop, { connect }) => {
      if (how === "killed") await fill(client, 2, 5);
      const other = client.group("g").work("default", () => undefined, { signal: stop.signal });
      await until(() => other.isReady);
      const [own, early] = [connect(), new AbortController()];
      const options = { from: "latest", commitIntervalMs: 60_000, signal: early.signal } as const;
      const worker = own.group("g").work("jobs", () => undefined, options);
      while (!worker.isReady) await sleep(1);
      if (how === "killed") own.destroy();
      else await client.createTopic("jobs", { partitions: 2 }).then(() => early.abort());
      await worker.catch(() => undefined);
      expect(await client.group("g").committed("jobs")).toEqual(how === "killed" ? [5, 5] : [0, 0]);
      stop.abort();
      await other;
    })(),
);

test(
  "a worker without a partition gets ready, but at the end of a topic only once its owner commits",
  calm(async (client, stop) => {
    const [{ signal }, warned] = [stop, warnings("message")];
    await client.createTopic("jobs");
    const workers = [];
    for (const from of ["earliest", "earliest", "latest"] as const) {
      const options = { from, sessionTimeoutMs: 3000, signal };
      workers.push(client.group("g").work("jobs", () => undefined, options));
      await sleep(10_000);
    }
    expect(workers.map(({ isReady }) => isReady)).toEqual([true, true, false]);
    expect(warned).toEqual([expect.stringContaining("is not ready: other members own jobs")]);
    await client.topic("jobs").append([{ value: "first" }]);
    await sleep(5000);
    expect(workers.map(({ isReady }) => isReady)).toEqual([true, true, true]);
    expect(await client.group("g").committed("jobs")).toEqual([1]);
    stop.abort();
  }),
);

test.each(numbers(cases(4)))(
  "under the faults of seed %i, each record is handled or dead, in order",
  async (seed) => {
    await simulateApp(seed, async ({ connect, spawn }) => {
      const client = connect({ timeoutMs: 60_000 });
      await fill(client, 3, 30);
      const next = [0, 0, 0];
      const handled = new Set<string>();
      let skips = 0;
      for (const name of ["a", "b"]) {
        void spawn(name, () =>
          connect()
            .group("g")
            .work(
              "jobs",
              async ({ partition, offset }) => {
                if (offset > (next[partition] as number)) skips++;
                await sleep(100);
                next[partition] = Math.max(next[partition] as number, offset + 1);
                if (Math.random() < 0.4) throw new Error("flaky");
                handled.add(`${partition}/${offset}`);
              },
              {
                concurrency: 2,
                retries: 1,
                backoffMs: 50,
                deadLetter: "dead",
                sessionTimeoutMs: 2500,
              },
            ),
        );
      }
      await until(async () => `${await client.group("g").committed("jobs")}` === "30,30,30");
      for (const { headers } of await deadLetters(client))
        handled.add(`${headers["cairn-dead-partition"]}/${headers["cairn-dead-offset"]}`);
      expect([handled.size, skips]).toEqual([90, 0]);
    });
  },
);

test(
  "a loop over batches can commit part of one",
  calm(async (client) => {
    await fill(client, 1, 100);
    for await (const batch of client.group("g").consume(["jobs"])) {
      expect(await batch.commit(101).catch(({ code }) => code)).toBe("malformed");
      await batch.commit(60);
      expect(await client.group("g").committed("jobs")).toEqual([60]);
      await batch.commit(30);
      break;
    }
    expect(await client.group("g").committed("jobs")).toEqual([60]);
  }),
);
