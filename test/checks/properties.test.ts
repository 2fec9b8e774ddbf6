// A checker that cannot fail proves nothing. So each property needs a case in this folder that makes
// it fail, or a canary that only this property may kill (`property` in test/suites/mutants/canaries.json).

import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { PROPERTIES } from "../../sim/checks/violation.ts";
import { LIBRARY_PROPERTIES } from "../../sim/library/library-checks.ts";
import { FUZZER_NAMES } from "../../sim/plan/plan.ts";
import { MUTANTS } from "../suites/mutants/catalogue.ts";

/** The ways in which a case names what it expects. A comment or a test's title does not count. */
const NAMINGS = [
  / "?([a-z-]+)"?: \(\w*\) =>/g, // the key of a case
  /\[\s*"([a-z-]+)"[,\]]/g, // the first column of a table, or of an expected list
  /(?:property: |\)\.toBe\(|\)\.toContain\()\s*"([a-z-]+)"/g, // an assertion
];

function namedByCases(): string[] {
  const files = readdirSync(import.meta.dirname).filter((file) => file.endsWith(".test.ts"));
  const texts = files.map((file) => readFileSync(new URL(file, import.meta.url), "utf8"));
  const code = texts.join("\n").replace(/\/\/ .*/g, "");
  return NAMINGS.flatMap((naming) => [...code.matchAll(naming)].map(([, name = ""]) => name));
}

const ofCanaries = MUTANTS.flatMap(({ property }) => property ?? []);

test("every property has a failing case or a canary", () => {
  const named = new Set([...namedByCases(), ...ofCanaries]);
  expect(Object.keys(PROPERTIES).filter((property) => !named.has(property))).toEqual([]);
});

test("every fuzzer has a canary", () => {
  const scenarios = new Set(MUTANTS.map(({ scenario }) => scenario));
  const hasCanary = (name: string) =>
    scenarios.has(`fuzz-${name}`) || scenarios.has(`test/suites/mutants/${name}-fuzzer.json`);
  expect(FUZZER_NAMES.filter((name) => !hasCanary(name))).toEqual([]);
});

test("canaries name only properties that exist", () => {
  const known: string[] = [...Object.keys(PROPERTIES), ...LIBRARY_PROPERTIES];
  expect(ofCanaries.filter((property) => !known.includes(property))).toEqual([]);
});
