// Checks that a run or a batch proves something. A run in which nothing happened passes every
// check, and a batch without faults finds no bugs.

import { MARKS, type Mark, type MarkCounts } from "../observe/coverage-marks.ts";
import type { Counts } from "../observe/event-counter.ts";
import type { FaultProfile } from "../plan/profiles.ts";

/** Why the run proves nothing; null if it does. */
export function whyEmpty(counts: Counts): string | null {
  if (counts.leaders === 0) return "no node became leader";
  if (counts.acked === 0) return "no append was acknowledged";
  return null;
}

export interface CountedRun {
  readonly nodes: number;
  readonly counts: Counts;
}

/** The faults that a run of a batch must have met, in words. One node has no link to cut. */
const DANGERS: readonly (readonly [string, (run: CountedRun) => boolean])[] = [
  ["a change of leader", ({ counts }) => counts.leaders >= 2],
  ["20 acknowledged appends", ({ counts }) => counts.acked >= 20],
  ["a crash that lost unsynced bytes", ({ counts }) => counts.lossyCrashes >= 1],
  ["a partition", ({ nodes, counts }) => nodes === 1 || counts.partitions + counts.oneWayCuts >= 1],
];

/** Whether the run met all of these. */
export function meetsAllFaults(run: CountedRun): boolean {
  return DANGERS.every(([, wasMet]) => wasMet(run));
}

/**
 * A batch is judged by tests of significance, because the shares of its runs scatter: 68 % of 300
 * healthy runs have met all faults, and 0 of 2 may. A healthy generator fails each test with at most this
 * probability, at any size of batch.
 */
const FALSE_ALARM_MAX = 1e-4;

/** Whether so many of the runs are too many to be chance, if each is one of them with this probability. */
export function exceedsChance(count: number, runs: number, probability: number): boolean {
  // The upper tail of the binomial distribution. Its terms are kept as logarithms, which do not underflow.
  const logOdds = Math.log(probability / (1 - probability));
  let [logTerm, tail] = [runs * Math.log(probability), 0];
  for (let hits = runs; hits >= count; hits--) {
    tail += Math.exp(logTerm);
    logTerm += Math.log(hits / (runs - hits + 1)) - logOdds;
  }
  return tail < FALSE_ALARM_MAX;
}

/**
 * A healthy generator meets all faults in at least this share of its runs, in per cent. The default
 * profile does in about 70: its other plans leave out faults that would disturb a rare situation.
 */
const FAULTS_MET_PERCENT_MIN = 55;

/** Why the batch shows a broken generator; null if it does not. */
export function describeWeakBatch(runs: readonly CountedRun[]): string | null {
  // One node counts as partitioned, which would hide that larger clusters no longer are.
  const clusters = runs.filter(({ nodes }) => nodes > 1);
  const weak = [runs, clusters].find((some) => {
    const tame = some.filter((run) => !meetsAllFaults(run)).length;
    return exceedsChance(tame, some.length, 1 - FAULTS_MET_PERCENT_MIN / 100);
  });
  if (weak === undefined) return null;
  const share = `${weak.filter(meetsAllFaults).length} of ${weak.length} runs${weak === runs ? "" : " of several nodes"}`;
  const met = DANGERS.map(([danger, wasMet]) => `${danger} in ${weak.filter(wasMet).length}`);
  return `only ${share} met all faults, too far below ${FAULTS_MET_PERCENT_MIN} % to be chance: ${met.join(", ")}`;
}

/** About one run in a thousand loses its founder before the nodes have met, or all its clients. */
const EMPTY_PERCENT_MAX = 2;

/** Why the batch proves nothing, given how many of its runs did not; null if it does. */
export function describeEmptyRuns(mute: number, runs: number): string | null {
  const provesNothing = runs > 0 && mute === runs;
  if (!provesNothing && !exceedsChance(mute, runs, EMPTY_PERCENT_MAX / 100)) return null;
  return `${mute} of ${runs} runs had no leader, or no acknowledged append`;
}

