// The manual's table of tests covers every promise, and names only what exists.

import { expect, test } from "vitest";
import { PROPERTIES } from "../../sim/checks/violation.ts";
import { type RowName, weightOf } from "../../sim/plan/table.ts";
import { MUTANTS } from "../suites/mutants/catalogue.ts";
import { tableOf, testedGuarantees } from "../suites/mutants/guarantees.ts";

test("every promise has a line", () => {
  const promises = tableOf("start/guarantees.md", "Promises").map(([subject]) => subject);
  expect(promises).toContain("Durability");
  expect(testedGuarantees().map(({ subject }) => subject)).toEqual(
    expect.arrayContaining(promises),
  );
});

test.each(testedGuarantees())("$subject has default rows, properties and canaries", (line) => {
  for (const row of line.rows) expect(weightOf(row as RowName, "quick"), row).toBeGreaterThan(0);
  for (const property of line.properties) expect(PROPERTIES).toHaveProperty(property);
  for (const mutant of line.mutants) expect(MUTANTS.map(({ name }) => name)).toContain(mutant);
});
