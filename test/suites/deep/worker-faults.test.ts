// The worker's property test finds each known fault when its fix is switched off.

import { expect, onTestFinished, test } from "vitest";
import { loadBroken } from "../mutants/build.ts";
import { FAULTS } from "../properties/worker/faults.ts";
import { judgeStory } from "../properties/worker/judge.ts";
import { drawStory } from "../properties/worker/story.ts";

/** Later seeds take over if a change of timing lets the known one pass. */
const SEEDS_MAX = 500;

test.each(FAULTS)("$name", { timeout: 1_200_000 }, async (fault) => {
  const { simulateApp, remove } = await loadBroken(fault);
  onTestFinished(remove);
  const search = async () => {
    for (let seed = fault.seed; seed < fault.seed + SEEDS_MAX; seed++)
      await judgeStory(drawStory(seed), simulateApp);
  };
  await expect(search()).rejects.toThrow(fault.error);
});
