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

  it("is sufficient if four runs in five are significant", () => {
    expect(describeWeakBatch(batch(4, 1))).toBeNull();
    expect(describeWeakBatch(batch(70, 30))).toBeNull();
  });

  it("may have runs that prove nothing, but not more than one in ten", () => {
    expect(describeEmptyRuns(0, 1)).toBeNull();
    expect(describeEmptyRuns(10, 100)).toBeNull();
    expect(describeEmptyRuns(11, 100)).toMatch(/^11 of 100 runs had no leader/);
    expect(describeEmptyRuns(1, 1)).not.toBeNull();
  });

  it("is insufficient below that, and names the missing kind of fault", () => {
    expect(describeWeakBatch(batch(69, 31))).toBe(
      "only 69 of 100 runs met all faults, and 70 % must: a change of leader in 100, " +
        "20 acknowledged appends in 69, a crash that lost unsynced bytes in 100, a partition in 100",
    );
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
