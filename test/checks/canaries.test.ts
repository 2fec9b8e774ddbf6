// `npm run mutants` is too slow for every change, so this finds canaries that would stop it from starting.

import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { MUTANTS } from "../suites/mutants/catalogue.ts";
import { isStale } from "../suites/mutants/mutant.ts";
import { withSwitches } from "../suites/mutants/switches.ts";

test("the canaries that apply fit into one build", () => {
  const applied = MUTANTS.filter((each) => !isStale(each));
  for (const file of new Set(applied.map((each) => each.file))) {
    const edits = applied.filter((each) => each.file === file);
    expect.soft(() => withSwitches(readFileSync(file, "utf8"), edits)).not.toThrow();
  }
});
