// Cuts a plan of the profile "swarm" down to one of its three parts: episodes, random faults, or a
// last situation. Such an excerpt has a third of the events, so it is quick to run and to read.

import type { Prng } from "../../src/base/prng.ts";
import type { Plan } from "./plan.ts";
import { later, withExcerptEpisodes } from "./swarm-episodes.ts";
import type { Subject, Turn } from "./swarm-focus.ts";
import { withFinalChanges } from "./swarm-operators.ts";

/** A plan without its episodes and final changes. */
export interface Source {
  readonly turn: Turn;
  readonly focus: Subject;
  /** Only the part with random faults. */
  readonly random: Plan;
  /** The same with a last situation, if the plan has one. */
  readonly ended: Plan;
}

/** The first clients and the faults of the first start begin by then. */
const FIRST_ROWS_MS = 500;
/** Time for a fault, an election and the next fault. */
const RANDOM_MS = 1500;

export function drawExcerpt(prng: Prng, source: Source): Plan {
  const { turn, random } = source;
  const [{ hasTrials, ...part }, episodes] = drawPart(prng, source);
  // PERF: trials and final changes take long, so only clusters that are slow anyway get them.
  const plan =
    random.nodes > 4
      ? withFinalChanges(prng.fork("final changes"), { ...part, hasTrials: hasTrials ?? false })
      : part;
  return withExcerptEpisodes(prng.fork("episodes"), plan, turn, episodes);
}

/** What is left of the plan, and the number of episodes to put before it. */
function drawPart(prng: Prng, { focus, random, ended }: Source): [Plan, number] {
  if (focus === "faults" || prng.fork("random").chance(1, 6)) {
    const fromMs = prng.between(FIRST_ROWS_MS, random.healAtMs - RANDOM_MS);
    return [cut(random, fromMs, fromMs + RANDOM_MS), 0];
  }
  const { calmAtMs, healAtMs } = ended;
  if (calmAtMs !== undefined && prng.fork("ending").chance(1, 2))
    return [{ ...cut(ended, calmAtMs, healAtMs), calmAtMs: FIRST_ROWS_MS }, 0];
  return [cut(random, random.healAtMs, random.healAtMs), 2];
}

/** The first rows of a plan, followed at once by those that begin in a span of time. */
function cut(plan: Plan, fromMs: number, toMs: number): Plan {
  const byMs = FIRST_ROWS_MS - fromMs;
  const kept = <Row extends { readonly atMs: number }>(rows: readonly Row[]): Row[] =>
    rows.flatMap((row) => {
      if (row.atMs <= FIRST_ROWS_MS) return [row];
      return row.atMs >= fromMs && row.atMs <= toMs ? [later(row, byMs)] : [];
    });
  const [operations, mishaps] = [kept(plan.operations), kept(plan.mishaps)];
  return { ...plan, operations, mishaps, healAtMs: toMs + byMs };
}
