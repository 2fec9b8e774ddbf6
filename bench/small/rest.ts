// What nodes cost that have served some jobs and then rest. All clusters rest at the same time, because the
// figures are counts and CPU times. They come from Linux's /proc.

import { readdirSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { residentMiB } from "../cluster-bed.ts";
import { progress } from "../kafka/rounds.ts";
import { type Row, row, type Size } from "../row.ts";
import { nameBuild } from "../turns.ts";
import { Nodes } from "./nodes.ts";

const CASES = [
  { what: "one node at rest", count: 1, hasWorker: false },
  { what: "one node with a waiting worker", count: 1, hasWorker: true },
  { what: "each of three nodes at rest", count: 3, hasWorker: false },
];
/** The work after a load ends within `settleMs`: a worker's session expires, and a segment is archived. */
const SIZES = {
  quick: { jobs: 200, settleMs: 20_000, measuredMs: 20_000 },
  usual: { jobs: 2000, settleMs: 150_000, measuredMs: 180_000 },
  long: { jobs: 2000, settleMs: 300_000, measuredMs: 3_600_000 },
};
const SECONDS_A_DAY = 86_400;

export async function measureRest(
  builds: readonly string[],
  shared: string,
  size: Size,
): Promise<Row[]> {
  const { jobs, settleMs, measuredMs } = SIZES[size];
  const clusters: Nodes[] = [];
  try {
    for (const { what, count, hasWorker } of CASES) {
      progress(`jobs for ${what}`);
      for (const build of builds) {
        const nodes = await Nodes.start(build, shared, count, { hasMetrics: true });
        clusters.push(nodes);
        await nodes.run({ kind: "jobs", paces: [{ jobs, perSecond: null }], stays: hasWorker });
      }
    }
    progress(`resting for ${(settleMs + measuredMs) / 1000} s`);
    await sleep(settleMs);
    const before = clusters.map(({ pids }) => countsOf(pids));
    await sleep(measuredMs);
    const figures = clusters.map(({ pids }, at) =>
      figuresOf(pids, before[at] as Counts, measuredMs),
    );
    return CASES.flatMap(({ what }, nth) => {
      const [own = [], other] = figures.slice(nth * builds.length, (nth + 1) * builds.length);
      return own.map(([name, value, unit], at) =>
        builds[1] === undefined
          ? { ...row("small", `${name}, ${unit}`, value, ""), block: "rest", column: what }
          : row("small", `${what}: ${name}`, value, unit, nameBuild(builds[1]), other?.[at]?.[1]),
      );
    });
  } finally {
    for (const nodes of clusters) await nodes.stop();
  }
}

function figuresOf(
  pids: readonly number[],
  before: Counts,
  ms: number,
): [string, number, string][] {
  const after = countsOf(pids);
  const perSecond = (name: keyof Counts) =>
    (1000 * (after[name] - before[name])) / ms / pids.length;
  return [
    ["wake-ups", perSecond("wakeUps"), "a second"],
    ["CPU", perSecond("cpuNs") / 1e7, "% of a core"],
    ["written to the disk", (perSecond("writtenBytes") * SECONDS_A_DAY) / 1e6, "MB a day"],
    ["resident memory", Math.max(...pids.map(residentMiB)), "MiB"],
  ];
}

interface Counts {
  wakeUps: number;
  cpuNs: number;
  writtenBytes: number;
}

/** Sums over all threads. A thread wakes up once for each time that it has gone to sleep. */
function countsOf(pids: readonly number[]): Counts {
  const numberIn = (file: string, pattern: RegExp) =>
    Number(pattern.exec(readFileSync(file, "utf8"))?.[1]);
  const counts = { wakeUps: 0, cpuNs: 0, writtenBytes: 0 };
  for (const pid of pids) {
    counts.writtenBytes += numberIn(`/proc/${pid}/io`, /^write_bytes: (\d+)/m);
    for (const thread of readdirSync(`/proc/${pid}/task`)) {
      const folder = `/proc/${pid}/task/${thread}`;
      counts.wakeUps += numberIn(`${folder}/status`, /^voluntary_ctxt_switches:\s*(\d+)/m);
      counts.cpuNs += numberIn(`${folder}/schedstat`, /^(\d+)/);
    }
  }
  return counts;
}
