// `npm run bench -- topics`: what many topics cost. Memory, checkpoints and restarts are measured
// on the replicated state alone; appends and reads on three real agents, always beside the same
// load on the default topic, in turn. The folder archive/ has the parts about the archive.

import { randomBytes } from "node:crypto";
import { tmpdir } from "node:os";
import path from "node:path";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

import type { Client } from "@grpc/grpc-js";
import { encodeAppendRequest } from "../src/api/proto/cairn-append.ts";
import { decodeReadResponse, encodeReadRequest } from "../src/api/proto/cairn-read.ts";
import { RPC } from "../src/api/proto/rpcs.ts";
import { EMPTY_BYTES } from "../src/core/base/encoding/bytes.ts";
import { isFault } from "../src/core/base/faults.ts";
import type { LogIndex, Term, WallMs } from "../src/core/base/ids.ts";
import { controlDraft } from "../src/core/entries/control.ts";
import { headOf } from "../src/core/entries/entry.ts";
import { TOPIC_SETTINGS } from "../src/core/entries/topics.ts";
import { encodeStateAt, State } from "../src/core/state/state.ts";
import { ProgressBar } from "../src/terminal/terminal.ts";
import { type ArchiveSizes, filesIn, fill, MIB, mibOf, onCluster, settled } from "./archive/bed.ts";
import { measureHistory, measureNewMember } from "./archive/copies.ts";
import { measureManyEntries } from "./archive/entries.ts";
import { measureManyKeys } from "./archive/keys.ts";
import { measureOffloading } from "./archive/offload.ts";
import { measureSteadyLoad } from "./archive/steady.ts";
import { type Bed, cpuMsOf, onBed } from "./cluster-bed.ts";
import { APPEND, BATCH_RECORDS, checked, medianOf, VALUE_BYTES } from "./cluster-run.ts";
import {
  ask,
  call,
  closedLoop,
  type Load,
  type Loop,
  openChannel,
  pacedLoop,
  Seen,
} from "./load.ts";
import { type Row, row, type Size, table } from "./row.ts";

const CREATE = "/cairn.v1.Topics/CreateTopic";
const READ_STREAM = "/cairn.v1.Log/ReadStream";
const COUNTS = [1, 1000, 100_000] as const;
const SPREAD = 1000;
/** How many topics are written at the same time. One of them is read. */
const TOGETHER = 100;
const READ_BATCHES = 40;
const IN_FLIGHT = 16;
const KEYS = 10_240;

export type TopicsFlags = Partial<ArchiveSizes>;
type Part = (sizes: ArchiveSizes, quick: boolean) => Promise<readonly Row[]>;

export const TOPICS_PARTS: Readonly<Record<string, Part>> = {
  many: (_, quick) => measureMany(quick),
  steady: measureSteadyLoad,
  history: measureHistory,
  entries: measureManyEntries,
  merged: measureMergedReads,
  member: measureNewMember,
  keys: measureManyKeys,
  offload: measureOffloading,
};

const USUAL = {
  minutes: 15,
  megabytes: 2048,
  keys: 10_000_000,
  entries: 10_000_000,
  segmentBytes: 64 * MIB,
};
const QUICK = {
  minutes: 5,
  megabytes: 160,
  keys: 200_000,
  entries: 200_000,
  segmentBytes: 4 * MIB,
};

/** The parts about the archive wait for its rounds, which take minutes. A quick run must name them. */
export async function runTopicsBench(
  size: Size,
  only: readonly string[] | null,
  flags: TopicsFlags,
): Promise<readonly Row[]> {
  const quick = size === "quick";
  const sizes = {
    ...(quick ? QUICK : USUAL),
    plot: path.join(tmpdir(), "cairn-topics.svg"),
    ...flags,
  };
  const rows: Row[] = [];
  for (const name of only ?? (quick ? ["many"] : Object.keys(TOPICS_PARTS))) {
    process.stderr.write(`topics: ${name}\n`);
    const found = await (TOPICS_PARTS[name] as Part)(sizes, quick);
    // All parts together take an hour.
    if (only?.length !== 1 && !quick) process.stderr.write(`${table(found)}\n`);
    rows.push(...found);
  }
  return rows;
}

