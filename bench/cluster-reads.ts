// Measures reading in the cluster benchmark: single records and batches, from memory, from files
// and from a follower. Each case reads its own part of the log, and starts again at the end of that
// part.

import type { Client } from "@grpc/grpc-js";
import { decodeReadResponse, encodeReadRequest } from "../src/api/proto/cairn-read.ts";
import { EMPTY_MESSAGE } from "../src/api/proto/log-v1.ts";
import { RPC } from "../src/api/proto/rpcs.ts";
import { isFault } from "../src/core/base/faults.ts";
import { type Bed, CHECK_TAIL } from "./cluster-bed.ts";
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
  sampled,
  VALUE_BYTES,
} from "./cluster-run.ts";
import { encodeRange, RANGE } from "./etcd.ts";
import { ask, call, closedLoop, type Load, openChannel, readLoop } from "./load.ts";
import { encodeConsumeRequest } from "./log-v1-client.ts";
import { type Row, row } from "./row.ts";

const FIRST_OFFSETS = 2000;
const READS_IN_FLIGHT = 4;
const READ_BYTES = 1024 * 1024;
/** How many batches of VALUE_BYTES records fit into one answer. */
const READ_BATCHES = Math.floor(READ_BYTES / (BATCH_RECORDS * (VALUE_BYTES + 8)));

/** Consecutive records. */
export interface Stretch {
  readonly begin: number;
  readonly records: number;
}

/** A node keeps the last 32 MiB of its log in memory, and reads the rest from its files. */
const STRETCH_BATCHES = 384;
const APPENDED_BATCHES = 1024;

/** Appends so many batches that the first ones are only in files, and the last ones in memory. */
export async function appendForReading(
  bed: Bed,
): Promise<{ readonly inFiles: Stretch; readonly inMemory: Stretch }> {
  let left = APPENDED_BATCHES;
  const { address } = await bed.cairn.leader();
  const client = openChannel(address, bed.pems);
  const begin = await endOf(client);
  const request = batchRequest(VALUE_BYTES);
  const one = async () => {
    while (left-- > 0) await call(client, APPEND, request);
  };
  await Promise.all(Array.from({ length: 16 }, one));
  const end = await endOf(client);
  client.close();
  const records = STRETCH_BATCHES * BATCH_RECORDS;
  return { inFiles: { begin, records }, inMemory: { begin: end - records, records } };
}

async function endOf(client: Client): Promise<number> {
  const tail = RPC.CheckTail.response.decode(await call(client, CHECK_TAIL, EMPTY_MESSAGE));
  if (isFault(tail)) throw new Error(tail.what);
  return tail.endOffset;
}

// ---- one record per message ----

export async function consume(run: Run): Promise<Row[]> {
  const { bed, step, loop } = run;
  const consumed = async (inFlight: number) => {
    let offset = 0;
    return onLeader(bed, (client) =>
      closedLoop(loop(inFlight), (done) =>
        ask(client, "/log.v1.Log/Consume", encodeConsumeRequest(offset++ % FIRST_OFFSETS), done),
      ),
    );
  };
  const rows: Row[] = [];
  for (const inFlight of [1, 16]) {
    const what = `Consume, ${inFlight} in flight`;
    step(what);
    const { perSecond } = checked(what, await consumed(inFlight));
    rows.push(row("cluster", what, perSecond, "1/s"));
  }
  rows.push(await consumeBesideEtcd(run, consumed));
  const { inFiles, inMemory } = await appendForReading(bed);
  // The warm-up has appended the first records one by one.
  const single: Stretch = { begin: 0, records: 10 * FIRST_OFFSETS };
  for (const [of, stretch] of [
    ["", inMemory],
    [", from files", inFiles],
    [", single records", single],
  ] as const) {
    const what = `ConsumeStream${of}`;
    step(what);
    const request = encodeConsumeRequest(stretch.begin);
    const streamed = await onLeader(bed, (client) =>
      readLoop(client, "/log.v1.Log/ConsumeStream", request, loop(1), stretch.records),
    );
    const { perSecond } = checked(what, streamed);
    rows.push(row("cluster", what, perSecond, "records/s"));
  }
  return rows;
}

async function consumeBesideEtcd(
  { bed, rounds, loop, step }: Run,
  consumed: (inFlight: number) => Promise<Load>,
): Promise<Row> {
  const what = "Consume, 64 in flight";
  const [ours, theirs]: [Load[], Load[]] = [[], []];
  for (let round = 0; round < rounds; round++) {
    ours.push(checked(what, await consumed(64)));
    step(what);
    let key = 0;
    const got = await onEtcd(bed, (client) =>
      closedLoop(loop(64), (done) =>
        ask(client, RANGE, encodeRange(key++ % FIRST_OFFSETS, true), done),
      ),
    );
    if (got !== null) theirs.push(checked("etcd's Range", got));
    step(`${what}: etcd`);
  }
  const perSecond = ({ perSecond }: Load) => perSecond;
  const beside = theirs.length === 0 ? null : ETCD;
  const ofEtcd = medianOf(theirs, perSecond);
  return row("cluster", what, medianOf(ours, perSecond), "1/s", beside, ofEtcd);
}

// ---- batches ----

/** Batches of BATCH_RECORDS as they were appended, 1 MiB of them per answer. */
export async function readBatches({ bed, loop, step }: Run): Promise<Row[]> {
  const { inFiles, inMemory } = await appendForReading(bed);
  const leader = await bed.cairn.leader();
  const [follower = ""] = bed.cairn.addressesBut(leader.name);
  const rows: Row[] = [];
  for (const [of, address, stretch] of [
    ["", leader.address, inMemory],
    [", from files", leader.address, inFiles],
    [", from a follower", follower, inMemory],
  ] as const) {
    const what = `Read, 1 MiB${of}`;
    step(what);
    let batch = 0;
    const next = () => {
      const offset = stretch.begin + batch * BATCH_RECORDS;
      batch = (batch + READ_BATCHES) % (STRETCH_BATCHES - READ_BATCHES);
      return encodeReadRequest({
        from: { kind: "offset", offset },
        bytesMax: READ_BYTES,
        maxWaitMs: 0,
        consistency: "local",
        endOffset: null,
      });
    };
    const load = await sampled(openChannel(address, bed.pems), bed.cairn.pids, (client) =>
      closedLoop(
        loop(READS_IN_FLIGHT),
        (done) => ask(client, "/cairn.v1.Log/Read", next(), done),
        recordsIn,
      ),
    );
    rows.push(row("cluster", what, checked(what, load).perSecond, "records/s"));
  }
  return rows;
}

function recordsIn(answer: Buffer): number {
  const response = decodeReadResponse(answer);
  if (isFault(response)) throw new Error(response.what);
  return response.batches.reduce((sum, { count }) => sum + count, 0);
}
