// The parts of `npm run mutants:unseen`: which mutants a text has, their switches, and who counts as killed.

import { expect, test } from "vitest";
import { changesIn } from "./mechanical/mutants.ts";
import type { Sampled } from "./mechanical/sample.ts";
import { Search } from "./mechanical/search.ts";
import { Switchboard, withSwitches } from "./mechanical/switches.ts";
import type { Job, Unit } from "./mechanical/worker.ts";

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

function sumWith(on: readonly { id: number }[], values: number[]) {
  const switches = new Switchboard(
    mutants.length,
    on.map(({ id }) => id),
    Infinity,
  );
  const build = new Function("switches", "assert", `${withSwitches(TEXT, mutants)}; return sum`);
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
  const run = async ({ unit: { seed }, on }: Job) => {
    const isPair = on.includes(1) && on.includes(2);
    const fails = seed === "broken" || isPair || on.includes(0) || (seed === "3" && on.includes(5));
    return { failure: fails ? "rule" : null, isSpoiled: false, traces, cpuSeconds: Number(seed) };
  };
  const search = new Search(sample as Sampled[], [run], () => undefined);
  const fates = await search.fates(units as Unit[]);
  expect(fates.flatMap(({ mutant, killedBy }) => (killedBy ? mutant.id : []))).toEqual([0, 5]);
  expect(fates.at(-1)).toMatchObject({ reachedIn: 0 });
  expect(search.alarms).toEqual([expect.stringContaining("seed broken")]);
});
