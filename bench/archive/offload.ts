// A topic that offloads, under a steady load on three agents. The disk and the memory should stay level
// while the bucket grows. Afterwards its records are sought and replayed.

import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import type { CairnClient } from "../../src/client/client.ts";
import { type Bed, residentMiB } from "../cluster-bed.ts";
import { checked } from "../cluster-run.ts";
import { pacedLoop } from "../load.ts";
import { type Row, row } from "../row.ts";
import { type ArchiveSizes, filesIn, fill, MIB, mibOf, msOf, onCluster, p99Row } from "./bed.ts";
import { followerOf, replace } from "./copies.ts";
import { plot } from "./plot.ts";
import { type SlowStore, withSlowStore } from "./slow-store.ts";

const SAMPLE_MS = 250;
const BATCH = Array.from({ length: 64 }, () => ({ value: randomBytes(1024) }));
const BATCHES_A_MIB = 16;
const ROUNDS = 3;
const SEEKS = 20;
const PANELS = [
  ["bucket", "The bucket, MiB"],
  ["disk", "The leader's disk, MiB"],
  ["memory", "The leader's memory, MiB"],
] as const;

interface Sample extends Record<(typeof PANELS)[number][0], number> {
  /** The requests to the store so far. */
  readonly requests: number;
  /** The latencies of appends since the last sample. */
  readonly ms: readonly number[];
}

interface Run {
  readonly sizes: ArchiveSizes;
  readonly bed: Bed;
  readonly client: CairnClient;
  readonly store: SlowStore;
}

const figure = (what: string, value: number, unit: string, beside?: string, other?: number) =>
  row("topics", `offloading: ${what}`, value, unit, beside, other);
const median = (values: readonly number[]) =>
  values.toSorted((a, b) => a - b)[values.length >> 1] ?? Number.NaN;

export function measureOffloading(sizes: ArchiveSizes): Promise<Row[]> {
  return withSlowStore((store) =>
    onCluster(
      sizes,
      async (bed, client) => {
        const run = { sizes, bed, client, store };
        return [
          ...(await measureWrites(run)),
          ...(await measureSeeks(run)),
          ...(await measureReplay(run)),
        ];
      },
      store.flags,
    ),
  );
}

async function measureWrites(run: Run): Promise<Row[]> {
  const { sizes, client, store } = run;
  await client.createTopic("plain", { settings: { retentionBytes: sizes.segmentBytes } });
  await load(run, "plain", 0.05);
  const plain = await load(run, "plain", 0.3);
  await client.deleteTopic("plain");
  await client.createTopic("cold", { settings: { localRetentionBytes: sizes.segmentBytes } });
  const samples = await load(run, "cold", 0.1);
  const earlyMs = await joinMsOf(run);
  samples.push(...(await load(run, "cold", 0.9)));
  const lateMs = await joinMsOf(run);
  const panels = PANELS.map(([what, title]) => ({
    title,
    points: samples.map((one, nth) => [(nth * sizes.minutes) / samples.length, one[what]] as const),
  }));
  const file = sizes.plot.replace(/(\.svg)?$/, "-offloading.svg");
  writeFileSync(
    file,
    plot(panels, sizes.minutes, { subject: "The bucket and the leader", unit: "min" }),
  );
  process.stderr.write(`the plot is in ${file}\n`);
  // An upload reads and hashes its records before its first request.
  const uploading = samples.filter(
    (_, nth) => samples[nth - 2]?.requests !== samples[nth + 2]?.requests,
  );
  const timesOf = (some: readonly Sample[]) => some.flatMap(({ ms }) => ms);
  const { puts, gets, others, kib } = store.counts();
  return [
    figure("size of the bucket", kib / 1024, "MiB"),
    ...(["disk", "memory"] as const).map((what) => {
      const peak = (nth: number) =>
        Math.max(
          ...samples
            .slice((nth * samples.length) / 3, ((nth + 1) * samples.length) / 3)
            .map((one) => one[what]),
        );
      return figure(`peak of ${what}, last third`, peak(2), "MiB", "middle third", peak(1));
    }),
    p99Row(
      "offloading: append p99 during uploads",
      timesOf(uploading),
      "without offloading",
      timesOf(plain),
    ),
    figure("a new member with ten times the data", lateMs, "ms", "with a tenth", earlyMs),
    ...Object.entries({ PUT: puts, GET: gets, other: others }).map(([what, count]) =>
      figure(`${what} requests for a GiB written`, count / (kib / MIB), "requests"),
    ),
  ];
}

