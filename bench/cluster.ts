// `npm run bench -- cluster`: measures three real agents with mTLS and an fsync before every
// acknowledgement, from one client process on the same machine. Where etcd has the same feature,
// three members of etcd are measured in turn. cluster-bed.ts starts the systems, and load.ts
// creates the load.

import { randomBytes } from "node:crypto";
import { closeSync, existsSync, fdatasyncSync, openSync, writeSync } from "node:fs";
import path from "node:path";

import type { Client } from "@grpc/grpc-js";
import { encodeProduceRequest } from "../src/api/proto/log-v1.ts";
import { ProgressBar } from "../src/terminal/terminal.ts";
import { measureLibrary } from "./client-library.ts";
import {
  type Bed,
  cpuMsOf,
  onBed,
  PRODUCE,
  produceOnce,
  residentMiB,
  type Strike,
  type Struck,
} from "./cluster-bed.ts";
import { consume, readBatches } from "./cluster-reads.ts";
import {
  APPEND,
  BATCH_RECORDS,
  batchRequest,
  checked,
  ETCD,
  medianOf,
  onEtcd,
  onLeader,
  type Run,
  type Sample,
  VALUE_BYTES,
} from "./cluster-run.ts";
import { quantile } from "./elections.ts";
import { EtcdCluster, encodePut, PUT, putOnce } from "./etcd.ts";
import {
  ask,
  closedLoop,
  type Load,
  type Loop,
  openChannel,
  outageOf,
  streamLoop,
} from "./load.ts";
import type { Size } from "./row.ts";
import { inBlock, type Row, row } from "./row.ts";
import { buildsOf, compared, countRounds, type Figure, inRound } from "./turns.ts";
import { measureWatchers } from "./watchers.ts";

const CONCURRENCIES = [1, 16, 256] as const;
const LARGE_BYTES = 1024;
const BATCHES_IN_FLIGHT = [16, 64] as const;
const STREAMS = 64;
const STEADY_MS = 600_000;

interface Part {
  /**
   * Whether each round measures the whole part. Otherwise each case alternates with another system.
   */
  readonly isRepeated?: boolean;
  /** The number of steps for the progress bar. Each takes about the same time. */
  readonly steps: (run: Omit<Run, "bed" | "step">) => number;
  readonly measure: (run: Run) => Promise<Row[]>;
}

/** In the order of the table. `--only` takes these names. */
const PARTS = {
  disk: { steps: () => 1, measure: rawSyncs },
  unary: { steps: ({ rounds }) => 2 * rounds * CONCURRENCIES.length, measure: unary },
  stream: { isRepeated: true, steps: ({ rounds }) => 2 * rounds, measure: produceStreams },
  append: { isRepeated: true, steps: ({ rounds }) => 3 * rounds, measure: appendBatches },
  client: { steps: ({ rounds }) => 2 + 15 * rounds, measure: measureLibrary },
  consume: { isRepeated: true, steps: ({ rounds }) => 7 * rounds, measure: consume },
  read: { isRepeated: true, steps: ({ rounds }) => 3 * rounds, measure: readBatches },
  watchers: { steps: () => 1, measure: async () => measureWatchers() },
  idle: { steps: () => 4, measure: idle },
  failover: { steps: ({ failovers }) => 4 * failovers, measure: failover },
  // Runs only by name, or with --long.
  steady: { steps: () => STEADY_MS / 2000, measure: steady },
} satisfies Record<string, Part>;

export const CLUSTER_PARTS: readonly string[] = Object.keys(PARTS);
const USUAL_PARTS = CLUSTER_PARTS.filter((name) => name !== "steady");

export async function runClusterBench(size: Size, only: readonly string[] | null): Promise<Row[]> {
  const names = only ?? (size === "long" ? ["steady"] : USUAL_PARTS);
  const parts = Object.entries(PARTS).filter(([name]) => names.includes(name));
  const isQuick = size === "quick";
  const sizes = {
    loop: (inFlight: number) => {
      return { inFlight, warmUpMs: 250, measuredMs: isQuick ? 700 : 1000 };
    },
    rounds: isQuick ? 1 : 3,
    warmUpMs: isQuick ? 2_000 : 4_000,
    failovers: isQuick ? 2 : 5,
    idleMs: isQuick ? 3_000 : 5_000,
    isBeside: true,
  };
  const total = parts.reduce((sum, [, { steps }]) => sum + steps(sizes), 0);
  const progress = new ProgressBar("cluster", total, 0);
  let done = 0;
  const hasEtcd = ["unary", "consume", "failover"].some((name) => names.includes(name));
  try {
    return await onBed(hasEtcd, async (bed) => {
      const step = (note: string) => progress.update(++done, note);
      const run: Run = { ...sizes, bed, step };
      await warmUp(run);
      const rows: Row[] = [];
      for (const [name, part] of parts) {
        try {
          rows.push(...(await inRounds(part, run)));
        } catch (error) {
          // The other parts are still worth measuring.
          process.stderr.write(`${name}: ${error instanceof Error ? error.message : error}\n`);
          process.exitCode = 1;
        }
      }
      progress.stop();
      if (hasEtcd) sayEtcd(bed);
      return rows;
    });
  } finally {
    progress.stop();
  }
}

