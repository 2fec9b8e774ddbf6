// A worker with a backlog and a rate limit, whose database goes down while the cluster has its own faults.
// The worker is also paused now and then. Afterwards it gets a run of bad records. The calls and the log must
// show that:
//
// - errors that name the outage have made no dead letter, even if some records need no database;
// - other errors have set at most ten healthy records aside, and one more for each pause that doubles;
// - the worker has finished all other records by itself;
// - no call began during a pause, or above the rate limit;
// - the bad records have become dead letters. Healthy ones behind them have not waited for the patience.

import type { CairnClient, RunningWorker, TopicRecord } from "../../src/client/client.ts";
import { retryTopicName } from "../../src/client/workers/retry-topics.ts";
import { describeInstant } from "../observe/format.ts";
import { type ProgramOf, WORKERS_PREFIX } from "../plan/programs.ts";
import { outcomeOf, type ProgramEnvironment, sleep } from "./program-host.ts";
import { createOwnTopic, repeat, report } from "./schedule.ts";

/** The manual's promise. It is not imported, so that a change of the product's limit fails. */
const ASIDE_MAX = 10;
const FIRST_PAUSE_MS = 1000;
const RATE_PERIOD_MS = 100;
const DOWN = "the database is down";
const POLL_MS = 100;
/** The patience is this much longer than the outage. */
const SPARE_MS = 500;

export class WorkerOutage {
  readonly #environment: ProgramEnvironment;
  readonly #planned: ProgramOf<"worker-outage">;
  readonly #jobs: string;
  readonly #dead: string;
  readonly #done = new Set<string>();
  readonly #callsMs: number[] = [];
  #downAtMs = Infinity;
  #isPaused = false;

  constructor(environment: ProgramEnvironment, planned: ProgramOf<"worker-outage">, id: number) {
    this.#environment = environment;
    this.#planned = planned;
    this.#jobs = `${WORKERS_PREFIX}backlog-${id}`;
    this.#dead = `${this.#jobs}-dead`;
  }

