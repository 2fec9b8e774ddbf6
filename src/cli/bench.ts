// `cairn bench`: measures the throughput and latency of a running cluster from this machine. `npm
// run bench` measures the code itself.

import { randomBytes } from "node:crypto";
import { createHistogram, type RecordableHistogram } from "node:perf_hooks";
import { stopperOf, within } from "../client/abort-signals.ts";
import { type CairnClient, CairnError } from "../client/client.ts";
import { grouped } from "../core/base/encoding/counts.ts";
import { DEFAULT_TOPIC } from "../core/entries/topics.ts";
import { CommandError, EXIT } from "../terminal/exit.ts";
import { Output, ProgressBar, paint, Rate } from "../terminal/terminal.ts";
import { connectTo, describeCairnError, findTarget } from "./connect.ts";
import type { ClusterFlags } from "./hints.ts";

export interface BenchFlags extends ClusterFlags {
  readonly seconds: string;
  readonly clients: string;
  readonly json?: boolean;
}

export interface BenchAppendFlags extends BenchFlags {
  readonly size: string;
  readonly batch: string;
}

const SECONDS_MAX = 3_600;
const CLIENTS_MAX = 1_000;
const SIZE_MAX = 1024 * 1024;
const BATCH_MAX = 10_000;
/** The size limit of one append, so that every cluster accepts it. */
const APPEND_BYTES_MAX = 1024 * 1024;
const PROGRESS_EVERY_MS = 200;
/** The retention of the benchmark's topic, which empties it if the command is killed before it cleans up. */
const OWN_RETENTION_MS = 3_600_000;
/** What `bench read` appends if there is nothing to read. */
const FILL = { appends: 32, batch: 2048, size: 256 } as const;

/** What was done, and the latency of each operation. */
interface Load {
  records: number;
  bytes: number;
  seconds: number;
  readonly micros: RecordableHistogram;
}

/** How long to measure. The signal ends it earlier. */
interface Span {
  readonly seconds: number;
  readonly signal: AbortSignal;
}

export async function runBenchAppend(flags: BenchAppendFlags): Promise<void> {
  const size = bounded("--size", flags.size, 1, SIZE_MAX);
  const batch = bounded("--batch", flags.batch, 1, BATCH_MAX);
  if (size * batch > APPEND_BYTES_MAX) {
    const most = `an append has ${grouped(APPEND_BYTES_MAX)} bytes at most`;
    throw new CommandError(`--size, --batch: ${batch} x ${size} bytes: ${most}`, EXIT.usage);
  }
  await run("append", flags, (clients, span) => {
    const records = randomRecords(batch, size);
    return withOwnTopic(clients, (topic) =>
      underLoad(clients, span, async (client, load) => {
        const begun = performance.now();
        await client.topic(topic).append(records);
        load.micros.record(microsSince(begun));
        load.records += batch;
        load.bytes += batch * size;
      }),
    );
  });
}

/** Each client reads a whole topic repeatedly. The latency is the time to the first record. */
export async function runBenchRead(flags: BenchFlags): Promise<void> {
  await run("read", flags, async (clients, span) => {
    const measure = (topic: string): Promise<Load> =>
      underLoad(clients, span, async (client, load, signal) => {
        let begun: number | null = performance.now();
        for await (const { value } of client.topic(topic).read({ signal })) {
          if (begun !== null) load.micros.record(microsSince(begun));
          begun = null;
          load.records++;
          load.bytes += value.length;
        }
      });
    const first = clients[0] as CairnClient;
    const { startOffset, endOffset } = await first.status();
    if (startOffset < endOffset) return measure(DEFAULT_TOPIC);
    return withOwnTopic(clients, async (topic) => {
      const records = randomRecords(FILL.batch, FILL.size);
      for (let done = 0; done < FILL.appends; done++) await first.topic(topic).append(records);
      return measure(topic);
    });
  });
}

/** Random values can be sent again and again, because the log does not compress them. */
function randomRecords(count: number, size: number): { value: Buffer }[] {
  return Array.from({ length: count }, () => ({ value: randomBytes(size) }));
}

type Bench = (clients: readonly CairnClient[], span: Span) => Promise<Load>;

async function run(what: "append" | "read", flags: BenchFlags, bench: Bench): Promise<void> {
  const seconds = bounded("--seconds", flags.seconds, 1, SECONDS_MAX);
  const count = bounded("--clients", flags.clients, 1, CLIENTS_MAX);
  const target = findTarget(flags);
  const interrupted = stopperOf(undefined, ["SIGINT"]);
  const clients = Array.from({ length: count }, () => connectTo(target));
  try {
    // Connects and finds the leader before the measurement starts.
    const { signal } = interrupted;
    await Promise.all(clients.map((client) => client.checkTail({ signal })));
    const load = await bench(clients, { seconds, signal });
    await print(what, factsOf(what, load, clients), flags.json === true);
  } catch (error) {
    if (interrupted.signal.aborted) throw new CommandError("interrupted", EXIT.interrupted);
    throw error instanceof CairnError ? describeCairnError(error, target) : error;
  } finally {
    for (const client of clients) client.destroy();
  }
  if (interrupted.signal.aborted) process.exitCode = EXIT.interrupted;
}