/** Measures a part in several rounds and returns the medians. */
async function inRounds({ isRepeated = false, measure }: Part, run: Run): Promise<Row[]> {
  if (!isRepeated) return measure(run);
  const rounds: Row[][] = [];
  for (let round = 0; round < run.rounds; round++)
    rounds.push(await measure({ ...run, rounds: 1 }));
  return (rounds[0] ?? []).map(({ case: name, unit, reference }) => {
    const same = rounds.flat().filter((one) => one.case === name);
    const value = medianOf(same, (one) => one.value);
    const other = medianOf(same, (one) => one.referenceValue ?? 0);
    return row("cluster", name, value, unit, reference, other);
  });
}

/**
 * The parts that can also measure another build. Two libraries in one process slow each other down
 * unequally, so `uses` compares those, each in a process of its own.
 */
const COMPARED_PARTS = ["unary", "stream", "append", "consume", "read"];

/**
 * Measures this build and the one in `directory` on the same machine, in turn. Each value is the
 * median of the rounds.
 */
export async function runAgainst(
  directory: string,
  size: Size,
  only: readonly string[] | null,
  wanted: number = size === "quick" ? 2 : 6,
): Promise<Row[]> {
  const rounds = countRounds(buildsOf(directory), wanted);
  const mainFile = path.resolve(directory, "dist/src/main.js");
  if (!existsSync(mainFile)) throw new Error(`${mainFile} is missing: build that directory first`);
  const names = only ?? COMPARED_PARTS;
  if (names.includes("client")) throw new Error("compare two libraries with `uses --against`");
  const parts = Object.entries(PARTS).filter(([name]) => names.includes(name));
  const isQuick = size === "quick";
  const sizes = {
    loop: (inFlight: number) => {
      return { inFlight, warmUpMs: 300, measuredMs: isQuick ? 700 : 2000 };
    },
    rounds: 1,
    warmUpMs: isQuick ? 2_000 : 6_000,
    failovers: 2,
    idleMs: 3_000,
    isBeside: false,
  };
  const each = parts.reduce((sum, [, { steps }]) => sum + steps(sizes), 0);
  const progress = new ProgressBar("cluster", 2 * rounds * each, 0);
  let done = 0;
  const step = (note: string) => progress.update(++done, note);
  const compare = async (beds: readonly Bed[]): Promise<Row[]> => {
    const measured = beds.map((): Row[] => []);
    for (const bed of [0, 1].flatMap((round) => inRound(beds, round)))
      await warmUp({ ...sizes, warmUpMs: sizes.warmUpMs / 2, bed, step });
    for (let round = 0; round < rounds; round++)
      // The second build may find a warmer or busier machine.
      for (const [, { measure }] of parts)
        for (const at of inRound([0, 1], round))
          measured[at]?.push(...(await measure({ ...sizes, bed: beds[at] as Bed, step })));
    for (const [at, { cairn }] of beds.entries()) {
      const mib = cairn.pids.reduce((sum, pid) => sum + residentMiB(pid), 0);
      measured[at]?.push(row("cluster", "memory of the three, afterwards", mib, "MiB"));
    }
    const figures = measured.map((rows) =>
      rows.map((one): Figure => [one.case, one.value, one.unit]),
    );
    return compared("cluster", figures, directory);
  };
  try {
    return await onBed(false, (own) => onBed(false, (other) => compare([own, other]), mainFile));
  } finally {
    progress.stop();
  }
}

function sayEtcd({ etcd, etcdVersion }: Bed): void {
  const what =
    etcd instanceof EtcdCluster
      ? `etcd ${etcdVersion}, mutual TLS, in turn with each case that has it`
      : `without etcd: ${etcd.why}`;
  process.stderr.write(`compared with: ${what}\n`);
}

