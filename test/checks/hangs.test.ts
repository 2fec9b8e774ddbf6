// The watch for endless loops ends a run whose time stands still, and no slow run that goes on.

import { spawnSync } from "node:child_process";
import { expect, test } from "vitest";

const sim = new URL("../../sim/", import.meta.url);

/** Runs a small plan, and calls `afterTurn` after each turn. The limit is one second of CPU. */
function runWatched(afterTurn: string) {
  const program = `
    import { watchForHangs } from "${sim}explain/hang-watch.ts";
    import { planOf } from "${sim}plan/plan.ts";
    import { runPlan } from "${sim}run.ts";
    const { cpuUsage } = process;
    const spin = (ms) => { for (const began = cpuUsage(); cpuUsage(began).user < 1000 * ms; ); };
    let turns = 0;
    watchForHangs(({ violation }) => [JSON.stringify(violation)]);
    const plan = planOf({ format: 1, seed: "1", nodes: 1, operations: [], mishaps: [], healAtMs: 500 });
    runPlan(plan, [{ afterTurn() { ${afterTurn} } }]);`;
  const options = { encoding: "utf8", env: { CAIRN_SIM_HANG_SECONDS: "1" } } as const;
  return spawnSync(process.execPath, ["--input-type=module", "--eval", program], options);
}

test("a run whose time stands still ends its process", () => {
  const { status, stdout, stderr } = runWatched("for (;;);");
  expect([status, stderr]).toEqual([3, ""]);
  expect(JSON.parse(stdout)).toMatchObject({ property: "run-ends" });
});

test("a run that takes longer than the limit goes on", () => {
  const run = runWatched("if (++turns <= 20) spin(100);");
  expect([run.status, run.stdout]).toEqual([0, ""]);
});
