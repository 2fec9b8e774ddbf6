// What a long history of small entries costs, beside its first tenth. Each entry has one record of
// 200 bytes, and six topics take turns.

import { setTimeout as sleep } from "node:timers/promises";
import {
  appendBatchesRequest,
  decodeAppendBatchesResponse,
  encodeAppendRequest,
} from "../../src/api/proto/cairn-append.ts";
import type { CairnClient } from "../../src/client/client.ts";
import { isFault } from "../../src/core/base/faults.ts";
import { ProgressBar } from "../../src/terminal/terminal.ts";
import { type Bed, cpuMsOf, residentMiB } from "../cluster-bed.ts";
import { call, openChannel } from "../load.ts";
import { type Row, row } from "../row.ts";
import { type ArchiveSizes, filesIn, MIB, mibOf, msOf, onCluster, settled } from "./bed.ts";
import { followerOf, replace } from "./copies.ts";

const TOPICS = ["t0", "t1", "t2", "t3", "t4", "t5"];
const CALL_ENTRIES = 600;
const CALL_MS_MAX = 60_000;
const SEARCHES = 50;

export function measureManyEntries(sizes: ArchiveSizes): Promise<Row[]> {
  return onCluster(sizes, async (bed, client) => {
    for (const topic of TOPICS) await client.createTopic(topic);
    const times: Date[] = [];
    await appendUpTo(bed, times, sizes.entries / 10);
    const short = await costsOf(bed, client, times);
    await appendUpTo(bed, times, sizes.entries);
    const long = await costsOf(bed, client, times);
    return long.map(([what, value, unit], nth) =>
      row("topics", `${sizes.entries} entries: ${what}`, value, unit, "a tenth", short[nth]?.[1]),
    );
  });
}

/** Adds the time of each call to `times`. */
async function appendUpTo({ cairn, pems }: Bed, times: Date[], entries: number): Promise<void> {
  const appends = Array.from({ length: CALL_ENTRIES }, (_, nth) =>
    encodeAppendRequest({
      records: [{ value: Buffer.alloc(200) }],
      producerId: 0,
      epoch: 0,
      sequence: 0,
      gzip: null,
      expectedEndOffset: null,
      fencingToken: null,
      topic: { name: TOPICS[nth % TOPICS.length] as string, partition: 0 },
    }),
  );
  const request = appendBatchesRequest.encode({ appends });
  const channel = openChannel((await cairn.leader()).address, pems);
  const progress = new ProgressBar("entries", entries, 0);
  const append = async () => {
    while (times.length * CALL_ENTRIES < entries) {
      progress.update(times.length * CALL_ENTRIES, "appending");
      times.push(new Date());
      const answer = await call(channel, "/cairn.v1.Log/AppendBatches", request, CALL_MS_MAX);
      const results = decodeAppendBatchesResponse(answer, CALL_ENTRIES);
      const failure = isFault(results) ? results : results.find((each) => "reason" in each);
      if (failure !== undefined) throw new Error(`an append failed: ${JSON.stringify(failure)}`);
    }
  };
  try {
    await Promise.all([append(), append()]);
  } finally {
    progress.stop();
    channel.close();
  }
}

async function costsOf(bed: Bed, client: CairnClient, times: readonly Date[]) {
  const { cairn, folder } = bed;
  const loadedMib = Math.max(...cairn.pids.map(residentMiB));
  await settled(bed);
  const searchesMs: number[] = [];
  for (let nth = 0; nth < SEARCHES; nth++) {
    const fromTime = times[Math.floor((nth * times.length) / SEARCHES)] as Date;
    searchesMs.push(await msOf(() => findByTime(client, fromTime)));
  }
  const follower = await followerOf(bed);
  const diskBytes = mibOf(filesIn(folder, follower)) * MIB;
  await cairn.local.end(follower, "SIGTERM");
  const startMs = await msOf(() => cairn.local.start(follower));
  const startCpuMs = cpuMsOf([cairn.pidOf(follower)]);
  await sleep(3000);
  const startedMib = residentMiB(cairn.pidOf(follower));
  const joinMs = await replace(bed, client, follower);
  return [
    ["disk for each", diskBytes / (times.length * CALL_ENTRIES), "B"],
    ["memory of the largest node after the appends", loadedMib, "MiB"],
    ["a restart", startMs, "ms"],
    ["its CPU time", startCpuMs, "ms"],
    ["memory after it", startedMib, "MiB"],
    ["a read from a time, median", searchesMs.sort((a, b) => a - b)[SEARCHES / 2] as number, "ms"],
    ["a new member", joinMs, "ms"],
    ["its CPU time", cpuMsOf([cairn.pidOf(follower)]), "ms"],
    ["its memory", residentMiB(cairn.pidOf(follower)), "MiB"],
  ] as const;
}

async function findByTime(client: CairnClient, fromTime: Date): Promise<void> {
  for await (const _ of client.topic("t0").read({ fromTime, limit: 1 })) return;
  throw new Error(`no record was found from ${fromTime.toISOString()}`);
}