/** Appends this share of `megabytes` in the same share of `minutes`. */
async function load(
  { sizes, bed, client, store }: Run,
  topic: string,
  share: number,
): Promise<Sample[]> {
  const { name } = await bed.cairn.leader();
  const [ms, samples]: [number[], Sample[]] = [[], []];
  const timer = setInterval(() => {
    const { puts, gets, kib } = store.counts();
    const [disk, memory] = [mibOf(filesIn(bed.folder, name)), residentMiB(bed.cairn.pidOf(name))];
    samples.push({ bucket: kib / 1024, disk, memory, requests: puts + gets, ms: ms.splice(0) });
  }, SAMPLE_MS);
  const loop = { inFlight: 256, warmUpMs: 0, measuredMs: share * sizes.minutes * 60_000 };
  const perSecond = (sizes.megabytes * BATCHES_A_MIB) / (sizes.minutes * 60);
  const loaded = await pacedLoop(loop, perSecond, (done) => {
    msOf(() => client.topic(topic).append(BATCH)).then(
      (took) => {
        ms.push(took);
        done(null, Buffer.of());
      },
      (error: Error) => done(error, Buffer.of()),
    );
  }).finally(() => clearInterval(timer));
  checked("offloading", loaded);
  return samples;
}

async function joinMsOf({ sizes, bed, client, store }: Run): Promise<number> {
  const flags = [...store.flags, "--segment-bytes", `${sizes.segmentBytes}`];
  // One reading: a second would measure the leader's pause of 30 s between automatic replacements.
  return replace(bed, client, await followerOf(bed), flags);
}

async function offloadedEndOf(client: CairnClient): Promise<number> {
  const end = (await client.describeTopic("cold")).partitions[0]?.localStartOffset;
  if (end === undefined) throw new Error("nothing was offloaded: raise --megabytes");
  return end;
}

async function measureSeeks({ client, store }: Run): Promise<Row[]> {
  const end = await offloadedEndOf(client);
  const [requests, times]: [number[], number[]] = [[], []];
  for (let nth = 1; nth <= SEEKS; nth++) {
    const [before, begun] = [store.counts().gets, performance.now()];
    for await (const _ of client
      .topic("cold")
      .read({ from: Math.floor(((nth * 0.618) % 1) * end), limit: 1 })) {
      requests.push(store.counts().gets - before);
      times.push(performance.now() - begun);
    }
  }
  return [
    figure(
      `first record after a seek, worst of ${SEEKS}`,
      Math.max(...requests),
      "requests",
      "median",
      median(requests),
    ),
    figure("its time, median", median(times), "ms"),
  ];
}

/** Each round reads other offloaded records, so that none comes from a cache. */
async function measureReplay({ client, store }: Run): Promise<Row[]> {
  const limit = Math.floor((await offloadedEndOf(client)) / ROUNDS);
  const mib = limit / 1024;
  await client.createTopic("warm");
  await fill(client, ["warm"], Math.ceil(mib));
  const rateOf = async (topic: string, from: number) => {
    let bytes = 0;
    const ms = await msOf(async () => {
      for await (const { value } of client.topic(topic).read({ from, limit }))
        bytes += value.length;
    });
    return bytes / MIB / (ms / 1000);
  };
  await rateOf("warm", 0);
  const before = store.counts().gets;
  const [cold, warm]: [number[], number[]] = [[], []];
  for (let round = 0; round < ROUNDS; round++) {
    cold.push(await rateOf("cold", round * limit));
    warm.push(await rateOf("warm", 0));
  }
  return [
    figure("replay", median(cold), "MiB/s", "from local files", median(warm)),
    figure(
      "GET requests for a GiB read",
      (store.counts().gets - before) / ((ROUNDS * mib) / 1024),
      "requests",
    ),
  ];
}
