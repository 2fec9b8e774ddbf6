// A run that proves nothing is not a pass, nor is a batch with too few faults.

import { describe, expect, it } from "vitest";
import {
  type CountedRun,
  describeEmptyRuns,
  describeMissedMarks,
  describeWeakBatch,
  MARKED_RUNS_MIN,
  meetsAllFaults,
  runsByMark,
  whyEmpty,
} from "../../sim/checks/non-vacuity.ts";
import { CoverageMarks, type MarkCounts } from "../../sim/observe/coverage-marks.ts";
import { type Counts, EventCounter } from "../../sim/observe/event-counter.ts";

const NOTHING: Counts = new EventCounter().counts;
const TELLING: Counts = { ...NOTHING, leaders: 2, acked: 20, lossyCrashes: 1, partitions: 1 };
const runOf = (counts: Counts, nodes = 3): CountedRun => ({ nodes, counts });

describe("a run", () => {
  it("proves nothing without a leader, or without an acknowledged append", () => {
    expect(whyEmpty(NOTHING)).toBe("no node became leader");
    expect(whyEmpty({ ...NOTHING, leaders: 1 })).toBe("no append was acknowledged");
    expect(whyEmpty({ ...NOTHING, leaders: 1, acked: 1 })).toBeNull();
  });

  it("is significant if it had all kinds of faults; a one-way cut counts as a partition", () => {
    expect(meetsAllFaults(runOf(TELLING))).toBe(true);
    expect(meetsAllFaults(runOf({ ...TELLING, partitions: 0 }))).toBe(false);
    expect(meetsAllFaults(runOf({ ...TELLING, partitions: 0, oneWayCuts: 1 }))).toBe(true);
    expect(meetsAllFaults(runOf({ ...TELLING, leaders: 1 }))).toBe(false);
    expect(meetsAllFaults(runOf({ ...TELLING, acked: 19 }))).toBe(false);
    expect(meetsAllFaults(runOf({ ...TELLING, lossyCrashes: 0 }))).toBe(false);
  });

  it("of one node needs no partition, but all other faults", () => {
    const uncut = { ...TELLING, partitions: 0 };
    expect(meetsAllFaults(runOf(uncut, 1))).toBe(true);
    expect(meetsAllFaults(runOf(uncut, 2))).toBe(false);
    expect(meetsAllFaults(runOf({ ...uncut, lossyCrashes: 0 }, 1))).toBe(false);
    expect(meetsAllFaults(runOf({ ...uncut, leaders: 1 }, 1))).toBe(false);
  });
});