/** A deleted topic was written between the others, so that their files are merged. */
function measureMergedReads(sizes: ArchiveSizes, quick: boolean): Promise<Row[]> {
  return onCluster(sizes, async (bed, library) => {
    const { name, address } = await bed.cairn.leader();
    const client = openChannel(address, bed.pems);
    try {
      await createTopics(client, 0, TOGETHER);
      await library.createTopic("gone");
      await write(client, [""], READ_BATCHES);
      await write(
        client,
        names(TOGETHER).flatMap((topic) => [topic, "gone", "gone"]),
        3 * TOGETHER * READ_BATCHES,
      );
      const written = mibOf(filesIn(bed.folder, name));
      await fill(library, ["gone"], sizes.segmentBytes / MIB);
      await library.deleteTopic("gone");
      await settled(bed, written * 0.4);
      const loop: Loop = { inFlight: IN_FLIGHT, warmUpMs: 100, measuredMs: 500 };
      const what = "read one of 100 topics after a merge";
      const read = async (topic: string) =>
        checked(what, await readAgain(client, lastRecords(topic), loop));
      const [ours, theirs]: [Load[], Load[]] = [[], []];
      for (let round = 0; round < (quick ? 5 : 25); round++) {
        ours.push(await read("t1"));
        theirs.push(await read(""));
      }
      const rate = (loads: Load[]) => medianOf(loads, ({ perSecond }) => perSecond);
      return [row("topics", what, rate(ours), "records/s", "default topic", rate(theirs))];
    } finally {
      client.close();
    }
  });
}

async function measureMany(quick: boolean): Promise<readonly Row[]> {
  const rounds = quick ? 1 : 5;
  const many = quick ? 10_000 : 100_000;
  const progress = new ProgressBar("topics", COUNTS.length + 6 * rounds + 4, 0);
  let done = 0;
  const step = (note: string) => progress.update(++done, note);
  try {
    const rows: Row[] = [];
    for (const count of COUNTS) {
      rows.push(...measureState(count));
      step(`${count} topics`);
    }
    rows.push(...(await onBed(false, (bed) => measureCluster(bed, { rounds, many, quick, step }))));
    return rows;
  } finally {
    progress.stop();
  }
}

/** Memory of idle topics, and the duration of a checkpoint and a restart with them. */
function measureState(count: number): Row[] {
  const state = State.empty(1);
  const before = heapBytes();
  const { topic, commit } = editorOf(state);
  for (let nth = 0; nth < count; nth++) {
    topic(`topic-${nth}`);
    if (nth % 1000 === 999) commit();
  }
  commit();
  const bytes = (heapBytes() - before) / count;
  // The first checkpoint encodes all topics; later ones only those that have changed.
  encodeStateAt(state.stateAt(state.end.index), EMPTY_BYTES);
  topic("one-more");
  commit();
  const begun = performance.now();
  const at = state.stateAt(state.end.index);
  const checkpoint = encodeStateAt(at, EMPTY_BYTES);
  const written = performance.now();
  State.restore(1, at.at, checkpoint);
  const restored = performance.now();
  const of = `${count.toLocaleString("en-US").replaceAll(",", " ")} topics`;
  return [
    row("topics", `${of}: memory for each`, bytes, "B"),
    row("topics", `${of}: checkpoint`, written - begun, "ms"),
    row("topics", `${of}: its size`, checkpoint.length / 1024, "KiB"),
    row("topics", `${of}: restoring it`, restored - written, "ms"),
  ];
}

function editorOf(state: State) {
  return {
    topic: (name: string) => {
      const change = { kind: "create", name, partitions: 1, settings: TOPIC_SETTINGS } as const;
      const draft = controlDraft({ kind: "topic", change }, 0 as WallMs);
      const index = (state.end.index + 1) as LogIndex;
      state.append(headOf(draft, index, 1 as Term, state.end));
    },
    commit: () => {
      state.commit(state.end.index, () => undefined);
      state.release(state.end.index);
    },
  };
}

