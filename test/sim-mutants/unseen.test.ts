import { readFileSync } from "node:fs";
import path from "node:path";
import { expect, it } from "vitest";
import { repositoryRoot } from "../mutants/build.ts";
import type { Kill } from "../mutants/mutant.ts";
import { withSwitches } from "../mutants/switches.ts";
import { findCulprits, readEdits, UNSEEN_FILE } from "../mutants/unseen.ts";

const SOURCE = `class Sum {
  first = 1;
  of() {
    const second = () => { return 10; };
    return this.first + second() + 100;
  }
}`;
const edit = (name: string, find: string, replace: string) => ({ name, file: "", find, replace });

it("each subset of the edits can be switched on", () => {
  const edits = [edit("a", "= 1;", "= 2;"), edit("b", "10;", "20;"), edit("c", "+ 100", "+ 200")];
  const sum = new Function("globalThis", `${withSwitches(SOURCE, edits)} return new Sum().of();`);
  const sums = ["", "a", "b", "c", "bc", "abc"].map((on) => sum({ mutantsOn: new Set(on) }));
  expect(sums).toEqual([111, 112, 121, 211, 221, 222]);
});

it("edits that cannot be switched are refused", () => {
  expect(() => withSwitches(SOURCE, [edit("a", "Sum", "Total")])).toThrow("not inside a function");
  const both = [edit("a", "() + 100", ""), edit("b", "+ 100", "- 1")];
  expect(() => withSwitches(SOURCE, both)).toThrow("overlap");
});

const KILL: Kill = { seed: "1", verdict: "safety", property: "p", facts: [], at: 0 };
const namesOf = async (fails: (on: readonly string[]) => boolean) => {
  const { culprits, alarm } = await findCulprits([..."abcde"], async (on) =>
    fails(on) ? KILL : null,
  );
  return alarm === null ? culprits.map(({ name }) => name) : "false alarm";
};

it("a bug is found only if the seed fails with it alone, and passes without it", async () => {
  expect(await namesOf((on) => on.includes("b") || on.includes("e"))).toEqual(["b", "e"]);
  expect(await namesOf((on) => on.includes("a") && on.includes("b"))).toEqual([]);
  expect(await namesOf(() => false)).toEqual([]);
  expect(await namesOf(() => true)).toBe("false alarm");
});

it.each([
  [UNSEEN_FILE, 60],
  ["test/mutants/unseen-subtle.json", 30],
])("the bugs of %s still apply to the sources", (set, least) => {
  const edits = readEdits(set);
  expect(edits.length).toBeGreaterThanOrEqual(least);
  for (const file of new Set(edits.map((each) => each.file))) {
    const source = readFileSync(path.join(repositoryRoot(), file), "utf8");
    const inFile = edits.filter((each) => each.file === file);
    expect(withSwitches(source, inFile)).not.toBe(source);
  }
});
