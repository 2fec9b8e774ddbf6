// The runs of single parts pass, and report a part that breaks a promise.

import { expect, test } from "vitest";
import { demandSame } from "../../sim/solo/expectations.ts";
import { demandEven } from "../../sim/solo/groups/shares.ts";
import { FUZZERS, runSolo } from "../../sim/solo/solo-runs.ts";
import type { PartitionId } from "../../src/base/ids.ts";

test("all parts keep their promises", () => {
  expect(runSolo("1", 100, Object.values(FUZZERS))).toBeNull();
});

test("a finding names the part, the step and the wrong value", () => {
  let count = 0;
  const step = () => demandSame("counter", { isSmall: ++count < 3 }, { isSmall: true });
  expect(runSolo("1", 10, [["a counter", () => ({ step, end: step })]])).toMatchObject({
    property: "solo-run",
    facts: [expect.stringMatching(/a counter.* 2 /), expect.stringContaining("counter.isSmall")],
  });
});

test("shares are uneven if a chain of moves would help", () => {
  const partitionsOf = (topic: string) =>
    ["w", "x", "y"].flatMap((name, id) => (name === topic ? [id] : [])) as PartitionId[];
  const shares = [
    { id: "a", topics: ["w", "x"], partitions: ["w", "x"].flatMap(partitionsOf) },
    { id: "b", topics: ["x", "y"], partitions: partitionsOf("y") },
  ];
  demandEven(shares, partitionsOf);
  const idle = { id: "c", topics: ["y"], partitions: [] };
  expect(() => demandEven([...shares, idle], partitionsOf)).toThrow("shares are even");
});
