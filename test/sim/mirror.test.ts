// The mirror of production between two simulated clusters. `npm run sim -- mirror --seed N` tells the
// story of a seed that fails here.

import { expect, test } from "vitest";
import { mirrorMain } from "../../sim/commands/mirror-main.ts";
import { drawMirrorPlan, type MirrorScene } from "../../sim/mirror/mirror-plan.ts";
import { runMirrorPlan } from "../../sim/mirror/mirror-run.ts";
import type { MirrorSituation } from "../../sim/mirror/situations.ts";
import { cases } from "../effort.ts";
import { situation, trySeeds } from "../seeds.ts";

async function command(...args: string[]) {
  const lines: string[] = [];
  const code = await mirrorMain(args, (line) => lines.push(line));
  return { code, text: lines.join("\n") };
}

test("seeds pass, and their faults are counted", async () => {
  const { code, text } = await command("--seeds", `${cases(3)}`);
  expect(code, text).toBe(0);
  expect(text).toMatch(/[1-9]\d* {2}an instance crashes/);
});

test("a seed gives the same story again", async () => {
  const first = await command("--seed", "1", "--scene", "fault");
  expect(first.text).toMatch(/mirror 0 copies .*PASS seed 1/s);
  expect(await command("--seed", "1", "--scene", "fault")).toEqual(first);
});

test.each<[MirrorScene, MirrorSituation]>([
  ["trim-race", "a late request is stored"],
  ["deletion-race", "the target deletes a topic"],
  ["interrupted-copy", "the mirror stops: missed-deletions"],
  ["restore", "the mirror stops: source-restored"],
])("the scene %s passes, and reaches: %s", async (scene, wanted) => {
  await trySeeds("1", async (seed) => {
    const { violation, reached } = await runMirrorPlan(drawMirrorPlan(seed, scene));
    expect(violation, `--seed ${seed} --scene ${scene}`).toBeNull();
    situation(() => expect(reached.has(wanted)).toBe(true));
  });
});

test("the command needs a seed or a count", async () => {
  expect(await command()).toMatchObject({ code: 64 });
});
