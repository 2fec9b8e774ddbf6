// Measures this build and an earlier one in turns, so that a change in the machine's speed affects both.

import path from "node:path";
import { REPOSITORY } from "./kafka/brokers.ts";
import { quantile } from "./kafka/report.ts";
import { type Row, row } from "./row.ts";

export interface TurnFlags {
  readonly against?: string;
  readonly rounds?: number;
}

export type Figure = readonly [what: string, value: number, unit: string];

/** This build comes first. */
export function buildsOf(against: string | undefined): readonly string[] {
  return against === undefined ? [REPOSITORY] : [REPOSITORY, path.resolve(against)];
}

/** Returns a row for each figure of `measure`. The order of the builds changes in each round. */
export async function inTurns(
  bench: string,
  builds: readonly string[],
  rounds: number,
  measure: (build: string) => Promise<readonly Figure[]>,
): Promise<Row[]> {
  const figures = builds.map((): Figure[] => []);
  const order = [...builds.entries()];
  for (let round = 0; round < rounds; round++, order.reverse())
    for (const [at, build] of order) figures[at]?.push(...(await measure(build)));
  return compared(bench, figures, builds[1]);
}

/** Returns the medians of each figure's readings. The readings of the two builds pair up in their order. */
export function compared(
  bench: string,
  [ours = [], theirs]: readonly (readonly Figure[])[],
  reference: string | undefined,
): Row[] {
  return [...new Map(ours.map(([what, , unit]) => [what, unit]))].map(([what, unit]) => {
    const readings = (all: readonly Figure[]) =>
      all.flatMap(([name, value]) => (name === what ? value : []));
    const own = readings(ours);
    if (theirs === undefined) return row(bench, what, quantile(own, 0.5), unit);
    const other = readings(theirs);
    const medians = row(bench, what, quantile(own, 0.5), unit, reference, quantile(other, 0.5));
    const ratios = own.map((value, at) => value / (other[at] as number));
    if (ratios.length < 2) return medians;
    return { ...medians, ratioRange: [Math.min(...ratios), Math.max(...ratios)] };
  });
}
