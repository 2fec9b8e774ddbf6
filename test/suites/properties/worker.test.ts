// A worker keeps its promises whatever its options, its topic, its handler and its deployments are.

import { expect, test } from "vitest";
import { simulateApp } from "../../../sim/sim.ts";
import { cases } from "../../effort.ts";
import { isStale } from "../mutants/mutant.ts";
import { FAULTS } from "./worker/faults.ts";
import { judgeStory } from "./worker/judge.ts";
import { drawStory } from "./worker/story.ts";

const seeds = new Set([...FAULTS.map(({ seed }) => seed), ...Array(cases(10) - 10).keys()]);

test("the edits that bring back known faults still apply", () => {
  expect(FAULTS.filter(isStale)).toEqual([]);
});

test.each([...seeds])("the story of seed %i", (seed) => judgeStory(drawStory(seed), simulateApp));
