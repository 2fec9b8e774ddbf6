// The checker of reads by time and of the last n records, on a small log: it accepts correct reads,
// and finds each broken property.

import { describe, expect, test } from "vitest";
import { checkSeeks } from "../../sim/checks/history/seeks.ts";
import type { ClientQuestion, Facts, Freshness } from "../../sim/clients/history.ts";
import type { Offset } from "../../src/core/base/ids.ts";
import { asked, headsOf, NODE } from "./entries.ts";

/** Batches at offsets 0, 2 and 3, the second and the third of one time. */
const LOG = headsOf({ time: 100, count: 2 }, { time: 150, count: 1 }, { time: 150, count: 1 });

type From = Extract<ClientQuestion, { kind: "seek" }>["from"];

function seek(
  from: From,
  offsets: readonly number[],
  endOffset = 4,
  consistency: Freshness = "local",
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

function byTime(timestampMs: number): From {
  return { kind: "timestamp", timestampMs };
}

describe("the checker of reads by time", () => {
  test("finds a read that begins too late", () => {
    const late = seek(byTime(150), [3]);
    expect(checkSeeks([late], LOG, 0)).toMatchObject({ property: "read-by-time" });
  });
});

describe("the checker of reads of the last n", () => {
  test("finds a read that leaves out some of them", () => {
    const short = seek({ kind: "last", count: 2 }, [3]);
    expect(checkSeeks([short], LOG, 0)).toMatchObject({ property: "read-last" });
  });
});
