// The report of `npm run mutants:all`: what has become of each mutant, and how to see that again.

import type { Judgements } from "./judgements.ts";
import type { Results } from "./results.ts";
import type { Sampled } from "./sample.ts";
import type { Stage } from "./stages.ts";
import { nameUnit } from "./units.ts";

const KILLERS = [
  ["fuzzers", "killed by seeds"],
  ["clusters", "killed by seeds"],
  ["transcripts", "killed by transcripts only"],
  ["tests", "killed by other tests only"],
] as const;
const VERDICTS = [
  ...new Set(KILLERS.map(([, verdict]) => verdict)),
  "judged harmless",
  "unjudged",
  "not run",
] as const;

export interface Row {
  readonly mutant: Sampled;
  readonly verdict: (typeof VERDICTS)[number];
  /** The failure, or the judgement. */
  readonly detail: string;
  /** The seed's unit or the test file that has killed it. */
  readonly killer?: string;
}

export function makeRow(
  mutant: Sampled,
  stages: readonly Stage[],
  results: Results,
  judgements: Judgements,
): Row {
  for (const [stage, verdict] of KILLERS) {
    const kill = results.find(mutant.key, stage)?.kill;
    if (kill == null) continue;
    const { unit, failure } = kill;
    const killer = unit.part === "test" ? unit.file : nameUnit(unit);
    return { mutant, verdict, detail: failure.replace(/\s+/g, " "), killer };
  }
  const judgement = judgements.current.get(mutant.key);
  const missed = stages.filter(({ name }) => results.find(mutant.key, name) === undefined);
  if (missed.length > 0)
    return { mutant, verdict: "not run", detail: missed.map(({ name }) => name).join(", ") };
  if (judgement === undefined)
    return { mutant, verdict: "unjudged", detail: `${mutant.scope}, code ${mutant.code}` };
  return { mutant, verdict: "judged harmless", detail: `${judgement.kind}: ${judgement.why}` };
}

export function isSettled({ verdict }: Row): boolean {
  return verdict !== "unjudged" && verdict !== "not run";
}

/** `command` has the options of this run that a replay needs. */
export function describeRow({ mutant, verdict, detail, killer }: Row, command: string): string {
  const replay = `${command} --mutant ${mutant.key}${killer === undefined ? "" : ` --in ${killer}`}`;
  return `${mutant.place}: ${mutant.label}\n  ${verdict} (${detail})\n  ${replay}`;
}

export function summarizeRows(rows: readonly Row[]): string[] {
  return VERDICTS.map((verdict) => {
    const count = rows.filter((row) => row.verdict === verdict).length;
    const share = ((100 * count) / rows.length).toFixed(1);
    return `${String(count).padStart(6)} ${share.padStart(5)} %  ${verdict}`;
  });
}