/** Runs load before the measurement, because a new process first compiles and allocates. */
async function warmUp({ bed, warmUpMs }: Run): Promise<void> {
  for (const inFlight of [64, 1]) {
    // With one call at a time V8 compiles late, which must not happen during the measurement.
    const measuredMs = inFlight === 1 ? 3 * warmUpMs : warmUpMs;
    const loop: Loop = { inFlight, warmUpMs: 0, measuredMs };
    await onLeader(bed, (client) => produceLoop(client, loop, VALUE_BYTES));
    await onEtcd(bed, (client) => putLoop(client, loop, VALUE_BYTES));
  }
}

/** How fast a program can write one block and wait until it is durable. */
async function rawSyncs({ bed, loop, step }: Run): Promise<Row[]> {
  step("the disk alone");
  const { measuredMs } = loop(1);
  const fd = openSync(path.join(bed.folder, "raw"), "w");
  const block = randomBytes(4096);
  for (let at = 0; at < 4096; at++) writeSync(fd, block, 0, block.length, at * block.length);
  fdatasyncSync(fd);
  const until = performance.now() + measuredMs;
  let count = 0;
  while (performance.now() < until) {
    writeSync(fd, block, 0, block.length, (count % 4096) * block.length);
    fdatasyncSync(fd);
    count++;
  }
  closeSync(fd);
  const perSecond = (count * 1000) / measuredMs;
  return [row("cluster", "the disk: 4 KiB write + fdatasync", perSecond, "1/s")];
}

// ---- one call, one record ----

async function unary(run: Run): Promise<Row[]> {
  const rows: Row[] = [];
  for (const inFlight of CONCURRENCIES) rows.push(...(await unaryAt(run, inFlight)));
  return besideEtcd("etcd", rows, run.bed);
}

function besideEtcd(block: string, rows: Row[], { etcd, etcdVersion }: Bed): Row[] {
  return etcd instanceof EtcdCluster ? inBlock(block, rows, [`${ETCD} ${etcdVersion}`]) : rows;
}

/** Measures a load on each system in turn, once per round, and returns the medians. */
async function unaryAt(run: Run, inFlight: number): Promise<Row[]> {
  const loop = run.loop(inFlight);
  const ours: Sample[] = [];
  const theirs: Sample[] = [];
  const what = `appends, ${inFlight} in flight`;
  for (let round = 0; round < run.rounds; round++) {
    const { bed, step } = run;
    const produced = await onLeader(bed, (client) => produceLoop(client, loop, VALUE_BYTES));
    ours.push(checked(what, produced));
    step(what);
    const put = await onEtcd(bed, (client) => putLoop(client, loop, VALUE_BYTES));
    if (put !== null) theirs.push(checked("etcd's Put", put));
    step(`${what}: etcd`);
  }
  const beside = theirs.length === 0 ? null : ETCD;
  const of = (name: string, unit: string, value: (sample: Sample) => number) =>
    row("cluster", name, medianOf(ours, value), unit, beside, medianOf(theirs, value));
  return [
    of(what, "/s", ({ perSecond }) => perSecond),
    of(`${what}: p99`, "ms", ({ p99 }) => p99),
    of(`${what}: the servers' CPU`, "µs", ({ cpuMicros }) => cpuMicros),
  ];
}

function produceLoop(client: Client, loop: Loop, bytes: number): Promise<Load> {
  const request = encodeProduceRequest(randomBytes(bytes));
  return closedLoop(loop, (done) => ask(client, PRODUCE, request, done));
}

function putLoop(client: Client, loop: Loop, bytes: number): Promise<Load> {
  const value = randomBytes(bytes);
  return closedLoop(loop, (done) => ask(client, PUT, encodePut(value), done));
}

// ---- streams and batches ----

async function produceStreams({ bed, loop, step }: Run): Promise<Row[]> {
  const request = encodeProduceRequest(randomBytes(VALUE_BYTES));
  const measured = async (streams: number, inFlight: number) => {
    const what = `ProduceStream, ${streams} x ${inFlight} in flight`;
    step(what);
    const path = "/log.v1.Log/ProduceStream";
    const load = await onLeader(bed, (client) =>
      streamLoop(client, path, request, streams, loop(inFlight)),
    );
    return { what, perSecond: checked(what, load).perSecond };
  };
  const many = await measured(STREAMS, 1);
  const one = await measured(1, STREAMS);
  return [
    row("cluster", many.what, many.perSecond, "records/s"),
    row("cluster", one.what, one.perSecond, "records/s"),
  ];
}

