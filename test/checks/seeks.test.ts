// The checker of reads by time and of the last n records, on a small log: it accepts correct reads,
// and finds each broken property.

import { describe, expect, test } from "vitest";

import { checkLinearizable } from "../../sim/checks/history/linearizability.ts";
import { checkSeeks } from "../../sim/checks/history/seeks.ts";
import type { Consistency, Facts, Question } from "../../sim/clients/history.ts";
import type { Offset } from "../../src/base/ids.ts";
import { appendedAt, asked, headsOf, NODE } from "./entries.ts";

/** Batches at offsets 0, 2 and 3, the second and the third of one time. */
const LOG = headsOf({ time: 100, count: 2 }, { time: 150, count: 1 }, { time: 150, count: 1 });
const RECORDS = { records: [1, 2, 3, 4], batchEnds: [2, 3, 4] };

type From = Extract<Question, { kind: "seek" }>["from"];

function seek(
  from: From,
  offsets: readonly number[],
  endOffset = 4,
  consistency: Consistency = "local",
) {
  const records = offsets.map((offset) => ({ offset: offset as Offset, record: offset + 1 }));
  const reported = { node: NODE, life: 1, records, endOffset: endOffset as Offset };
  const facts: Facts = { kind: "read", ...reported };
  return asked({
    question: { kind: "seek", node: NODE, from, consistency },
    span: [50, 60],
    facts,
  });
}

const APPENDED = asked({
  question: {
    kind: "append",
    records: [4],
    producerId: 0,
    epoch: 0,
    sequence: 0,
    expectedEndOffset: null,
  },
  span: [10, 20],
  facts: appendedAt(3, 3),
});

function byTime(timestampMs: number): From {
  return { kind: "timestamp", timestampMs };
}

describe("the checker of reads by time", () => {
  test("reports nothing for a read that begins with the first batch at or after the time", () => {
    const good = [
      seek(byTime(0), [0, 1]),
      seek(byTime(100), [0, 1, 2]),
      seek(byTime(101), [2, 3]),
      seek(byTime(150), [2]),
      seek(byTime(151), []),
    ];
    expect(checkSeeks(good, LOG, 0)).toBeNull();
  });

  test("reports nothing if the first batch has been trimmed", () => {
    expect(checkSeeks([seek(byTime(100), [2, 3])], LOG, 2)).toBeNull();
  });

  test("finds a read that begins too late", () => {
    const late = seek(byTime(150), [3]);
    expect(checkSeeks([late], LOG, 0)).toMatchObject({ property: "read-by-time" });
  });

  test("finds a read that begins too early", () => {
    const early = seek(byTime(101), [0, 1]);
    expect(checkSeeks([early], LOG, 0)).toMatchObject({
      property: "read-by-time",
      facts: [expect.any(String), "it began at offset 0, where the batch has time 100"],
    });
  });

  test("finds a read that returned nothing although there is a record", () => {
    expect(checkSeeks([seek(byTime(150), [])], LOG, 0)).toMatchObject({ property: "read-by-time" });
  });
});

test("after log time was set back, a read by time begins after that, or earlier in time", () => {
  const log = headsOf(
    { time: 100, count: 1 },
    { time: 900, count: 1 },
    { time: 110, isClock: true },
    { time: 120, count: 1 },
    { time: 130, count: 1 },
  );
  const good = [seek(byTime(101), [1, 2, 3]), seek(byTime(110), [1]), seek(byTime(111), [2, 3])];
  expect(checkSeeks([...good, seek(byTime(131), [])], log, 0)).toBeNull();
  for (const bad of [seek(byTime(110), [2]), seek(byTime(121), [])]) {
    expect(checkSeeks([bad], log, 0)).toMatchObject({ property: "read-by-time" });
  }
});

describe("the checker of reads of the last n", () => {
  test("reports nothing for a read that begins n records before the end, or with the batch before", () => {
    const good = [
      seek({ kind: "last", count: 1 }, [3]),
      seek({ kind: "last", count: 3 }, [0, 1, 2, 3]),
      seek({ kind: "last", count: 9 }, [0, 1]),
      seek({ kind: "last", count: 9 }, [], 0),
    ];
    expect(checkSeeks(good, LOG, 0)).toBeNull();
  });

  test("finds a read that leaves out some of them", () => {
    const short = seek({ kind: "last", count: 2 }, [3]);
    expect(checkSeeks([short], LOG, 0)).toMatchObject({ property: "read-last" });
  });
});

describe("a linearizable read", () => {
  test("includes an append that was acknowledged before it began", () => {
    const fresh = seek({ kind: "offset", offset: 0 }, [0, 1], 4, "linearizable");
    expect(checkSeeks([APPENDED, fresh], LOG, 0)).toBeNull();
    expect(checkLinearizable([APPENDED, fresh], RECORDS)).toBeNull();
  });

  test("is found when it does not, by both checkers", () => {
    const stale = seek({ kind: "offset", offset: 0 }, [0, 1], 3, "linearizable");
    expect(checkSeeks([APPENDED, stale], LOG, 0)).toMatchObject({ property: "stale-read" });
    expect(checkLinearizable([APPENDED, stale], RECORDS)).toMatchObject({
      property: "linearizability",
    });
  });

  test("is the only one that has to", () => {
    const local = seek({ kind: "offset", offset: 0 }, [0, 1], 3, "local");
    expect(checkSeeks([APPENDED, local], LOG, 0)).toBeNull();
    expect(checkLinearizable([APPENDED, local], RECORDS)).toBeNull();
  });
});
