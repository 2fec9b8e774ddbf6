// Measures this build and an earlier one in turns, so that a change in the machine's speed affects both.

import path from "node:path";
import { REPOSITORY } from "./kafka/brokers.ts";
import { quantile } from "./kafka/report.ts";
import { readVersion } from "./pages.ts";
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

/** The name of another build in a table. It has no path, because a table may go into the manual. */
export function nameBuild(build: string): string {
  return `baseline ${readVersion(build)}`;
}

/** Two builds get one round or an even number, so that each is first equally often. */
export function countRounds(builds: readonly string[], wanted: number): number {
  return builds.length > 1 && wanted > 1 ? 2 * Math.ceil(wanted / 2) : wanted;
}

/** The order of the builds in a round. It changes in each. */
export function inRound<Build>(builds: readonly Build[], round: number): readonly Build[] {
  return round % 2 === 0 ? builds : builds.toReversed();
}

/** Returns a row for each figure of `measure`. */
export async function inTurns(
  bench: string,
  builds: readonly string[],
  rounds: number,
  measure: (build: string) => Promise<readonly Figure[]>,
): Promise<Row[]> {
  const figures = builds.map((): Figure[] => []);
  // Chance decides which build begins.
  const first = Math.round(Math.random());
  for (let round = 0; round < countRounds(builds, rounds); round++)
    for (const [at, build] of inRound([...builds.entries()], first + round))
      figures[at]?.push(...(await measure(build)));
  return compared(bench, figures, builds[1]);
}

/** Returns the medians of each figure's readings. The readings of the two builds pair up in their order. */
export function compared(
  bench: string,
  [ours = [], theirs]: readonly (readonly Figure[])[],
  otherBuild: string | undefined,
): Row[] {
  const reference = otherBuild && nameBuild(otherBuild);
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
