// How many classic bugs of applications the default seeds find, and that they accuse no fixed program.

import { describe, expect, test } from "vitest";
import { appOf, BUGS } from "../../examples/classic-bugs/bugs.ts";
import { type App, type AppFailure, exploreApp, simulateApp } from "../../sim/sim.ts";

const SEEDS = 20;
/** Any change of timing moves the seed at which a bug first shows. */
const SEARCHED_SEEDS = 40;
const NAMES = Object.keys(BUGS) as (keyof typeof BUGS)[];

async function firstFailingSeed(app: App): Promise<number | null> {
  await simulateApp({ seed: "1", faults: [] }, app, { runsTwice: false });
  for (let seed = 1; seed <= SEARCHED_SEEDS; seed++) {
    try {
      await simulateApp(seed, app, { runsTwice: false });
    } catch (failure) {
      // Any other failure would not be this bug.
      expect((failure as AppFailure).cause, `${failure}`).toMatchObject({ name: "AssertionError" });
      return seed;
    }
  }
  return null;
}

describe.each(["cairn", "kafkajs"] as const)("with %s", (client) => {
  test("nine of the ten bugs are found", { timeout: 600_000 }, async () => {
    const seeds: Record<string, number | null> = {};
    for (const name of NAMES) seeds[name] = await firstFailingSeed(appOf(name, client, false));
    console.log(`The first failing seeds with ${client}:`, seeds);
    expect(Object.values(seeds).filter((seed) => seed !== null).length).toBeGreaterThanOrEqual(9);
  });

  test.each(NAMES)("the fix passes: %s", { timeout: 600_000 }, async (name) => {
    const { faults } = await exploreApp(appOf(name, client, true), { seeds: SEEDS });
    expect(faults).toBeGreaterThan(2 * SEEDS);
  });
});
