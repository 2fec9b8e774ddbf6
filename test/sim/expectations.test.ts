// A plan names what its run must show, and does not pass without it.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { checkExpectation } from "../../sim/expected/expectations.ts";
import { main } from "../../sim/main.ts";
import { planOf } from "../../sim/plan/plan.ts";
import { runPlan } from "../../sim/run.ts";
import { Engine } from "../../sim/tools/page/engine.ts";

const EVENTS = ["n0 starts", "n1 starts", "n0 logs a", "- heals", "n1 logs a-b", "- heals"];
const TOTALS = { count: { leaders: 2 }, mark: {} };

test.for([
  ["n1 starts", null],
  ["n2 starts", "the run has 0"],
  ["starts = 2", null],
  ["starts < 2", "the run has 2"],
  ["logs a = 1", null],
  ["logs a* = 2", null],
  ["logs a.b", "the run has 0"],
  ["n0 starts, then n1 starts", null],
  ["n1 starts, then n0 starts", "the run has 0"],
  ["crashes, then starts = 0", "step 1 did not happen"],
  ["heals, then logs * = 1, until heals", null],
  ["heals, then starts = 0, until crashes", "its end did not happen"],
  ["starts = heals", null],
  ["starts > heals", "the run has 2 and 2"],
  ["count leaders >= 2", null],
  ["count leader = 0", "no count or mark has this name"],
  ["mark constructor = 0", "no count or mark has this name"],
] as const)("the line `%s`", ([line, instead]) => {
  expect(checkExpectation(line, EVENTS, TOTALS)).toBe(instead);
});

const DRAFT = {
  format: 1,
  seed: "1",
  nodes: 3,
  operations: [{ kind: "append", client: 0, atMs: 500 }],
  mishaps: [{ kind: "crash", node: 1, how: "process", atMs: 600, downMs: 10 }],
  healAtMs: 800,
};

test.for([
  ["n0 explodes = 0", '"explodes" is no event'],
  ["starts > 1, then crashes", "only the last event"],
  ["starts, then count leaders = 1", "is a total"],
  ["starts = many", '"many" is no event'],
] as const)("a plan with the line `%s` is refused", ([line, why]) => {
  expect(() => planOf({ ...DRAFT, situation: [line] })).toThrow(why);
});

test("a run passes only with its situation and its outcome, and is the same run without them", () => {
  const run = (fields: object) => runPlan(planOf({ ...DRAFT, ...fields }));
  expect(run({ situation: ["n1 crashes"], outcome: ["n1 starts = 2"] })).toEqual(run({}));
  expect(run({ situation: ["n1 crashes"], outcome: ["n1 starts = 1"] })).toMatchObject({
    verdict: "unknown",
    missed: { part: "outcome", lines: ["n1 starts = 1: the run has 2"] },
  });
});

test("a scenario whose bits miss the bodies does not pass, in the command or on the page", async () => {
  const scenario = readFileSync(
    "scenarios/disk-faults/rotten-bodies-are-filled-by-peers.json",
    "utf8",
  );
  const text = scenario.replace('"file": "records"', '"file": "last-header"');
  const folder = mkdtempSync(path.join(tmpdir(), "cairn-expected-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(path.join(folder, "plan.json"), text);
  const lines: string[] = [];
  expect(
    await main(["--plan", path.join(folder, "plan.json")], (line) => void lines.push(line)),
  ).toBe(4);
  expect(lines.join("\n")).toMatch(/lacks the situation .*\n {2}1\. n1 logs log-has-holes, /);
  expect(lines.at(-1)).toMatch(/^UNKNOWN /);
  const { ending } = new Engine().run({
    source: { kind: "plan", text },
    actions: [],
    openUntilMs: 0,
  });
  expect(ending).toMatchObject({
    isGood: false,
    headline: expect.stringContaining("lacks the situation"),
  });
});
