// `exploreApp` finds the classic bugs of applications, and accuses no fixed program.

import { describe, expect, test } from "vitest";
import { appOf, BUGS } from "../../../examples/classic-bugs/bugs.ts";
import { SERVICES } from "../../../examples/classic-bugs/services.ts";
import { type App, exploreApp } from "../../../sim/sim.ts";
import { failureOf } from "../../sim/app/helpers.ts";

type Case = readonly [name: string, appOf: (isFixed: boolean) => App];

const CASES: readonly Case[] = [
  ...(["cairn", "kafkajs"] as const).flatMap((client) =>
    (Object.keys(BUGS) as (keyof typeof BUGS)[]).map(
      (bug): Case => [`${client}: ${bug}`, (isFixed) => appOf(bug, client, isFixed)],
    ),
  ),
  ...Object.entries(SERVICES).map(
    ([bug, service]): Case => [bug, (isFixed) => (tools) => service(tools, isFixed)],
  ),
];

describe.each(CASES)("%s", { timeout: 1_200_000 }, (name, make) => {
  test("is found", async () => {
    const { cause, message, plan } = await failureOf(
      exploreApp(make(false), { sweep: true, seeds: 100 }),
    );
    // Any other failure would not be this bug.
    expect(cause, message).toMatchObject({ name: "AssertionError" });
    expect(plan?.faults.length).toBeGreaterThan(0);
    console.log(`${name}: ${/found in run \d+/.exec(message)}`);
  });

  test("passes once it is fixed", async () => {
    const { coverage } = await exploreApp(make(true), { sweep: true, seeds: 20 });
    expect(coverage.flatMap(({ missed }) => missed)).toEqual([]);
  });
});