describe("a batch", () => {
  const batch = (telling: number, tame: number): CountedRun[] => [
    ...Array.from({ length: telling }, () => runOf(TELLING)),
    ...Array.from({ length: tame }, () => runOf({ ...TELLING, acked: 7 })),
  ];

  /** The fewest runs that must meet all faults. */
  const findLeast = (runs: number) => {
    let telling = 0;
    while (describeWeakBatch(batch(telling, runs - telling)) !== null) telling++;
    return telling;
  };

  /** The exact probability of fewer than `least` hits, by Pascal's triangle. */
  const chanceOfFewer = (least: number, runs: number, share: number) => {
    let chances = [1];
    for (let run = 0; run < runs; run++)
      chances = [...chances, 0].map(
        (own, hits) => own * (1 - share) + (chances[hits - 1] ?? 0) * share,
      );
    return chances.slice(0, least).reduce((sum, each) => sum + each, 0);
  };

  it("passes with the counts of the 300 seeds from 64200000, of which 68 % met all faults", () => {
    expect(describeWeakBatch(batch(204, 96))).toBeNull();
  });

  it.each([1, 2, 5, 12, 20, 50, 100, 300, 1000])(
    "of %i healthy runs is called weak less than once in 100,000 times",
    (runs) => expect(chanceOfFewer(findLeast(runs), runs, 0.68)).toBeLessThan(1e-5),
  );

  it.each([
    [12, 0],
    [50, 0.1],
    [100, 0.2],
    [300, 0.34],
  ])("of %i runs is called weak if the generator reaches only a share of %f", (runs, share) => {
    expect(chanceOfFewer(findLeast(runs), runs, share)).toBeGreaterThan(0.99);
  });

  it("is judged rightly at sizes whose probabilities underflow", () => {
    expect(describeWeakBatch(batch(68_000, 32_000))).toBeNull();
    expect(describeWeakBatch(batch(54_000, 46_000))).not.toBeNull();
  });

  it("names the missing kind of fault", () => {
    expect(describeWeakBatch(batch(30, 70))).toBe(
      "only 30 of 100 runs met all faults, too far below 55 % to be chance: a change of leader in 100, " +
        "20 acknowledged appends in 30, a crash that lost unsynced bytes in 100, a partition in 100",
    );
  });

  it("is weak without partitions, however many runs of one node it has", () => {
    const uncut = (nodes: number) =>
      new Array(12).fill(runOf({ ...TELLING, partitions: 0 }, nodes));
    expect(describeWeakBatch(uncut(1))).toBeNull();
    expect(describeWeakBatch([...uncut(1), ...uncut(3)])).toMatch(
      /^only 0 of 12 runs of several nodes .* a partition in 0$/,
    );
  });

  it("may have a few runs that prove nothing, but not only such runs", () => {
    expect(describeEmptyRuns(0, 1)).toBeNull();
    expect(describeEmptyRuns(1, 2)).toBeNull();
    expect(describeEmptyRuns(5, 100)).toBeNull();
    expect(describeEmptyRuns(11, 100)).toMatch(/^11 of 100 runs had no leader/);
    expect(describeEmptyRuns(1, 1)).not.toBeNull();
  });
});

describe("a large batch", () => {
  const none: MarkCounts = new CoverageMarks().counts;
  const all = Object.fromEntries(Object.keys(none).map((mark) => [mark, 1])) as MarkCounts;
  const batch = (runs: number, last: MarkCounts) => [...new Array(runs - 1).fill(none), last];

  it("has reached every mark in some run", () => {
    expect(
      describeMissedMarks("swarm", MARKED_RUNS_MIN, runsByMark(batch(MARKED_RUNS_MIN, all))),
    ).toBeNull();
  });

  it("names each mark that none of its runs has reached", () => {
    const but = { ...all, blackout: 0, "tail-cut": 0 };
    expect(
      describeMissedMarks("swarm", MARKED_RUNS_MIN, runsByMark(batch(MARKED_RUNS_MIN, but))),
    ).toMatch(/tail-cut.*blackout/);
  });

  it("may miss some marks if one kind of fault prevails", () => {
    const runs = runsByMark(batch(MARKED_RUNS_MIN, none));
    expect(describeMissedMarks("network", MARKED_RUNS_MIN, runs)).toBeNull();
  });

  it("needs ten times as many runs if most are excerpts", () => {
    const runs = runsByMark([{ ...all, "crash-in-cut": 0 }]);
    expect(describeMissedMarks("swarm", MARKED_RUNS_MIN - 1, runs)).toBeNull();
    expect(describeMissedMarks("quick", 10 * MARKED_RUNS_MIN - 1, runs)).toBeNull();
    expect(describeMissedMarks("quick", 10 * MARKED_RUNS_MIN, runs)).toMatch(/^no run reached/);
  });

  it.each(["archive-merged", "compacted", "classic-assigned", "txn-aborted", "kafka-fetch"])(
    "must reach %s with the hundred seeds of CI",
    (mark) => {
      const runs = runsByMark([{ ...all, [mark]: 0 }]);
      expect(describeMissedMarks("quick", 99, runs)).toBeNull();
      expect(describeMissedMarks("quick", 100, runs)).toContain(mark);
    },
  );
});