async function appendBatches({ bed, loop, step }: Run): Promise<Row[]> {
  const [few, many] = BATCHES_IN_FLIGHT;
  const cases = [[VALUE_BYTES, few] as const, [VALUE_BYTES, many], [LARGE_BYTES, few]] as const;
  const rows: Row[] = [];
  for (const [bytes, inFlight] of cases) {
    const many = inFlight === few ? "" : `, ${inFlight} in flight`;
    const what = `Append, ${BATCH_RECORDS} x ${bytes} B${many}`;
    step(what);
    const request = batchRequest(bytes);
    const load = await onLeader(bed, (client) =>
      closedLoop(
        loop(inFlight),
        (done) => ask(client, APPEND, request, done),
        () => BATCH_RECORDS,
      ),
    );
    rows.push(row("cluster", what, checked(what, load).perSecond, "records/s"));
  }
  return rows;
}

// ---- an idle cluster, and failures ----

async function idle({ bed, idleMs, step }: Run): Promise<Row[]> {
  await pause(2_000);
  const { pids } = bed.cairn;
  const before = cpuMsOf(pids);
  for (let part = 0; part < 4; part++) {
    await pause(idleMs / 4);
    step("idle");
  }
  const percent = ((cpuMsOf(pids) - before) * 100) / idleMs;
  return [
    row("cluster", "idle: CPU of all three", percent, "% of a core"),
    row("cluster", "idle: CPU of one node", percent / pids.length, "% of a core"),
    row("cluster", "idle: memory of the largest node", Math.max(...pids.map(residentMiB)), "MiB"),
  ];
}

async function failover(run: Run): Promise<Row[]> {
  const { bed, failovers } = run;
  const rows: Row[] = [];
  for (const signal of ["SIGKILL", "SIGSTOP"] as const) {
    const ours = await outages(run, bed.cairn, failovers, signal, produceOnce);
    const { etcd } = bed;
    const theirs =
      etcd instanceof EtcdCluster ? await outages(run, etcd, failovers, signal, putOnce) : [];
    const beside = theirs.length === 0 ? null : ETCD;
    for (const [name, share] of [["median", 0.5] as const, ["worst", 1] as const]) {
      const what = `${signal} of the leader, ${name} of ${failovers}`;
      rows.push(row("cluster", what, quantile(ours, share), "ms", beside, quantile(theirs, share)));
    }
  }
  return besideEtcd("failover", rows, bed);
}

/** How long no append succeeded after each failure of the leader, ascending. */
async function outages(
  { bed, step }: Run,
  cluster: Struck,
  times: number,
  signal: Strike,
  attempt: (client: Client, timeoutMs: number) => Promise<void>,
): Promise<number[]> {
  const seen: number[] = [];
  for (let time = 0; time < times; time++) {
    const { name } = await cluster.leader();
    const survivors = cluster.addressesBut(name).map((each) => openChannel(each, bed.pems));
    for (const survivor of survivors) await attempt(survivor, 1000).catch(() => undefined);
    seen.push(await outageOf(survivors, attempt, () => cluster.strike(name, signal)));
    for (const survivor of survivors) survivor.close();
    await cluster.revive(name, signal);
    step(`${signal} ${time + 1} of ${times}`);
  }
  return seen.sort((a, b) => a - b);
}

/** Ten minutes of full load on two cores. The leader must stay the leader. */
async function steady({ bed, step }: Run): Promise<Row[]> {
  const before = await bed.cairn.leader();
  const pid = bed.cairn.pidOf(before.name);
  const mib = residentMiB(pid);
  const noting = setInterval(() => step("ten minutes under full load"), 2000);
  const loop: Loop = { inFlight: 256, warmUpMs: 0, measuredMs: STEADY_MS };
  const load = await onLeader(bed, (client) => produceLoop(client, loop, VALUE_BYTES));
  clearInterval(noting);
  const { term } = await bed.cairn.leader();
  return [
    row("cluster", "elections in 10 min of full load", term - before.term, "elections"),
    row("cluster", "appends that failed meanwhile", load.errors, "calls"),
    row("cluster", "Produce, 256 in flight, 10 min", load.perSecond, "1/s"),
    row("cluster", "leader's memory, before", mib, "MiB"),
    row("cluster", "leader's memory, after", residentMiB(pid), "MiB"),
  ];
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