/** The size of the heap after a garbage collection. */
function heapBytes(): number {
  setFlagsFromString("--expose-gc");
  (runInNewContext("gc") as () => void)();
  return process.memoryUsage().heapUsed;
}

interface Run {
  readonly rounds: number;
  readonly many: number;
  readonly quick: boolean;
  readonly step: (note: string) => void;
}

async function measureCluster(bed: Bed, run: Run): Promise<Row[]> {
  const { rounds, many, quick, step } = run;
  const { address } = await bed.cairn.leader();
  const client = openChannel(address, bed.pems);
  const loop: Loop = { inFlight: IN_FLIGHT, warmUpMs: 300, measuredMs: quick ? 700 : 2000 };
  const compare = async (
    what: string,
    measure: () => Promise<Load>,
    other: () => Promise<Load>,
  ) => {
    const [ours, theirs]: [Load[], Load[]] = [[], []];
    for (let round = 0; round < rounds; round++) {
      ours.push(checked(what, await measure()));
      step(what);
      theirs.push(checked(what, await other()));
      step(`${what}: the default topic`);
    }
    const rate = ({ perSecond }: Load) => perSecond;
    const value = medianOf(ours, rate);
    return row("topics", what, value, "records/s", "default topic", medianOf(theirs, rate));
  };
  await createTopics(client, 0, SPREAD);
  const one = appends(client, loop, ["t0"]);
  const all = appends(client, loop, names(SPREAD));
  const plain = appends(client, loop, [""]);
  await plain();
  try {
    const rows = [
      await compare("append to one of 1 000 topics", one, plain),
      await compare("append to 1 000 topics in turn", all, plain),
    ];
    step(`creating ${many} topics`);
    await createTopics(client, SPREAD, many);
    rows.push(await compare(`append to one of ${many} topics`, one, plain));
    step("writing 100 topics together");
    await write(client, names(TOGETHER), TOGETHER * READ_BATCHES);
    await write(client, [""], READ_BATCHES);
    const read = (topic: string) => () => readAgain(client, lastRecords(topic), loop);
    rows.push(await compare("read one of 100 topics written together", read("t1"), read("")));
    step("updating 10 000 keys at half of the full rate");
    rows.push(...(await measureCompaction(bed, client, quick)));
    return rows;
  } finally {
    client.close();
  }
}

/**
 * What compaction costs while clients write at half of the full rate: the same updates go to a
 * topic that is compacted and to one that is not. Compaction begins after a minute.
 */
async function measureCompaction(bed: Bed, client: Client, quick: boolean): Promise<Row[]> {
  const settings = { compacted: { cleanup: "compact" }, kept: {} } as const;
  for (const [name, given] of Object.entries(settings)) {
    const request = { name, partitions: 1, settings: given };
    await call(client, CREATE, RPC.CreateTopic.request.encode(request));
  }
  const updates = (name: string) => {
    const batches = Array.from({ length: KEYS / BATCH_RECORDS }, (_, nth) => keyed(name, nth));
    let nth = 0;
    return (done: (error: Error | null, answer: Buffer) => void) =>
      ask(client, APPEND, batches[nth++ % batches.length] as Buffer, done);
  };
  const short: Loop = { inFlight: IN_FLIGHT, warmUpMs: 300, measuredMs: 2000 };
  const full = checked("full rate", await closedLoop(short, updates("kept")));
  const long: Loop = { inFlight: 256, warmUpMs: 1000, measuredMs: quick ? 5000 : 150_000 };
  const measure = async (name: string) => {
    const before = cpuMsOf(bed.cairn.pids);
    const load = checked(name, await pacedLoop(long, full.perSecond / 2, updates(name)));
    return { load, cpu: (cpuMsOf(bed.cairn.pids) - before) / (long.measuredMs / 100) };
  };
  const kept = await measure("kept");
  const compacted = await measure("compacted");
  const beside = "not compacted";
  const what = "updates at half load to a compacted topic";
  return [
    row("topics", `${what}, p50`, compacted.load.p50, "ms", beside, kept.load.p50),
    row("topics", `${what}, p99`, compacted.load.p99, "ms", beside, kept.load.p99),
    row("topics", `${what}, CPU of 3`, compacted.cpu, "% of a core", beside, kept.cpu),
  ];
}

