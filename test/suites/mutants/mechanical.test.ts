// The parts of `npm run mutants:unseen` and `mutants:all`: which mutants a text has, their switches, and who counts as killed.

import "../../built.ts";
import { appendFileSync, mkdtempDisposableSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, test } from "vitest";
import { JUDGEMENTS_FILE, readJudgements } from "./mechanical/judgements.ts";
import { changesIn } from "./mechanical/mutants.ts";
import { nameChanges } from "./mechanical/names.ts";
import { Results } from "./mechanical/results.ts";
import { drawSample, type Sampled } from "./mechanical/sample.ts";
import { Search } from "./mechanical/search.ts";
import type { Stage } from "./mechanical/stages.ts";
import { Switchboard, type Tracing, withSwitches } from "./mechanical/switches.ts";
import type { Unit } from "./mechanical/units.ts";
import type { Job } from "./mechanical/worker.ts";

const TEXT = `const LIMIT = 2 + 1;
function sum(values, seen) {
  assert(values.length > 0);
  let total = 0;
  for (const value of values) {
    if (value < LIMIT && seen.add(value)) total += value;
    switch (value) { case 5: total--; break; }
  }
  return total;
}`;

const mutants = (await changesIn("sum.js", TEXT)).map((change, id) => ({ ...change, id }));
const named = (text: string) => mutants.filter(({ from, to }) => `${from} => ${to}` === text);

function sumWith(on: readonly { id: number }[], values: number[], tracing: Tracing = "all") {
  const switches = new Switchboard(
    mutants.length,
    on.map(({ id }) => id),
    Infinity,
  );
  const build = new Function(
    "switches",
    "assert",
    `${withSwitches(TEXT, mutants, tracing)}; return sum`,
  );
  return { total: build(switches, () => undefined)(values, new Set()), traces: switches.traces };
}

test("assertions and constants of a module have no mutants", () => {
  expect(mutants.length).toBeGreaterThan(10);
  expect(mutants.filter(({ from }) => /length|2 \+ 1/.test(from))).toEqual([]);
});

test.each([
  [[], 2],
  [["value < LIMIT => value <= LIMIT"], 5],
  [["total += value; => (removed)"], -1],
  [["case 5: total--; break; => (removed)"], 3],
  [["value < LIMIT => true", "total-- => total++"], 12],
])("with %j switched on, the sum is %i", (texts, total) => {
  const on = texts.flatMap(named);
  expect(on).toHaveLength(texts.length);
  expect(sumWith(on, [1, 2, 3, 5]).total).toBe(total);
  expect(sumWith(on, [1, 2, 3, 5], "on").total).toBe(total);
});

test("a switch that is off counts when its mutant would have given another value", () => {
  const id = named("value < LIMIT => value <= LIMIT")[0]?.id ?? -1;
  expect(sumWith([], [1, 2, 4]).traces[id]).toMatchObject({ hits: 3, changes: 0 });
  expect(sumWith([], [1, 3]).traces[id]).toMatchObject({ hits: 2, changes: 1 });
});

test("a mutant is killed in any unit that fails for it alone, but not by a pair's failure", async () => {
  const sample = Array.from({ length: 9 }, (_, id) => ({ id, form: { kind: "statement" } }));
  const units = ["1", "2", "3", "broken"].map((seed) => ({
    seed,
    profile: "quick",
    part: "cluster",
  }));
  const traces = Object.fromEntries(
    sample.slice(0, 8).map(({ id }) => [id, { hits: 1, changes: 1, firstChange: id }]),
  );
  const run = async ({ unit, on }: Job) => {
    const seed = "seed" in unit ? unit.seed : "";
    const isPair = on.includes(1) && on.includes(2);
    const fails = seed === "broken" || isPair || on.includes(0) || (seed === "3" && on.includes(5));
    return { failure: fails ? "rule" : null, isSpoiled: false, traces, cpuSeconds: Number(seed) };
  };
  const search = new Search(sample as Sampled[], [run], { progress: () => undefined });
  const fates = await search.fates(units as Unit[]);
  expect(fates.flatMap(({ mutant, killedBy }) => (killedBy ? mutant.id : []))).toEqual([0, 5]);
  expect(fates.at(-1)).toMatchObject({ reachedIn: 0 });
  expect(search.alarms).toEqual([expect.stringContaining("quick/broken/cluster")]);
});

const nameAll = async (text: string) =>
  nameChanges("raft/sum.js", text, await changesIn("sum.js", text));
const listKeys = async (text: string) => (await nameAll(text)).map(({ key }) => key);

test("a mutant keeps its key until its own function changes", async () => {
  const keys = await listKeys(TEXT);
  expect(new Set(keys).size).toBe(mutants.length);
  const shifted = `function other() {}\n${TEXT.replace("let total", "// The sum.\n let  total")}`;
  expect(await listKeys(shifted)).toEqual(keys);
  const changed = await listKeys(TEXT.replace("total = 0", "total = 1"));
  expect(changed.filter((key) => keys.includes(key))).toEqual([]);
});

test("a judgement is stale if its function has changed or is gone, or has no such mutant", async () => {
  const all = await nameAll(TEXT);
  const judge = (scope: string, code: unknown, label: string) => {
    const judgements = [{ kind: "tolerable", why: "A reason.", mutants: [label] }];
    return readJudgements(JSON.stringify({ [scope]: { code, judgements } }), "raft", all);
  };
  const [code, label] = [all[0]?.code, "total-- => total++"];
  expect(judge("raft/sum sum", code, label)).toMatchObject({ current: { size: 1 }, stale: [] });
  for (const stale of [
    judge("raft/sum sum", "0", label),
    judge("raft/sum add", code, label),
    judge("raft/sum sum", code, "a => b"),
  ])
    expect(stale).toMatchObject({ current: { size: 0 }, stale: { length: 1 } });
});

test("a later run repeats only the survivors of a stage that has changed", () => {
  using folder = mkdtempDisposableSync(path.join(tmpdir(), "cairn-results-"));
  const file = path.join(folder.path, "results.jsonl");
  const kill = { unit: { part: "raft", profile: "fuzzers", seed: "1" }, failure: "rule" } as const;
  new Results(file).add({ key: "killed", stage: "fuzzers", version: "1", kill });
  appendFileSync(file, '{"key":"torn');
  new Results(file).add({ key: "alive", stage: "fuzzers", version: "1", kill: null });
  const listDue = (stage: Partial<Stage>) =>
    ["killed", "alive", "torn"].filter((key) => new Results(file).isDue(key, stage as Stage));
  expect(listDue({ name: "fuzzers", after: null, version: "1" })).toEqual(["torn"]);
  expect(listDue({ name: "fuzzers", after: null, version: "2" })).toEqual(["alive", "torn"]);
  expect(listDue({ name: "clusters", after: "fuzzers", version: "1" })).toEqual(["alive", "torn"]);
});

test("no judgement of Raft's mutants is about code that has changed since", async () => {
  const { mutants: all } = await drawSample("dist/src/core", {
    seed: "",
    count: Infinity,
    folder: "raft",
  });
  expect(readJudgements(readFileSync(JUDGEMENTS_FILE, "utf8"), "raft", all).stale).toEqual([]);
});
