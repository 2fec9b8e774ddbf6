// The protocols under examples/: the known bug of each is found, shrunk and repeated, and the
// corrected protocol has no bug that a few seeds could find.

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import * as fc from "fast-check";
import { afterAll, describe, expect, test } from "vitest";
import { gossipCounter } from "../../../examples/protocols/gossip-counter.ts";
import { lease } from "../../../examples/protocols/lease.ts";
import { twoPhaseCommit } from "../../../examples/protocols/two-phase-commit.ts";
import { simulate } from "../../../sim/commands/simulate.ts";
import { decodePlan } from "../../../sim/plan/plan.ts";
import { plans } from "../../../sim/plan/plan-arbitrary.ts";
import { drawProtocolPlan } from "../../../sim/tools/protocol/protocol-plan.ts";
import { runProtocol } from "../../../sim/tools/protocol/protocol-run.ts";
import { runDetails } from "../../run-details.ts";

const folder = mkdtempSync(path.join(tmpdir(), "cairn-protocols-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const PROTOCOLS = [
  { name: "lease", make: lease, what: /wrote after the holder of lease/ },
  {
    name: "two-phase commit",
    make: twoPhaseCommit,
    what: /has decided to .*, and n\d to/,
  },
  { name: "gossip counter", make: gossipCounter, what: /increments were confirmed/ },
];

async function run(protocol: ReturnType<typeof lease>, ...args: string[]) {
  const lines: string[] = [];
  const exit = await simulate(protocol, args, (line) => lines.push(...line.split("\n")));
  return { exit, lines, last: (start: string) => lines.findLast((line) => line.startsWith(start)) };
}

describe.each(PROTOCOLS)("$name", ({ name, make, what }) => {
  const protocol = make(false) as ReturnType<typeof lease>;

  test("has a bug that is found, shrunk, and repeated", async () => {
    const out = path.join(folder, `${name}.json`);
    const found = await run(protocol, "--seeds", "200", "--out", out);
    expect(found.exit).toBeGreaterThan(0);
    expect(found.last("FAIL")).toMatch(what);
    const small = decodePlan(readFileSync(out, "utf8"));
    const { mishaps, operations } = drawProtocolPlan(small.seed, protocol.processes);
    expect(small.mishaps.length + small.operations.length).toBeLessThan(
      mishaps.length + operations.length,
    );
    const again = await run(protocol, "--plan", out);
    expect(again.last("digest")).toBe(found.last("digest"));
    expect(again.last("FAIL")).toBe(found.last("FAIL"));
  });

  test("has none once it is corrected", async () => {
    const corrected = make(true) as ReturnType<typeof lease>;
    const { exit, lines } = await run(corrected, "--seeds", "40");
    expect(lines).toEqual(["PASS 40 seeds: from 1 to 40"]);
    expect(exit).toBe(0);
  });
});

test("fast-check draws plans for protocols, and shrinks them", async () => {
  const protocol = gossipCounter(false);
  const draw = (seed: string) => drawProtocolPlan(seed, protocol.processes);
  const property = fc.property(plans(fc, draw), (plan) => {
    return runProtocol(protocol, plan).verdict === "pass";
  });
  const { failed, counterexample } = await runDetails(property, { seed: 1, numRuns: 50 });
  expect(failed).toBe(true);
  expect(counterexample?.[0].mishaps.length).toBeLessThan(5);
});
