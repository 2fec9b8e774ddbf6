// The election experiment of the Raft thesis (section 9.3) and paper (section 9.3) in virtual time:
// how long five servers are without a leader after a crash, for different timeouts. Has the
// settings, the published results and the statistics; election-trial.ts is one trial.

import { type Micros, millis } from "../src/core/base/ids.ts";
import { Prng } from "../src/core/base/prng.ts";
import { broadcastTime, withoutLeader } from "./election-trial.ts";
import { type Row, row } from "./row.ts";

const TRIALS = 1000;

interface Setting {
  readonly minMs: number;
  readonly maxMs: number;
  /** By statistic; null where the thesis gives no figure. */
  readonly published?: Readonly<Record<string, number>>;
}

/** The base timeout is 150 ms, with different amounts of randomness. */
const BY_RANDOMNESS: readonly Setting[] = [
  // The thesis only says that this consistently takes longer.
  { minMs: 150, maxMs: 150, published: { median: 10_000 } },
  { minMs: 150, maxMs: 155, published: { median: 287 } },
  { minMs: 150, maxMs: 160 },
  { minMs: 150, maxMs: 165 },
  { minMs: 150, maxMs: 175 },
  { minMs: 150, maxMs: 200, published: { max: 513 } },
];

const BY_LENGTH: readonly Setting[] = [
  { minMs: 12, maxMs: 24, published: { mean: 35, max: 152 } },
  { minMs: 25, maxMs: 50 },
  { minMs: 50, maxMs: 100 },
  { minMs: 100, maxMs: 200 },
  { minMs: 150, maxMs: 300 },
];

const STATISTICS: readonly (readonly [string, (sorted: readonly number[]) => number])[] = [
  ["mean", (sorted) => sorted.reduce((sum, each) => sum + each, 0) / sorted.length],
  ["median", (sorted) => quantile(sorted, 0.5)],
  ["p90", (sorted) => quantile(sorted, 0.9)],
  ["p99", (sorted) => quantile(sorted, 0.99)],
  ["max", (sorted) => quantile(sorted, 1)],
];

/** The smallest value that this share of the values does not exceed. */
export function quantile(sorted: readonly number[], share: number): number {
  return sorted[Math.max(0, Math.ceil(sorted.length * share) - 1)] ?? Number.NaN;
}

export async function runElectionsBench(quick: boolean): Promise<Row[]> {
  const trials = quick ? TRIALS / 10 : TRIALS;
  const prng = new Prng("bench/elections");
  const broadcasts = sorted(trials, () => broadcastTime(prng));
  const broadcast = quantile(broadcasts, 0.5);
  return [
    row("elections", "broadcast to four, median", broadcast, "ms", "thesis: about", 15),
    ...[...BY_RANDOMNESS, ...BY_LENGTH].flatMap((setting) => rowsOf(setting, trials)),
  ];
}

function rowsOf(setting: Setting, trials: number): Row[] {
  const name = `${setting.minMs} to ${setting.maxMs} ms`;
  const values = distributionOf(setting, trials);
  return STATISTICS.map(([statistic, of]) => {
    const known = setting.published?.[statistic] ?? null;
    const reference = known === null ? null : referenceOf(setting);
    return row("elections", `${name}: ${statistic}`, of(values), "ms", reference, known);
  });
}

const referenceOf = ({ minMs, maxMs }: Setting): string =>
  minMs === maxMs ? "thesis: above" : "thesis";

/** In milliseconds, ascending. */
function distributionOf({ minMs, maxMs }: Setting, trials: number): number[] {
  const electionTimeoutMin = millis(minMs);
  const electionTimeoutMax = Math.max(millis(maxMs), electionTimeoutMin + 1) as Micros;
  const timing = { electionTimeoutMin, electionTimeoutMax };
  const prng = new Prng(`bench/elections/${minMs}-${maxMs}`);
  let trial = 0;
  return sorted(trials, () => withoutLeader(timing, prng.fork(`${trial++}`)));
}

function sorted(count: number, draw: () => Micros): number[] {
  const drawn = Array.from({ length: count }, () => draw() / 1000);
  return drawn.sort((a, b) => a - b);
}
