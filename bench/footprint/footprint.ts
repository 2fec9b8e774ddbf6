// The memory of nodes that have 256 MB, under a small team's load from librdkafka: 200 single appends a
// second to 50 partitions with ten consumers in two groups, then a burst, a replay and a backup.
// It fails if a node ends, a record is refused, or a reader misses one.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { REPOSITORY } from "../kafka/brokers.ts";
import { Kcat, type KcatProcess, succeeds } from "../kafka/kcat.ts";
import { type Row, row, type Size } from "../row.ts";
import { MEMORY_BYTES, SmallAgents } from "./agents.ts";

export const FOOTPRINT_PARTS = { one: 1, three: 3 } as const;

export interface FootprintFlags {
  readonly against?: string;
  readonly cgroup?: string;
}

const TOPICS = ["t0", "t1", "t2", "t3", "t4"];
const GROUPS = ["g0", "g1"];
/** For each topic. */
const STEADY_EVERY_MS = 25;
const BURST_RECORDS = 40_000;
const SINGLES = {
  "batch.num.messages": 1,
  "linger.ms": 0,
  "queue.buffering.max.messages": 500,
  "max.in.flight": 12,
};
const SIZES = {
  quick: { steadyMs: 5000, idleMs: 45_000 },
  usual: { steadyMs: 60_000, idleMs: 120_000 },
};

type Figures = [what: string, value: number, unit: string][];

export async function runFootprintBench(
  size: Size,
  only: readonly string[] | null,
  { against, cgroup }: FootprintFlags,
): Promise<Row[]> {
  const rows: Row[] = [];
  for (const [part, count] of Object.entries(FOOTPRINT_PARTS)) {
    if (only !== null && !only.includes(part)) continue;
    const measure = (build: string) => new Load(build, size).run(count, cgroup);
    const own = await measure(REPOSITORY);
    const other = against === undefined ? null : await measure(path.resolve(against));
    for (const [nth, [what, value, unit]] of own.entries()) {
      const name = `${count === 1 ? "one node" : "largest of three"}: ${what}`;
      if (other !== null) rows.push(row("footprint", name, value, unit, against, other[nth]?.[1]));
      else
        rows.push(
          row(
            "footprint",
            name,
            value,
            unit,
            unit === "MiB" ? "the limit" : null,
            MEMORY_BYTES / 2 ** 20,
          ),
        );
    }
  }
  return rows;
}

class Load {
  readonly #agents: SmallAgents;
  readonly #sizes: (typeof SIZES)["usual"];
  readonly #clients: KcatProcess[] = [];
  readonly #figures: Figures = [];
  #consumed = 0;
  #anonymousPeak = 0;

  constructor(build: string, size: Size) {
    this.#agents = new SmallAgents(mkdtempSync(path.join(tmpdir(), "cairn-bench-")), build);
    this.#sizes = size === "quick" ? SIZES.quick : SIZES.usual;
  }

  async run(count: number, cgroup: string | undefined): Promise<Figures> {
    const over = new AbortController();
    const interrupt = () => over.abort();
    process.once("SIGINT", interrupt).once("SIGTERM", interrupt);
    try {
      await this.#agents.start(count, cgroup);
      await Promise.race([this.#phases(), this.#watch(over.signal)]);
      return this.#figures;
    } finally {
      over.abort();
      process.off("SIGINT", interrupt).off("SIGTERM", interrupt);
      for (const client of this.#clients) client.kill("SIGKILL");
      await this.#agents.end();
      rmSync(this.#agents.folder, { recursive: true, force: true });
    }
  }

  async #watch(signal: AbortSignal): Promise<never> {
    for (;;) {
      await sleep(50, undefined, { signal });
      this.#anonymousPeak = Math.max(this.#anonymousPeak, this.#agents.mebibytes("RssAnon"));
    }
  }

  async #phases(): Promise<void> {
    const agents = this.#agents;
    const kcat = new Kcat(agents.brokers, agents.folder);
    const steadyRecords = this.#sizes.steadyMs / STEADY_EVERY_MS;
    for (const topic of TOPICS) await agents.run("topics", "create", topic, "--partitions=10");
    await sleep(10_000);
    this.#note("at the start");
    for (const group of GROUPS) for (const _ of TOPICS) this.#consume(kcat, group);
    await this.#produce(kcat, steadyRecords, STEADY_EVERY_MS);
    this.#note("under the steady load");
    const began = performance.now();
    await this.#produce(kcat, BURST_RECORDS, 0);
    const rate = (1000 * TOPICS.length * BURST_RECORDS) / (performance.now() - began);
    this.#note("after the burst");
    const records = steadyRecords + BURST_RECORDS;
    if ((await kcat.read("t0")) !== records) throw new Error("the replay has missed records");
    this.#note("after the replay");
    await agents.run("backup", "--to", path.join(agents.folder, "backup"));
    this.#note("after the backup");
    await sleep(this.#sizes.idleMs);
    this.#note("idle again");
    if (this.#consumed < records * TOPICS.length * GROUPS.length)
      throw new Error("the consumers have missed records");
    for (const line of agents.warnings) process.stderr.write(`${line}\n`);
    this.#figures.push(
      ["resident at the peak", agents.mebibytes("VmHWM"), "MiB"],
      ["anonymous at the peak", this.#anonymousPeak, "MiB"],
      ["appends in the burst", rate, "a second"],
      ["warnings about memory", agents.warnings.length, "lines"],
    );
  }

  #consume(kcat: Kcat, group: string): void {
    const consumer = kcat.start(["-u", "-f", ".", "-G", group, ...TOPICS], {
      "auto.offset.reset": "earliest",
    });
    this.#clients.push(consumer);
    consumer.stdout.on("data", ({ length }: Buffer) => {
      this.#consumed += length;
    });
  }

  async #produce(kcat: Kcat, count: number, everyMs: number): Promise<void> {
    const producers = TOPICS.map((topic) => kcat.start(["-P", "-K:", "-t", topic], SINGLES));
    this.#clients.push(...producers);
    const feed = async ({ stdin }: KcatProcess) => {
      // `succeeds` reports a producer that has ended.
      stdin.on("error", () => undefined);
      for (let nth = 0, began = performance.now(); nth < count; nth++) {
        stdin.write(`${nth}:${String(nth).padStart(200, "0")}\n`);
        if (everyMs > 0) await sleep(Math.max(0, began + nth * everyMs - performance.now()));
      }
      stdin.end();
    };
    await Promise.all([...producers.map(succeeds), ...producers.map(feed)]);
  }

  #note(when: string): void {
    const mebibytes = this.#agents.mebibytes("VmRSS");
    process.stderr.write(`${Math.round(mebibytes)} MiB ${when}\n`);
    this.#figures.push([`resident ${when}`, mebibytes, "MiB"]);
  }
}
