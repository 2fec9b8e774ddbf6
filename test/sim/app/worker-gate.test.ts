// Pauses, rate limits and the status of workers, against a simulated cluster.

import { setTimeout as sleep } from "node:timers/promises";
import { type Attributes, metrics } from "@opentelemetry/api";
import { expect, onTestFinished, test } from "vitest";

import type { RunningWorker, WorkOptions } from "../../../src/client/client.ts";
import { alone, fill, numbers, until } from "./worker-tools.ts";

test(
  "a paused worker finishes and commits its calls, begins no other, and stays in its group",
  alone(async (client, stop) => {
    await fill(client, 1, 10);
    const [group, states, seen] = [client.group("g"), [] as string[], [] as number[]];
    const worker: RunningWorker = group.work(
      "jobs",
      async ({ offset }) => {
        if (offset === 3) worker.pause();
        await sleep(100);
        seen.push(offset);
      },
      { sessionTimeoutMs: 2000, onState: (state) => void states.push(state), signal: stop.signal },
    );
    worker.pause();
    await sleep(5000);
    const { members } = await group.describe();
    expect([seen, members.length, worker.isReady]).toEqual([[], 1, true]);
    worker.resume();
    await sleep(60_000);
    expect([seen, await group.committed("jobs")]).toEqual([numbers(4), [4]]);
    expect((await group.describe()).members).toEqual(members);
    worker.pause();
    worker.resume();
    worker.resume();
    await until(() => seen.length === 10);
    stop.abort();
    await worker;
    worker.pause();
    expect(states).toEqual(["paused", "running", "paused", "running", "stopped"]);
    expect([seen, worker.state]).toEqual([numbers(10), "stopped"]);
  }),
);

test(
  "a paused worker hands partitions over, and stops, without a call",
  alone(async (client, stop, { connect }) => {
    await fill(client, 2, 5);
    const paused = client.group("g").work("jobs", () => null, { signal: stop.signal });
    paused.pause();
    await until(() => paused.isReady);
    const other = connect()
      .group("g")
      .work("jobs", () => null);
    await until(() => other.counts.done === 5);
    stop.abort();
    await paused;
    await until(() => other.counts.done === 10);
    expect(paused.counts.done).toBe(0);
  }),
);

test(
  "a rate limit holds in every period, counts retries, and saves nothing up",
  alone(async (client) => {
    await fill(client, 3, 20);
    const times: number[] = [];
    const worker = client.group("g").work(
      "jobs",
      ({ offset }, { attempt }) => {
        times.push(performance.now());
        if (offset % 5 === 0 && attempt === 1) throw new Error("flaky");
      },
      { order: "key", concurrency: 50, rateLimit: { calls: 7, perMs: 1000 }, onError: () => null },
    );
    await until(() => worker.counts.done === 60);
    const firstMs = (times.at(-1) as number) - (times[0] as number);
    expect([times.length, Math.round(firstMs / 1000)]).toEqual([72, 10]);
    await sleep(60_000);
    await fill(client, 3, 20);
    await until(() => worker.counts.done === 120);
    const periods = times.slice(7).map((time, n) => time - (times[n] as number));
    expect(Math.min(...periods)).toBeGreaterThanOrEqual(1000);
  }),
);

test(
  "work rejects for an invalid option of the gate, and if onState fails",
  alone(async (client) => {
    await fill(client, 1, 1);
    const refuse = () => {
      throw new Error("refused");
    };
    const errors: string[] = [];
    for (const options of [
      { rateLimit: 5 },
      { rateLimit: { calls: 0, perMs: 1 } },
      { rateLimit: { calls: 1 } },
      { rateLimit: { max: 1, duration: 1000 } },
      { outagePatienceMs: -1 },
      { onState: refuse },
    ]) {
      const worker = client.group("g").work("jobs", () => null, options as WorkOptions);
      worker.pause();
      await worker.catch(({ code, message }) => errors.push(code ?? message));
    }
    expect(errors).toEqual([...Array(5).fill("malformed"), "refused"]);
  }),
);

test("the state and the counts are metrics of OpenTelemetry", () => {
  const sums: Record<string, number> = {};
  const create = (name: string) => ({
    add(value: number, attributes: Attributes) {
      const series = [name, ...Object.values(attributes)].join(" ");
      sums[series] = (sums[series] ?? 0) + value;
    },
  });
  const meter = { createCounter: create, createUpDownCounter: create };
  metrics.setGlobalMeterProvider({ getMeter: () => meter as never });
  onTestFinished(() => metrics.disable());
  return alone(async (client, stop) => {
    await fill(client, 1, 30);
    let isUp = false;
    const worker = client.group("g").work("jobs", () => isUp || Promise.reject("down"), {
      deadLetter: "dead",
      onError: () => null,
      signal: stop.signal,
    });
    await until(() => worker.state === "outage");
    expect(sums).toMatchObject({ "cairn.workers g running": 0, "cairn.workers g outage": 1 });
    isUp = true;
    await until(() => worker.counts.done === 20);
    stop.abort();
    await worker;
    expect(sums).toEqual({
      "cairn.workers g running": 0,
      "cairn.workers g outage": 0,
      "cairn.worker.outcomes g done": 20,
      "cairn.worker.outcomes g dead": 10,
      "cairn.worker.outcomes g failed": worker.counts.failed,
    });
  })();
});
