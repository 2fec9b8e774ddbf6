// A steady load on three agents: a busy topic with a short retention, a light one that keeps
// everything, a compacted one, and a group that commits. Only the light topic should cost more over time.

import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import type { CairnClient } from "../../src/client/client.ts";
import { type Bed, residentMiB } from "../cluster-bed.ts";
import { checked } from "../cluster-run.ts";
import { pacedLoop } from "../load.ts";
import { type Row, row } from "../row.ts";
import { type ArchiveSizes, filesIn, mibOf, msOf, onCluster, p99Row } from "./bed.ts";
import { plot } from "./plot.ts";

const SAMPLE_MS = 250;
const VALUE = randomBytes(1000);
const MEASURES = [
  ["disk", "MiB"],
  ["files", "files"],
  ["memory", "MiB"],
] as const;

interface Sample extends Record<(typeof MEASURES)[number][0], number> {
  readonly minute: number;
  /** How much all files have grown since the last sample, and those that merges write. */
  readonly written: number;
  readonly merged: number;
  /** The latencies of appends since then. */
  readonly ms: readonly number[];
}

export function measureSteadyLoad(sizes: ArchiveSizes): Promise<Row[]> {
  return onCluster(sizes, async (bed, client) => {
    const { name } = await bed.cairn.leader();
    const ms: number[] = [];
    const samples: Sample[] = [];
    const sample = samplerOf(bed, name);
    const timer = setInterval(() => samples.push({ ...sample(), ms: ms.splice(0) }), SAMPLE_MS);
    const appended = await load(client, sizes, ms).finally(() => clearInterval(timer));
    const panels = MEASURES.map(([what, unit]) => ({
      title: `The leader's ${what}${what === unit ? "" : `, ${unit}`}`,
      points: samples.map((one) => [one.minute, one[what]] as const),
    }));
    writeFileSync(sizes.plot, plot(panels, sizes.minutes));
    process.stderr.write(`the plot is in ${sizes.plot}\n`);
    return rowsOf(samples, appended);
  });
}

function rowsOf(samples: readonly Sample[], appended: number): Row[] {
  const third = (nth: number) =>
    samples.slice((nth * samples.length) / 3, ((nth + 1) * samples.length) / 3);
  const timesOf = (isMerging: boolean) =>
    samples.filter(({ merged }) => merged > 0 === isMerging).flatMap(({ ms }) => ms);
  const written = samples.reduce((sum, one) => sum + one.written, 0);
  const merged = samples.reduce((sum, one) => sum + one.merged, 0);
  return [
    ...MEASURES.map(([what, unit]) => {
      const peak = (nth: number) => Math.max(...third(nth).map((one) => one[what]));
      return row(
        "topics",
        `steady load: peak of ${what}, last third`,
        peak(2),
        unit,
        "middle third",
        peak(1),
      );
    }),
    row(
      "topics",
      "steady load: file bytes written for each byte appended",
      written / appended,
      "B",
    ),
    row("topics", "steady load: of that, by merges", merged / appended, "B"),
    p99Row("steady load: append p99 while merging", timesOf(true), "otherwise", timesOf(false)),
  ];
}

/** Fills about two segments a minute. Returns the bytes of all values. */
async function load(client: CairnClient, sizes: ArchiveSizes, ms: number[]): Promise<number> {
  await client.createTopic("busy", { settings: { retentionMs: 30_000 } });
  await client.createTopic("light");
  await client.createTopic("compacted", { settings: { cleanup: "compact" } });
  let records = 0;
  const append = (topic: string, count: number) => {
    const batch = Array.from({ length: count }, () => ({
      key: `key-${records++ % 997}`,
      value: VALUE,
    }));
    return client.topic(topic).append(batch);
  };
  const loop = { inFlight: 256, warmUpMs: 0, measuredMs: sizes.minutes * 60_000 };
  const pace = async (perSecond: number, work: () => Promise<unknown>) => {
    checked(
      "steady load",
      await pacedLoop(loop, perSecond, (done) => {
        work().then(
          () => done(null, VALUE),
          (error: Error) => done(error, VALUE),
        );
      }),
    );
  };
  const rate = sizes.segmentBytes / 30 / (20 * VALUE.length);
  let read = 0;
  await Promise.all([
    pace(rate, async () => {
      const took = await msOf(() => append("busy", 20));
      ms.push(took);
      read += 20;
    }),
    pace(rate / 10, () => append("light", 1)),
    pace(rate / 10, () => append("compacted", 10)),
    pace(rate / 10, () => client.group("readers").commit("busy", [read])),
  ]);
  return records * VALUE.length;
}

/** An archive file that grows is being merged. An adopted one was seen before, as a segment. */
function samplerOf({ folder, cairn }: Bed, member: string): () => Omit<Sample, "ms"> {
  const begun = performance.now();
  const sizes = new Map<string, number>();
  return () => {
    const files = filesIn(folder, member);
    let [written, merged] = [0, 0];
    for (const { name, ino, birthtimeMs, size } of files) {
      const id = `${ino} ${birthtimeMs}`;
      const grown = Math.max(0, size - (sizes.get(id) ?? 0));
      written += grown;
      if (name.endsWith(".archive")) merged += grown;
      sizes.set(id, size);
    }
    const minute = (performance.now() - begun) / 60_000;
    return {
      minute,
      written,
      merged,
      disk: mibOf(files),
      files: files.length,
      memory: residentMiB(cairn.pidOf(member)),
    };
  };
}