/** A batch of updates; together the batches have all keys. */
function keyed(name: string, nth: number): Buffer {
  return encodeAppendRequest({
    records: Array.from({ length: BATCH_RECORDS }, (_, at) => {
      const key = Buffer.from(`key-${nth * BATCH_RECORDS + at}`);
      return { key, value: randomBytes(VALUE_BYTES) };
    }),
    producerId: 0,
    epoch: 0,
    sequence: 0,
    gzip: null,
    expectedEndOffset: null,
    fencingToken: null,
    topic: { name, partition: 0 },
  });
}

function names(count: number): string[] {
  return Array.from({ length: count }, (_, nth) => `t${nth}`);
}

async function createTopics(client: Client, from: number, to: number): Promise<void> {
  let next = from;
  const create = async () => {
    while (next < to) {
      const request = { name: `t${next++}`, partitions: 1, settings: {} };
      await call(client, CREATE, RPC.CreateTopic.request.encode(request));
    }
  };
  await Promise.all(Array.from({ length: 256 }, create));
}

/** Appends batches of records to these topics in turn. The empty name is the default topic. */
function appends(client: Client, loop: Loop, topics: readonly string[]): () => Promise<Load> {
  const requests = topics.map(batchFor);
  let nth = 0;
  return () =>
    closedLoop(
      loop,
      (done) => ask(client, APPEND, requests[nth++ % requests.length] as Buffer, done),
      () => BATCH_RECORDS,
    );
}

function batchFor(name: string): Buffer {
  return encodeAppendRequest({
    records: Array.from({ length: BATCH_RECORDS }, () => ({ value: randomBytes(VALUE_BYTES) })),
    producerId: 0,
    epoch: 0,
    sequence: 0,
    gzip: null,
    expectedEndOffset: null,
    fencingToken: null,
    ...(name === "" ? {} : { topic: { name, partition: 0 } }),
  });
}

async function write(client: Client, topics: readonly string[], batches: number): Promise<void> {
  const requests = topics.map(batchFor);
  let nth = 0;
  const one = async () => {
    while (nth < batches) {
      await call(client, APPEND, requests[nth++ % requests.length] as Buffer);
    }
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, one));
}

/** Reads the same records again and again, each time in a new stream. */
async function readAgain(client: Client, request: Buffer, loop: Loop): Promise<Load> {
  const seen = new Seen(loop);
  const pass = () =>
    new Promise<void>((resolve) => {
      const asIs = (bytes: Buffer) => bytes;
      const stream = client.makeServerStreamRequest(READ_STREAM, asIs, asIs, request);
      let left = READ_BATCHES * BATCH_RECORDS;
      let before = performance.now();
      stream.on("data", (bytes: Buffer) => {
        const response = decodeReadResponse(bytes);
        if (isFault(response)) throw new Error(response.what);
        let records = 0;
        for (const { count } of response.batches) records += count;
        seen.ended(before, records);
        before = performance.now();
        left -= records;
        if (left <= 0) stream.cancel();
      });
      stream.on("error", (error) => {
        if (left > 0) seen.failed(error);
        resolve();
      });
    });
  while (!seen.isOver) await pass();
  return seen.result();
}

function lastRecords(name: string): Buffer {
  return encodeReadRequest({
    from: { kind: "last", count: READ_BATCHES * BATCH_RECORDS },
    bytesMax: 0,
    maxWaitMs: 0,
    consistency: "local",
    endOffset: null,
    ...(name === "" ? {} : { topic: { name, partition: 0 } }),
  });
}
