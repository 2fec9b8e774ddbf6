import { expect, test } from "vitest";
import { formatColumns } from "../../../../bench/pages.ts";
import { listLongestPauses, Pauses } from "./pauses.ts";

test("a pause ends with work that was begun after the healing, in the slowest part", () => {
  const pauses = new Pauses();
  pauses.beat("reader", "quick", 5100, 5200);
  pauses.beat("reader", "slow", 0, 500);
  pauses.beat("reader", "slow", 1000, 7000);
  const measure = (nowMs: number) => pauses.measure(1000, 5000, nowMs).get("reader");
  expect(measure(8000)).toEqual({ longestMs: 6000, resumedMs: 3000, hasResumed: false });
  pauses.beat("reader", "slow", 8000, 9000);
  pauses.beat("reader", "slow", 9000, 60_000);
  expect(measure(70_000)).toEqual({ longestMs: 6000, resumedMs: 4000, hasResumed: true });
});

test("the table has the longest pause of each row and column", () => {
  const pauses = new Pauses();
  pauses.beat("probe", "", 0, 1000);
  pauses.beat("group", "", 0, 3000);
  pauses.beat("reader", "", 0, 2000);
  const faults = [0, 1000].map((beganMs) => ({ row: "kill", pauses: pauses.measure(beganMs, 0) }));
  expect(formatColumns(listLongestPauses(["cut", "kill"], faults)).split("\n")).toEqual([
    "| case | times | probe | producers | consumers | pipeline |",
    "|---|---|---|---|---|---|",
    "| kill | 2 | 1 | 0 | 3 | 0 |",
  ]);
});
