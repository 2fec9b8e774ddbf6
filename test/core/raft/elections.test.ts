// The election experiment of the thesis (9.3), compared with its results. In virtual time, so the
// numbers are equal on every machine.
import { describe, expect, test } from "vitest";
import { quantile, runElectionsBench } from "../../../bench/elections.ts";

describe("five servers whose leader crashes", async () => {
  const rows = await runElectionsBench(true);
  const value = (name: string) => rows.find((row) => row.case === name)?.value ?? Number.NaN;

  test("exchange messages in the thesis's 15 ms", () => {
    expect(value("broadcast to four, median")).toBeGreaterThan(15);
    expect(value("broadcast to four, median")).toBeLessThan(16);
  });

  test("elect the next leader sooner than in the thesis with 5 ms of randomness (9.3)", () => {
    expect(value("150 to 155 ms: median")).toBeLessThan(287);
  });

  test("elect it sooner in the worst case with 50 ms of randomness, too (9.3)", () => {
    expect(value("150 to 200 ms: max")).toBeLessThan(513);
  });

  test("elect one even without randomness, because a pre-vote does not use up a vote (9.6)", () => {
    expect(value("150 to 150 ms: max")).toBeLessThan(10_000);
  });

  test("need at least the rest of the timeout and two round trips (9.3, 9.6)", () => {
    // A heartbeat interval, half of the timeout, may have passed when the leader crashes.
    expect(value("150 to 300 ms: median")).toBeGreaterThan(75 + 30);
    const medians = ["25 to 50", "50 to 100", "100 to 200", "150 to 300"].map((name) =>
      value(`${name} ms: median`),
    );
    expect(medians).toEqual([...medians].sort((a, b) => a - b));
  });
});

test("a quantile is the smallest value that the given share of values does not exceed", () => {
  const values = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10];
  expect([0, 0.1, 0.5, 0.9, 0.91, 1].map((share) => quantile(values, share))).toEqual([
    1, 1, 5, 9, 10, 10,
  ]);
});
