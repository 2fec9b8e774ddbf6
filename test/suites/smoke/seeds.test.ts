// A simulated cluster, started by the command that the README names. CI runs twenty.

import "../../built.ts";
import { expect, test } from "vitest";
import { drawSeed } from "../../../sim/plan/swarm.ts";
import { Running, repository, useFolder, useProgram } from "../e2e/program.ts";

useProgram();
const cwd = useFolder();

/** Of the first hundred seeds, the shortest that runs both Kafka's clients and transactions. */
function shortestSeed(): string {
  const [plan] = Array.from({ length: 100 }, (_, at) => drawSeed(`${at + 1}`, "quick"))
    .filter(({ programs = [] }) => {
      const kinds = programs.map(({ kind }) => kind).join();
      return /kafka/.test(kinds) && /transactions/.test(kinds);
    })
    .sort((one, other) => one.healAtMs - other.healAtMs);
  if (plan === undefined) throw new Error("no default seed draws both");
  return plan.seed;
}

test("a seed passes", { timeout: 300_000 }, async () => {
  const args = [`${repository}dist/sim/start.js`, "--seed", shortestSeed()];
  expect(await new Running(process.execPath, args, { cwd }).ended).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/^PASS seed /m),
  });
});