  async run(): Promise<void> {
    const environment = this.#environment;
    const { atMs, partitions, records, badRecords, recordsBehind } = this.#planned;
    await sleep(atMs);
    const client = environment.connect({ attemptTimeoutMs: 500 });
    if (await createOwnTopic(environment, client, this.#jobs, { partitions })) {
      await this.#append(client, "healthy", records);
      const stop = new AbortController();
      const worker = this.#work(client, stop.signal);
      const operate = async () => {
        await repeat(environment, { ...this.#planned, atMs: 0 }, () => this.#pause(worker));
        await environment.healed;
        await this.#awaitEnds(worker);
        this.#checkAside();
        await this.#append(client, "bad", badRecords);
        await this.#append(client, "behind", recordsBehind);
        await this.#awaitEnds(worker);
        stop.abort();
      };
      await Promise.all([outcomeOf(worker), operate()]);
    }
    client.destroy();
  }

  async #append(client: CairnClient, kind: string, count: number): Promise<void> {
    const records = Array.from({ length: count }, (_, n) => ({
      key: `${n}`,
      value: `${kind} ${n}`,
    }));
    if (count > 0) await outcomeOf(client.topic(this.#jobs).append(records));
  }

  #work(client: CairnClient, signal: AbortSignal): RunningWorker {
    const { order, concurrency, retries, retryDelaysMs, outageMs, rateCalls } = this.#planned;
    return client.group(this.#jobs).work(this.#jobs, (record) => this.#handle(record), {
      order,
      concurrency,
      retries,
      retryDelaysMs,
      backoffMs: 10,
      deadLetter: this.#dead,
      // With records behind the bad ones, the run ends in time only if they need not wait for that hour.
      outagePatienceMs: this.#planned.recordsBehind > 0 ? 3_600_000 : outageMs + SPARE_MS,
      rateLimit: { calls: rateCalls, perMs: RATE_PERIOD_MS },
      sessionTimeoutMs: 3000,
      signal,
    });
  }

  /** The database is needed when a call begins. A call that has got past that may take a while. */
  async #handle(record: TopicRecord): Promise<void> {
    const { downAtCall, outageMs, workMs, isOutageNamed, ignoresEvery } = this.#planned;
    const nowMs = performance.now();
    this.#checkGate(nowMs);
    if (this.#callsMs.push(nowMs) === downAtCall) this.#downAtMs = nowMs;
    const isIgnored = Number(record.text().split(" ")[1]) % ignoresEvery === 1;
    if (nowMs >= this.#downAtMs && nowMs < this.#downAtMs + outageMs && !isIgnored)
      throw new Error(DOWN, isOutageNamed ? { cause: { code: "ECONNREFUSED" } } : {});
    if (record.text().startsWith("bad")) throw new Error("the record is bad");
    await sleep(this.#environment.prng.below(workMs + 1));
    this.#done.add(record.text());
  }

  async #pause(worker: RunningWorker): Promise<void> {
    this.#isPaused = true;
    worker.pause();
    await sleep(this.#environment.prng.below(150));
    this.#isPaused = false;
    worker.resume();
  }

  /** Waits until each record is done or a dead letter. The operator's trims may take some away. */
  async #awaitEnds(worker: RunningWorker): Promise<void> {
    for (; ; await sleep(POLL_MS)) {
      const ended = new Set([...this.#done, ...this.#logged(this.#dead).map(({ text }) => text)]);
      const gone = this.#retryTopics.flatMap((name) => this.#logged(name));
      const hasLostRetries = this.#environment.stage.history.roomTrims.some(({ name }) =>
        this.#retryTopics.includes(name),
      );
      if (hasLostRetries) for (const { text, isTrimmed } of gone) if (isTrimmed) ended.add(text);
      const open = this.#logged(this.#jobs).find(
        ({ text, isTrimmed }) => !isTrimmed && !ended.has(text),
      );
      this.#environment.waitsFor(
        open
          ? `"${open.text}" in ${this.#jobs} is unfinished; the worker is ${worker.state}`
          : null,
      );
      if (open === undefined) return;
    }
  }

  get #retryTopics(): string[] {
    return this.#planned.retryDelaysMs.map((ms) => retryTopicName(this.#jobs, ms, this.#jobs));
  }

  #logged(topic: string): { readonly text: string; readonly isTrimmed: boolean }[] {
    return this.#environment.stage.history
      .loggedRecords(topic)
      .map(({ value, isTrimmed }) => ({ text: Buffer.from(value).toString(), isTrimmed }));
  }

  #checkAside(): void {
    const { outageMs, isOutageNamed } = this.#planned;
    const outage = () =>
      `the database of ${this.#jobs} was down from ${describeInstant(this.#downAtMs * 1000)} to ${describeInstant((this.#downAtMs + outageMs) * 1000)}`;
    if (isOutageNamed) {
      const letters = this.#environment.stage.history
        .loggedRecords(this.#dead)
        .filter(({ headers }) =>
          headers.some(({ value }) => Buffer.from(value).toString() === `Error: ${DOWN}`),
        );
      const but = `${letters.length} healthy records became dead letters`;
      if (letters.length > 0) report(this.#environment, "named-outage-spares", outage(), but);
      return;
    }
    const copies = [this.#dead, ...this.#retryTopics].flatMap((name) => this.#logged(name));
    const { size } = new Set(copies.map(({ text }) => text));
    if (size > ASIDE_MAX + Math.floor(Math.log2(outageMs / FIRST_PAUSE_MS + 1)))
      report(
        this.#environment,
        "outage-spares",
        outage(),
        `${size} healthy records were set aside`,
      );
  }

  #checkGate(nowMs: number): void {
    const { rateCalls } = this.#planned;
    const fail = (but: string) =>
      report(
        this.#environment,
        "gate-holds",
        `a call of ${this.#jobs} began at ${describeInstant(nowMs * 1000)}`,
        but,
      );
    if (this.#isPaused) fail("the worker was paused");
    if ((this.#callsMs.at(-rateCalls) ?? -Infinity) + RATE_PERIOD_MS > nowMs)
      fail(`${rateCalls} others had begun within ${RATE_PERIOD_MS} ms`);
  }
}
