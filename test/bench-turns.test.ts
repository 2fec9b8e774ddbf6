// A comparison of two builds favours neither.

import { expect, test } from "vitest";
import { Report } from "../bench/kafka/report.ts";
import { orderTurns } from "../bench/kafka/rounds.ts";
import type { Contender } from "../bench/kafka/systems.ts";
import { inTurns } from "../bench/turns.ts";

const ALL = (["cairn", "baseline", "kafka", "floor"] as const).map(
  (kind): Contender => ({ name: kind, kind }),
);

test("each build is first equally often, even if the rounds are odd", async () => {
  const order: string[] = [];
  await inTurns("b", ["new", "."], 3, async (build) => [["x", order.push(build), "ms"]]);
  expect(order.join(" ")).toBeOneOf(["new . . new new . . new", ". new new . . new new ."]);
});

test("beside Kafka, the builds follow the same systems", () => {
  const order = [0, 1].flatMap((round) => orderTurns(ALL, round).map(({ name }) => name));
  expect(order.join(" ")).toBe("cairn baseline kafka floor baseline cairn kafka floor");
});

test("a row has each system and the ratios, and the manual gets none of the baseline", () => {
  const report = new Report("one", ALL);
  const values = [100, 50, 200, 400];
  const turnsAt = (at: number) => [{ value: values[at] ?? 0, count: 1000, cpuMs: 40 - 10 * at }];
  report.addTurns("append", new Map(ALL.map((who, at) => [who, turnsAt(at)])));
  const cellsIn = (block?: string) =>
    report.rows.filter((row) => row.block === block).map((row) => `${row.column} ${row.value}`);
  expect(cellsIn("one")).toEqual(["cairn 100", "kafka 200", "floor 400", "÷ kafka 0.5"]);
  expect(cellsIn("one-cpu")).toEqual(["cairn 40", "kafka 20", "floor 10", "÷ floor 4"]);
  expect(cellsIn()).toEqual(
    expect.arrayContaining(["÷ baseline 2", "baseline ÷ kafka 0.25", "baseline ÷ floor 3"]),
  );
});
