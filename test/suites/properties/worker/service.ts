// Runs the service of a story in the simulator, and records what its handlers did.

import { setTimeout as sleep } from "node:timers/promises";
import type { AppTools } from "../../../../sim/sim.ts";
import type { CairnClient, Delivery, TopicRecord } from "../../../../src/client/client.ts";
import type { Story, Version } from "./story.ts";

export interface Life {
  readonly version: Version;
  end?: { readonly atMs: number; readonly wasStopping: boolean };
}

export interface Call {
  /** The record's number in the story. */
  readonly n: number;
  readonly place: string;
  readonly life: Life;
  readonly atMs: number;
  succeededAtMs?: number;
}

/** From SIGTERM to SIGKILL. */
const GRACE_MS = 3000;
const POLL_MS = 500;
const KILLS_MAX = 15;

export class Service {
  readonly calls: Call[] = [];
  readonly lives: Life[] = [];
  /** The records that a canary has failed. */
  readonly rejected = new Set<number>();
  letters: number[] = [];
  receipts: number[] = [];
  kills = 0;
  fixedAtMs = Infinity;
  /** When the latest process started. */
  startedAtMs = 0;
  /** When a record first failed its last quick retry, from the start of the run. */
  givenUpAfterMs: number | undefined;
  readonly #beganAtMs = Date.now();
  readonly #story: Story;
  readonly #tools: AppTools;
  readonly #client: CairnClient;

  constructor(story: Story, tools: AppTools) {
    this.#story = story;
    this.#tools = tools;
    this.#client = tools.connect();
  }

  async run(): Promise<void> {
    const [{ event, stable }, { spawn }] = [this.#story, this.#tools];
    await this.#createTopics();
    if (event !== "failing-canary") await this.#fill();
    for (const name of event === "two-slow-processes" ? ["a", "b"] : ["a"]) {
      let starts = 0;
      void spawn(name, () => this.#live(name, starts++));
    }
    if (event === "failing-canary") await this.#tryCanary();
    await this.#drain();
    this.letters = await this.#read("dead");
    const [delayMs] = stable.retryDelaysMs;
    if (delayMs !== undefined) {
      this.fixedAtMs = Date.now();
      const delay = delayMs % 1000 === 0 ? `${delayMs / 1000}s` : `${delayMs}ms`;
      await this.#client.replayDeadLetters("dead", { to: `g.retry-${delay}.jobs` });
      await this.#drain();
    }
    this.receipts = await this.#read("receipts");
  }

  async #createTopics(): Promise<void> {
    const { topic, partitions } = this.#story;
    const settings = {
      cleanup: topic === "compacted" ? "compact" : "delete",
      retentionMs: topic === "with-retention" ? 3_600_000 : null,
    } as const;
    await this.#client.createTopic("jobs", { partitions, settings });
    for (const name of ["dead", "receipts", "exports"]) await this.#client.createTopic(name);
    await this.#client.topic("exports").append(Array(6).fill({ value: "" }));
  }

  async #fill(): Promise<void> {
    const [{ records, partitions, topic }, client] = [this.#story, this.#client];
    for (let partition = 0; partition < partitions; partition++) {
      const own = records.flatMap((record, n) =>
        record.partition === partition ? [{ key: record.key, value: `${n}` }] : [],
      );
      for (const part of [own.slice(0, 5), own.slice(5)]) {
        if (topic !== "transactional") await client.topic("jobs").append(part, { partition });
        else await client.transaction((tx) => tx.topic("jobs").append(part, { partition }));
      }
    }
  }

  async #live(instance: string, nth: number): Promise<void> {
    const [{ event, stable, next }, { connect, crash, onCrash }] = [this.#story, this.#tools];
    if (event === "two-slow-processes" && nth > 0) await sleep(2200);
    const isReplaced = event === "deploy-and-go-back" && nth < 2;
    const life: Life = { version: isReplaced && nth === 1 ? next : stable };
    const [client, stop] = [connect(), new AbortController()];
    this.lives.push(life);
    this.startedAtMs = Date.now();
    onCrash(() => {
      life.end = { atMs: Date.now(), wasStopping: stop.signal.aborted };
    });
    if (event === "two-bad-starts" && nth < 2) setTimeout(crash, 450);
    if (isReplaced) {
      setTimeout(() => stop.abort(), 2500);
      setTimeout(crash, 2500 + GRACE_MS);
    }
    // Another worker of the process, with long calls.
    void client.group("exports").work("exports", () => sleep(3000), { instance });
    await client
      .group("g")
      .work("jobs", (record, delivery) => this.#handle(client, life, record, delivery), {
        ...life.version,
        instance,
        deadLetter: "dead",
        sessionTimeoutMs: event === "two-slow-processes" ? 1500 : 30_000,
        signal: stop.signal,
      });
    await crash();
  }

  async #handle(
    client: CairnClient,
    life: Life,
    record: TopicRecord,
    delivery: Delivery,
  ): Promise<void> {
    const { records, callMs, killMs, isExactlyOnce } = this.#story;
    const [n, { topic, partition, offset }] = [Number(record.text()), delivery];
    const call: Call = { n, place: `${topic}/${partition}@${offset}`, life, atMs: Date.now() };
    const first = this.calls.find((each) => each.n === n) ?? call;
    const way = call.atMs < this.fixedAtMs ? records[n]?.way : "healthy";
    this.calls.push(call);
    if (way === "kills") {
      if (killMs > 0) await sleep(killMs);
      this.kills++;
      await this.#tools.crash();
    }
    if (way === "hangs-once" && call === first) await new Promise(() => undefined);
    if (way === "broken" || (way === "flaky" && call.atMs < first.atMs + 1000)) {
      if (delivery.attempt > life.version.retries)
        this.givenUpAfterMs ??= call.atMs - this.#beganAtMs;
      throw new Error(way);
    }
    if (callMs > 0) await sleep(callMs);
    if (isExactlyOnce)
      await client.transaction((tx) => tx.topic("receipts").append([{ value: `${n}` }]), {
        consumes: delivery,
        timeoutMs: 2000,
      });
    call.succeededAtMs = Date.now();
  }

  /** The next version joins for two seconds, and fails at every record. */
  async #tryCanary(): Promise<void> {
    const reject = (record: TopicRecord) => {
      this.rejected.add(Number(record.text()));
      throw new Error("a bug of the next version");
    };
    await sleep(POLL_MS);
    const options = { ...this.#story.next, deadLetter: "dead", signal: AbortSignal.timeout(2000) };
    const canary = this.#tools.connect().group("g").work("jobs", reject, options);
    await sleep(POLL_MS);
    await Promise.all([this.#fill(), canary]);
  }

  /** Waits until the group has nothing left in any of its topics. The effects are judged afterwards. */
  async #drain(): Promise<void> {
    for (;;) {
      await sleep(POLL_MS);
      const { positions } = await this.#client.group("g").describe();
      if (this.kills > KILLS_MAX) throw new Error("crashes: the killing record is not found");
      if (positions.every(({ offset, endOffset }) => (offset ?? 0) >= endOffset)) return;
    }
  }

  async #read(topic: string): Promise<number[]> {
    const all: number[] = [];
    for await (const record of this.#client.topic(topic).read()) all.push(Number(record.text()));
    return all;
  }
}
