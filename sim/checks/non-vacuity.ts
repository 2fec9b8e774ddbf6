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
 * How many runs of a batch must have done so, in per cent. Some plans have fewer faults,
 * which would disturb a rare situation.
 */
export const FAULTS_MET_PERCENT_MIN = 70;
/** The most runs without a leader or an acknowledged append, in per cent. */
const EMPTY_PERCENT_MAX = 10;

/** Why the batch proves too little; null if it proves enough. */
export function describeWeakBatch(runs: readonly CountedRun[]): string | null {
  const telling = runs.filter(meetsAllFaults).length;
  if (telling * 100 >= runs.length * FAULTS_MET_PERCENT_MIN) return null;
  const met = DANGERS.map(([danger, wasMet]) => `${danger} in ${runs.filter(wasMet).length}`);
  return (
    `only ${telling} of ${runs.length} runs met all faults, and ${FAULTS_MET_PERCENT_MIN} % must: ` +
    met.join(", ")
  );
}

/**
 * Why the batch proves nothing, given how many of its runs did not; null if it does. About one run
 * in a thousand loses its founder before the nodes have met, or all its clients.
 */
export function describeEmptyRuns(mute: number, runs: number): string | null {
  if (mute * 100 <= runs * EMPTY_PERCENT_MAX) return null;
  return `${mute} of ${runs} runs had no leader, or no acknowledged append`;
}

/** In a smaller batch, a few excused runs are a large share by chance. */
const EXCUSED_RUNS_MIN = 100;
/** The most excused runs, in per cent. Two profiles destroy the disks of a majority on purpose. */
const EXCUSED_PERCENT_MAX = 5;
const EXCUSED_PERCENTS_MAX: Partial<Record<FaultProfile, number>> = { operator: 35, unbounded: 90 };

/** Why the batch proves too little, given how many of its runs were excused; else null. */
export function describeExcusedRuns(
  profile: FaultProfile,
  excused: number,
  runs: number,
): string | null {
  const percentMax = EXCUSED_PERCENTS_MAX[profile] ?? EXCUSED_PERCENT_MAX;
  if (runs < EXCUSED_RUNS_MIN || excused * 100 <= runs * percentMax) return null;
  return `${excused} of ${runs} runs were excused, and at most ${percentMax} % may be`;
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