/** Runs `work` with a new topic, and deletes that afterwards. */
async function withOwnTopic(
  clients: readonly CairnClient[],
  work: (topic: string) => Promise<Load>,
): Promise<Load> {
  const [first, topic] = [
    clients[0] as CairnClient,
    `cairn-bench-${randomBytes(4).toString("hex")}`,
  ];
  const settings = { cleanup: "delete", retentionMs: OWN_RETENTION_MS, offload: false } as const;
  await first.createTopic(topic, { partitions: 1, settings });
  try {
    return await work(topic);
  } finally {
    await first.deleteTopic(topic);
  }
}

/** Every client repeats `step` until the time is over. The first error ends the measurement. */
async function underLoad(
  clients: readonly CairnClient[],
  { seconds, signal: interrupted }: Span,
  step: (client: CairnClient, load: Load, signal: AbortSignal) => Promise<void>,
): Promise<Load> {
  const load: Load = { records: 0, bytes: 0, seconds: 0, micros: createHistogram() };
  const progress = new ProgressBar("bench", seconds);
  const rate = new Rate();
  let failure: unknown = null;
  const showing = setInterval(() => {
    const note = `${grouped(load.records)} records, ${grouped(rate.of(load.records))}/s`;
    progress.update(Math.min(seconds, rate.seconds), note);
  }, PROGRESS_EVERY_MS);
  const caller = async (client: CairnClient, signal: AbortSignal) => {
    while (failure === null && !signal.aborted) {
      try {
        await step(client, load, signal);
      } catch (error) {
        if (!signal.aborted) failure ??= error;
      }
    }
  };
  try {
    await within(seconds * 1000, interrupted, (signal) =>
      Promise.all(clients.map((client) => caller(client, signal))),
    );
  } finally {
    clearInterval(showing);
    progress.stop();
  }
  if (failure !== null) throw failure;
  return { ...load, seconds: rate.seconds };
}

const PERCENTILES = [50, 90, 99, 99.9] as const;

function factsOf(
  what: "append" | "read",
  { records, bytes, seconds, micros }: Load,
  clients: readonly CairnClient[],
) {
  const msAt = (percentile: number) => Math.round(micros.percentile(percentile)) / 1000;
  const hasAny = micros.count > 0;
  return {
    bench: what,
    clients: clients.length,
    seconds: Math.round(seconds * 1000) / 1000,
    operations: micros.count,
    records,
    bytes,
    recordsPerSecond: Math.round(records / seconds),
    bytesPerSecond: Math.round(bytes / seconds),
    latencyMs: {
      ...Object.fromEntries(PERCENTILES.map((at) => [`p${at}`, hasAny ? msAt(at) : null])),
      max: hasAny ? micros.max / 1000 : null,
    },
    retries: clients.reduce((sum, client) => sum + client.counts.retries, 0),
    unknownOutcomes: clients.reduce((sum, client) => sum + client.counts.unknownOutcomes, 0),
  };
}

async function print(
  what: "append" | "read",
  facts: ReturnType<typeof factsOf>,
  asJson: boolean,
): Promise<void> {
  const output = new Output();
  if (asJson) {
    await output.line(JSON.stringify(facts));
    await output.flush();
    return;
  }
  const { clients, seconds, operations, records, latencyMs, retries, unknownOutcomes } = facts;
  const megabytes = (facts.bytesPerSecond / 1e6).toFixed(1);
  const timed = what === "append" ? "append" : "first record";
  const latencies = Object.entries(latencyMs).map(([at, ms]) => `${at} ${ms ?? "-"}`);
  const rows: [string, string][] = [
    ["records", `${grouped(records)} in ${seconds.toFixed(1)} s by ${clients} clients`],
    ["speed", `${grouped(facts.recordsPerSecond)} records/s, ${megabytes} MB/s`],
    [what === "append" ? "appends" : "rounds", grouped(operations)],
    [`${timed}, ms`, latencies.join("   ")],
    ["retries", `${retries}, of which ${unknownOutcomes} with an unknown outcome`],
  ];
  const width = Math.max(...rows.map(([name]) => name.length));
  for (const [name, value] of rows) {
    await output.line(`${paint("bold", name.padEnd(width), process.stdout)}  ${value}`);
  }
  await output.flush();
}

function microsSince(begunMs: number): number {
  return Math.max(1, Math.round((performance.now() - begunMs) * 1000));
}

function bounded(flag: string, text: string, least: number, most: number): number {
  const value = Number(text);
  if (/^\d+$/.test(text) && value >= least && value <= most) return value;
  const wanted = `a whole number from ${grouped(least)} to ${grouped(most)}`;
  throw new CommandError(`${flag}: expected ${wanted}, got "${text}"`, EXIT.usage);
}
