// The model-based test of examples/model-test.

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { balanceIsRight } from "../../../examples/model-test/commands.ts";
import { cases } from "../../effort.ts";
import { runDetails } from "../../run-details.ts";

test("the account agrees with its model", () =>
  fc.assert(balanceIsRight(), { numRuns: cases(10) }));

test("the planted bug is found, and shrunk to a few commands", async () => {
  const { counterexample, errorInstance } = await runDetails(balanceIsRight({ hasBug: true }));
  const commands = `${counterexample?.[1]}`.replace(/ \/\*.*/, "");
  expect(commands).toMatch(/partition all nodes.*deposit 1,.*read the balance$/);
  expect(commands.split(",").length).toBeLessThanOrEqual(8);
  expect(errorInstance).toMatchObject({ code: "threw", cause: { code: "ERR_ASSERTION" } });
});