/** The most excused runs of a healthy generator, in per cent. Two profiles destroy the disks of a majority on purpose. */
const EXCUSED_PERCENT_MAX = 5;
const EXCUSED_PERCENTS_MAX: Partial<Record<FaultProfile, number>> = { operator: 35, unbounded: 90 };

/** Why the batch proves too little, given how many of its runs were excused; else null. */
export function describeExcusedRuns(
  profile: FaultProfile,
  excused: number,
  runs: number,
): string | null {
  const percentMax = EXCUSED_PERCENTS_MAX[profile] ?? EXCUSED_PERCENT_MAX;
  if (!exceedsChance(excused, runs, percentMax / 100)) return null;
  return `${excused} of ${runs} runs were excused, too far above ${percentMax} % to be chance`;
}

/** A batch of this size must reach the common situations. CI runs one. */
const COMMON_RUNS_MIN = 100;

/**
 * A fifth of the default seeds or more reach each of these. So a batch misses one only if plans no
 * longer lead there, and not because a change has made its seeds draw other plans.
 */
const COMMON_MARKS: ReadonlySet<Mark> = new Set([
  "torn-recovery",
  "unknown-committed",
  "duplicate-answered",
  "deposed-read",
  "snapshot-installed",
  "log-trimmed",
  "learner-promoted",
  "transfer-completed",
  "aborts-listed",
  "segment-adopted",
  "archive-merged",
  "archive-file-removed",
  "archive-read",
  "joined-read",
  "archive-received",
  "compacted",
  "compacted-read",
  "object-listed",
  "offloaded-read",
  "object-deleted",
  "cairn-assigned",
  "cairn-revoked",
  "classic-assigned",
  "member-expelled",
  "txn-committed",
  "txn-aborted",
  "txn-timed-out",
  "kafka-metadata",
  "kafka-produce",
  "kafka-fetch",
  "kafka-list-offsets",
  "kafka-end-txn",
]);

/** A batch of at least this size must reach every rare situation. */
export const MARKED_RUNS_MIN = 200;

/** These marks need several rare things at once, and a batch of this size to be reached. */
const RARE_MARKS: ReadonlySet<Mark> = new Set([
  "snapshot-confirms",
  "log-shortened",
  "corrupt-truncated",
  "joint-inherited",
  "crash-in-archiving",
  "object-damaged",
]);
const RARELY_MARKED_RUNS_MIN = 2000;

/** How many runs reached each situation. */
export function runsByMark(runs: readonly MarkCounts[]): [Mark, number][] {
  return (Object.keys(MARKS) as Mark[]).map((mark) => [
    mark,
    runs.filter((marks) => marks[mark] > 0).length,
  ]);
}

/**
 * The batch sizes above are multiplied by this factor. "quick" needs more runs, because most are
 * excerpts. Other profiles need not reach every situation: they have too few faults of some kinds.
 */
const SIZE_FACTORS: Partial<Record<FaultProfile, number>> = { swarm: 1, quick: 10 };

/** The situations that a batch of this size should have reached and has not, in words; or null. */
export function describeMissedMarks(
  profile: FaultProfile,
  runs: number,
  reached: readonly (readonly [Mark, number])[],
): string | null {
  const factor = SIZE_FACTORS[profile];
  if (factor === undefined) return null;
  const isRequired = (mark: Mark) =>
    COMMON_MARKS.has(mark)
      ? runs >= COMMON_RUNS_MIN
      : runs >= factor * (RARE_MARKS.has(mark) ? RARELY_MARKED_RUNS_MIN : MARKED_RUNS_MIN);
  const missed = reached.filter(([mark, count]) => count === 0 && isRequired(mark));
  if (missed.length === 0) return null;
  return `no run reached: ${missed.map(([mark]) => `${mark} (${MARKS[mark]})`).join(", ")}`;
}
